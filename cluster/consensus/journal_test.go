package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
)

// memoryDB stands for raft.db: each change is atomic and durable. A value may be set although that fails.
type memoryDB struct {
	raft.StableStore
	entries      map[uint64]raft.Log
	salt         []byte
	fails        func() bool
	transactions int
}

func newMemoryDB() *memoryDB {
	return &memoryDB{entries: map[uint64]raft.Log{}, fails: func() bool { return false }}
}

func (d *memoryDB) change(do func()) error {
	if d.fails() {
		return syscall.ENOSPC
	}
	d.transactions++
	do()
	return nil
}

func (d *memoryDB) Get([]byte) ([]byte, error) {
	if d.salt == nil {
		return nil, raftboltdb.ErrKeyNotFound
	}
	return d.salt, nil
}

func (d *memoryDB) Set(_, value []byte) error {
	err := d.change(func() { d.salt = value })
	if d.fails() {
		return syscall.EIO
	}
	return err
}

func (d *memoryDB) StoreLog(log *raft.Log) error { return d.StoreLogs([]*raft.Log{log}) }

func (d *memoryDB) StoreLogs(logs []*raft.Log) error {
	return d.change(func() {
		for _, log := range logs {
			d.entries[log.Index] = *log
		}
	})
}

func (d *memoryDB) DeleteRange(from, to uint64) error {
	return d.change(func() {
		maps.DeleteFunc(d.entries, func(index uint64, _ raft.Log) bool { return from <= index && index <= to })
	})
}

func (d *memoryDB) GetLog(index uint64, log *raft.Log) error {
	entry, found := d.entries[index]
	if !found {
		return raft.ErrLogNotFound
	}
	*log = entry
	return nil
}

func (d *memoryDB) FirstIndex() (first uint64, _ error) {
	for index := range d.entries {
		if first == 0 || index < first {
			first = index
		}
	}
	return first, nil
}

func (d *memoryDB) LastIndex() (last uint64, _ error) {
	for index := range d.entries {
		last = max(last, index)
	}
	return last, nil
}

// allEntries reads a log from its first index to its last.
func allEntries(store raft.LogStore) map[uint64]raft.Log {
	all := map[uint64]raft.Log{}
	first, _ := store.FirstIndex()
	last, _ := store.LastIndex()
	for index := first; index <= last; index++ {
		if log := new(raft.Log); store.GetLog(index, log) == nil {
			all[index] = *log
		}
	}
	return all
}

func always() bool { return true }

func journalOn(fs vfs.FS, dir string, size int64, mayBegin func() bool) journalOptions {
	return journalOptions{fs: fs, dir: dir, size: size, mayBegin: mayBegin, log: slog.New(slog.DiscardHandler)}
}

// drawChange returns a random change of a log, as raft makes them. step tells its entries from all others.
func drawChange(rng *rand.Rand, log raft.LogStore, step int) func(raft.LogStore) error {
	first, _ := log.FirstIndex()
	last, _ := log.LastIndex()
	within := first + rng.Uint64N(last-first+1)
	switch rng.IntN(12) {
	case 0:
		return func(s raft.LogStore) error { return s.DeleteRange(within, last) }
	case 1:
		return func(s raft.LogStore) error { return s.DeleteRange(first, within) }
	}
	next := last + 1
	if rng.IntN(12) == 0 {
		next = oneOf(rng, max(within, 1), last+3)
	}
	var logs []*raft.Log
	for i := range uint64(1 + rng.IntN(3)) {
		data := bytes.Repeat([]byte{byte(step)}, oneOf(rng, 1, 300, 300, 300, 3000, 9000))
		logs = append(logs, &raft.Log{Index: next + i, Term: uint64(step), Data: data, Extensions: checksum(data), AppendedAt: time.Unix(1e9, int64(step)).UTC()})
	}
	return func(s raft.LogStore) error { return s.StoreLogs(logs) }
}

