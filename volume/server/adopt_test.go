package server_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/base/testkit"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/needle"
	"weedd/volume/store"
	"weedd/volume/store/ledger"
)

// adopted is the volume that SeaweedFS has left in these tests.
const adopted volume.ID = 7

// weedRecord is a write by SeaweedFS, or a deletion if it has no data.
type weedRecord struct {
	id   volume.FileID
	time uint64 // of the append; every write has its own
	data string
}

// weedCopy is what SeaweedFS has left on one node.
type weedCopy struct {
	records  []weedRecord // oldest first
	shuffled bool         // append times do not increase, as after a vacuum
	noIndex  bool
	torn     bool // the last record is incomplete
	unsynced bool // the bytes are only in the page cache
}

// newest returns the last record of each key.
func (w weedCopy) newest() map[volume.Key]weedRecord {
	last := map[volume.Key]weedRecord{}
	for _, r := range w.records {
		last[r.id.Key] = r
	}
	return last
}

// encode returns .dat without its torn end, that end, and .idx.
func (w weedCopy) encode(t *testing.T) (dat, tail, idx []byte) {
	records := slices.Clone(w.records)
	if i := slices.IndexFunc(records, func(r weedRecord) bool { return r.id.Key != records[0].id.Key }); w.shuffled && i > 0 {
		slices.Reverse(records[i-1 : i+1]) // of two keys, so that the order within each key stays
	}
	dat = []byte{3, byte(spec001.Placement), 0, 0, 0, 0, 0, 0}
	for _, r := range records {
		n := needle.Needle{Key: r.id.Key, Cookie: r.id.Cookie, AppendedAt: r.time, Data: []byte(r.data), Tombstone: r.data == ""}
		size := uint32(n.BodySize(needle.V3))
		if n.Tombstone {
			size = ^uint32(0)
		}
		idx = binary.BigEndian.AppendUint64(idx, uint64(n.Key))
		idx = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(idx, uint32(len(dat)/8)), size)
		var err error
		if dat, err = needle.Append(dat, &n); err != nil {
			t.Fatal(err)
		}
	}
	if w.torn {
		tail = slices.Clone(dat[8:32])
	}
	return dat, tail, idx
}

// disk returns a disk with the files.
func (w weedCopy) disk(t *testing.T) *faultfs.FS {
	fs := faultfs.New(1)
	write := func(path string, data []byte) error {
		f, err := fs.OpenFile(path, os.O_RDWR|os.O_CREATE)
		if err != nil {
			return err
		}
		_, err = f.WriteAt(data, 0)
		if err == nil && !w.unsynced {
			err = f.Sync()
		}
		return errors.Join(err, f.Close())
	}
	dat, tail, idx := w.encode(t)
	err := errors.Join(fs.MkdirAll("/data"), write("/data/7.dat", slices.Concat(dat, tail)))
	if !w.noIndex {
		err = errors.Join(err, write("/data/7.idx", idx))
	}
	if err := errors.Join(err, fs.SyncDir("/data")); err != nil {
		t.Fatal(err)
	}
	return fs
}

// adoption is a cluster on the disks of SeaweedFS, and a leader that adopts their volume.
type adoption struct {
	*cluster
	left    map[volume.NodeID]weedCopy
	sources []volume.NodeID // are merged, at the first; the other copies were found too late
	dropped volume.Epoch    // in which left-over files were last ordered aside
}

// newAdoption starts the nodes a, b and c, and waits until they have reported their files.
func newAdoption(t *testing.T, left map[volume.NodeID]weedCopy, sources ...volume.NodeID) *adoption {
	a := &adoption{cluster: start(t, "a", "b", "c"), left: left, sources: sources}
	for _, n := range slices.Sorted(maps.Keys(left)) {
		a.halt(n)
		a.boot(n, left[n].disk(t))
		a.eventually("the files of SeaweedFS are reported", func() bool { return a.master.report(n, adopted).Adoptable })
	}
	return a
}

// order orders the adoption as the given copy, from the files as they were last reported.
func (a *adoption) order(id volume.CopyID) {
	var sources []volume.Source
	for _, n := range a.sources {
		sources = append(sources, volume.Source{Node: n, Print: a.master.report(n, adopted).Print()})
	}
	a.master.change(adopted, func(e *volume.Entry) {
		e.Volume, e.Spec, e.State, e.Sources = adopted, spec001, volume.StateNew, sources
		e.Primary, e.InSync = a.sources[0], []volume.Holder{{Node: a.sources[0], Copy: id}}
	})
}

