package clock_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/clock"
)

var (
	truth  = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	in1970 = time.Unix(100, 0).Sub(truth)
)

// hosts are nodes whose clocks stand still. The first ones are masters.
type hosts struct {
	nodes  []cluster.Node
	clocks []*clock.Clock
}

func newHosts(masters int, off ...time.Duration) *hosts {
	h := &hosts{clocks: make([]*clock.Clock, len(off))}
	for i := range off {
		n := cluster.Node{ID: cluster.NodeID(fmt.Sprint(i)), Roles: cluster.RoleVolume, Internal: fmt.Sprintf("10.0.0.%d:1", i)}
		if i < masters {
			n.Roles = cluster.RoleMaster
		}
		h.nodes = append(h.nodes, n)
		h.boot(i, off[i])
	}
	return h
}

func (h *hosts) boot(i int, off time.Duration) {
	h.nodes[i].Alive, h.clocks[i] = true, clock.New(func() time.Time { return truth.Add(off) })
}

func (h *hosts) read(_ context.Context, n cluster.Node) (clock.Reading, error) {
	for i := range h.nodes {
		if h.nodes[i].ID == n.ID && h.nodes[i].Alive {
			return h.clocks[i].Read(), nil
		}
	}
	return clock.Reading{}, errors.New("down")
}

// expect sets the clocks of all nodes that are alive, and checks how far each is from the truth.
func (h *hosts) expect(t *testing.T, want ...time.Duration) {
	t.Helper()
	for i, n := range h.nodes {
		if !n.Alive {
			continue
		}
		h.clocks[i].Set(t.Context(), n.ID, h.nodes, h.read)
		if got := h.clocks[i].Now().Sub(truth); got != want[i%len(want)] {
			t.Errorf("node %d is off by %v, want %v", i, got, want[i%len(want)])
		}
	}
}

func TestOneWrongClockMovesNobodysTime(t *testing.T) {
	t.Parallel()
	for _, masters := range []int{1, 3, 5} {
		for _, off := range []time.Duration{2 * time.Hour, -2 * time.Hour, in1970} {
			for wrong := range 6 {
				h := newHosts(masters, make([]time.Duration, 6)...)
				h.boot(wrong, off)
				h.expect(t, 0)
				if got := h.clocks[0].Offset(h.nodes[wrong].ID); wrong < masters && got != off {
					t.Errorf("master %d of %d is said to be off by %v, not %v", wrong, masters, got, off)
				}
			}
		}
	}
}

func TestTheTimeLastsWhileTooFewClocksAreLeftToOutvoteOne(t *testing.T) {
	t.Parallel()
	for _, off := range []time.Duration{2 * time.Hour, -2 * time.Hour} {
		h := newHosts(3, 0, 0, 0)
		h.expect(t, 0)
		h.nodes[2].Alive = false
		h.boot(0, off)
		h.expect(t, 0)
		h.nodes[1].Alive = false
		h.expect(t, 0)
		h.boot(1, 0) // it learns the time from the host with the wrong clock
		h.expect(t, 0)
	}
}

func TestTwoHostsThatNeverAgreedKeepTheirOwnTimeUnlessItIsUnset(t *testing.T) {
	t.Parallel()
	newHosts(1, 2*time.Hour, 0).expect(t, 2*time.Hour, 0)
	newHosts(1, in1970, 0).expect(t, 0)
}

func TestAHostCountsOnceIfThereAreOthers(t *testing.T) {
	t.Parallel()
	h := newHosts(1, time.Hour, time.Hour, 0, 0)
	h.nodes[1].Internal = "10.0.0.0:2"
	h.expect(t, 0)
}

func TestTheTimeFollowsClocksThatAreCorrected(t *testing.T) {
	t.Parallel()
	h := newHosts(3, time.Hour, time.Hour, 0)
	h.expect(t, time.Hour)
	h.boot(0, 0)
	h.expect(t, 0)
}

func BenchmarkNow(b *testing.B) {
	for name, now := range map[string]func() time.Time{"masters": clock.New(nil).Now, "host": time.Now} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				now()
			}
		})
	}
}
