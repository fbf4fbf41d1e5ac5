package leader_test

import (
	"testing"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// holds lets a node announce the floating address, and whether it holds it.
func (l *lab) holds(id volume.NodeID, holding bool) {
	l.gossip(id, func(n *cluster.Node) { n.Floating, n.Holding = "10.0.0.50", holding })
}

var floatingCases = []problemCase{
	{is: "floating-address-unheld", says: "systemctl enable --now weedd-floating", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a", "b")
		l.holds("a", false)
		l.isCalled("the floating address has no holder, 1 warning")
		return l, func() { l.holds("b", true) }
	}},
	{is: "floating-address-unheld", when: "while its last holder is down", says: "10.0.0.50 is not known to be held", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a", "b")
		l.holds("a", false)
		l.holds("b", true)
		l.kill("b")
		return l, func() { l.holds("a", true) }
	}},
	{is: "floating-address-differs", says: "10.0.0.50 and 10.0.0.51", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a", "b")
		l.holds("a", true)
		l.gossip("b", func(n *cluster.Node) { n.Floating, n.Holding = "10.0.0.51", true })
		l.isCalled("the floating addresses differ, 1 warning")
		return l, func() { l.holds("b", false) }
	}},
	{is: "floating-address-shared", says: "10.0.0.50 is held by a and b", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a", "b")
		l.holds("a", true)
		l.holds("b", true)
		l.isCalled("the floating address has several holders, 1 warning")
		return l, func() { l.holds("a", false) }
	}},
}

func TestMovesOfTheFloatingAddressAreNoProblem(t *testing.T) {
	in(t, func(t *testing.T) {
		l := newLab(t, "a", "b")
		l.isCalled("healthy")
		for _, step := range []struct{ a, b bool }{{false, false}, {true, false}, {true, true}, {false, true}, {false, false}} {
			l.holds("a", step.a)
			l.holds("b", step.b)
			time.Sleep(10 * time.Second)
			if v := l.view(); len(v.Problems) > 0 || len(v.Floating) != 1 {
				t.Fatalf("after %+v: %+v, %+v", step, v.Floating, v.Problems)
			}
		}
	})
}
