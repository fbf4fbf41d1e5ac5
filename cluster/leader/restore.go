package leader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// handlePrepareRestore makes this cluster skip the file keys and volume ids that the cluster of a backup may have
// given out, so that new files never get the ids of restored ones (rule R27). It also takes over the backup's
// replication settings of collections, except those that the nodes cannot meet. A repeated call proposes nothing.
func (t *term) handlePrepareRestore(ctx context.Context, p cluster.PrepareRestore) error {
	return t.withRestoreView(ctx, func(cat *catalog.Catalog, view placement.View) error {
		cmd := catalog.PrepareRestore{Cluster: p.Cluster, Ceiling: p.Ceiling, MaxVolume: p.MaxVolume}
		for _, r := range p.Replications {
			if _, err := volume.ParseCollection(r.Collection); err != nil {
				return err
			}
			if placement.AllowsReplication(view, r.Placement) {
				cmd.Replications = append(cmd.Replications, catalog.Replication(r))
			}
		}
		if cat.IsPrepared(cmd) {
			return nil
		}
		// Try it first. Even a refused command in the log would keep older releases from running the cluster.
		if _, res := cat.Apply(catalog.Command{PrepareRestore: &cmd}); res.Err != nil {
			return res.Err
		}
		if err := decide(ctx, t.opt.Log, catalog.Command{PrepareRestore: &cmd}); err != nil {
			return fmt.Errorf("prepare the restore: %w", err)
		}
		// The ceiling is the limit of the file keys granted so far. If the command has skipped all keys below the old
		// one, t.keys must learn of that jump. Otherwise a key in the skipped range would make it jump again.
		next, _ := t.opt.Log.Catalog()
		if skippedAllGrantedKeys := next.KeyFloor() >= cat.Ceiling(); skippedAllGrantedKeys {
			t.keys.noteJump()
		}
		t.log.Info("operator prepared a restore", "cluster", p.Cluster, "ceiling", p.Ceiling, "max_volume", p.MaxVolume)
		return nil
	})
}

// withRestoreView calls f with the present catalog and view, and holds growLock meanwhile, so that no volume is
// created or taken over. It refuses instead if a restore could collide with volumes on the disks: while those of an
// earlier cluster wait for a takeover (rule R26), while no volume server is known, or while a new leader still lacks
// the report of one.
func (t *term) withRestoreView(ctx context.Context, f func(*catalog.Catalog, placement.View) error) error {
	t.awaitAllReports(ctx)
	if err := t.opt.ConfirmLeadership(ctx); err != nil { // f may respond without a proposal
		return err
	}
	select {
	case t.growLock <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("restore: %w: %w", volume.ErrUnavailable, ctx.Err())
	}
	defer func() { <-t.growLock }()
	cat, _ := t.opt.Log.Catalog()
	view := t.topo.View(cat, time.Now())
	switch {
	case awaitsTakeover(cat, view):
		s := placement.UnknownCopies(view)[0]
		return fmt.Errorf("%w: the disks hold volumes of an earlier cluster, such as %s on node %s, "+
			"which may be newer than the backup; run weedd takeover first, and restore what is missing then; "+
			"or move those files out of the volume directories, and restart weedd there", volume.ErrBadRequest, s.Path(), s.Node)
	case len(view.Nodes) == 0, t.lacksEarlyReports(view):
		return fmt.Errorf("%w: not all volume servers have reported their volumes yet", volume.ErrUnavailable)
	}
	return f(cat, view)
}