// lead makes the next decision: it has the volume adopted, gives it a second copy, and has
// the other files of SeaweedFS set aside. It returns nil once all that is done.
func (a *adoption) lead() error {
	e := a.master.entry(adopted)
	switch first := a.master.report(a.sources[0], adopted); {
	case e.Version == 0:
		a.order(volume.NewCopyID())
	case e.State == volume.StateNew:
		if h := e.InSync[0]; first.Copy == h.Copy && first.State == volume.CopyLost {
			a.order(volume.NewCopyID())
		} else if first.Copy != h.Copy && first.Copy != 0 && first.State == volume.CopyHealthy {
			a.order(first.Copy) // of an older order, and finished by the restart
		}
	case len(e.InSync) < 2:
		second := map[volume.NodeID]volume.NodeID{"a": "b", "b": "a"}[e.Primary] // a dying primary may have yielded
		if r := a.master.report(second, adopted); len(e.Joining) == 0 || r.Copy == e.Joining[0].Copy && r.State != volume.CopyHealthy {
			a.master.change(adopted, func(e *volume.Entry) { e.Joining = []volume.Holder{{Node: second, Copy: volume.NewCopyID()}} })
		}
	default:
		foreign := slices.DeleteFunc(slices.Sorted(maps.Keys(a.left)), func(n volume.NodeID) bool { return !a.foreignAt(n) })
		if len(foreign) == 0 {
			return nil
		}
		if a.dropped != e.Epoch {
			a.dropped = e.Epoch
			for _, n := range foreign {
				a.master.order(n, volume.Drop{Volume: adopted, Epoch: e.Epoch, Remaining: e.InSync})
			}
		}
	}
	return fmt.Errorf("the entry is %+v, and the first copy %+v", e, a.master.report(a.sources[0], adopted))
}

func (a *adoption) foreignAt(n volume.NodeID) bool {
	_, err := a.node(n).disk.Foreign(adopted)
	return err == nil
}

// merged returns the newest record of each key over all sources (rule R16), and the keys that
// have two cookies.
func (a *adoption) merged() (newest map[volume.Key]weedRecord, conflicts []volume.Key) {
	newest = map[volume.Key]weedRecord{}
	for _, n := range a.sources {
		for key, r := range a.left[n].newest() {
			if was, ok := newest[key]; ok && was.id != r.id {
				conflicts = append(conflicts, key)
			} else if r.time > was.time {
				newest[key] = r
			}
		}
	}
	return newest, conflicts
}

// filesOn returns the files on a node with this name, in any directory.
func (a *adoption) filesOn(n volume.NodeID, name string) (found [][]byte) {
	for path, data := range a.node(n).fs.Files() {
		if strings.HasSuffix(path, "/"+name) {
			found = append(found, data)
		}
	}
	return found
}

// wantOriginal checks that every byte that SeaweedFS wrote on a node is still there, in place or
// aside (rule R15).
func (a *adoption) wantOriginal(n volume.NodeID) {
	a.t.Helper()
	w, ok := a.left[n]
	if !ok {
		return
	}
	dat, tail, _ := w.encode(a.t)
	has := func(name string, want []byte) bool {
		return slices.ContainsFunc(a.filesOn(n, name), func(b []byte) bool { return bytes.Equal(b, want) })
	}
	if !has("7.dat", slices.Concat(dat, tail)) && !(has("7.dat", dat) && has("tail", tail)) {
		a.t.Fatalf("what SeaweedFS wrote on node %s is gone: %v", n, slices.Sorted(maps.Keys(a.node(n).fs.Files())))
	}
}

// wantListed checks that a copy that came too late lists what the volume lacks (rule R14).
func (a *adoption) wantListed(n volume.NodeID, has map[volume.Key]weedRecord) {
	a.t.Helper()
	list := string(bytes.Join(a.filesOn(n, "only-here.txt"), nil))
	for key, r := range a.left[n].newest() {
		if r.time > has[key].time && r.data != has[key].data && !strings.Contains(list, r.id.String()+"\t") {
			a.t.Errorf("node %s does not list %+v; the volume has %+v, and the list is %q", n, r, has[key], list)
		}
	}
}

