package leader_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/leader"
	"weedd/volume"
)

var wantsTwo = leader.GrowRequest{Spec: volume.Spec{Placement: 1}, TwoCopies: true}

// withLaggard returns a lab with one volume, whose follower has dropped out. It is alive, and does not catch up.
func withLaggard(t *testing.T, nodes ...volume.NodeID) (l *lab, laggard volume.NodeID) {
	l = newLab(t, nodes...)
	es, err := l.current().Grow(t.Context(), wantsTwo)
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(5 * time.Second) // a young leader waits for more nodes
	e, _ := l.cat().Volume(es[0].Volume)
	i := slices.IndexFunc(e.InSync, func(h volume.Holder) bool { return h.Node != e.Primary })
	next := *e
	next.InSync, next.Joining = []volume.Holder{e.InSync[1-i]}, []volume.Holder{e.InSync[i]}
	l.with(e.InSync[i].Node, func(s *server) { s.behind = true })
	res, err := l.log.Propose(t.Context(), catalog.Command{Change: &catalog.Batch{Changes: []catalog.Change{{Version: e.Version, Next: next}}}})
	if err := errors.Join(err, res.Errs[0]); err != nil {
		t.Fatal(err)
	}
	return l, e.InSync[i].Node
}

func TestAVolumeForTwoCopiesAvoidsTheNodeThatLags(t *testing.T) {
	in(t, func(t *testing.T) {
		l, laggard := withLaggard(t, "a", "b", "c")
		for range 2 {
			es, err := l.current().Grow(t.Context(), wantsTwo)
			if err != nil || len(es) != 1 || len(l.cat().Volumes()) != 2 {
				t.Fatalf("%+v, %v; there are %d volumes", es, err, len(l.cat().Volumes()))
			}
			if _, _, onLaggard := es[0].Holder(laggard); onLaggard || len(es[0].InSync) != 2 {
				t.Errorf("%s lags: %+v", laggard, es[0])
			}
		}
	})
}

// Otherwise each restart of one of two hosts would leave a volume behind, and a slow disk would use up all slots.
func TestOnlyTheFirstRequestsWaitForALaggardThatIsTheOnlyPlace(t *testing.T) {
	in(t, func(t *testing.T) {
		l, _ := withLaggard(t, "a", "b")
		for i := range 5 {
			began := time.Now()
			_, err := l.current().Grow(t.Context(), wantsTwo)
			took := time.Since(began)
			if waited := took >= 2*time.Second; !errors.Is(err, volume.ErrUnsatisfiable) || waited != (i == 0) || took > 3*time.Second {
				t.Errorf("request %d, after %v: %v", i, took, err)
			}
			time.Sleep(time.Second)
		}
		if n := len(l.cat().Volumes()); n != 1 {
			t.Errorf("there are %d volumes", n)
		}
	})
}

func TestANodeThatIsDownIsNoPlaceAndIsNotAwaited(t *testing.T) {
	in(t, func(t *testing.T) {
		l, laggard := withLaggard(t, "a", "b")
		l.kill(laggard)
		time.Sleep(2 * time.Second)
		began := time.Now()
		if _, err := l.current().Grow(t.Context(), wantsTwo); !errors.Is(err, volume.ErrUnsatisfiable) || time.Since(began) > 100*time.Millisecond {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

// Masters are not ready while they elect another leader. The old one learns of that last if its disk hangs.
func TestADeposedLeaderDoesNotSayThatThereIsNoPlace(t *testing.T) {
	in(t, func(t *testing.T) {
		l := newLab(t, "a", "b")
		time.Sleep(5 * time.Second) // a young leader waits for more nodes
		l.gossip("b", func(n *cluster.Node) { n.Ready = false })
		time.Sleep(time.Second)
		if _, err := l.current().Grow(t.Context(), wantsTwo); !errors.Is(err, volume.ErrUnsatisfiable) {
			t.Errorf("while it leads: %v", err)
		}
		l.mu.Lock()
		l.doubt = &cluster.NotLeaderError{}
		l.mu.Unlock()
		if _, err := l.current().Grow(t.Context(), wantsTwo); !errors.Is(err, volume.ErrNotLeader) {
			t.Errorf("once it is deposed: %v", err)
		}
	})
}

var loneWriteCases = []problemCase{
	{is: "lone-writes", says: "acknowledged 17 writes with only one copy", cause: func(t *testing.T) (*lab, func()) {
		l, laggard := withLaggard(t, "a", "b")
		l.gossip("a", func(n *cluster.Node) { n.LoneWrites = 12 })
		l.gossip("b", func(n *cluster.Node) { n.LoneWrites = 5 })
		return l, func() { l.with(laggard, func(s *server) { s.behind = false }) }
	}},
}
