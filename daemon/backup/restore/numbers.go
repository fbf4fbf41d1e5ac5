package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"weedd/cluster"
	"weedd/volume"
)

// freeNumbers has the cluster give up its own volumes whose numbers the backup needs (rule R27). It
// makes them read-only, moves their objects to other volumes, and asks for the numbers; the leader
// deletes a volume only if it is read-only and empty. A volume that stays is made writable again,
// and the next request refuses its number.
func (f filler) freeNumbers(ctx context.Context, volumes []*filling) (err error) {
	var closed []cluster.RestoreOutcome // made read-only, and not deleted yet
	defer func() { err = cmp.Or(err, f.setReadOnly(ctx, closed, false)) }()
	for retry := new(stallWatch); ; {
		outcomes, err := requestVolumes(ctx, f.cluster, f.requestFor(volumes, true))
		if err != nil {
			return err
		}
		taken := slices.DeleteFunc(outcomes, func(o cluster.RestoreOutcome) bool { return o.Taken == nil })
		if len(taken) == 0 || len(closed) > 0 && !retry.wait(ctx) {
			return ctx.Err()
		}
		if len(closed) == 0 {
			f.opt.Progress.Notice(fmt.Sprintf("freeing the numbers of %s of this cluster; its objects move to other volumes", volume.Count(len(taken), "volume")))
		}
		closed = taken
		if err := cmp.Or(f.setReadOnly(ctx, taken, true), f.vacate(ctx, taken)); err != nil {
			return err
		}
		outcomes, err = requestVolumes(ctx, f.cluster, f.requestFor(volumes, false))
		if err != nil {
			closed = nil // they may be the backup's volumes by now
			return err
		}
		closed = slices.DeleteFunc(closed, func(c cluster.RestoreOutcome) bool {
			return slices.ContainsFunc(outcomes, func(o cluster.RestoreOutcome) bool { return o.Volume == c.Volume && o.State != cluster.RestoreRefused })
		})
	}
}

func (f filler) setReadOnly(ctx context.Context, taken []cluster.RestoreOutcome, readOnly bool) error {
	for _, o := range taken {
		if _, err := f.cluster.Operate(ctx, cluster.Operation{ReadOnly: &cluster.ReadOnly{Volumes: []volume.ID{o.Volume}, Undo: !readOnly}}); err != nil {
			return err
		}
	}
	return nil
}

// vacate moves the objects of S3 out of those taken volumes that hold blobs.
func (f filler) vacate(ctx context.Context, taken []cluster.RestoreOutcome) error {
	for _, o := range taken {
		if !volume.IsReserved(o.Taken.Collection) {
			continue
		}
		if err := repeat(ctx, func() error { return f.opt.Vacate(ctx, o.Volume) }); err != nil {
			return fmt.Errorf("move this cluster's objects out of volume %d: %w", o.Volume, err)
		}
	}
	return nil
}
