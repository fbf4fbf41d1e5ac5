package daemontest_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
	"weedd/volume/base/testkit"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/store/volumedir"
)

// A way is how an application stores and replaces its objects.
type way string

const (
	byS3       way = "S3"
	byVersions way = "S3 with versions" // it deletes the version that it has replaced
	byNewID    way = "a new file id"    // it deletes the old one
	bySameID   way = "the same file id"
)

// smallDisks describes a cluster with default settings on small disks, and its application.
type smallDisks struct {
	nodes   int // with more than one, each file has two copies
	disk    int64
	object  int
	way     way
	writers int
	shards  bool

	hasOwnMasters       bool  // three more nodes are the masters, so that no disk keeps room for the metadata
	rate                int   // bytes a second that the writers send together; 0 is no limit
	survivesTwo         bool  // each file has three copies
	minFree, shardBlock int64 // 0 for the usual ones
}

func (d smallDisks) String() string {
	name := fmt.Sprintf("%d x %s, objects of %s by %s", d.nodes, cluster.Bytes(d.disk), cluster.Bytes(d.object), d.way)
	if d.shards {
		name += ", in shards"
	}
	return name
}

// scaledDisk is the smallest disk of the promise, divided by 32.
const scaledDisk = 16 << 20

// application stores numbered objects in a cluster with small disks.
type application struct {
	smallDisks
	t     *testing.T
	c     *daemontest.Cluster
	key   signature.Signer
	noise []byte

	retries int // of an upload that is told to slow down; with none, that counts as a full store

	mu      sync.Mutex
	stored  map[int]storedObject
	uploads uint64
}

type storedObject struct {
	path   string // of a request for it
	upload uint64
}

func (d smallDisks) start(t *testing.T, change ...func(int, *config.Config)) *application {
	c := daemontest.New(t)
	c.DiskSize, c.MinFree = d.disk, uint64(cmp.Or(d.minFree, min(d.disk/8, 64<<20)))
	c.ShardBlock = d.shardBlock
	c.Expect("data directory is full", "could not create a volume")
	if d.shards { // a disk may fill up while a volume goes into shards, which is then given up
		c.Expect(warnings.DiskTrouble...)
	}
	a := &application{smallDisks: d, t: t, c: c, retries: 1, stored: map[int]storedObject{}, noise: make([]byte, d.object)}
	_, _ = rand.NewChaCha8([32]byte{}).Read(a.noise) // it never fails
	c.Start(d.nodes+d.firstDisk(), append(change, func(i int, cfg *config.Config) {
		cfg.Volume.Disks[0].Max, cfg.Master.DefaultReplication = 0, volume.Placement(a.copies()-1)
		cfg.Master.Expect = d.masters()
		if i >= d.masters() {
			cfg.Roles = cluster.RoleVolume
		}
		if i < d.firstDisk() {
			cfg.Roles = cluster.RoleMaster
		}
		if a.usesS3() {
			daemontest.WithS3(i, cfg)
		}
		if d.shards {
			cfg.Master.CodeAfter = 5 * time.Second
		}
	})...)
	if a.usesS3() {
		a.key = c.AddS3Key("app")
		a.mustSend(http.MethodPut, "/docs", nil)
	}
	if d.way == byVersions {
		a.mustSend(http.MethodPut, "/docs?versioning", []byte("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"))
	}
	return a
}

func (d smallDisks) copies() int {
	if d.survivesTwo {
		return 3
	}
	return min(d.nodes, 2)
}

// firstDisk returns the index of the first node with volumes.
func (d smallDisks) firstDisk() int {
	if d.hasOwnMasters {
		return d.masters()
	}
	return 0
}

func (d smallDisks) masters() int {
	if d.nodes < 3 { // two are refused
		return 1
	}
	return 3
}

func (d smallDisks) usesS3() bool { return d.way == byS3 || d.way == byVersions }

// half returns how many objects take half of the disks. A few large files may all have a copy on one disk.
func (d smallDisks) half() int {
	if onOneDisk := int(d.disk) / 2 / d.object; onOneDisk <= 4 && !d.usesS3() {
		return onOneDisk
	}
	return int(d.disk) * d.nodes / d.copies() / 2 / d.object
}

func (a *application) content(upload uint64) []byte {
	return append(binary.BigEndian.AppendUint64(make([]byte, 0, a.object), upload), a.noise[8:]...)
}

