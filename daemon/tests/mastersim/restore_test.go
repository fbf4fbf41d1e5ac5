package mastersim

import (
	"context"
	"maps"
	"slices"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
)

// life names one life of a volume. Only restores raise epochs that far here.
type life struct {
	volume   volume.ID
	restores volume.Epoch
}

func lifeOf(e *volume.Entry) life { return life{e.Volume, e.Epoch >> 26} }

// restore restores a volume that was deleted, or one of another cluster. The writes of its primary
// stand for the log.
func (r *run) restore(ctx context.Context) {
	v := cluster.RestoreVolume{Volume: r.w.known(r.pick), Origin: "sim", Spec: volume.Spec{Placement: 1, Collection: "short"}, Super: 1,
		Restoring: volume.Restoring{Log: volume.LogPrefix{End: int64(1+r.pick(2)) * writeSize}}}
	if r.pick(4) == 0 {
		v.Volume, v.Origin = volume.ID(1000+r.pick(3)), "other"
	}
	if _, err := (caller{r}).Operate(ctx, cluster.Operation{PrepareRestore: &cluster.PrepareRestore{Cluster: v.Origin, Ceiling: 1, MaxVolume: v.Volume}}); err == nil {
		_, _ = caller{r}.Operate(ctx, cluster.Operation{Restore: &cluster.Restore{Cluster: v.Origin, Volumes: []cluster.RestoreVolume{v}}})
	}
}

// askForInventory asks a possible leader for all volumes. It must list those that a client was told of.
func (r *run) askForInventory(ctx context.Context) {
	r.w.history.mu.Lock()
	promised := slices.Collect(maps.Keys(r.w.promised))
	r.w.history.mu.Unlock()
	to := r.w.findLeader(r.pick, []*run{r, nil}[r.pick(2)])
	if to == nil {
		return
	}
	out, err := call(ctx, r.w, r.host.id, to, func(ctx context.Context, to *run) (cluster.Outcome, error) {
		return to.leader.Operate(ctx, cluster.Operation{Inventory: &cluster.InventoryQuery{}})
	})
	if err != nil {
		return
	}
	r.w.count("inventories")
	for _, id := range promised {
		if !slices.ContainsFunc(out.Inventory.Volumes, func(v cluster.InventoryVolume) bool { return v.Entry.Volume == id }) {
			r.w.denied(to.name, id)
		}
	}
}

// judgeLifeLocked checks the first entry e of a restored volume.
func (h *history) judgeLifeLocked(old *catalog.Catalog, e *volume.Entry) {
	if was, ok := old.Volume(e.Volume); ok && was.Restoring == nil {
		h.failLocked("R27: volume %d was restored while it was in use", e.Volume)
	}
	if last := h.last[e.Volume]; last != nil && (!last.Epoch.Overruled(e.Epoch) || e.Version <= last.Version) {
		h.failLocked("R27: volume %d went from %+v to %+v", e.Volume, *last, *e)
	}
	h.acks["restores"]++
}

// wasRestoredLocked reports whether a volume has had another life, so that it may be both deleted and
// in use for two nodes.
func (h *history) wasRestoredLocked(id volume.ID) bool {
	return h.cats[len(h.cats)-1].RestoredAt(id) != 0
}