// Any write or sync may fail, and the process or the power may end after any, also while the journal begins. The log
// is then what was acknowledged. Only a change that has failed, and that no success has followed, may come true at a start.
func TestAJournalKeepsWhatItHasAcknowledged(t *testing.T) {
	t.Parallel()
	returned := 0
	for seed := range shortOr[uint64](25, 200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		disk, db, model := faultfs.New(seed), newMemoryDB(), newMemoryDB()
		rate, beginsAt, step := oneOf(rng, 0, 0.05, 0.2), rng.IntN(10), 0
		db.fails = func() bool { return rng.Float64() < rate }
		size := oneOf[int64](rng, 8, 24) * journalPage
		open := func() *journal {
			for {
				disk.SetFault(func(faultfs.Op) error {
					return map[bool]error{true: oneOf[error](rng, syscall.EIO, faultfs.ErrCrashed)}[db.fails()]
				})
				j, err := openJournal(db, db, journalOn(disk, "/", size, func() bool { return step >= beginsAt }))
				if err == nil {
					return j
				}
				if isDamage(err) {
					t.Fatalf("seed %d, step %d: %v", seed, step, err)
				}
				disk = disk.Kill()
			}
		}
		var possible []map[uint64]raft.Log // after a start, besides the model's
		for j := open(); step < 80; step++ {
			change := drawChange(rng, model, step)
			if change(j) == nil {
				_, possible = change(model), nil
			} else {
				changed := newMemoryDB()
				changed.entries = maps.Clone(model.entries)
				_, possible = change(changed), append(possible, changed.entries)
			}
			for rng.IntN(5) == 0 {
				if rng.IntN(2) == 0 {
					disk = disk.Kill()
				} else {
					disk = disk.Crash(rng.Uint64N(4))
				}
				j = open()
				if found := allEntries(j); slices.ContainsFunc(possible, func(p map[uint64]raft.Log) bool { return reflect.DeepEqual(p, found) }) {
					model.entries = found
					returned++
				}
				possible = nil
			}
			if found := allEntries(j); !reflect.DeepEqual(found, model.entries) {
				t.Fatalf("seed %d, step %d: the log has %v, or other contents than %v", seed, step, slices.Sorted(maps.Keys(found)), slices.Sorted(maps.Keys(model.entries)))
			}
		}
	}
	if returned == 0 {
		t.Error("no failed append has come true, so the faults miss the journal")
	}
}

// raft.db needs two syncs for a transaction.
func TestSyncsOfAnAppend(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		size, appends int
		mayBegin      bool
		atMost        float64
	}{
		{300, 2048, true, 1.01}, {300, 100, false, 2}, {journalSize/8 - 100, 24, true, 2}, {journalSize / 2, 12, true, 2},
	} {
		disk, db, syncs := faultfs.New(1), newMemoryDB(), 0
		disk.SetFault(func(op faultfs.Op) error {
			if op.Kind == faultfs.Sync {
				syncs++
			}
			return nil
		})
		j, err := openJournal(db, db, journalOn(disk, "/", journalSize, func() bool { return c.mayBegin }))
		for i := range c.appends + 1 {
			if i == 1 { // it has begun
				syncs, db.transactions = 0, 0
			}
			err = errors.Join(err, j.StoreLog(&raft.Log{Index: uint64(i + 1), Data: make([]byte, c.size)}))
		}
		if each := float64(syncs+2*db.transactions) / float64(c.appends); err != nil || each > c.atMost {
			t.Errorf("%+v: %.3f syncs, %v", c, each, err)
		}
		if hasBegun := db.salt != nil || len(disk.Files()) > 0; hasBegun != c.mayBegin {
			t.Errorf("%+v: it has begun: %v", c, hasBegun)
		}
	}
}