// node returns a node with a master.
func (a *application) node(turn int) *daemontest.Node { return a.c.Nodes[turn%a.masters()] }

func (a *application) mustSend(method, path string, body []byte) []byte {
	send := a.node(0).Do
	if a.usesS3() {
		send = func(method, path string, body []byte) (int, []byte, error) {
			return a.node(0).S3(a.key, method, path, body)
		}
	}
	status, answer, err := send(method, path, body)
	if err != nil || status/100 != 2 {
		a.t.Errorf("%s %s: %d %s %v", method, path, status, answer, err)
	}
	return answer
}

// put stores or replaces an object. Its error has the response.
func (a *application) put(i int) error {
	a.mu.Lock()
	a.uploads++
	now := storedObject{upload: a.uploads}
	was, replaces := a.stored[i]
	a.mu.Unlock()
	var err error
	switch n, data := a.node(int(now.upload)), a.content(now.upload); {
	case a.usesS3():
		now.path, err = a.putObject(n, i, data)
	case a.way == bySameID:
		now.path, err = putFile(n, was.path, data)
	default:
		now.path, err = n.Submit("", data)
		now.path = "/" + now.path
	}
	if err != nil {
		return err
	}
	if replaces && was.path != now.path {
		a.mustSend(http.MethodDelete, was.path, nil)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.stored[i] = now
	return nil
}

// putFile stores a file under the id in path, or with "" under one that it has assigned.
func putFile(n *daemontest.Node, path string, data []byte) (string, error) {
	if path == "" {
		var assigned struct{ FID string }
		status, answer, err := n.Master(http.MethodGet, "/dir/assign")
		if status != http.StatusOK || json.Unmarshal(answer, &assigned) != nil {
			return "", fmt.Errorf("%d %s %v", status, answer, err)
		}
		path = "/" + assigned.FID
	}
	if status, answer, err := n.Do(http.MethodPut, path, data); status != http.StatusCreated {
		return "", fmt.Errorf("%d %s %v", status, answer, err)
	}
	return path, nil
}

func (a *application) putObject(n *daemontest.Node, i int, data []byte) (path string, err error) {
	path = fmt.Sprint("/docs/", i)
	res, err := a.c.HTTP.Do(n.S3Request(a.key, http.MethodPut, path, bytes.NewReader(data)))
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		var answer bytes.Buffer
		_, _ = answer.ReadFrom(res.Body) // the status says enough
		return "", fmt.Errorf("%s %s", res.Status, &answer)
	}
	if a.way == byVersions {
		path += "?versionId=" + res.Header.Get("X-Amz-Version-Id")
	}
	return path, nil
}

func (a *application) remove(i int) {
	a.mustSend(http.MethodDelete, a.stored[i].path, nil)
	delete(a.stored, i)
}

func isFull(err error) bool { return err != nil && strings.Contains(err.Error(), "no space left") }

func isSlowed(err error) bool { return err != nil && strings.Contains(err.Error(), "room is coming") }

// write puts the objects that next names, until it returns false. It reports whether the cluster was
// full before that.
func (a *application) write(next func(writer, turn int) (int, bool)) (full bool) {
	var wg sync.WaitGroup
	for writer := range a.writers {
		wg.Go(func() {
			for turn := 0; ; turn++ {
				i, more := next(writer, turn)
				if !more {
					return
				}
				if a.rate > 0 {
					time.Sleep(time.Second * time.Duration(a.writers*a.object) / time.Duration(a.rate))
				}
				err := a.put(i)
				for retry := 0; isSlowed(err) && retry < a.retries; retry++ {
					a.t.Logf("object %d: %v", i, err)
					err = a.put(i)
				}
				if err != nil {
					a.mu.Lock()
					defer a.mu.Unlock()
					full = true
					if !isFull(err) && !(a.retries == 0 && isSlowed(err)) {
						a.t.Errorf("object %d: %v", i, err)
					}
					return
				}
			}
		})
	}
	wg.Wait()
	return full
}

// fill stores new objects until they are refused.
func (a *application) fill() {
	first := int(a.uploads)
	a.write(func(writer, turn int) (int, bool) { return first + turn*a.writers + writer, true })
}