// wantRecords reads all keys at a node.
func (a *adoption) wantRecords(n volume.NodeID, want map[volume.Key]weedRecord) {
	a.t.Helper()
	for _, r := range want {
		if r.data != "" {
			a.wantFile(n, r.id, r.data)
		} else if _, err := a.get(n, r.id, false); !errors.Is(err, volume.ErrNotFound) {
			a.t.Errorf("file %s was deleted; node %s responds %v", r.id, n, err)
		}
	}
}

// drawCopies returns the copies of one history on some nodes. They may have missed records, have
// others, or contradict each other.
func drawCopies(rng *rand.Rand, nodes []volume.NodeID) map[volume.NodeID]weedCopy {
	chance := func(p float64) bool { return rng.Float64() < p }
	now := uint64(900_000_000 * time.Second) // before the time of a bubble
	next := func(keys int, deleted bool) weedRecord {
		now++
		r := weedRecord{id: fileID(adopted, 1+rng.IntN(keys)), time: now}
		if !deleted {
			r.data = fmt.Sprint(now, strings.Repeat(".", rng.IntN(64)))
		}
		return r
	}
	history := []weedRecord{next(1, false)}
	for range 8 + rng.IntN(12) {
		history = append(history, next(6, chance(0.2)))
	}
	differ, left := chance(0.7), map[volume.NodeID]weedCopy{}
	for i, n := range nodes {
		records := slices.Clone(history)
		if differ {
			records = slices.DeleteFunc(records, func(r weedRecord) bool { return r != history[0] && chance(0.2) })
			for range rng.IntN(4) {
				records = append(records, next(9, chance(0.3)))
			}
		}
		if differ && i == 1 && chance(0.3) {
			other := next(1, false)
			other.id.Cookie++
			records = append(records, other)
		}
		left[n] = weedCopy{records: records, shuffled: chance(0.3), noIndex: chance(0.3), torn: chance(0.4)}
	}
	return left
}

