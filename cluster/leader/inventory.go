package leader

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// handleInventory lists volumes for a backup or a restore. It first confirms that this node leads: an
// old catalog would lack volumes with acknowledged files. It proposes no command.
func (t *term) handleInventory(ctx context.Context, q cluster.InventoryQuery) (cluster.Outcome, error) {
	if len(q.Volumes) > cluster.InventoryPage {
		return cluster.Outcome{}, fmt.Errorf("%w: %d volumes in one request; the limit is %d",
			volume.ErrBadRequest, len(q.Volumes), cluster.InventoryPage)
	}
	began := t.opt.Now()
	t.awaitAllReports(ctx)
	if err := t.opt.ConfirmLeadership(ctx); err != nil {
		return cluster.Outcome{}, err
	}
	// A volume that is adopted while a page is made may be neither in cat nor reported as foreign. So the page
	// is made again until no volume has been added meanwhile.
	inv, cat := t.inventoryPage(q)
	for {
		newer, _ := t.opt.Log.Catalog()
		if newer.MaxVolume() == cat.MaxVolume() && len(newer.Volumes()) == len(cat.Volumes()) {
			break
		}
		if ctx.Err() != nil {
			return cluster.Outcome{}, fmt.Errorf("%w: volumes are being created or adopted: %w",
				volume.ErrUnavailable, ctx.Err())
		}
		inv, cat = t.inventoryPage(q)
	}
	inv.Now, inv.Masters = began, t.masterAddresses()
	// A client that sees the end of a restore here reads files at once, so the nodes must know of it first.
	t.restoreEnds.propagate(cat, inv.Volumes, func() { t.propagateDecisions(ctx) })
	return cluster.Outcome{Inventory: inv}, nil
}

// awaitAllReports waits a moment for all volume servers to report their volumes. It does not wait once the term is
// older than startupGrace.
func (t *term) awaitAllReports(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, min(unreportedTimeout, startupGrace-time.Since(t.began)))
	defer cancel()
	for {
		observed := t.observed.Wait()
		if ctx.Err() != nil || t.topo.AllReported() {
			return
		}
		select {
		case <-observed:
		case <-ctx.Done():
		}
	}
}

// masterAddresses returns the public addresses of the masters, as far as they are known; never nil.
func (t *term) masterAddresses() []string {
	addresses := []string{}
	masters, _ := t.opt.Masters()
	for _, m := range masters {
		if m.ID != "" { // else its public address is not known
			addresses = append(addresses, m.Address)
		}
	}
	return addresses
}

// inventoryPage returns one page of the inventory for a backup, and the catalog that it was made from. The page has
// the volumes that q names, or else the next ones after q.After, foreign volumes included. Its Unheard lists the
// reasons why volumes may be missing from it.
func (t *term) inventoryPage(q cluster.InventoryQuery) (*cluster.Inventory, *catalog.Catalog) {
	now := time.Now()
	cat, _ := t.opt.Log.Catalog()
	inv := &cluster.Inventory{
		Cluster:   cat.ClusterID(),
		Ancestors: cat.Ancestors(),
		Ceiling:   cat.Ceiling(),
		MaxVolume: cat.MaxVolume(),
		Volumes:   []cluster.InventoryVolume{},
	}
	// This is read before the volumes. If a node reports in between, it is listed as unheard. In the other order, its
	// volumes would be missing without a word.
	inv.Unheard = t.topo.Unreported(cat, now, spareNodes(t.opt.Disks())...)
	if metadata := cat.Metadata(); metadata.Opened {
		inv.Store = metadata.Store // the id of the store of S3's metadata
	}
	ids := slices.Compact(slices.Sorted(slices.Values(q.Volumes)))
	if len(ids) == 0 {
		foreign, unknown := t.topo.Uncataloged(cat, q.After)
		members, _ := t.opt.Gossip.Watch()
		if why := whyTakeoverIsAwaited(cat, members, unknown); why != "" {
			inv.Unheard = append(inv.Unheard, why)
		}
		if cat.Unused() && len(t.topo.Nodes(now)) == 0 { // servers may yet come with the volumes of an earlier cluster
			inv.Unheard = append(inv.Unheard, "no volume server has joined this new cluster")
		}
		ids = nextPageIDs(cat, foreign, q.After)
		inv.MaxVolume = max(inv.MaxVolume, t.topo.HighestID(maxForeignID)) // foreign volumes use up ids too
	}
	if isFirstPage := len(q.Volumes) == 0 && q.After == 0; isFirstPage {
		for _, r := range cat.Replications() {
			inv.Replications = append(inv.Replications, cluster.CollectionReplication(r))
		}
	}
	for _, id := range ids {
		v, ok := t.describeForBackup(cat, id, now)
		if !ok || id <= q.After {
			continue
		}
		if len(inv.Volumes) == cluster.InventoryPage {
			inv.More = true
			break
		}
		v.Entry.Origin = cat.OriginOf(id)
		inv.Volumes = append(inv.Volumes, v)
	}
	return inv, cat
}