// overwrite replaces random objects so many times, and reports whether the cluster was full before that.
func (a *application) overwrite(times int) (full bool) {
	objects := slices.Collect(maps.Keys(a.stored))
	each := len(objects) / a.writers // no two writers share an object
	return a.write(func(writer, turn int) (int, bool) {
		return objects[writer*each+rand.IntN(each)], turn*a.writers < times
	})
}

// keep deletes objects all over the volumes until n are left.
func (a *application) keep(n int) {
	for i := range a.stored {
		if len(a.stored) > n {
			a.remove(i)
		}
	}
}

func (a *application) checkObjects() {
	for i, o := range a.stored {
		if got := a.mustSend(http.MethodGet, o.path, nil); !bytes.Equal(got, a.content(o.upload)) {
			a.t.Fatalf("object %d has other bytes", i)
		}
	}
}

// awaitProblem waits for a problem of that type which says what.
func (a *application) awaitProblem(kind, what string) cluster.ViewProblem {
	a.t.Helper()
	return a.c.AwaitProblem(kind+" that says "+what, func(p cluster.ViewProblem) bool { return p.Type == kind && strings.Contains(p.What, what) })
}

func (a *application) awaitUpload() {
	a.t.Helper()
	a.c.Await("an upload is stored", func() error { return a.put(-1) })
	a.remove(-1)
}

func (a *application) countInShards() (n int) {
	for _, v := range a.c.AwaitWhole().Volumes {
		if v.Entry.Coding != nil && v.Entry.Coding.Stage == volume.CodingDone {
			n++
		}
	}
	return n
}

// awaitShards waits until no more volumes go into shards. Their number is a matter of chance: at some
// sizes, shards save no space.
func (a *application) awaitShards() {
	n := 0
	testkit.AwaitWithin(a.t, 5*time.Minute, "volumes are in shards", func() error {
		time.Sleep(15 * time.Second)
		before := n
		n = a.countInShards()
		if n == 0 || n > before {
			return fmt.Errorf("%d are", n)
		}
		return nil
	})
}

// keepsItsPromise fills the disks, deletes until half of them is live, and overwrites their whole size.
func (d smallDisks) keepsItsPromise(t *testing.T) {
	daemontest.Run(t, func(t *testing.T) {
		a := d.start(t)
		if d.shards {
			a.write(func(writer, turn int) (int, bool) { i := turn*d.writers + writer; return i, i < d.half() })
			a.awaitShards()
			a.retries = 9 // the last few percent take long (limit 21)
		}
		a.fill()
		a.retries = 1
		t.Logf("full at %d%% of live data", 100*len(a.stored)*d.object*d.copies()/d.nodes/int(d.disk))
		if len(a.stored) <= d.half() {
			t.Fatalf("the disks are full with %d objects, and half of them is %d", len(a.stored), d.half())
		}
		a.keep(d.half())
		a.awaitUpload()
		began := time.Now()
		if a.overwrite(2 * d.half()) {
			v, _ := a.c.View()
			t.Fatalf("an overwrite was refused: %+v", v.Problems)
		}
		t.Logf("%d overwrites took %v", 2*d.half(), time.Since(began))
		a.checkObjects()
	})
}

func TestSmallDisksGiveSpaceBackAndTakeOverwritesForEver(t *testing.T) {
	t.Parallel()
	cases := []smallDisks{
		{nodes: 1, disk: scaledDisk, object: 128 << 10, way: byS3, writers: 4},
		{nodes: 1, disk: scaledDisk, object: 128 << 10, way: byVersions, writers: 1},
		{nodes: 1, disk: scaledDisk, object: 2 << 20, way: bySameID, writers: 1},
		{nodes: 3, disk: scaledDisk, object: 256 << 10, way: byS3, writers: 2},
		{nodes: 3, disk: scaledDisk, object: 256 << 10, way: byNewID, writers: 4},
		{nodes: 3, disk: scaledDisk, object: 256 << 10, way: bySameID, writers: 2},
	}
	if testing.Short() { // each case writes its disks three times over
		cases = cases[:1]
	}
	for _, d := range cases {
		t.Run(d.String(), func(t *testing.T) {
			t.Parallel()
			d.keepsItsPromise(t)
		})
	}
}

// inScaledCluster runs a test with an application that stores objects of 128 KiB.
func inScaledCluster(t *testing.T, nodes int, w way, test func(a *application)) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		test(smallDisks{nodes: nodes, disk: scaledDisk, object: 128 << 10, way: w, writers: 1}.start(t))
	})
}

