package metagroup

import (
	"context"
	"testing"
)

func TestTheSmallestDiskIsThatOfAVoterWhichHasToldIt(t *testing.T) {
	with := func(addr string, disk uint64) voter {
		return voter{addr: addr, health: func(context.Context) (Health, error) { return Health{Disk: disk}, nil }}
	}
	voters := []voter{with("large", 900), with("older", 0), with("small", 100)}
	h := newHosts(func() []voter { return voters })
	for _, want := range []uint64{100, 900, 900, 0} {
		h.poll(t.Context())
		if got := h.smallestDisk(); got != want {
			t.Errorf("with %d voters it is %d, want %d", len(voters), got, want)
		}
		voters = voters[:max(len(voters)-1, 0)]
	}
}
