package leader

import (
	"context"
	"fmt"
	"strings"
	"time"

	"weedd/volume"
)

// leaseValidity is how recently a majority must have followed this node for it to respond about a
// foreign volume: no other leader can have been elected since and adopted the volume.
const leaseValidity = 300 * time.Millisecond

// unreportedTimeout is how long a lookup of an unknown volume waits for the nodes that have not
// reported what they have. Callers wait for a second.
const unreportedTimeout = 700 * time.Millisecond

// Entry returns the entry of a volume. For a foreign volume, which the catalog lacks, the entry is made from the volume
// servers' reports; see volume.Entry.Foreign. The error is volume.ErrNoVolume if there is no such volume. It is
// volume.ErrUnreported if the volume may be on a node that has not reported yet, or waits for a takeover.
func (l *Leader) Entry(ctx context.Context, id volume.ID) (volume.Entry, error) {
	t, err := l.readyTerm(ctx)
	if err != nil {
		return volume.Entry{}, err
	}
	e, certain := t.lookupEntry(id)
	var whyItMayExist []string
	if !certain { // so it waits for missing reports, makes sure that it still leads, and looks again
		whyItMayExist = append(t.awaitReports(ctx, id), t.copiesAwaitingTakeover(id)...)
		// A process that was suspended may take itself for the leader while another one creates volumes.
		if err := t.opt.ConfirmLeadership(ctx); err != nil {
			return volume.Entry{}, err
		}
		e, certain = t.lookupEntry(id)
	}
	switch {
	case e.Volume != 0:
		return e, nil
	case certain || len(whyItMayExist) == 0:
		return e, fmt.Errorf("%w: volume %d", volume.ErrNoVolume, id)
	}
	return e, fmt.Errorf("%w: volume %d may exist: %s", volume.ErrUnreported, id, strings.Join(whyItMayExist, ", "))
}

// awaitReports waits for a moment until something is known about a volume, or every node has
// reported what it has. It returns the nodes that have not.
func (t *term) awaitReports(ctx context.Context, id volume.ID) (unreported []string) {
	late := time.NewTimer(unreportedTimeout)
	defer late.Stop()
	for {
		observed := t.observed.Wait()
		cat, _ := t.opt.Log.Catalog()
		unreported = t.topo.Unreported(cat, time.Now())
		if e, certain := t.lookupEntry(id); e.Volume != 0 || certain || len(unreported) == 0 {
			return unreported
		}
		select {
		case <-observed:
		case <-late.C:
			return unreported
		case <-t.ctx.Done():
			return unreported
		case <-ctx.Done():
			return unreported
		}
	}
}

// lookupEntry returns what this term knows about a volume: its entry in the catalog, or else the one made from the
// reports on a foreign volume, or else the zero entry. certain means that no other leader can know better.
func (t *term) lookupEntry(id volume.ID) (e volume.Entry, certain bool) {
	cat, _ := t.opt.Log.Catalog()
	if e, ok := cat.Volume(id); ok {
		return *e, true
	}
	if cat.Deleted(id) {
		return volume.Entry{}, true
	}
	e, isForeign := t.topo.Foreign(id)
	return e, isForeign && time.Since(t.opt.LastLedAt()) < leaseValidity // so no other leader can have adopted it
}