func TestAFewDeletionsGiveSpaceBackOnAFullDisk(t *testing.T) {
	inScaledCluster(t, 1, byNewID, func(a *application) {
		a.fill()
		a.awaitProblem("uploads-refused", "too little deleted data")
		began := time.Now()
		if err := a.put(-1); !isFull(err) || time.Since(began) > time.Second {
			a.t.Errorf("after %v: %v", time.Since(began), err)
		}
		a.keep(len(a.stored) - 5)
		a.awaitUpload()
	})
}

func TestDeletedObjectsCountAsUsableSpaceBeforeTheirBlobsAreRemoved(t *testing.T) {
	inScaledCluster(t, 3, byS3, func(a *application) {
		const objects, size = 40, 128 << 10
		for i := range objects {
			if err := a.put(i); err != nil {
				a.t.Fatal(err)
			}
		}
		a.keep(0)
		a.c.AwaitView("their bytes are counted for both copies", func(v cluster.View) error {
			if v.S3.Contents == nil || v.S3.Contents.Trash.Bytes != objects*size || v.Space.Freeable < 2*objects*size || v.Space.Freeable > 3*objects*size {
				return fmt.Errorf("%+v with %+v", v.Space, v.S3.Contents)
			}
			return nil
		})
		a.c.Nodes[2].Kill()
		a.c.AwaitView("they do not count while volumes lack a copy", func(v cluster.View) error {
			if v.S3.Contents == nil || v.S3.Contents.Trash.Bytes == 0 || v.Space.Freeable > 0 {
				return fmt.Errorf("%+v with %+v", v.Space, v.S3.Contents)
			}
			return nil
		})
	})
}

