package daemontest_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon"
	"weedd/daemon/backup"
	"weedd/daemon/cli"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/volumetest"
)

// restoreDesk is an operator with a backup directory, next to a cluster.
type restoreDesk struct {
	*daemontest.Cluster
	t     *testing.T
	dir   string
	files map[string][]byte // that were acknowledged; nil for one that was deleted

	stdin string
	// midway, if set, is called once, when a command has sent a MiB. kill ends that command.
	midway func(kill func())
}

func restoreSettings(_ int, c *config.Config) {
	c.Master.VolumeSizeLimit, c.Master.WritableVolumes, c.Master.Balance = 64*config.MiB, 1, config.Hours{Off: true}
	c.Master.RepairAfter, c.Limits.Hold = time.Hour, 2*time.Second
}

func newRestoreDesk(t *testing.T, hosts int, change ...func(int, *config.Config)) *restoreDesk {
	c := daemontest.Start(t, hosts, append([]func(int, *config.Config){restoreSettings}, change...)...)
	return &restoreDesk{Cluster: c, t: t, dir: filepath.Join(daemontest.TempDir(t), "backup"), files: map[string][]byte{}}
}

// burnDown stops the cluster, and goes on with a new one.
func (d *restoreDesk) burnDown(hosts int) {
	for _, n := range d.Nodes {
		n.Kill()
	}
	d.Cluster = d.Neighbor().Start(hosts, restoreSettings)
}

func (d *restoreDesk) up() *daemontest.Node { return d.Running()[0] }

// run runs a command, in which DIR stands for the backup directory, and checks what it says.
func (d *restoreDesk) run(wantExit int, line string, says ...string) (stdout string) {
	d.t.Helper()
	args := strings.Fields(strings.ReplaceAll(line, "DIR", d.dir))
	if !slices.Contains(args, "--backup") {
		args = append(args, "--master", d.MasterList())
	}
	ctx, kill := context.WithCancel(d.t.Context())
	defer kill()
	env := cli.Env{Stdin: strings.NewReader(d.stdin), Dial: d.Dial}
	if midway := d.midway; midway != nil {
		var sent atomic.Int64
		env.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := d.Dial(ctx, network, addr)
			return watchedConn{conn, func(n int64) {
				if all := sent.Add(n); all >= 1<<20 && all-n < 1<<20 {
					midway(kill)
				}
			}}, err
		}
		defer func() {
			if sent.Load() < 1<<20 {
				d.t.Errorf("%s has sent only %d bytes", line, sent.Load())
			}
		}()
	}
	d.stdin, d.midway = "", nil
	out := daemontest.Command(ctx, env, args...)
	if err := out.Want(wantExit, says...); err != nil {
		d.t.Fatalf("%s: %v", line, err)
	}
	return out.Stdout
}

type watchedConn struct {
	net.Conn
	wrote func(int64)
}

func (c watchedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.wrote(int64(n))
	return n, err
}

func (d *restoreDesk) put(query string, size int) (fid string) {
	d.t.Helper()
	data := make([]byte, size)
	rand.Read(data)
	fid = d.up().AwaitSubmit(query, data)
	for old := range d.files {
		if key := func(fid string) string { return fid[strings.IndexByte(fid, ',') : len(fid)-8] }; key(old) == key(fid) {
			d.t.Fatalf("%s has the key of %s", fid, old)
		}
	}
	d.files[fid] = data
	return fid
}

// change overwrites a file, or deletes it for nil, and returns what it had.
func (d *restoreDesk) change(fid string, data []byte) (was []byte) {
	d.t.Helper()
	if data == nil {
		d.up().Delete(fid)
	} else {
		d.up().Overwrite(fid, data)
	}
	was, d.files[fid] = d.files[fid], data
	return was
}

func (d *restoreDesk) deleteCollection(name string) {
	d.t.Helper()
	if status, body, err := d.Leader().Master(http.MethodPost, "/col/delete?collection="+name); status != http.StatusNoContent {
		d.t.Fatalf("delete collection %s: %d %s %v", name, status, body, err)
	}
}

func (d *restoreDesk) volumeOf(fid string) cluster.InventoryVolume {
	d.t.Helper()
	return d.Operate(cluster.Operation{Inventory: &cluster.InventoryQuery{Volumes: []volume.ID{volumeOf(d.t, fid)}}}).Inventory.Volumes[0]
}

