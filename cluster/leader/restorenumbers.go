package leader

import (
	"context"
	"fmt"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
)

// rivalsOf returns this cluster's own volumes that have the numbers of a backup's, and that a restore may
// delete once they are vacant (rule R27).
func rivalsOf(cat *catalog.Catalog, r cluster.Restore) (rivals []*volume.Entry) {
	for _, backedUp := range r.Volumes {
		e, exists := cat.Volume(backedUp.Volume)
		isAnother := exists && !cat.SharesVolume(backedUp.Volume, r.Cluster, backedUp.Origin)
		if isAnother && !e.Adopted() && !e.Unsure && e.Restoring == nil {
			rivals = append(rivals, e)
		}
	}
	return rivals
}

// freeNumbers deletes this cluster's own volumes whose numbers the restore r needs, if they are read-only and vacant.
// Vacant means without files, or with only garbage of S3. The other volumes stay, and the plan of the restore refuses
// their numbers.
func (t *term) freeNumbers(ctx context.Context, r cluster.Restore) error {
	cat, _ := t.opt.Log.Catalog()
	for _, e := range rivalsOf(cat, r) {
		if !t.isStillReadOnly(e) || !isSurelyVacant(ctx, t.opt, e) {
			continue
		}
		// Ask again: if the volume was made writable while it was examined, it may have got a file.
		if !t.isStillReadOnly(e) {
			continue
		}
		t.log.Info("deleting a vacant volume, because a restore needs its number", "volume", e.Volume)
		deletion := catalog.Command{Delete: &catalog.Delete{Volumes: []volume.ID{e.Volume}}}
		if err := decide(ctx, t.opt.Log, deletion); err != nil {
			return fmt.Errorf("delete volume %d: %w", e.Volume, err)
		}
		t.propagateDecisions(ctx) // a node that is not told would set its copy aside
	}
	return ctx.Err()
}

// findYielding returns the volumes that a dry run of the restore r may count as deleted by freeNumbers. They need not
// be read-only yet. Volumes with blobs of S3 need not be vacant either, because objects can be moved to other volumes.
func findYielding(ctx context.Context, opt *Options, r cluster.Restore) (map[volume.ID]bool, error) {
	yielding := map[volume.ID]bool{}
	cat, _ := opt.Log.Catalog()
	for _, e := range rivalsOf(cat, r) {
		holdsBlobs := cat.Metadata().HasCollection(e.Spec.Collection)
		if holdsBlobs || isSurelyVacant(ctx, opt, e) {
			yielding[e.Volume] = true
		}
	}
	return yielding, ctx.Err()
}

// isSurelyVacant reports whether the volume e is vacant. A volume that cannot be examined is not.
func isSurelyVacant(ctx context.Context, opt *Options, e *volume.Entry) bool {
	vacant, err := opt.IsVacant(ctx, *e)
	return err == nil && vacant
}

// isStillReadOnly reports whether e is read-only and still the entry of its volume, and its primary has confirmed that
// it takes no writes.
func (t *term) isStillReadOnly(e *volume.Entry) bool {
	cat, _ := t.opt.Log.Catalog()
	current, exists := cat.Volume(e.Volume)
	if !exists || current.Version != e.Version || e.State != volume.StateReadOnly {
		return false
	}
	_, vol := t.topo.VolumeView(cat, current, time.Now())
	return vol.WhyStateUnconfirmed() == ""
}