func TestAFileThatFitsOnNoDiskIsRefusedSoon(t *testing.T) {
	inScaledCluster(t, 1, byNewID, func(a *application) {
		a.awaitUpload()
		began := time.Now()
		_, err := a.c.Nodes[0].Submit("", bytes.Repeat(a.noise, 80))
		if !isFull(err) || !strings.Contains(err.Error(), "507") || time.Since(began) > 3*time.Second {
			a.t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestTheHoldOfABackupDoesNotGiveWayToAFullDisk(t *testing.T) {
	inScaledCluster(t, 1, byS3, func(a *application) {
		hold := func(d time.Duration) {
			cmd := metadata.Command{Caller: metadata.Caller{Admin: true}, Hold: &metadata.Hold{ID: "backup", For: d}}
			if _, err := a.c.Nodes[0].Metadata().Do(context.Background(), cmd); err != nil {
				a.t.Fatal(err)
			}
		}
		hold(time.Hour)
		if a.put(0) != nil || !a.overwrite(4*a.half()) {
			a.t.Fatal("what the backup holds has not filled the disk")
		}
		time.Sleep(20 * time.Second)
		a.awaitProblem("uploads-refused", "a backup is running")
		hold(0)
		a.awaitUpload()
	})
}

func TestOldVersionsDoNotGiveWayToAFullDisk(t *testing.T) {
	inScaledCluster(t, 1, byVersions, func(a *application) {
		for i := 0; ; i++ {
			path, err := a.putObject(a.c.Nodes[0], 0, a.content(uint64(i)))
			if isFull(err) {
				break
			}
			a.stored[i] = storedObject{path, uint64(i)}
		}
		time.Sleep(20 * time.Second)
		if p := a.awaitProblem("uploads-refused", "too little deleted data"); !strings.Contains(p.First, "old versions") {
			a.t.Errorf("the advice is %q", p.First)
		}
		a.checkObjects()
	})
}

func TestTheStatusNamesACopyThatKeepsGarbageOnAFullDisk(t *testing.T) {
	inScaledCluster(t, 2, byNewID, func(a *application) {
		a.fill()
		a.c.Nodes[1].Kill()
		a.keep(a.half())
		a.awaitProblem("disk-full", "a copy is down")
		a.c.Nodes[1].Start()
		a.awaitUpload()
	})
}

func TestAWriterThatOutrunsCompactionIsToldToSlowDown(t *testing.T) {
	inScaledCluster(t, 1, byS3, func(a *application) {
		a.fill()
		slow := make(chan struct{})
		a.c.Nodes[0].Disk.SetHang(func(op faultfs.Op) <-chan struct{} {
			if op.Kind == faultfs.Sync && strings.HasSuffix(op.Path, ".cpd") {
				return slow
			}
			return nil
		})
		a.keep(a.half())
		a.awaitProblem("room-coming", "a compaction is freeing")
		if err := a.put(-1); err == nil || !strings.Contains(err.Error(), "SlowDown") {
			a.t.Errorf("the response is %v", err)
		}
		close(slow)
		a.awaitUpload()
	})
}

// The primary has space, so only the follower can say that overwrites must wait.
func TestOverwritesLeaveAFollowerTheRoomToCompact(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		d := smallDisks{nodes: 2, disk: scaledDisk, object: 512 << 10, way: bySameID, writers: 1}
		a := d.start(t, func(_ int, cfg *config.Config) { cfg.Master.GarbageThreshold = 0 })
		err := a.put(0)
		primary := a.c.AwaitWhole().Volumes[0].Entry.Primary
		for _, n := range a.c.Nodes {
			if n.Self.ID == primary {
				n.Disk.SetSize(1 << 30)
			}
		}
		time.Sleep(2 * time.Second)
		for i := 0; err == nil && i < 40; i++ {
			err = a.put(0)
		}
		if err == nil || !strings.Contains(err.Error(), "room for a compaction") {
			t.Fatalf("the last overwrite: %v", err)
		}
		if status, answer, err := a.c.Nodes[0].Master(http.MethodPost, "/vol/vacuum"); status != http.StatusOK {
			t.Fatalf("vacuum: %d %s %v", status, answer, err)
		}
		if err := a.put(0); err != nil {
			t.Error(err)
		}
	})
}

// A primary knows a follower's room from the last write to its own volume. Other volumes may have taken it since.
func TestOverwritesOfQuietVolumesLeaveAFollowerTheRoomToCompact(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		d := smallDisks{nodes: 2, disk: scaledDisk, object: 256 << 10, way: bySameID, writers: 1}
		a := d.start(t, func(_ int, cfg *config.Config) { cfg.Master.GarbageThreshold = 0 })
		a.write(func(_, i int) (int, bool) { return i, i < d.half() })
		roomy, tight := a.c.Nodes[0], a.c.Nodes[1]
		roomy.Disk.SetSize(1 << 30)
		var led []int // by the roomy node; one object of each volume
		for _, v := range a.c.AwaitWhole().Volumes {
			for i, o := range a.stored {
				if v.Entry.Primary == roomy.Self.ID && strings.HasPrefix(o.path, "/"+v.Entry.Volume.String()+",") {
					led = append(led, i)
					break
				}
			}
		}
		if len(led) < 2 {
			t.Fatalf("the roomy node leads %d volumes with files", len(led))
		}
		time.Sleep(2 * time.Second)
		for a.put(led[0]) == nil {
		}
		for _, i := range led[1:] {
			_ = a.put(i) // the first may fit
		}
		if free := scaledDisk - tight.Disk.Used(); free < scaledDisk/16+int64(a.c.MinFree/4) {
			t.Errorf("%s are free on the follower", cluster.Bytes(free))
		}
	})
}

// The other program leaves a little, but not the room for a compaction.
func TestAFollowerThatAnotherProgramFillsHoldsUpNoOverwrite(t *testing.T) {
	inScaledCluster(t, 2, bySameID, func(a *application) {
		a.c.Expect(warnings.DiskTrouble...)
		if err := a.put(0); err != nil {
			a.t.Fatal(err)
		}
		primary := a.c.AwaitWhole().Volumes[0].Entry.Primary
		for _, n := range a.c.Nodes {
			if n.Self.ID != primary {
				n.Disk.SetSize(n.Disk.Used() + int64(a.c.MinFree/4))
			}
		}
		time.Sleep(2 * time.Second)
		if err := a.put(0); err != nil {
			a.t.Error(err)
		}
	})
}

// The two hosts that are left cannot hold all copies.
func TestARepairLeavesTheRoomToCompact(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		d := smallDisks{nodes: 3, disk: scaledDisk, object: 256 << 10, way: byNewID, writers: 1}
		a := d.start(t, func(_ int, cfg *config.Config) {
			cfg.Master.RepairAfter = time.Second
			cfg.Master.Balance = config.Hours{Off: true} // if the target of a move dies before the source is dropped, that is set aside (rule R14)
		})
		a.write(func(_, i int) (int, bool) { return i, i < d.half()*14/10 })
		a.c.Nodes[2].Kill()
		time.Sleep(30 * time.Second)
		for _, n := range a.c.Nodes[:2] {
			if free := scaledDisk - n.Disk.Used(); free < scaledDisk/16 || free > scaledDisk/4 {
				t.Errorf("%s are free", cluster.Bytes(free))
			}
		}
	})
}