// Rules R14 to R16: nodes die in random file operations, and again while they recover, until
// SeaweedFS's volume is adopted, has two copies, and its other files are aside. It then has the
// newest state of each key. Copies that contradict each other stay as they are.
func TestAdoptionUnderRandomCrashes(t *testing.T) {
	t.Parallel()
	for seed := range shortOr[uint64](6, 60) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { adoptUnderCrashes(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func adoptUnderCrashes(t *testing.T, rng *rand.Rand) {
	nodes := []volume.NodeID{"a", "b", "c"}
	on := nodes[:1+rng.IntN(3)]
	sources := on
	if len(on) == 3 && rng.IntN(2) == 0 {
		sources = on[:2]
	}
	a := newAdoption(t, drawCopies(rng, on), sources...)
	want, conflicts := a.merged()
	done := func() error {
		if err := a.lead(); len(conflicts) == 0 || a.master.entry(adopted).State != volume.StateNew {
			return err
		}
		if r := a.master.report("a", adopted); r.State != volume.CopyFailed || !strings.Contains(r.Reason, fmt.Sprintf("key %x:", uint64(conflicts[0]))) {
			return fmt.Errorf("the conflict is not reported: %+v", r)
		}
		return nil
	}
	a.runWithCrashes(rng, nodes, done)
	for _, n := range nodes {
		a.boot(n, a.crash(n, true, 0))
		a.wantOriginal(n)
		if _, had := a.left[n]; a.foreignAt(n) != (had && len(conflicts) > 0) {
			t.Errorf("conflicts: %v; node %s serves files of SeaweedFS: %v", conflicts, n, a.foreignAt(n))
		}
	}
	if len(conflicts) > 0 {
		return
	}
	for _, n := range nodes {
		a.wantRecords(n, want)
	}
	a.wantSame(adopted, "a", "b")
	for _, n := range on[len(sources):] {
		a.wantListed(n, want)
	}
}

// runWithCrashes lets each node die up to three times, until done returns nil.
func (a *adoption) runWithCrashes(rng *rand.Rand, nodes []volume.NodeID, done func() error) {
	deaths, lives := map[volume.NodeID]*countdown{}, map[volume.NodeID]int{}
	arm := func(n volume.NodeID) {
		delete(deaths, n)
		lives[n]++
		if lives[n] <= 3 {
			deaths[n] = a.dieIn(n, 1+rng.IntN(45))
		}
	}
	for _, n := range nodes {
		arm(n)
	}
	testkit.Await(a.t, "the adoption is over", func() error {
		for _, n := range nodes {
			if d := deaths[n]; d != nil && d.dead() {
				fs := a.crash(n, rng.IntN(3) > 0, rng.Uint64N(4))
				if rng.IntN(3) == 0 {
					fs = a.dieInRecovery(n, fs, 1+rng.IntN(12)).Crash(rng.Uint64N(4))
				}
				a.boot(n, fs)
				a.wantOriginal(n)
				arm(n)
				a.eventually("the node reports again", func() bool {
					a.master.mu.Lock()
					defer a.master.mu.Unlock()
					return a.master.reports[n] != nil
				})
			}
		}
		return done()
	})
}

// dieInRecovery opens the store of a node that is down, and dies in the n-th operation of that.
func (c *cluster) dieInRecovery(id volume.NodeID, fs *faultfs.FS, n int) *faultfs.FS {
	home := c.home(id)
	ledger, err := ledger.Open(home, "/copies")
	if err != nil {
		c.t.Fatal(err)
	}
	death := dieIn(n, fs, home)
	s, err := store.Open(store.Options{FS: fs, Dirs: []store.Dir{{Path: "/data", Init: true}}, Ledger: ledger, Log: slog.New(slog.DiscardHandler), Now: time.Now})
	if err != nil && !death.dead() {
		c.t.Fatalf("open store of %s: %v", id, err)
	}
	fs = fs.Kill()
	if err == nil {
		_ = s.Close() // its disk is gone
	}
	return fs
}

// someRecords overwrite file 1, delete file 2, and leave file 3.
var someRecords = []weedRecord{
	{fileID(adopted, 1), 1, "old one"}, {fileID(adopted, 2), 2, "two"}, {fileID(adopted, 1), 3, "one"}, {fileID(adopted, 3), 4, "three"}, {fileID(adopted, 2), 5, ""},
}

// adoptAlone has node a adopt its files, and returns the order for that.
func adoptAlone(t *testing.T, w weedCopy) (*adoption, volume.Entry) {
	a := newAdoption(t, map[volume.NodeID]weedCopy{"a": w}, "a")
	a.order(volume.NewCopyID())
	a.eventually("the volume is adopted", func() bool { return a.master.entry(adopted).State == volume.StateFull })
	order := a.master.entry(adopted)
	order.State, order.Version = volume.StateNew, 1
	return a, order
}

// Rule R15: SeaweedFS's files may be only in the page cache. They are durable once they are
// adopted, in place or rewritten, and so are the originals that go aside.
func TestWhatSeaweedFSLeftInThePageCacheIsMadeDurable(t *testing.T) {
	t.Parallel()
	for _, rewritten := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := weedCopy{records: someRecords, unsynced: true, shuffled: rewritten}
			a, _ := adoptAlone(t, w)
			if got := len(a.filesOn("a", "7.dat")) == 2; got != rewritten {
				t.Fatalf("the files were rewritten: %v, want %v", got, rewritten)
			}
			a.boot("a", a.crash("a", true, 0))
			a.wantOriginal("a")
			a.wantRecords("a", w.newest())
		})
	}
}

// Rules R6 and R15: a disk is restored to its state before the adoption, and a master that lags
// behind repeats the order. The same copy would count as in sync, and lack later writes.
func TestADiskFromBeforeTheAdoptionIsNotAdoptedAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := weedCopy{records: someRecords}
		a, order := adoptAlone(t, w)
		a.halt("a")
		a.master.mu.Lock()
		a.master.entries[adopted] = order
		delete(a.master.reports, "a")
		a.master.mu.Unlock()
		a.boot("a", w.disk(t))
		time.Sleep(5 * time.Second)
		if r := a.master.report("a", adopted); !a.foreignAt("a") || r.Copy != order.InSync[0].Copy || r.State != volume.CopyLost {
			t.Errorf("the copy should be lost, and the files left as they are: %+v", r)
		}
	})
}
