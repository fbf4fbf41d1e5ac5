package daemontest_test

import (
	"bytes"
	"fmt"
	"math"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
	"weedd/volume/base/testkit"
	"weedd/volume/base/vfs/faultfs"
)

// codingStore is a store that puts its volumes into shards, with the settings of a host with so many disks. It is scaled
// down from disks of 8 GiB, with their reserves and the padding of their shards.
type codingStore struct {
	disks   int
	writers int
}

const (
	codingDisk   = 16 << 20
	codingObject = 16 << 10
)

func (s codingStore) String() string { return fmt.Sprintf("%d disks, %d clients", s.disks, s.writers) }

func (s codingStore) start(t *testing.T, change ...func(int, *config.Config)) *application {
	d := smallDisks{nodes: s.disks, disk: codingDisk, object: codingObject, way: byS3, writers: s.writers, survivesTwo: s.disks >= 6}
	d.hasOwnMasters, d.minFree, d.shardBlock, d.rate = true, codingDisk/28, 4<<10, 2<<20
	return d.start(t, slices.Insert(change, 0, func(_ int, cfg *config.Config) {
		cfg.Master.CodeAfter, cfg.Master.RequireTwoCopies, cfg.Master.CodeShards = time.Hour, true, config.Shards{Data: 4, Parity: 2}
		cfg.S3.TrashFor = 0 // what is deleted becomes garbage at once, unless a test asks for a trash
		if d.survivesTwo {
			cfg.Master = cfg.Master.SurvivingTwo()
		}
	})...)
}

// figure returns the bytes that the guide promises.
func (s codingStore) figure() int64 {
	if s.disks >= 8 {
		return int64(s.disks) * codingDisk * 3 / 4
	}
	return int64(s.disks) * codingDisk * 2 / 3
}

func (a *application) bytes() int64 { return int64(len(a.stored) * a.object) }

// fillWithoutRetries stores new objects until the first is refused, for whatever reason.
func (a *application) fillWithoutRetries() {
	defer func(retries int) { a.retries = retries }(a.retries)
	a.retries = 0
	a.fill()
}

// settledView returns the view once no volume has changed for ten seconds.
func (a *application) settledView() (v cluster.View) {
	sameEntry := func(a, b cluster.ViewVolume) bool { return a.Entry.Version == b.Entry.Version }
	for range 60 {
		before := a.c.AwaitWhole()
		time.Sleep(10 * time.Second)
		v = a.c.AwaitWhole()
		if slices.EqualFunc(before.Volumes, v.Volumes, sameEntry) {
			return v
		}
	}
	a.t.Fatal("volumes have not stopped changing in ten minutes")
	return v
}

func (a *application) expectShare(what string, got, of int64, least float64) {
	a.t.Helper()
	a.t.Logf("%s: %.1f %%", what, 100*float64(got)/float64(of))
	if float64(got) < least*float64(of) {
		v, _ := a.c.View()
		a.t.Fatalf("%s: %s of %s; the problems are %+v", what, cluster.Bytes(got), cluster.Bytes(of), v.Problems)
	}
}

// expectUsable fills the store, and compares what has fitted with the usable space that the status had named.
func (a *application) expectUsable(when string) {
	a.t.Helper()
	usable, before := a.settledView().Space.Usable, a.bytes()
	a.fill()
	a.expectEstimate(when, usable, a.bytes()-before)
}

func (a *application) expectEstimate(when string, usable, fitted int64) {
	a.t.Helper()
	a.t.Logf("%s: %s usable, %s fitted", when, cluster.Bytes(usable), cluster.Bytes(fitted))
	twoVolumes := 2 * float64(a.largestDisk()) / 16 // limit 21; a volume can grow to the limit of its primary's disk
	if math.Abs(float64(usable-fitted)) > max(0.05*float64(fitted), twoVolumes) {
		a.t.Errorf("%s, the usable space is off by more than 5 %%, and by more than two volumes", when)
	}
}

func (a *application) largestDisk() (bytes uint64) {
	for _, n := range a.c.AwaitWhole().Nodes {
		for _, d := range n.Disks {
			bytes = max(bytes, d.AllB)
		}
	}
	return bytes
}

