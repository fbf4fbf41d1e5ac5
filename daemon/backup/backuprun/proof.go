package backuprun

import (
	"context"
	"errors"
	"fmt"
	"time"

	"weedd/cluster"
	"weedd/daemon/backup"
	"weedd/volume"
)

// inspectionDelay is how old an inventory may be when the inspection ends. After a longer one, the run asks for a new inventory.
const inspectionDelay = 10 * time.Second

// inspect looks for damage in the directory, and returns the inventory with which the run begins.
func (r *run) inspect(ctx context.Context, inventory cluster.Inventory) (_ cluster.Inventory, err error) {
	c := r.copier
	if c.inspection, err = c.dir.Inspect(ctx, inventory.Now, r.options.Prove, c.progress); err != nil {
		return inventory, directoryError(err)
	}
	if c.inspection.Found > 0 { // report it now, in case the run fails later
		r.reportProof(ctx)
	}
	if time.Since(r.began) < inspectionDelay {
		return inventory, nil
	}
	inventory, err = c.history.askInventory(ctx, r.cluster)
	r.began = time.Now()
	return inventory, err
}

// checkStored fails if a complete volume has lost a segment since the inspection.
func checkStored(dir *backup.Session, v backup.Volume) error {
	segments, err := dir.Segments(v.ID)
	if err == nil && v.Complete() && !segments.Has(v.Log) {
		return fmt.Errorf("a segment of volume %d has vanished during the backup; run it again", v.ID)
	}
	return directoryError(err)
}

// reportProof tells the masters what is known of the directory. A failure is only a warning.
func (r *run) reportProof(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lateCallTimeout)
	defer cancel()
	in := r.copier.inspection
	proof := cluster.BackupProof{Place: r.options.Place, Proved: in.Proved, Due: in.Due(), Found: in.Found, Hurt: len(in.Hurt), NewestHurt: in.NewestHurt}
	_, err := r.cluster.Operate(ctx, cluster.Operation{BackupProof: &proof})
	if isOlderMaster := errors.Is(err, volume.ErrBadRequest); err != nil && (!isOlderMaster || in.Found > 0) {
		r.options.Progress.Notice(fmt.Sprintf("warning: `weedd status` will not show whether the backups are intact: %v", err))
	}
}
