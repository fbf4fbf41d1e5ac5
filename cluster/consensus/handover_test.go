package consensus

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
)

// One follower is down and behind. The other does not stand, because its orders are lost.
func TestALeaderGoesOnAfterHandOversThatHaveFailed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network, peers := newLateGroup(t)
		leader := propose(t, peers, "a")
		without(peers, leader)[0].stop()
		propose(t, peers, "b")
		network.delay(func(m message) bool { return m.order })
		for range 3 {
			if err := leader.TransferLeadership(t.Context()); err == nil {
				t.Fatal("the hand-over has succeeded")
			}
		}
		if _, err := leader.Propose(t.Context(), 1, []byte("c")); err != nil {
			t.Error(err)
		}
	})
}

func TestAHandOverUnderLoadTakesOneElectionAndLeavesNoOutcomeUnknown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var n network
		peers := newGroup(t, 3, n.use)
		old := propose(t, peers, "a")
		term := old.Term()
		n.rate.Store(100 << 10)
		var writers sync.WaitGroup
		for range 8 {
			writers.Go(func() {
				var err error
				for err == nil {
					_, err = old.Propose(t.Context(), 1, []byte("b"))
				}
				if !errors.Is(err, volume.ErrNotLeader) {
					t.Error(err)
				}
			})
		}
		time.Sleep(50 * time.Millisecond)
		began := time.Now()
		if err := old.TransferLeadership(t.Context()); err != nil {
			t.Error(err)
		}
		writers.Wait()
		next := propose(t, without(peers, old), "c")
		if took := time.Since(began); took > defaultHeartbeat/2 || next.Term() != term+1 {
			t.Errorf("term %d follows term %d after %v", next.Term(), term, took)
		}
		n.rate.Store(0)
		time.Sleep(time.Second) // for the writes under way
	})
}