// expectRoomForLocks uploads what a backup program does before it prunes a full store.
func (a *application) expectRoomForLocks() {
	a.t.Helper()
	lock := bytes.Repeat([]byte("lock"), 50)
	for turn := range 10 {
		path, err := a.putObject(a.node(turn), -2, lock)
		for retry := 0; isSlowed(err) && retry < a.retries; retry++ {
			path, err = a.putObject(a.node(turn), -2, lock)
		}
		if err != nil {
			a.t.Fatalf("lock %d: %v", turn, err)
		}
		if got := a.mustSend(http.MethodGet, path, nil); !bytes.Equal(got, lock) {
			a.t.Fatalf("lock %d reads as %q", turn, got)
		}
		a.mustSend(http.MethodDelete, path, nil)
	}
}

// countOpen counts the volumes that take new files or wait for room, and are large enough for shards.
func countOpen(v cluster.View) (n int) {
	for _, vol := range v.Volumes {
		isOpen := vol.Entry.State == volume.StateOpen || vol.Entry.State == volume.StateNoRoom
		if isOpen && vol.Copies[0].Report.Size >= codingDisk/16/16 {
			n++
		}
	}
	return n
}

func inCodingStore(t *testing.T, s codingStore, test func(a *application), change ...func(int, *config.Config)) {
	if s.disks >= 8 && os.Getenv("LARGE_STORES") == "" {
		t.Skip("make nightly runs it, with LARGE_STORES=1")
	}
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		a := s.start(t, change...)
		a.retries = 9 // as rclone has

		a.c.Expect("compaction abandoned") // for lack of room, and then repeated (limit 21)
		test(a)
	})
}

func TestAFirstCopyTakesWhatTheGuidePromises(t *testing.T) {
	t.Parallel()
	stores := []codingStore{{3, 64}, {4, 8}, {6, 64}, {8, 8}}
	if testing.Short() {
		stores = stores[:1]
	}
	for _, s := range stores {
		t.Run(s.String(), func(t *testing.T) {
			inCodingStore(t, s, func(a *application) {
				usable := a.settledView().Space.Usable
				a.fillWithoutRetries()
				a.expectShare("of the guide's figure", a.bytes(), s.figure(), 0.85)
				a.fill()
				a.expectEstimate("when empty", usable, a.bytes())
				a.expectRoomForLocks()
			})
		})
	}
}

// These clients fill the disks before the leader hears of it, and take part of the reserves.
func TestAStoreThatIsOverrunFreesItself(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for _, s := range []codingStore{{3, 64}, {6, 64}} {
		t.Run(s.String(), func(t *testing.T) {
			inCodingStore(t, s, func(a *application) {
				a.c.Expect(warnings.DiskTrouble...) // uploads may take the room that the leader has meant for shards
				a.rate = 0
				a.fill()
				a.expectShare("of the guide's figure", a.bytes(), s.figure(), 0.85)
				a.expectRoomForLocks()
			})
		})
	}
}

// Without master.code_after the store fills up with copies, as 0.6.0 did with it.
func TestAStoreFullOfOpenVolumesFreesItself(t *testing.T) {
	skipIfShort(t)
	s := codingStore{6, 8}
	inCodingStore(t, s, func(a *application) {
		a.fill()
		a.keep(len(a.stored) / 2)
		a.settledView() // compactions open the volumes again
		a.add(len(a.stored) / 2)
		for try := 0; countOpen(a.settledView()) <= 2*12; try++ { // their number is a matter of chance
			if try == 3 {
				a.t.Fatal("too few volumes are open")
			}
			a.keep(len(a.stored) * 3 / 4)
		}
		for _, n := range a.c.Nodes[:a.firstDisk()] {
			n.Reload(func(cfg *config.Config) { cfg.Master.CodeAfter = time.Hour })
		}
		if v := a.settledView(); countOpen(v) > 12 {
			a.t.Errorf("%d volumes are open", countOpen(v))
		}
		a.fill()
		a.expectShare("of the guide's figure", a.bytes(), s.figure(), 0.85)
		a.checkObjects()
	}, func(_ int, cfg *config.Config) { cfg.Master.CodeAfter, cfg.S3.GarbageAfter = 0, 5*time.Second })
}

