package consensus

import (
	"errors"
	"io"
	"log/slog"

	"github.com/hashicorp/raft"
)

// snapshotLog is a log that may begin right after a snapshot from the leader.
//
// Raft keeps the entries that a member had before it installed such a snapshot. Some of them may never
// have been committed. As the leader it would send them to a new member, which would apply them. So
// they are deleted; see lastUnconnected.
type snapshotLog struct {
	raft.LogStore
	snapshots raft.SnapshotStore
}

// GetLog implements raft.LogStore. It stands in for the deleted entry with which the newest snapshot
// ends. A follower with a longer, outdated log looks up its term, and would else ask for the snapshot
// again and again. A leader never sends it, because the entry before it is missing.
func (l snapshotLog) GetLog(index uint64, log *raft.Log) error {
	err := l.LogStore.GetLog(index, log)
	if !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	if first, failed := l.FirstIndex(); failed != nil || first != index+1 {
		return err
	}
	list, failed := l.snapshots.List()
	if failed != nil || len(list) == 0 || list[0].Index != index {
		return err
	}
	*log = raft.Log{Index: index, Term: list[0].Term, Type: raft.LogNoop}
	return nil
}

// lastUnconnected returns the index of the newest snapshot if that does not continue the entries
// before it, and else 0.
func lastUnconnected(logs raft.LogStore, snapshots raft.SnapshotStore) (uint64, error) {
	list, err := snapshots.List()
	if err != nil || len(list) == 0 {
		return 0, err
	}
	var log raft.Log
	switch err := logs.GetLog(list[0].Index, &log); {
	case err == nil && log.Term == list[0].Term:
		return 0, nil
	case err != nil && !errors.Is(err, raft.ErrLogNotFound):
		return 0, err
	}
	return list[0].Index, nil
}

// dropUnconnected deletes the entries up to lastUnconnected.
func (l snapshotLog) dropUnconnected() error {
	last, err := lastUnconnected(l, l.snapshots)
	if err != nil {
		return err
	}
	first, err := l.FirstIndex()
	if err != nil || first == 0 || first > last {
		return err
	}
	return l.DeleteRange(first, last)
}

// memoryAdapter is a Machine whose log loses its unconnected entries with each snapshot that it
// restores. Raft also restores one at each start.
type memoryAdapter struct {
	Machine
	entries snapshotLog
	log     *slog.Logger
}

// Restore implements Machine. The value has been replaced even if the entries stay.
func (a memoryAdapter) Restore(r io.Reader) error {
	if err := a.Machine.Restore(r); err != nil {
		return err
	}
	if err := a.entries.dropUnconnected(); err != nil {
		a.log.Warn("old entries of the raft log could not be deleted", "err", err)
	}
	return nil
}
