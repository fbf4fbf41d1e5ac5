package leader

import (
	"context"
	"fmt"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// handleReplication changes how many copies volumes have, if r asks for that, and reports how far they are from their
// replication. A dry run reports as if the change had been made. The round loop of this leader, or of the next, adds
// and drops the copies.
func (t *term) handleReplication(ctx context.Context, r cluster.Replication) (cluster.Outcome, error) {
	if _, err := volume.ParseCollection(r.Collection); err != nil {
		return cluster.Outcome{}, err
	}
	cat, _ := t.opt.Log.Catalog()
	if r.Placement != nil || r.Undo {
		cmd := catalog.Replicate{Collection: r.Collection, Volumes: r.Volumes, Undo: r.Undo}
		if r.Placement != nil {
			cmd.Placement = *r.Placement
		}
		next, err := t.checkReplication(cat, cmd, r)
		if err == nil && !r.DryRun {
			next, err = t.proposeReplication(ctx, cmd)
		}
		if err != nil {
			return cluster.Outcome{}, fmt.Errorf("replication: %w", err)
		}
		cat = next
	}
	out := placement.ReplicationStatus(t.topo.View(cat, time.Now()), t.currentSettings(), r)
	out.Default = new(t.opt.DefaultReplication)
	for _, setting := range cat.Replications() {
		if setting.Collection == r.Collection && len(r.Volumes) == 0 { // what the collection's new volumes get
			out.New = &setting.Placement
		}
	}
	return cluster.Outcome{Replication: &out}, nil
}

// checkReplication returns the catalog as it would be after the change of replication cmd, without proposing it. r
// is the request that cmd was made from. It fails if the nodes cannot meet the new placement, or if a volume
// server is too old.
func (t *term) checkReplication(
	cat *catalog.Catalog, cmd catalog.Replicate, r cluster.Replication,
) (*catalog.Catalog, error) {
	if cmd.Undo && (r.Placement != nil || len(cmd.Volumes) > 0) {
		return nil, fmt.Errorf(
			"%w: undo applies only to new volumes of a collection; it accepts neither a replication nor volumes",
			volume.ErrBadRequest)
	}
	next, res := cat.Apply(catalog.Command{Replicate: &cmd})
	if res.Err != nil || cmd.Undo {
		return next, res.Err
	}
	onlyNodes := placement.View{Nodes: t.topo.View(cat, time.Now()).Nodes}
	specs := map[volume.Spec]bool{}
	if len(cmd.Volumes) == 0 { // the collection's future volumes
		specs[volume.Spec{Collection: cmd.Collection, Placement: cmd.Placement}] = true
	}
	for _, e := range next.Volumes() {
		if spec := e.Spec; r.Names(e) {
			spec.TTL = volume.TTL{} // it plays no part in placement
			specs[spec] = true
		}
	}
	for spec := range specs {
		if err := placement.CheckReplication(onlyNodes, spec); err != nil {
			return nil, err
		}
	}
	return next, t.checkServerVersions()
}

// checkServerVersions fails if a volume server in sight is too old for moves and for changes of replication. Such a
// server would make copies that cannot follow, and would not hand over its primaries.
func (t *term) checkServerVersions() error {
	members, _ := t.opt.Gossip.Watch()
	for _, n := range members {
		if n.Roles&cluster.RoleVolume != 0 && n.Version < replicationChangeVersion {
			return fmt.Errorf("%w: the change waits for the upgrade of volume server %s (node %s)",
				volume.ErrUnavailable, n.VolumeHTTP, n.ID)
		}
	}
	return nil
}

// replicationChangeVersion is the first protocol version whose volume servers obey
// volume.Entry.Super and Leaving.
const replicationChangeVersion = 2

// proposeReplication proposes a change of replication while no volume is being created, and
// returns the resulting catalog.
func (t *term) proposeReplication(ctx context.Context, cmd catalog.Replicate) (*catalog.Catalog, error) {
	select {
	case t.growLock <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { <-t.growLock }()
	if err := decide(ctx, t.opt.Log, catalog.Command{Replicate: &cmd}); err != nil {
		return nil, err
	}
	t.log.Info("operator changed the replication",
		"collection", cmd.Collection, "volumes", cmd.Volumes, "replication", cmd.Placement, "undo", cmd.Undo)
	cat, _ := t.opt.Log.Catalog()
	return cat, nil
}