func (d *restoreDesk) primaryOf(fid string) *daemontest.Node {
	primary := d.volumeOf(fid).Entry.Primary
	return d.Nodes[slices.IndexFunc(d.Nodes, func(n *daemontest.Node) bool { return n.Self.ID == primary })]
}

// wantNothingToCopy makes a backup, which must add no segment to a volume that the one before has.
func (d *restoreDesk) wantNothingToCopy() {
	d.t.Helper()
	d.run(0, "backup DIR")
	dir, err := backup.Open(vfs.OS{}, d.dir)
	if err != nil {
		d.t.Fatal(err)
	}
	if runs, _, err := dir.Runs(); err != nil || runs[len(runs)-1].Added > 1<<10 {
		d.t.Errorf("%+v, %v", runs, err)
	}
}

// awaitShards waits until the volume of a file is in shards.
func (d *restoreDesk) awaitShards(fid string) {
	d.t.Helper()
	d.Await("the volume of "+fid+" is in shards", func() error {
		if e := d.volumeOf(fid).Entry; e.Coding == nil || e.Coding.Stage != volume.CodingDone {
			return fmt.Errorf("%+v", e)
		}
		return nil
	})
}

// awaitNoCopy waits until no node has files of the volume of a file.
func (d *restoreDesk) awaitNoCopy(fid string) {
	d.t.Helper()
	d.Await("the volume of "+fid+" has left the disks", func() error {
		for _, n := range d.Nodes {
			if path := copyOf(n, volumeOf(d.t, fid)); path != "" {
				return fmt.Errorf("%s is there", path)
			}
		}
		return nil
	})
}

// Three hosts burn down. Their backup goes to one host, and that one's backup to five.
func TestABackupIsRestoredIntoClustersOfOtherShapes(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		seaweed := daemontest.TempDir(t)
		seaweedVolume(t, seaweed, 50, 0, seaweedFile{key: 1, at: 10, data: "adopted"})
		d := newRestoreDesk(t, 3, func(i int, c *config.Config) {
			if i == 0 {
				c.Volume.Disks[0].Path = seaweed
			}
		})
		d.files[fidOf(50, 1)] = []byte("adopted")
		d.Await("volume 50 is adopted", func() error { _, err := allAdopted(d.Cluster, []volume.ID{50}); return err })
		cold := d.put("collection=cold&replication=001", 7<<19) // nearly fills one row of 4+2 shards
		d.Await("the volume is in shards", func() error {
			_, err := d.TryOperate(cluster.Operation{Code: &cluster.Code{Volumes: []volume.ID{volumeOf(t, cold)}}})
			if c := d.volumeOf(cold).Entry.Coding; c == nil || c.Stage != volume.CodingDone {
				return fmt.Errorf("%+v, %v", c, err)
			}
			return nil
		})
		d.run(0, "replication three 002")
		three, brief, marked := d.put("collection=three", 5000), d.put("ttl=3d&replication=001", 100), d.put("collection=marked", 100)
		d.put("maxMB=1&replication=001", 1<<20+1)
		d.change(d.put("replication=001", 100), nil)
		d.run(0, fmt.Sprint("readonly ", volumeOf(t, marked)))
		d.run(0, "backup DIR")

		d.burnDown(1)
		d.run(0, "restore DIR --dry-run", "would restore", "replication 000 instead of 002")
		if v, err := d.View(); err != nil || len(v.Volumes) > 0 {
			t.Fatalf("a dry run has made %+v, %v", v.Volumes, err)
		}
		d.run(0, "restore DIR", "from backup 1 of 2030-", "replication 000 instead of 001", "replication of collection three: 000, to fit this cluster")
		d.WantFiles(d.files)
		d.wantNothingToCopy()
		d.run(0, "restore DIR", "restored 0 volumes", "in use and left alone")

		d.burnDown(5)
		d.run(0, "restore DIR --at 1", "replication of collection three: 002, as in the backup")
		d.WantFiles(d.files)
		if e := d.volumeOf(three).Entry; e.Spec.Placement != 2 || len(e.InSync) != 3 {
			t.Errorf("%+v", e)
		}
		if !d.volumeOf(marked).Marked || !d.volumeOf(fidOf(50, 1)).Entry.Adopted() {
			t.Errorf("%+v\n%+v", d.volumeOf(marked), d.volumeOf(fidOf(50, 1)))
		}
		if e := d.volumeOf(d.put("collection=three", 10)).Entry; e.Spec.Placement != 2 {
			t.Errorf("the collection has lost its setting: %+v", e)
		}
		d.put("collection=new", 10)
		d.change(three, []byte("overwritten"))
		d.WantFiles(d.files)
		d.awaitShards(cold)
		d.Skip(3 * 24 * time.Hour)
		wantRead(t, d.up(), brief, "")
	})
}