func TestACompactionByHandLeavesAFullStoreItsReserves(t *testing.T) {
	skipIfShort(t)
	inCodingStore(t, codingStore{6, 8}, func(a *application) {
		a.fill()
		full := a.bytes()
		a.keep(len(a.stored) * 97 / 100)
		a.settledView()
		if err := a.c.Weedd("s3 compact --master "+a.node(0).Self.MasterHTTP).Want(0, "freed"); err != nil {
			a.t.Fatal(err)
		}
		if v := a.settledView(); v.Coding.Plain.Bytes > 4*codingDisk/16 || v.Coding.Short > 0 {
			a.t.Errorf("volumes stay in copies: %+v", v.Coding)
		}
		a.fill()
		a.expectShare("of what it took before", a.bytes(), full, 0.98)
	})
}

func TestTheAdviceFreesAStoreWhoseReservesAnotherProgramHasTaken(t *testing.T) {
	skipIfShort(t)
	inCodingStore(t, codingStore{3, 8}, func(a *application) {
		a.c.Expect(slices.Concat(warnings.DiskTrouble, []string{"compaction abandoned", "volume not compacted"})...)
		a.fill()
		a.settledView()
		disks, sizes := a.c.Nodes[a.firstDisk():], map[*daemontest.Node]int64{}
		for _, n := range disks {
			sizes[n] = n.Disk.Used() + 64<<10
			n.Disk.SetSize(sizes[n])
		}
		a.keep(len(a.stored) / 2)
		p := a.awaitProblem("uploads-refused", "cannot be compacted")
		time.Sleep(time.Minute)
		if n := strings.Count(a.c.Leader().Log(), "volume not compacted"); n > 3 {
			a.t.Errorf("%d attempts in vain have kept the nodes busy", n)
		}

		began := time.Now()
		if err := a.c.Weedd("s3 compact --master "+a.node(0).Self.MasterHTTP).Want(1, "too little room for the new files", "weedd status names a way out"); err != nil {
			a.t.Error(err)
		}
		if took := time.Since(began); took > 30*time.Second { // in fake time
			a.t.Errorf("the refusal has taken %v", took)
		}

		for _, n := range disks {
			n.Disk.SetSize(sizes[n] + a.bytesToFree(p))
		}
		a.settledView()
		a.awaitUpload()
		a.checkObjects()
	})
}

// bytesToFree reads the amount from the advice for a full disk with objects of S3.
func (a *application) bytesToFree(p cluster.ViewProblem) int64 {
	var mebibytes float64
	if _, err := fmt.Sscanf(p.First, "free %f MiB", &mebibytes); err != nil || strings.Contains(p.First, "from volume") {
		a.t.Fatalf("the advice is %q", p.First)
	}
	return int64(mebibytes * (1 << 20))
}

func TestDisksWithoutHolesPromiseOnlyCopies(t *testing.T) {
	skipIfShort(t)
	inCodingStore(t, codingStore{3, 8}, func(a *application) {
		for _, n := range a.c.Nodes[a.firstDisk():] {
			n.Stop()
			n.Disk.SetFault(func(op faultfs.Op) error {
				if op.Kind == faultfs.Punch {
					return syscall.EOPNOTSUPP
				}
				return nil
			})
			n.Start()
		}
		a.expectUsable("when empty")
		v := a.settledView()
		isAboutShards := func(p cluster.ViewProblem) bool {
			return strings.Contains(p.What, "shards") && p.Severity != cluster.SeverityInfo
		}
		if v.Space.DataShards > 0 || slices.ContainsFunc(v.Problems, isAboutShards) {
			a.t.Errorf("%+v, with the problems %+v", v.Space, v.Problems)
		}
	})
}

func TestCodingGoesOnAfterADeadDiskAndANewLeader(t *testing.T) {
	skipIfShort(t)
	s := codingStore{6, 8}
	inCodingStore(t, s, func(a *application) {
		a.c.Expect(slices.Concat(warnings.Died, warnings.DiskTrouble)...)
		a.add(int(s.figure()) * 4 / 10 / a.object)
		a.c.Nodes[len(a.c.Nodes)-1].Kill()
		leader := a.c.Leader()
		leader.Kill()
		leader.Start()
		a.c.AwaitMetadata()
		a.awaitUpload()
		a.fill()
		a.expectShare("of what five disks take in 3+2 shards", a.bytes(), 3*codingDisk, 0.75)
		a.expectRoomForLocks()
		a.checkObjects()
	}, func(_ int, cfg *config.Config) { cfg.Master.RepairAfter = time.Second })
}