func TestAFullDiskLeavesNoPartOfAJournal(t *testing.T) {
	t.Parallel()
	disk, db := faultfs.New(1), newMemoryDB()
	disk.SetSize(journalSize / 2)
	j, err := openJournal(db, db, journalOn(disk, "/", journalSize, always))
	err = errors.Join(err, j.StoreLog(&raft.Log{Index: 1}))
	before := disk.Ops()
	err = errors.Join(err, j.StoreLog(&raft.Log{Index: 2}))
	if err != nil || len(db.entries) != 2 || len(disk.Files()) > 0 || disk.Ops() != before {
		t.Errorf("%v; %d entries, %d files, and %d more operations", err, len(db.entries), len(disk.Files()), disk.Ops()-before)
	}
}

// raft.db has no room. The member must still start, and store some entries.
func TestAJournalGoesOnWhileNoFlushFits(t *testing.T) {
	t.Parallel()
	const pages = 16
	disk, db := faultfs.New(1), newMemoryDB()
	stored := uint64(0)
	for range 2 * pages {
		j, err := openJournal(db, db, journalOn(disk, "/", pages*journalPage, always))
		if err != nil {
			t.Fatal(err)
		}
		if stored > 0 && j.StoreLog(&raft.Log{Index: stored + 1, Data: make([]byte, pages*journalPage)}) == nil {
			t.Fatal("a large entry was stored")
		}
		if j.StoreLog(&raft.Log{Index: stored + 1}) == nil {
			stored++
		}
		db.fails = always
	}
	if stored != pages {
		t.Errorf("%d entries were stored in %d pages", stored, pages)
	}
}

func TestAMarkBeyondTheLogIsForgotten(t *testing.T) {
	t.Parallel()
	dir := journaledDir(t, 9)
	h := &history{dir: dir, machine: simMachine{&simHost{w: new(world)}}}
	h.openMark(7)
	if err := errors.Join(h.mark.Close(), new(stateCheck).readLog(dir)); err != nil || h.committed != 7 {
		t.Errorf("%v, and %d is committed", err, h.committed)
	}
}