// No disk has room for new copies, so those on the disk that returns must serve again.
func TestAFullStoreTakesBackTheCopiesOfADiskThatReturns(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		d := smallDisks{nodes: 3, disk: scaledDisk, object: 128 << 10, way: byNewID, writers: 1}
		a := d.start(t, func(_ int, cfg *config.Config) {
			cfg.Master.Balance = config.Hours{Off: true}
			cfg.Master.GarbageThreshold = 0 // a copy that misses a compaction is set aside (rule R14)
		})
		a.c.Expect(warnings.DiskTrouble...)
		a.fill()
		for _, n := range a.c.Nodes {
			a.c.AwaitWhole()
			a.withoutDiskOf(n, func() { a.keep(len(a.stored) - 2) })
		}
		for _, n := range a.c.AwaitWhole().Nodes {
			if len(n.Aside) > 0 {
				t.Errorf("set aside: %+v", n.Aside)
			}
		}
		a.checkObjects()
	})
}

// withoutDiskOf makes the disk of n look unmounted, and calls meanwhile once the entries have forgotten its copies.
func (a *application) withoutDiskOf(n *daemontest.Node, meanwhile func()) {
	marker := n.Config.Volume.Disks[0].Path + "/" + volumedir.MarkerName
	if err := n.Disk.Rename(marker, marker+".away"); err != nil {
		a.t.Fatal(err)
	}
	a.c.AwaitView("no entry names the node", func(v cluster.View) error {
		for _, vol := range v.Volumes {
			if _, _, named := vol.Entry.Holder(n.Self.ID); named {
				return fmt.Errorf("%+v", vol.Entry)
			}
		}
		return nil
	})
	meanwhile()
	if err := n.Disk.Rename(marker+".away", marker); err != nil {
		a.t.Fatal(err)
	}
}

func TestTheStatusNamesAnotherProgramThatFillsADisk(t *testing.T) {
	inScaledCluster(t, 1, byNewID, func(a *application) {
		a.awaitUpload()
		disk := a.c.Nodes[0].Disk
		if err := vfs.Write(disk, "/other", make([]byte, scaledDisk-1<<20)); err != nil {
			a.t.Fatal(err)
		}
		a.awaitProblem("uploads-refused", "another program")
		disk.Unlink("/other")
		a.awaitUpload()
	})
}

// Earlier builds put all of a small disk into one volume, whose compaction does not fit.
func TestTheAdviceFreesADiskThatOneVolumeFills(t *testing.T) {
	inScaledCluster(t, 1, byNewID, func(a *application) {
		a.c.Expect("compaction abandoned", "volume not compacted")
		n := a.c.Nodes[0]
		n.Disk.SetSize(1 << 40)
		time.Sleep(2 * time.Second)
		a.write(func(_, i int) (int, bool) { return i, i < 112 })
		n.Disk.SetSize(scaledDisk)
		time.Sleep(2 * time.Second)
		a.keep(56)
		p := a.awaitProblem("uploads-refused", "volume 1 has 7.0 MiB of deleted data, but cannot be compacted")
		if status, answer, err := n.Master(http.MethodPost, "/vol/vacuum?garbageThreshold=0.1"); status != http.StatusInsufficientStorage {
			a.t.Errorf("vacuum: %d %s %v", status, answer, err)
		}
		explained := a.c.Operate(cluster.Operation{Explain: new(volume.ID(1))})
		if text := fmt.Sprint(explained.Volumes); !strings.Contains(text, "cannot be compacted") {
			a.t.Errorf("the explanation is %s", text)
		}
		advised := regexp.MustCompile(`or delete ([0-9.]+) MiB more from volume 1`).FindStringSubmatch(p.First)
		if advised == nil {
			a.t.Fatalf("the advice is %q", p.First)
		}
		mebibytes, _ := strconv.ParseFloat(advised[1], 64)
		a.keep(56 - int(mebibytes*8) - 1)
		a.awaitUpload()
		a.checkObjects()
	})
}