// handleRestore plans where the volumes of a backup go, proposes their catalog entries, and returns the outcome for
// each volume. A dry run changes nothing. The bytes arrive later, and the round loop ends each restore.
//
// With r.Reuse, the backup may have volume numbers that this cluster has used itself. Vacant volumes with those
// numbers are then deleted first. Reuse is ignored if a master is too old for it.
func (t *term) handleRestore(ctx context.Context, r cluster.Restore) (out cluster.Outcome, err error) {
	if err := checkRestore(r); err != nil {
		return out, err
	}
	r.Reuse = r.Reuse && t.opt.Log.Allows(catalog.ReuseVersion) == nil
	request := placement.RestoreRequest{Restore: r, Usual: t.opt.DefaultReplication, Code: t.opt.Coding()}
	switch {
	case r.Reuse && r.DryRun: // it deletes nothing, so the plan is told which volumes would give up their numbers
		request.Yielding, err = findYielding(ctx, t.opt, r)
	case r.Reuse:
		err = t.freeNumbers(ctx, r)
	}
	if err != nil {
		return out, fmt.Errorf("restore: %w", err)
	}
	err = t.withRestoreView(ctx, func(cat *catalog.Catalog, view placement.View) error {
		request.Unheard = t.topo.Unreported(cat, time.Now()) // these nodes may have volumes that the view lacks
		plan, err := placement.PlanRestore(view, cat, t.opt.Placement, request)
		out.Restore = plan.Outcomes
		if err != nil || len(plan.Volumes) == 0 {
			return err
		}
		if err := t.opt.Log.Allows(catalog.RestoreVersion); err != nil { // a master is too old; a dry run reports that too
			return err
		}
		if r.DryRun {
			return nil
		}
		cmd := catalog.Restore{Cluster: r.Cluster, Volumes: plan.Volumes, Born: t.opt.Now().Unix()}
		return t.proposeRestore(ctx, cat, cmd)
	})
	if err != nil {
		return cluster.Outcome{}, fmt.Errorf("restore: %w", err)
	}
	return out, nil
}

// checkRestore refuses a malformed request, which weedd restore would never send.
func checkRestore(r cluster.Restore) error {
	if r.Cluster == "" || len(r.Volumes) > cluster.RestorePage {
		return fmt.Errorf("%w: a restore names a cluster, and at most %d volumes in one request",
			volume.ErrBadRequest, cluster.RestorePage)
	}
	seen := map[volume.ID]bool{}
	for _, v := range r.Volumes {
		_, badCollection := volume.ParseCollection(v.Spec.Collection)
		disk, badDisk := volume.ParseDiskType(string(v.Spec.Disk))
		switch {
		case badCollection != nil || badDisk != nil:
			return fmt.Errorf("volume %d: %w", v.Volume, cmp.Or(badCollection, badDisk))
		case volume.IsReserved(v.Spec.Collection): // rule N7
			return fmt.Errorf("%w: volume %d holds objects of S3, which are restored by bucket and key",
				volume.ErrBadRequest, v.Volume)
		case v.Volume == 0, seen[v.Volume], v.Origin == "", disk != v.Spec.Disk, v.Restoring.Log.End < catalog.MinLog:
			return fmt.Errorf("%w: volume %d is listed twice, or lacks its number, origin, disk type or log",
				volume.ErrBadRequest, v.Volume)
		}
		seen[v.Volume] = true
	}
	return nil
}

// proposeRestore gives the new copies their ids, and proposes cmd. It first tries cmd on cat, the catalog that
// it was planned on, so that a command which would be refused stays out of the log.
func (t *term) proposeRestore(ctx context.Context, cat *catalog.Catalog, cmd catalog.Restore) error {
	for _, v := range cmd.Volumes {
		for i := range v.NewVolume.Holders {
			v.NewVolume.Holders[i].Copy = volume.NewCopyID()
		}
	}
	_, trial := cat.Apply(catalog.Command{Restore: &cmd})
	if err := cmp.Or(trial.Err, cmp.Or(trial.Errs...)); err != nil {
		return err
	}
	res, err := t.opt.Log.Propose(ctx, catalog.Command{Restore: &cmd})
	if err := cmp.Or(err, res.Err); err != nil {
		return err
	}
	if err := errors.Join(res.Errs...); err != nil {
		return fmt.Errorf("%w: volumes have changed meanwhile; repeat the request: %v", volume.ErrUnavailable, err)
	}
	t.log.Info("restoring volumes at an operator's request",
		"volumes", len(cmd.Volumes), "first", cmd.Volumes[0].Volume, "cluster", cmd.Cluster)
	return nil
}