// journaledDir returns a member's directory with the entries 1 to 3 in raft.db, and 4 to 7 in the journal, one to a page.
// The journal has its second salt.
func journaledDir(t *testing.T, committed uint64) string {
	dir := t.TempDir()
	stores, shut, err := openLog(dir)
	if err != nil {
		t.Fatal(err)
	}
	var index uint64
	j, err := openJournal(stores.Logs, stores.Stable, journalOn(vfs.OS{}, dir, journalSize, func() bool { return index > 1 }))
	for index = 1; index <= 7; index++ {
		if index == 4 {
			err = errors.Join(err, j.flush())
		}
		err = errors.Join(err, j.StoreLog(&raft.Log{Index: index, Term: 1, Data: fmt.Append(nil, "command ", index)}))
	}
	mark := uint64Bytes(committed)
	if err := errors.Join(err, j.Close(), shut(), os.WriteFile(filepath.Join(dir, committedFile), append(mark, checksum(mark)...), 0o600)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestDamageToAJournalIsFound(t *testing.T) {
	t.Parallel()
	flip := func(at int) func([]byte) []byte { return func(b []byte) []byte { b[at] ^= 1; return b } }
	zeroFrom := func(at int) func([]byte) []byte { return func(b []byte) []byte { clear(b[at:]); return b } }
	spoilNewerMeta := func(b []byte) []byte { // bbolt then uses the older one, without a word
		transaction := func(page int) uint64 { return native.Uint64(b[page*os.Getpagesize()+headerSize+metaTransactionAt:]) }
		if transaction(0) > transaction(1) {
			return flip(headerSize)(b)
		}
		return flip(os.Getpagesize() + headerSize)(b)
	}
	const last = 3 * journalPage
	for name, c := range map[string]struct {
		file      string
		harm      func([]byte) []byte // nil removes the file
		committed uint64
		damage    string
		readable  []uint64
	}{
		"a byte after the end":          {journalFile, flip(last + journalPage), 7, "", []uint64{1, 2, 3, 4, 5, 6, 7}},
		"the last record is torn":       {journalFile, flip(last + 30), 6, "", []uint64{1, 2, 3, 4, 5, 6}},
		"the last one was committed":    {journalFile, flip(last + 30), 7, "entries 7 to 7 are missing", []uint64{1, 2, 3, 4, 5, 6}},
		"the salt of the first":         {journalFile, flip(0), 0, "from byte 0 to 4096", []uint64{1, 2, 3, 5, 6, 7}},
		"the length of the second":      {journalFile, flip(journalPage + recordLengthAt), 0, "from byte 4096 to 8192", []uint64{1, 2, 3, 4, 6, 7}},
		"an entry of the second":        {journalFile, flip(journalPage + 40), 0, "from byte 4096 to 8192", []uint64{1, 2, 3, 4, 6, 7}},
		"zeros from the second on":      {journalFile, zeroFrom(journalPage), 7, "entries 5 to 7 are missing", []uint64{1, 2, 3, 4}},
		"truncated":                     {journalFile, func(b []byte) []byte { return b[:last+10] }, 0, "truncated", []uint64{1, 2, 3, 4, 5, 6}},
		"removed":                       {journalFile, nil, 0, "the journal is missing", []uint64{1, 2, 3}},
		"raft.db has an earlier salt":   {"raft.db", spoilNewerMeta, 7, "entries 4 to 7 are missing", []uint64{1, 2, 3, 4, 5, 6, 7}},
		"raft.db is lost, and it stays": {"raft.db", zeroFrom(0), 7, "no valid database header", []uint64{4, 5, 6, 7}},
	} {
		dir := journaledDir(t, c.committed)
		path := filepath.Join(dir, c.file)
		b, err := os.ReadFile(path)
		err = errors.Join(err, os.Remove(path))
		if c.harm != nil {
			err = errors.Join(err, os.WriteFile(path, c.harm(b), 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := new(stateCheck).readLog(dir); isDamage(err) != (c.damage != "") || !strings.Contains(fmt.Sprint(err), c.damage) {
			t.Errorf("%s: a start finds %v, want %q", name, err, c.damage)
		}
		var read []uint64
		state, err := readLogState(dir, 0, func(log *raft.Log) error { read = append(read, log.Index); return nil })
		if err != nil || state.damaged != (c.damage != "") || !slices.Equal(read, c.readable) {
			t.Errorf("%s: a recovery finds %v, %+v and %v, want %v", name, err, state, read, c.readable)
		}
	}
}

// A crash between the two steps of a flush leaves entries in both files.
func TestEntriesInBothFilesAreReadOnce(t *testing.T) {
	t.Parallel()
	dir := journaledDir(t, 7)
	stores, shut, err := openLog(dir)
	if err != nil {
		t.Fatal(err)
	}
	_, err = readJournal(vfs.OS{}, dir, journalSize, nil, func(log *raft.Log) { _ = stores.Logs.StoreLog(log) })
	last, _ := stores.Logs.LastIndex()
	var read []uint64
	err = errors.Join(err, shut(), (&stateCheck{each: func(log *raft.Log) { read = append(read, log.Index) }}).readLog(dir))
	if err != nil || last != 7 || !slices.Equal(read, []uint64{1, 2, 3, 4, 5, 6, 7}) {
		t.Errorf("%v; raft.db ends at %d, and %v were read", err, last, read)
	}
}

// After a recovery, neither the old journal nor the old mark may speak of the new log.
func TestAReplacedLogHasNoJournal(t *testing.T) {
	t.Parallel()
	for _, keepOld := range []bool{false, true} {
		dir := journaledDir(t, 7)
		err := replaceLog(dir, randomID(), 2, keepOld)
		aside, _ := filepath.Glob(filepath.Join(dir, journalFile+"*"))
		if err != nil || readMark(dir) != 0 || (len(aside) == 1) != keepOld || slices.Contains(aside, filepath.Join(dir, journalFile)) {
			t.Errorf("keeping %v: %v; the mark is %d, and %v is left", keepOld, err, readMark(dir), aside)
		}
	}
}
