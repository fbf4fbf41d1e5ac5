package consensus

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"weedd/volume/base/testkit"
)

// withTrailingEntries keeps a member's state in memory, and 100 entries behind each snapshot. It takes
// no snapshot by itself.
func withTrailingEntries(o *Options) {
	store := raft.NewInmemStore()
	o.Stores = &Stores{RaftID: randomID(), Logs: store, Stable: store, Snapshots: raft.NewInmemSnapshotStore()}
	o.TrailingLogs = 100
}

// A leader is cut off with entries that are never committed. It catches up by a snapshot, leads again,
// and admits a member.
func TestEntriesFromBeforeASnapshotReachNoNewMember(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		peers := newGroup(t, 3, withTrailingEntries)
		want := []string{"a"}
		old := propose(t, peers, "a")
		agree(t, peers, want...)
		others := without(peers, old)
		for _, p := range others {
			p.stop()
		}
		for range 70 { // more than one call carries
			old.raft.Apply([]byte("never committed"), 0)
		}
		synctest.Wait()
		if old.LastIndex() < 70 {
			t.Fatalf("the log ends at %d", old.LastIndex())
		}
		old.stop()
		for _, p := range others {
			p.start()
		}
		for i := range 200 {
			want = append(want, fmt.Sprint(i))
			propose(t, others, want[i+1])
		}
		agree(t, others, want...)
		for _, p := range others {
			if err := p.raft.Snapshot().Error(); err != nil {
				t.Fatal(err)
			}
		}
		old.start()
		agree(t, peers, want...)
		testkit.AwaitTrue(t, "the old leader leads again", func() bool {
			_ = leaderOf(t, peers).raft.LeadershipTransferToServer(raft.ServerID(old.RaftID()), raft.ServerAddress(old.addr)).Error()
			return old.Leading()
		})
		late := newPeer(t, withTrailingEntries)
		ctx, cancel := context.WithTimeout(context.Background(), testkit.Timeout)
		defer cancel()
		if err := old.Admit(ctx, late.seat()); err != nil {
			t.Fatal(err)
		}
		agree(t, []*peer{late}, want...)
		if slices.Contains(late.machine.everApplied(), "never committed") {
			t.Error("the new member has applied a command that was never committed")
		}
	})
}

// Raft does nothing else while it reads a snapshot, even one that it refuses.
func TestAMemberGivesUpOnASnapshotThatStalls(t *testing.T) {
	t.Parallel()
	for name, termsBehind := range map[string]uint64{"from the leader": 0, "from a former leader": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				peers := newGroup(t, 3)
				leader := propose(t, peers, "a")
				agree(t, peers, "a")
				to := without(peers, leader)[0]
				rest, frozen := io.Pipe()
				defer frozen.Close()
				request := &raft.InstallSnapshotRequest{
					ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader.RaftID()), Addr: []byte(leader.addr),
					SnapshotVersion: 1, Term: leader.raft.CurrentTerm() - termsBehind, LastLogIndex: 1000, Size: 1 << 20,
					Configuration: raft.EncodeConfiguration(leader.raft.GetConfiguration().Configuration()),
				}
				go func() {
					_ = leader.transport.InstallSnapshot(raft.ServerID(to.RaftID()), raft.ServerAddress(to.addr), request,
						new(raft.InstallSnapshotResponse), io.MultiReader(bytes.NewReader(make([]byte, 1<<19)), rest))
				}()
				time.Sleep(receiveTimeout)
				propose(t, peers, "b")
				agree(t, peers, "a", "b")
			})
		})
	}
}