// Coding takes half a minute for a volume here, so clients that found the disks full would wait in vain.
func TestUploadsAreSlowedToThePaceOfCoding(t *testing.T) {
	skipIfShort(t)
	s := codingStore{disks: 4, writers: 2}
	inCodingStore(t, s, func(a *application) {
		filled := make(chan struct{})
		go func() {
			defer close(filled)
			a.fillWithoutRetries()
		}()
		testkit.AwaitWithin(a.t, 10*time.Minute, "the status says that uploads are slowed", func() error {
			v, err := a.c.View()
			saysWhy := func(p cluster.ViewProblem) bool {
				return p.Type == "uploads-slowed" && strings.Contains(p.What, "into shards")
			}
			if err != nil || !slices.ContainsFunc(v.Problems, saysWhy) {
				return fmt.Errorf("%v %+v", err, v.Problems)
			}
			return nil
		})
		<-filled
		a.expectShare("of the guide's figure", a.bytes(), s.figure(), 0.85)
	}, func(_ int, cfg *config.Config) { cfg.Volume.RepairRate = 512 << 10 })
}

func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("it fills several disks")
	}
}

func TestUsableSpaceIsWhatFits(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for name, sizes := range map[string][]int64{
		"three hosts":        {16, 16, 16},
		"four unequal disks": {12, 12, 24, 16},
		"six unequal disks":  {12, 16, 16, 16, 24, 24},
	} {
		t.Run(name, func(t *testing.T) {
			inCodingStore(t, codingStore{len(sizes), 8}, func(a *application) {
				for i, n := range a.c.Nodes[a.firstDisk():] {
					n.Disk.SetSize(sizes[i] << 20)
				}
				whenEmpty := a.settledView().Space.Usable
				a.add(int(whenEmpty) / 2 / a.object)
				a.expectUsable("when half full")
				a.expectEstimate("when empty", whenEmpty, a.bytes())
				a.keep(len(a.stored) * 6 / 10)
				a.expectUsable("after pruning")
			})
		})
	}
}

// add stores n new objects, and reports whether the store was full before that.
func (a *application) add(n int) (full bool) {
	first := int(a.uploads)
	return a.write(func(writer, turn int) (int, bool) { i := turn*a.writers + writer; return first + i, i < n })
}

func TestAFullStoreWithoutAutomaticCompactionSaysSo(t *testing.T) {
	skipIfShort(t)
	inCodingStore(t, codingStore{3, 8}, func(a *application) {
		a.add(a.half())
		for _, n := range a.c.Nodes[:a.firstDisk()] {
			n.Reload(func(cfg *config.Config) { cfg.Master.CodeAfter = time.Second })
		}
		a.awaitShards()
		a.keep(len(a.stored) / 10)
		time.Sleep(time.Minute)
		deletedInShards := int64(0)
		for _, v := range a.c.AwaitWhole().Volumes {
			if v.Entry.Coding != nil {
				deletedInShards += v.Sum().Garbage
			}
		}
		for _, n := range a.c.Nodes[a.firstDisk():] {
			n.Disk.SetSize(n.Disk.Used() + a.minFree)
		}
		p := a.awaitProblem("uploads-refused", "automatic compaction is off")
		var mebibytes float64
		_, cause, _ := strings.Cut(p.What, "; ")
		if _, err := fmt.Sscanf(cause, "%f MiB of deleted", &mebibytes); err != nil || mebibytes+0.1 < float64(deletedInShards)/(1<<20) {
			a.t.Errorf("%s of deleted data are in shards, but: %s", cluster.Bytes(deletedInShards), p.What)
		}
		if !strings.Contains(p.First, "weedd s3 compact") || !strings.Contains(p.First, "garbage_threshold") {
			a.t.Errorf("the advice is %q", p.First)
		}
		if err := a.c.Weedd("s3 compact --master "+a.node(0).Self.MasterHTTP).Want(0, "freed"); err != nil {
			a.t.Fatal(err)
		}
		a.awaitUpload()
	}, func(_ int, cfg *config.Config) { cfg.Master.GarbageThreshold, cfg.S3.GarbageAfter = 0, 5*time.Second })
}