func TestADeletedCollectionReturnsFromABackup(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		d := newRestoreDesk(t, 3)
		const pics = "collection=pics&replication=002"
		kept := d.put(pics, 3000)
		d.put("collection=other", 100)
		d.run(0, "backup DIR")

		// At once, and although a later backup lacks it.
		d.deleteCollection("pics")
		d.run(0, "restore DIR --collection pics", "restored")
		d.WantFiles(d.files)
		d.deleteCollection("pics")
		d.run(0, "backup DIR")
		d.run(0, "restore DIR", "restored 0 volumes", "--at 1 --collection pics")
		d.run(0, "restore DIR --collection pics", `collection "pics": from backup 1 of`)
		d.WantFiles(d.files)

		// A host is down, and returns with a longer copy of the earlier life.
		d.files[d.put(pics, 100)] = nil
		was := d.change(kept, make([]byte, 9000))
		d.files[kept] = was
		d.AwaitWhole()
		down := d.primaryOf(kept)
		down.Kill()
		d.Expect("copy set aside")
		d.deleteCollection("pics")
		d.run(0, "restore DIR --collection pics --replication 001")
		d.WantFiles(d.files)
		down.Start()
		d.AwaitReady()
		d.WantFiles(d.files)
		d.Await("the old copy is gone", func() error {
			if path := copyOf(down, volumeOf(t, kept)); path != "" {
				return fmt.Errorf("%s is there", path)
			}
			return nil
		})
		d.put("collection=pics&replication=001", 100)
		d.AwaitWhole()
		d.WantFiles(d.files)
	})
}

func TestAForgottenVolumeReturnsFromABackup(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		d := newRestoreDesk(t, 3)
		fid := d.put("collection=single&replication=000", 100)
		d.run(0, "backup DIR")
		was := d.change(fid, []byte("only on the lost host"))
		lost := d.primaryOf(fid)
		lost.Kill()
		d.Await("the leader knows that the host is gone", func() error {
			if v := d.volumeOf(fid); len(v.Readers) > 0 {
				return fmt.Errorf("%+v", v)
			}
			return nil
		})
		d.run(3, "restore DIR", "weedd forget")
		d.Expect("volume forgotten at an operator's request", "copy set aside")
		for _, v := range d.Operate(cluster.Operation{Inventory: &cluster.InventoryQuery{}}).Inventory.Volumes {
			if len(v.Readers) == 0 {
				d.Await("the volume is forgotten", func() error {
					_, err := d.TryOperate(cluster.Operation{Forget: &cluster.Forget{Volumes: []volume.ID{v.Entry.Volume}}})
					return err
				})
			}
		}
		d.run(0, "restore DIR")
		d.files[fid] = was
		d.WantFiles(d.files)
		lost.Start()
		d.AwaitReady()
		d.AwaitWhole()
		d.WantFiles(d.files)
	})
}

