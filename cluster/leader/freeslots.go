package leader

import (
	"errors"
	"fmt"
	"time"

	"weedd/cluster/placement"
	"weedd/volume"
)

// freedSlotsReservedFor is how long no volumes are created ahead of need after a request had to wait
// for slots. They would take the slots that are freed for that request.
const freedSlotsReservedFor = 5 * time.Second

var errFreeingSlots = fmt.Errorf("grow volumes: %w: all slots are used, and empty volumes are being deleted",
	volume.ErrUnavailable)

// freeSlotsFor tries to make room for a refused request for volumes, by having empty volumes deleted. It returns the
// error that the request gets. That is errFreeingSlots if it will fit after the deletion, and the original refusal if
// deleting would not help. A request that the limit on collections forbids gets that limit's error.
func (t *term) freeSlotsFor(view placement.View, req GrowRequest, refusal error) error {
	if !errors.Is(refusal, volume.ErrNoSpace) && !errors.Is(refusal, placement.ErrAway) {
		return refusal
	}
	if time.Since(t.began) < startupGrace && !t.topo.AllReported() { // the next report may bring slots
		return refusal
	}
	if _, err := placement.ChooseNodes(view, req); err == nil { // it fits, so it was refused for another reason
		return refusal
	}
	cat, _ := t.opt.Log.Catalog()
	now := time.Now()
	// The view is made anew, because an earlier request of this round may have begun to free slots.
	steps, helps := placement.FreeSlots(t.topo.View(cat, now), req, t.opt.Now())
	if !helps {
		return refusal
	}
	trial := t.newCollections // a copy of the rate limit, so that the collection is counted only when it is created
	if err := trial.admit(cat, req.Spec.Collection, t.opt.Collections, now); err != nil {
		return err
	}
	t.slotsFreedAt = now
	t.proposeSteps(steps)
	return errFreeingSlots
}
