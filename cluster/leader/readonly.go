package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

// handleReadOnly makes volumes read-only, or with r.Undo writable again. Foreign volumes are not in the catalog and
// take no writes anyway. For them, an undo has the nodes remove SeaweedFS's read-only mark, so that they get adopted.
func (t *term) handleReadOnly(ctx context.Context, r cluster.ReadOnly) error {
	if len(r.Volumes) == 0 || len(r.Volumes) > maxExplained {
		return fmt.Errorf("%w: %d volumes in one request; name between 1 and %d",
			volume.ErrBadRequest, len(r.Volumes), maxExplained)
	}
	distinctIDs := slices.Compact(slices.Sorted(slices.Values(r.Volumes)))
	foreignIDs, ownIDs, err := t.adopter.splitForeign(distinctIDs, r.Undo)
	if err != nil {
		return fmt.Errorf("readonly: %w", err)
	}
	if err := t.proposeReadOnly(ctx, ownIDs, r.Undo); err != nil {
		return fmt.Errorf("readonly: %w", err)
	}
	if r.Undo {
		t.unmark.add(foreignIDs)
	}
	t.log.Info("operator changed the read-only state", "volumes", r.Volumes, "undo", r.Undo)
	return nil
}

// proposeReadOnly proposes to make volumes read-only, or with undo writable. It tries again for
// those that have changed in between.
func (t *term) proposeReadOnly(ctx context.Context, ids []volume.ID, undo bool) error {
	for pending := ids; len(pending) > 0; {
		cat, _ := t.opt.Log.Catalog()
		changes, err := placement.SetReadOnly(t.topo.View(cat, time.Now()), t.opt.Placement, pending, undo)
		if err != nil {
			return err
		}
		pending = nil
		for _, ch := range changes {
			switch _, err := t.batcher.proposeChange(ctx, ch); {
			case errors.Is(err, volume.ErrStale):
				pending = append(pending, ch.Next.Volume)
			case err != nil:
				return err
			}
		}
	}
	return nil
}

// awaitReadOnlyConfirmed waits until the nodes confirm the new state of the volumes of r, or ctx ends. It
// returns an explanation for each volume, whose Waits say what is still unconfirmed.
func (t *term) awaitReadOnlyConfirmed(ctx context.Context, r cluster.ReadOnly) ([]cluster.Explanation, error) {
	for {
		out := t.explainReadOnly(r)
		if !slices.ContainsFunc(out, func(x cluster.Explanation) bool { return len(x.Waits) > 0 }) {
			return out, nil
		}
		select {
		case <-t.ctx.Done():
			return out, fmt.Errorf("%w: leadership ended: %w", volume.ErrOutcomeUnknown, &cluster.NotLeaderError{})
		case <-ctx.Done():
			return out, nil
		case <-time.After(minRoundDelay):
		}
	}
}

// explainReadOnly says for each volume of r what its nodes have yet to confirm. It leaves out volumes that
// were deleted meanwhile.
func (t *term) explainReadOnly(r cluster.ReadOnly) (out []cluster.Explanation) {
	cat, _ := t.opt.Log.Catalog()
	foreign := t.adopter.foreignByID(cat)
	for _, id := range slices.Compact(slices.Sorted(slices.Values(r.Volumes))) {
		if e, ok := cat.Volume(id); ok {
			x := cluster.Explanation{Entry: *e}
			_, vol := t.topo.VolumeView(cat, e, time.Now())
			if why := vol.WhyStateUnconfirmed(); why != "" {
				x.Waits = []string{why}
			}
			out = append(out, x)
		} else if f, ok := foreign[id]; ok {
			out = append(out, explainForeignReadOnly(f, r.Undo))
		}
	}
	return out
}
