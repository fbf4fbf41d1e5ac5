package consensus

import (
	"bytes"
	"encoding/json"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// sendSnapshot sends a snapshot of commands to a member, as the leader of a term.
func (p *peer) sendSnapshot(to *peer, term uint64, end logEnd, commands ...string) {
	p.t.Helper()
	snapshot, _ := json.Marshal(commands)
	request := &raft.InstallSnapshotRequest{
		RPCHeader: p.rpcHeader(), SnapshotVersion: 1, Term: term, LastLogIndex: end.index, LastLogTerm: end.term, Size: int64(len(snapshot)),
		Configuration: raft.EncodeConfiguration(to.raft.GetConfiguration().Configuration()), ConfigurationIndex: 1,
	}
	var resp raft.InstallSnapshotResponse
	if err := p.transport.InstallSnapshot(raft.ServerID(to.RaftID()), raft.ServerAddress(to.addr), request, &resp, bytes.NewReader(snapshot)); err != nil || !resp.Success {
		p.t.Fatalf("the snapshot is refused: %v", err)
	}
	synctest.Wait()
}

func (p *peer) hasApplied(want ...string) {
	p.t.Helper()
	if got := p.machine.all(); !slices.Equal(got, want) {
		p.t.Errorf("it has applied %q, want %q", got, want)
	}
}

func TestAFollowerCommitsOnlyWhatTheLeaderHasCompared(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		follower, old, next := newLoneFollower(t, raft.NewInmemStore())
		old.send(follower, 2, logEnd{1, 1}, 1, "a", "never committed")
		next.send(follower, 3, logEnd{2, 2}, 3)
		follower.hasApplied("a")
	})
}

func TestAnOldSnapshotTakesNoMachineBack(t *testing.T) {
	t.Parallel()
	for name, story := range map[string]func(follower, leader, next *peer){
		"after the entries": func(follower, leader, _ *peer) {
			leader.send(follower, 2, logEnd{1, 1}, 3, "a", "b")
			leader.sendSnapshot(follower, 2, logEnd{2, 2}, "a")
		},
		"after a newer snapshot": func(follower, leader, _ *peer) {
			leader.sendSnapshot(follower, 2, logEnd{2, 3}, "a", "b")
			leader.sendSnapshot(follower, 2, logEnd{2, 2}, "a")
		},
		"from the next leader": func(follower, leader, next *peer) {
			leader.send(follower, 2, logEnd{1, 1}, 3, "a", "b")
			next.sendSnapshot(follower, 3, logEnd{2, 2}, "a")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				follower, leader, next := newLoneFollower(t, raft.NewInmemStore())
				story(follower, leader, next)
				follower.hasApplied("a", "b")
			})
		})
	}
}

// A member has a snapshot of its own that ends at index 4, and after it only an entry of a deposed leader.
// The next leader goes back until its entries are taken.
func TestAMemberTakesEntriesAfterItsOwnSnapshot(t *testing.T) {
	t.Parallel()
	for name, story := range map[string]func(follower, next *peer, disk *fullDisk){
		"at its end": func(follower, next *peer, _ *fullDisk) {
			next.send(follower, 3, logEnd{2, 4}, 5, "d")
		},
		"after an older snapshot": func(follower, next *peer, disk *fullDisk) {
			disk.full.Store(true)
			if next.trySend(follower, 3, logEnd{2, 4}, 5, "d") == nil {
				next.t.Fatal("a full disk has taken the entry")
			}
			disk.full.Store(false)
			next.sendSnapshot(follower, 3, logEnd{2, 2}, "a")
			follower.hasApplied("a", "b", "c")
			next.send(follower, 3, logEnd{2, 2}, 5, "in the snapshot")
			next.send(follower, 3, logEnd{2, 3}, 5, "in the snapshot", "d")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := &fullDisk{InmemStore: raft.NewInmemStore()}
				follower, old, next := newLoneFollower(t, raft.NewInmemStore(), func(o *Options) { o.Stores.Logs, o.TrailingLogs = disk, 1 })
				old.send(follower, 2, logEnd{1, 1}, 4, "a", "b", "c", "never committed")
				if err := follower.raft.Snapshot().Error(); err != nil {
					t.Fatal(err)
				}
				if next.trySend(follower, 3, logEnd{3, 5}, 5) == nil {
					t.Fatal("an entry of another term is taken for the previous one")
				}
				story(follower, next, disk)
				follower.hasApplied("a", "b", "c", "d")
			})
		})
	}
}

// failingLog is a log whose writes or deletions fail on demand.
type failingLog struct {
	fullDisk
	noDeletions atomic.Bool
}

func (d *failingLog) DeleteRange(from, to uint64) error {
	if d.noDeletions.Load() {
		return syscall.ENOSPC
	}
	return d.InmemStore.DeleteRange(from, to)
}

// A member has entries of a deposed leader, and gets a snapshot that ends at index 4.
func TestAMemberTakesEntriesAfterASnapshotWhateverItsLogWas(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name        string
		stale       int  // entries, from index 2 on
		truncated   bool // a failed write has left them in memory only
		noDeletions bool // while the snapshot is installed
		restart     bool // after that
		failedWrite bool // of the first entry after the snapshot
	}{
		{name: "a shorter log", stale: 2},
		{name: "a log of the same length", stale: 3},
		{name: "a longer log", stale: 5},
		{name: "a longer log, and a failed write", stale: 5, failedWrite: true},
		{name: "a longer log, and a restart", stale: 5, restart: true},
		{name: "a log in memory", stale: 3, truncated: true},
		{name: "a failed deletion", stale: 2, noDeletions: true},
		{name: "a failed deletion, and a restart", stale: 3, noDeletions: true, restart: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := &failingLog{InmemStore: raft.NewInmemStore()}
				follower, old, next := newLoneFollower(t, raft.NewInmemStore(), func(o *Options) { o.Stores.Logs = disk })
				failToSend := func(prev logEnd) {
					disk.full.Store(true)
					defer disk.full.Store(false)
					if next.trySend(follower, 3, prev, 0, "not stored") == nil {
						t.Fatal("a full disk has taken the entry")
					}
				}
				old.send(follower, 2, logEnd{1, 1}, 1, slices.Repeat([]string{"never committed"}, tt.stale)...)
				if tt.truncated {
					failToSend(logEnd{1, 1})
				}
				disk.noDeletions.Store(tt.noDeletions)
				next.sendSnapshot(follower, 3, logEnd{3, 4}, "a", "b", "c")
				disk.noDeletions.Store(false)
				if tt.restart {
					follower.stop()
					follower.start()
					next.transport.CloseStreams()
				}
				if tt.failedWrite {
					failToSend(logEnd{3, 4})
				}
				next.send(follower, 3, logEnd{3, 4}, 5, "d")
				follower.hasApplied("a", "b", "c", "d")
				for index := range uint64(10) {
					if l := new(raft.Log); disk.GetLog(index, l) == nil && l.Term == 2 {
						t.Errorf("the log still has entry %d of the deposed leader", index)
					}
				}
			})
		})
	}
}
