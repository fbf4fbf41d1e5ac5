package consensus

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

// checkpointed is a DiskMachine that only has a checkpoint. Package metadb tests whole groups.
type checkpointed struct {
	DiskMachine
	newest  Checkpoint
	stopped error
}

func (m *checkpointed) Newest() Checkpoint { return m.newest }
func (m *checkpointed) Stop(cause error)   { m.stopped = cause }

// newTestLog returns a log with entries of term 1 and one size, and a checkpoint.
func newTestLog(t *testing.T, entries, size int, saved, term uint64) (*diskLog, *checkpointed) {
	machine := &checkpointed{newest: newCheckpoint(saved, checkpointMeta{Term: term})}
	l := newDiskLog(raft.NewInmemStore(), machine, logSizes{}, 500, 100)
	data := make([]byte, size)
	for i := range entries {
		if err := l.StoreLog(&raft.Log{Index: uint64(i + 1), Term: 1, Data: data}); err != nil {
			t.Fatal(err)
		}
	}
	return l, machine
}

func TestDiskLogIsBounded(t *testing.T) {
	const mib = 1<<20 - entryOverhead
	for _, tt := range []struct {
		name           string
		size           int
		saved, slowest uint64
		first          uint64
		due            bool
	}{
		{"small entries are counted", 1, 990, never, 900, false},
		{"large entries are weighed", mib, 990, never, 937, false},
		{"entries after the checkpoint stay", 1, 600, never, 600, false},
		{"many entries make a checkpoint due", 1, 500, never, 500, true},
		{"many bytes make a checkpoint due", mib, 960, never, 937, true},
		{"a slow member keeps its entries", mib, 990, 700, 700, false},
		{"a new member keeps all entries", 1, 990, 0, 1, false},
		{"a member that never catches up does not fill the disk", mib, 990, 0, 489, false},
	} {
		l, _ := newTestLog(t, 1000, tt.size, tt.saved, 1)
		err := l.trim(tt.slowest)
		if first, _ := l.FirstIndex(); err != nil || first != tt.first || l.checkpointDue() != tt.due {
			t.Errorf("%s: the log begins at %d, want %d; due: %v; %v", tt.name, first, tt.first, l.checkpointDue(), err)
		}
	}
}

func TestEntriesThatACheckpointDoesNotContinueAreDeleted(t *testing.T) {
	for _, tt := range []struct {
		name        string
		saved, term uint64
		kept        bool
	}{
		{"the member's own checkpoint", 5, 1, true},
		{"a checkpoint after the end of the log", 20, 1, false},
		{"a checkpoint of a later leader", 5, 2, false},
	} {
		l, _ := newTestLog(t, 10, 1, tt.saved, tt.term)
		var log raft.Log
		if err := l.dropStaleEntries(); err != nil || (l.GetLog(4, &log) == nil) != tt.kept {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
}

type unreadableLog struct{ raft.LogStore }

func (unreadableLog) GetLog(uint64, *raft.Log) error { return syscall.EIO }

// Raft would panic if it got the error.
func TestUnreadableEntryStopsOnlyTheMachine(t *testing.T) {
	for _, want := range []error{syscall.EIO, ErrDamaged} {
		l, machine := newTestLog(t, 1, 1, 0, 0)
		if err := l.StoreLog(&raft.Log{Index: 2, Data: []byte("a"), Extensions: checksum([]byte("b"))}); err != nil {
			t.Fatal(err)
		}
		if want == syscall.EIO {
			l.LogStore = unreadableLog{l.LogStore}
		}
		returned := false
		err := catchExit(func() error { _ = l.GetLog(2, new(raft.Log)); returned = true; return nil })
		if err == nil || returned || !errors.Is(machine.stopped, want) {
			t.Errorf("GetLog has returned: %v; the machine was stopped by %v, want %v", returned, machine.stopped, want)
		}
	}
}

func TestShrunkLogKeepsItsState(t *testing.T) {
	dir := t.TempDir()
	stores, shut, err := openLog(dir)
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(stores.Logs.StoreLog(&raft.Log{Index: 1, Term: 1, Data: []byte("a")}), stores.Stable.SetUint64(termKey, 7), shut())
	if err := errors.Join(err, shrinkLog(dir, preallocatedSize/2), checkState(dir)); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(filepath.Join(dir, "raft.db")); err != nil || info.Size() > preallocatedSize/2 {
		t.Errorf("raft.db has not shrunk: %v", err)
	}
	after, shut, err := openLog(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer shut()
	last, _ := after.Logs.LastIndex()
	if term, _ := after.Stable.GetUint64(termKey); after.RaftID != stores.RaftID || last != 1 || term != 7 {
		t.Errorf("raft id %s, last entry %d, term %d", after.RaftID, last, term)
	}
}