func TestDeletedFilesReturnWhenTheyAreNamed(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		d := newRestoreDesk(t, 3)
		const pics = "collection=pics&replication=001"
		large, small, newer := d.put(pics+"&maxMB=1", 1<<20+100), d.put(pics, 100), d.put(pics, 100)
		brief, other := d.put("ttl=1h", 100), d.put("collection=other", 100)
		d.run(0, "backup DIR")
		listed := d.run(0, "ls pics --backup DIR")
		if live := d.run(0, "ls pics"); live != listed {
			t.Errorf("the cluster lists\n%s\nand the backup\n%s", live, listed)
		}
		wasLarge, wasSmall, wasNewer := d.change(large, nil), d.change(small, nil), d.change(newer, []byte("newer"))
		d.run(0, "backup DIR")
		d.run(0, "restore DIR", "return only when they are named")
		d.run(0, "restore DIR --dry-run "+large, "would restore 1 file from backup 1")
		d.WantFiles(d.files)
		if got := d.run(0, "restore DIR -o - "+large); got != string(wasLarge) {
			t.Errorf("%d bytes of %d", len(got), len(wasLarge))
		}

		d.stdin = listed
		d.run(3, "restore DIR - --at 1", "restored 2 files", newer, "--overwrite replaces")
		d.files[large], d.files[small] = wasLarge, wasSmall
		d.WantFiles(d.files)
		d.stdin = d.run(0, "ls pics --backup DIR --at 1 --json")
		d.run(0, "restore DIR - --at 1 --overwrite", "restored 1 file", "2 files are in the cluster already")
		d.files[newer] = wasNewer
		d.WantFiles(d.files)

		// The advice works.
		d.change(small, nil)
		id := volumeOf(t, small).String()
		d.run(0, "readonly "+id)
		d.run(3, "restore DIR "+small, "weedd readonly --undo "+id)
		d.run(0, "readonly --undo "+id)
		d.run(0, "restore DIR "+small)
		d.files[small] = wasSmall
		d.deleteCollection("other")
		d.run(3, "restore DIR "+other, "--at 2 --collection other")
		d.run(0, "restore DIR --at 2 --collection other")
		d.run(0, "restore DIR --collection (default)", `collection "": from backup 2`)
		d.WantFiles(d.files)

		d.change(brief, nil)
		d.Skip(2 * time.Hour)
		d.run(3, "restore DIR --json "+brief, `"state":"expired"`)
	})
}

func TestAnInterruptedRestoreGoesOn(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		d := newRestoreDesk(t, 3)
		d.Expect(warnings.Died...)
		first := d.put("collection=pics&replication=002", 100)
		grow := func(size int) (added []string) { // the volume of first
			for ; size > 0; size -= 256 << 10 {
				fid := fmt.Sprintf("%s_%d", first, 1000+len(d.files))
				d.change(fid, bytes.Repeat([]byte{byte(len(d.files))}, 256<<10))
				added = append(added, fid)
			}
			return added
		}
		deleted := grow(2 << 20)[0]
		d.change(deleted, nil)
		d.run(0, "backup DIR")
		later := grow(1)[0]
		d.run(0, "backup DIR")
		servesNothing := func() {
			for _, n := range d.Nodes {
				if status, _, _ := n.Do(http.MethodGet, "/"+deleted, nil); status == http.StatusOK {
					t.Errorf("%s serves a file of a volume that is being restored", n.Self.VolumeHTTP)
				}
			}
		}
		killCommand := func(kill func()) {
			time.Sleep(time.Second) // what was sent arrives
			kill()
		}

		d.deleteCollection("pics")
		d.midway = killCommand
		d.run(1, "restore DIR", "repeat the command")
		servesNothing()
		d.run(3, "backup "+filepath.Join(daemontest.TempDir(t), "meanwhile")+" --wait 1s")
		d.run(0, "restore DIR")
		d.WantFiles(d.files)

		primary := func() *daemontest.Node { return d.primaryOf(first) }
		for _, fault := range []struct {
			victim     func() *daemontest.Node
			begin, end func(*daemontest.Node)
		}{
			{primary, (*daemontest.Node).Kill, (*daemontest.Node).Start},
			{d.Leader, (*daemontest.Node).Kill, (*daemontest.Node).Start},
			{primary, (*daemontest.Node).Freeze, (*daemontest.Node).Thaw},
			{d.Leader, (*daemontest.Node).Isolate, (*daemontest.Node).Reconnect},
		} {
			d.AwaitWhole()
			d.deleteCollection("pics")
			var away *daemontest.Node
			d.midway = func(func()) {
				away = fault.victim()
				fault.begin(away)
			}
			d.run(0, "restore DIR")
			if !away.Running() {
				d.WantFiles(d.files)
			}
			fault.end(away)
			d.AwaitReady()
			d.AwaitWhole()
			d.WantFiles(d.files)
		}

		// No partial copy is set aside, which would be a warning.
		d.deleteCollection("pics")
		d.midway = killCommand
		d.run(1, "restore DIR")
		d.Expect("volume forgotten at an operator's request")
		d.run(0, "forget --yes "+volumeOf(t, first).String())
		d.awaitNoCopy(first)
		d.midway = killCommand
		d.run(1, "restore DIR")
		d.run(0, "restore DIR --at 1 --replication 001")
		d.run(0, "status --whole --wait 1m")
		for _, n := range d.AwaitWhole().Nodes {
			if len(n.Aside) > 0 {
				t.Errorf("set aside: %+v", n.Aside)
			}
		}
		d.files[later] = nil
		d.WantFiles(d.files)
		d.run(3, "restore DIR", "less than the backup")
	})
}

