package restore

import (
	"cmp"
	"context"
	"slices"

	"weedd/cluster"
	"weedd/volume"
)

// ReplicationResult is about a collection for which the backup has a replication setting.
type ReplicationResult struct {
	Collection string           `json:"collection"`
	Backup     volume.Placement `json:"backup"`
	Cluster    volume.Placement `json:"cluster"` // what its new volumes get after the restore
}

// replications are the replications that a cluster gives to new volumes.
type replications struct {
	usual    volume.Placement
	settings map[string]volume.Placement // by collection
	// suitDisks says that the cluster is one host with disks. Its replication follows from their number, so that of another
	// host would waste room or survive less.
	suitDisks bool
}

func readReplications(ctx context.Context, c Cluster) (r replications, err error) {
	out, err := c.Operate(ctx, cluster.Operation{Replication: &cluster.Replication{}})
	if err != nil {
		return r, err
	}
	if out.Replication != nil && out.Replication.Default != nil {
		r.usual = *out.Replication.Default
	}
	inv, err := inventory(ctx, c, cluster.InventoryQuery{})
	if err != nil {
		return r, err
	}
	r.settings = map[string]volume.Placement{}
	for _, s := range inv.Replications {
		r.settings[s.Collection] = s.Placement
	}
	view, err := c.Summary(ctx, cluster.ViewQuery{})
	r.suitDisks = view.IsOnlyDisks()
	return r, err
}

func (r replications) of(collection string) volume.Placement {
	if p, isSet := r.settings[collection]; isSet {
		return p
	}
	return r.usual
}

// returning returns those of a backup's settings that the cluster is to get. chosen replaces them, unless it is nil.
func (r replications) returning(saved []cluster.CollectionReplication, chosen *volume.Placement) []cluster.CollectionReplication {
	if r.suitDisks && chosen == nil {
		return nil
	}
	settings := slices.Clone(saved)
	for i := range settings {
		settings[i].Placement = *cmp.Or(chosen, &settings[i].Placement)
	}
	return settings
}

// predict returns the results of a dry run. It assumes that the nodes can meet the settings that return.
func (r replications) predict(saved []cluster.CollectionReplication, chosen *volume.Placement) []ReplicationResult {
	results := r.compare(saved)
	for i, s := range r.returning(saved, chosen) {
		if _, isSet := r.settings[s.Collection]; !isSet {
			results[i].Cluster = s.Placement
		}
	}
	return results
}

func (r replications) compare(saved []cluster.CollectionReplication) (results []ReplicationResult) {
	for _, s := range saved {
		results = append(results, ReplicationResult{Collection: s.Collection, Backup: s.Placement, Cluster: r.of(s.Collection)})
	}
	return results
}

// prepare has the leader raise its next file key and volume id above those of the backup, and restore the replication of
// the collections, in pages. r is what the cluster has before.
func (r replications) prepare(ctx context.Context, c Cluster, settings cluster.PrepareRestore, chosen *volume.Placement) ([]ReplicationResult, error) {
	saved := settings.Replications
	rest := r.returning(saved, chosen)
	for more := true; more; more = len(rest) > 0 {
		n := min(len(rest), settingsPage)
		settings.Replications, rest = rest[:n], rest[n:]
		if _, err := c.Operate(ctx, cluster.Operation{PrepareRestore: &settings}); err != nil {
			return nil, err
		}
	}
	if len(saved) == 0 {
		return nil, nil
	}
	after, err := readReplications(ctx, c) // the leader leaves out what the nodes cannot meet
	return after.compare(saved), err
}