// whyTakeoverIsAwaited says which volumes an inventory may lack until weedd takeover has run; "" for none. unknown are
// the volumes that weedd has made, under numbers that the catalog never used.
func whyTakeoverIsAwaited(cat *catalog.Catalog, members []cluster.Node, unknown []volume.ID) string {
	switch {
	case len(serversOfLostClusters(cat, members)) > 0: // this cluster may have used their numbers again
		return "volume servers of an earlier cluster wait for weedd takeover"
	case len(unknown) == 0:
	case cat.Unused() || cat.Inherited().BeganWithTakeover():
		return "volumes of an earlier cluster wait for weedd takeover"
	case slices.Min(unknown) <= cat.MaxVolume(): // the numbers have jumped, as they do after lost decisions (rule R3)
		return "volumes that the masters may have forgotten wait for weedd takeover"
	}
	return ""
}

// nextPageIDs returns the candidates for a page of the inventory, sorted: all of foreign, and the catalog's
// volumes above after. It takes enough of the latter to fill a page and to show that another follows.
func nextPageIDs(cat *catalog.Catalog, foreign []volume.ID, after volume.ID) []volume.ID {
	byID := func(e *volume.Entry, id volume.ID) int { return cmp.Compare(e.Volume, id) }
	first, found := slices.BinarySearchFunc(cat.Volumes(), after, byID)
	if found {
		first++
	}
	ids, surelyListed := slices.Clip(foreign), 0
	for _, e := range cat.Volumes()[first:] {
		ids = append(ids, e.Volume)
		if e.State != volume.StateNew { // describeForBackup may leave a new one out
			surelyListed++
		}
		if surelyListed > cluster.InventoryPage {
			break
		}
	}
	slices.Sort(ids)
	return ids
}

// spareNodes returns the nodes of the faulty disks, whose reports an inventory can do without: the other disks know all
// volumes. It returns none if more disks are faulty than the host is set up to lose. h may be nil.
func spareNodes(h *cluster.HostDisks) []volume.NodeID {
	if h == nil || hasTooManyFaulty(h) {
		return nil
	}
	return faultyNodes(h)
}

// describeForBackup returns the inventory's record of a volume, which may be foreign. It returns false if the
// volume does not exist, or cannot have files yet.
func (t *term) describeForBackup(cat *catalog.Catalog, id volume.ID, now time.Time) (cluster.InventoryVolume, bool) {
	e, ok := cat.Volume(id)
	switch {
	case ok && e.Adopting():
		// The volume is still read from SeaweedFS's files. Their nodes need not be holders, so a second view has them.
		_, vol := t.topo.VolumeView(cat, e, now)
		onReaders := &volume.Entry{Volume: id, InSync: holdersOn(e.Readers())}
		readers, _ := t.topo.VolumeView(cat, onReaders, now)
		return placement.InventoryOf(readers.Nodes, &vol)
	case ok:
		view, vol := t.topo.VolumeView(cat, e, now)
		return placement.InventoryOf(view.Nodes, &vol)
	case cat.Deleted(id):
		return cluster.InventoryVolume{}, false
	}
	return placement.ForeignInventory(t.topo.ForeignView(cat, id, now))
}

// holdersOn returns holders without copy ids. They serve only to get a view of these nodes.
func holdersOn(nodes []volume.NodeID) (hs []volume.Holder) {
	for _, node := range nodes {
		hs = append(hs, volume.Holder{Node: node})
	}
	return hs
}