func TestADamagedBackupIsRestoredAsFarAsItIsIntact(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		d := newRestoreDesk(t, 1)
		early, damaged := d.put("collection=a", 100), d.put("collection=b", 100)
		d.put("collection=b", 100)
		d.run(0, "backup DIR")
		segments := func(fid string) []string {
			paths, _ := filepath.Glob(filepath.Join(d.dir, "volumes", volumeOf(t, fid).String(), "*"))
			return paths
		}
		flip(t, segments(damaged)[0], d.files[damaged])
		lost := d.put("collection=a", 100)
		d.run(0, "backup DIR")
		if err := os.Remove(segments(lost)[1]); err != nil {
			t.Fatal(err)
		}
		d.run(1, "ls a --backup DIR", early, "lacks the segments")
		d.burnDown(1)
		d.run(3, "restore DIR --dry-run", "lacks the segments")
		d.run(3, "restore DIR", damaged, early, "--unproven")
		d.run(3, "restore DIR", "restored 0 volumes")
		d.run(3, "restore DIR "+early, "--unproven restores")
		d.run(0, "restore DIR --unproven "+early)
		out := filepath.Join(daemontest.TempDir(t), "out")
		d.run(1, "restore DIR -o "+out+" "+damaged, "damaged")
		d.run(0, "restore DIR --at 1 -o "+out+" "+early)
		if got, err := os.ReadFile(out); !bytes.Equal(got, d.files[early]) {
			t.Errorf("%d bytes, %v", len(got), err)
		}
		d.files[damaged], d.files[lost] = nil, nil
		d.WantFiles(d.files)
	})
}

func TestAClusterWithOtherFilesUnderTheSameNumbersRefuses(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		d := newRestoreDesk(t, 1)
		old := d.put("collection=old", 100)
		d.put("collection=more", 100)
		d.run(0, "backup DIR")
		d.burnDown(1)
		clear(d.files)
		d.put("collection=new", 100)
		var report struct{ Volumes []struct{ State string } }
		text := d.run(1, "restore DIR --json", "nothing was restored", fmt.Sprintf("volume %d of collection", volumeOf(t, old)))
		if err := json.Unmarshal([]byte(text), &report); err != nil || report.Volumes[0].State != "refused" {
			t.Errorf("%+v, %v", report, err)
		}
		d.run(1, "restore DIR "+old, "-o FILE")
		if inv := d.Operate(cluster.Operation{Inventory: &cluster.InventoryQuery{}}).Inventory; len(inv.Ancestors) > 0 || inv.MaxVolume > 100 {
			t.Errorf("the cluster was changed: %+v", inv)
		}
		d.WantFiles(d.files)
	})
}

// The masters lose their state after a restore: first in part, then all of it.
func TestRecoverAndTakeoverAfterARestore(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		d := newRestoreDesk(t, 1)
		fid := d.put("collection=pics", 3000)
		d.run(0, "backup DIR")
		d.burnDown(1)
		d.run(0, "restore DIR")
		n := d.Nodes[0]
		d.Expect(warnings.StateLost...)

		n.Kill()
		if _, err := daemon.Recover(vfs.OS{}, n.Config, daemon.RecoverOptions{}); err != nil {
			t.Fatal(err)
		}
		n.Start()
		d.AwaitReady()
		d.put("collection=pics", 100)
		d.WantFiles(d.files)
		d.run(0, "restore DIR", "restored 0 volumes")

		n.Kill()
		if err := os.RemoveAll(n.Config.Data); err != nil {
			t.Fatal(err)
		}
		n.Start()
		d.AwaitReady()
		d.AwaitReported()
		d.run(1, "restore DIR", "weedd takeover")
		d.run(0, "takeover --yes")
		d.AwaitWhole()
		d.put("collection=pics", 100)
		d.WantFiles(d.files)
		was := d.change(fid, nil)
		d.run(0, "restore DIR "+fid)
		d.files[fid] = was
		d.WantFiles(d.files)

		// The advice works.
		d.run(1, "backup DIR", "`weedd restore` from this directory")
		d.run(0, "restore DIR", "restored 0 volumes")
		d.run(0, "backup DIR")
	})
}

