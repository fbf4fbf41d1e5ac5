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

// afterRestore returns a member that has applied "a" and "b", and two that are stopped and have
// only "a". One of these has acknowledged "b" before it was restored.
func afterRestore(t *testing.T, change ...func(*Options)) (intact *peer, others []*peer) {
	peers := newGroup(t, 3, change...)
	intact = propose(t, peers, "a")
	agree(t, peers, "a")
	others = without(peers, intact)
	restored, snapshot := others[0], filepath.Join(t.TempDir(), "snapshot")
	restored.stop()
	if err := os.CopyFS(snapshot, os.DirFS(restored.opt.Dir)); err != nil {
		t.Fatal(err)
	}
	restored.start()
	others[1].stop()
	propose(t, []*peer{intact, restored}, "b")
	agree(t, []*peer{intact, restored}, "a", "b")
	restored.stop()
	if err := os.RemoveAll(restored.opt.Dir); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(snapshot, restored.opt.Dir); err != nil {
		t.Fatal(err)
	}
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
