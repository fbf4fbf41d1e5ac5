package consensus

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// snapshotHost copies the directory of a stopped member. restore puts the copy in its place.
func (p *peer) snapshotHost(t *testing.T) (restore func()) {
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	if err := os.CopyFS(snapshot, os.DirFS(p.opt.Dir)); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := os.RemoveAll(p.opt.Dir); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(snapshot, p.opt.Dir); err != nil {
			t.Fatal(err)
		}
	}
}

// afterRestore returns a member that has applied "a" and "b", and two that are stopped and have
// only "a". One of these has acknowledged "b" before it was restored.
func afterRestore(t *testing.T, change ...func(*Options)) (intact *peer, others []*peer) {
	peers := newGroup(t, 3, change...)
	intact = propose(t, peers, "a")
	agree(t, peers, "a")
	others = without(peers, intact)
	restored := others[0]
	restored.stop()
	restore := restored.snapshotHost(t)
	restored.start()
	others[1].stop()
	propose(t, []*peer{intact, restored}, "b")
	agree(t, []*peer{intact, restored}, "a", "b")
	restored.stop()
	restore()
	time.Sleep(outageAfter)
	return intact, others
}

func TestARestoredMemberAndOneThatIsBehindLeaveTheLeadToAnIntactOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		intact, others := afterRestore(t)
		intact.stop()
		intact.opt.NoElectionFor = 2 * time.Second // the others stand first
		peers := append(others, intact)
		for _, p := range peers {
			p.start()
		}
		propose(t, peers, "c")
		agree(t, peers, "a", "b", "c")
	})
}

// Hosts that were off answer the first calls late, and all at about the same time.
func TestALateGrantWaitsForALateRefusal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const wait = 300 * time.Millisecond
		votes := preVotes{members: map[string]preVote{}}
		earlier := time.Now()
		time.Sleep(2 * time.Second)
		began := time.Now()
		time.Sleep(time.Second)
		votes.note("intact", earlier, false, os.ErrDeadlineExceeded)
		votes.note("restored", began, true, nil)
		time.AfterFunc(time.Millisecond, func() {
			votes.note("intact", began, false, nil)
			votes.note("intact", earlier, false, os.ErrDeadlineExceeded)
		})
		for range 2 {
			if !votes.awaitRefusal(t.Context(), []Member{{RaftID: "restored"}, {RaftID: "intact"}}, began, wait) {
				t.Error("the refusal does not count")
			}
			synctest.Wait()
		}
	})
}

// Raft takes entries of one index and term for equal, so it truncates nothing here.
func TestAMemberEndsWhenASecondLeaderOfItsTermHasOtherDecisions(t *testing.T) {
	t.Parallel()
	t.Run("that leader sends its entries", func(t *testing.T) { returnAfterSecondLeader(t, false) })
	t.Run("a later leader sends only what follows", func(t *testing.T) { returnAfterSecondLeader(t, true) })
}

func returnAfterSecondLeader(t *testing.T, electsAgain bool) {
	synctest.Test(t, func(t *testing.T) {
		stuck := make(chan error, 3)
		peers := newGroup(t, 3, func(o *Options) { o.OnStuck = func(err error) { stuck <- err } })
		propose(t, peers, "a")
		agree(t, peers, "a")
		intact, restored, lagging := peers[0], peers[1], peers[2]
		for _, p := range peers {
			p.stop()
		}
		restore := restored.snapshotHost(t)
		// Only the first of two stands, so no vote is split.
		elect := func(leader, voter *peer, command string) uint64 {
			leader.opt.NoElectionFor, voter.opt.NoElectionFor = 0, time.Hour
			leader.start()
			voter.start()
			propose(t, []*peer{leader, voter}, command)
			agree(t, []*peer{leader, voter}, "a", command)
			return leader.raft.CurrentTerm()
		}
		term := elect(restored, intact, "b")
		intact.stop()
		restored.stop()
		restore()
		if second := elect(restored, lagging, "c"); second != term {
			t.Fatalf("the terms are %d and %d", term, second)
		}
		propose(t, peers[1:], "d") // the log is now longer than the intact one
		if electsAgain {
			restored.stop()
			restored.start()
		}
		propose(t, peers[1:], "e")
		intact.start()
		select {
		case <-stuck:
		case <-time.After(time.Minute):
			t.Fatal("it goes on with a command that the others do not have")
		}
		intact.stop()
		intact.start()
		agree(t, peers, "a", "c", "d", "e")
	})
}

func TestAMemberEndsWhenTheLeaderLacksWhatItHasApplied(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		stuck := make(chan error, 3)
		var mute atomic.Value // the directory of a member that cannot call others
		intact, others := afterRestore(t, func(o *Options) {
			dir := o.Dir
			o.OnStuck = func(err error) { stuck <- err }
			o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				if mute.Load() == dir {
					return nil, os.ErrPermission
				}
				return dial(ctx, addr)
			}
		})
		mute.Store(intact.opt.Dir) // it refuses the others, and cannot win itself
		for _, p := range others {
			p.start()
		}
		select {
		case <-stuck:
		case <-time.After(2 * deferElectionFor):
			t.Error("it goes on with a command that the others do not have")
		}
	})
}