// A holder of shards is down while their collection is deleted and restored.
func TestAVolumeReturnsToTheFormThatItHad(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		d := newRestoreDesk(t, 3)
		cold, plain := d.put("collection=cold&replication=001", 7<<19), d.put("collection=plain&replication=001", 100)
		d.AwaitWhole()
		d.run(0, fmt.Sprint("code ", volumeOf(t, cold)))
		d.run(0, fmt.Sprint("code --undo ", volumeOf(t, plain)))
		d.awaitShards(cold)
		d.run(0, "backup DIR")

		down := d.primaryOf(cold)
		down.Kill()
		d.Expect(warnings.Died...)
		d.deleteCollection("cold")
		d.deleteCollection("plain")
		d.run(0, "restore DIR")
		d.WantFiles(d.files)
		down.Start()
		d.AwaitReady()
		d.WantFiles(d.files)
		d.awaitShards(cold)
		d.run(0, "status --whole --wait 1m")
		if e := d.volumeOf(plain).Entry; e.Form != volume.FormPlain {
			t.Errorf("%+v", e)
		}
		d.primaryOf(cold).Kill()
		d.Await("the shards that are left serve the file", func() error { _, err := d.up().Read(cold); return err })
		d.WantFiles(d.files)
	})
}

func TestVolumesThatWereNeverAdoptedAreRestoredIntoANewCluster(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		const vectors = "../../../volume/store/testdata/vectors/"
		dirs := []string{volumetest.UnpackSome(t, vectors+"read-only/files.tar.gz", "marked/"), daemontest.TempDir(t), volumetest.UnpackSome(t, vectors+"ec-small/files.tar.gz", "encoded/")}
		old := []*volumetest.Golden{volumetest.OpenGolden(t, vectors+"v1-basic", dirs[1]), volumetest.OpenGolden(t, vectors+"v2-basic", dirs[1])}
		for _, dir := range dirs[:2] {
			seaweedVolume(t, dir, 50, 1, seaweedFile{key: 1, at: 10, data: "one"}, seaweedFile{key: 2, at: 20, data: "two"}, seaweedFile{key: 2, at: 30, data: "-"})
		}
		d := newRestoreDesk(t, 3, func(i int, c *config.Config) { c.Master.Adopt, c.Volume.Disks[0].Path = false, dirs[i] })
		d.AwaitReported()
		for _, fid := range append([]string{markedFile, fidOf(50, 1)}, codedFiles...) {
			d.Await(fid+" is served", func() (err error) { d.files[fid], err = d.up().Read(fid); return err })
		}
		d.files[fidOf(50, 2)] = nil
		d.change(codedFiles[2], nil)
		d.run(0, "backup DIR")

		d.burnDown(3)
		d.run(0, "restore DIR", "restored 5 volumes", "replication 001 instead of 000")
		d.WantFiles(d.files)
		for _, g := range old {
			readAdopted(t, d.up(), g)
		}
		if v := d.volumeOf(markedFile); !v.Marked || !v.Entry.Adopted() {
			t.Errorf("%+v", v)
		}
		d.awaitShards(codedFiles[0]) // so it still survives the loss of a host
		d.wantNothingToCopy()
		d.change(fidOf(50, 1), []byte("overwritten"))
		if id := volumeOf(t, d.put("replication=001", 10)); id <= 50 {
			t.Errorf("volume %d has got a new file id", id)
		}
		d.WantFiles(d.files)
	})
}

func TestARestoredVolumeExpiresWhenItWouldHave(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		d := newRestoreDesk(t, 1)
		fid, written := d.put("ttl=1m", 100), time.Now()
		d.run(0, "backup DIR")
		d.burnDown(1)
		time.Sleep(30 * time.Second)
		d.run(0, "restore DIR")
		d.WantFiles(d.files)
		time.Sleep(time.Until(written.Add(61 * time.Second)))
		d.files[fid] = nil
		d.WantFiles(d.files)
		time.Sleep(time.Minute) // the grace of a volume
		d.awaitNoCopy(fid)
		if age := time.Since(written); age > 140*time.Second {
			t.Errorf("it was deleted after %v", age)
		}
		d.run(0, "restore DIR")
		d.WantFiles(d.files)
		d.awaitNoCopy(fid)
	})
}
