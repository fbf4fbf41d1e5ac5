package consensus

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
)

func TestAMemberSaysWhenItKnowsADecision(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		peers := newGroup(t, 3)
		by := propose(t, peers, "decided")
		at := by.Applied()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		for _, p := range peers {
			if err := p.AwaitApplied(ctx, at); err != nil || !slices.Contains(p.machine.all(), "decided") {
				t.Errorf("%v: it has %q", err, p.machine.all())
			}
		}
		short, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := by.AwaitApplied(short, at+1000); !errors.Is(err, volume.ErrUnavailable) {
			t.Errorf("what is not decided yet: %v", err)
		}
	})
}
