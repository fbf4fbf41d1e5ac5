package leader

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// collectionLimiter limits the number of collections, and how fast new ones appear. Anyone who may
// ask for a file id creates a collection by naming it. Used by the round loop alone.
type collectionLimiter struct {
	tokens     int // how many more may be created right now
	refilledAt time.Time
}

// In one minute, 1/newCollectionsDivisor of the allowed number of collections may be created.
const newCollectionsDivisor = 10

// admit refuses a new collection if there are too many (volume.ErrNoSpace), or too many new
// ones (volume.ErrBusy). limit is the maximum number, 0 for none. S3's collection is always
// admitted, because no client can ask for it.
func (n *collectionLimiter) admit(cat *catalog.Catalog, name string, limit int, now time.Time) error {
	if name == "" || limit == 0 || volume.IsReserved(name) {
		return nil
	}
	existing := map[string]struct{}{}
	for _, e := range cat.Volumes() {
		if e.Spec.Collection == name { // it is not new
			return nil
		}
		existing[e.Spec.Collection] = struct{}{}
	}
	delete(existing, "") // the default collection does not count
	if len(existing) >= limit {
		return fmt.Errorf("%w: there are %d collections, and master.collections allows no more",
			volume.ErrNoSpace, len(existing))
	}
	perMinute := max(limit/newCollectionsDivisor, 1)
	n.refill(perMinute, now)
	if n.tokens == 0 {
		return fmt.Errorf("%w: more than %d new collections in a minute; the limit is a tenth of master.collections",
			volume.ErrBusy, perMinute)
	}
	n.tokens--
	return nil
}

// refill adds the tokens that are due. The bucket holds perMinute tokens, and fills in a minute.
func (n *collectionLimiter) refill(perMinute int, now time.Time) {
	since := now.Sub(n.refilledAt)
	if since >= time.Minute {
		n.tokens, n.refilledAt = perMinute, now
		return
	}
	earned := int(int64(perMinute) * int64(since) / int64(time.Minute))
	if earned > 0 { // otherwise refilledAt stays, so that frequent calls still add up to a token
		n.tokens, n.refilledAt = min(n.tokens+earned, perMinute), now
	}
}

func volumesOf(cat *catalog.Catalog, collection string) (ids []volume.ID) {
	for _, e := range cat.Volumes() {
		if e.Spec.Collection == collection {
			ids = append(ids, e.Volume)
		}
	}
	return ids
}

// deleteVolumesOf deletes all volumes of a collection, and returns their ids. It refuses a collection that S3
// uses or may need. No volume is created meanwhile, and an upload that asked for one before gets none
// afterwards.
func (t *term) deleteVolumesOf(ctx context.Context, name string) (ids []volume.ID, err error) {
	select { // takes growLock, unless ctx ends first
	case t.growLock <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("delete collection %q: %w: %w", name, volume.ErrUnavailable, ctx.Err())
	}
	defer func() { <-t.growLock }()
	cat, _ := t.opt.Log.Catalog()
	switch have := cat.Metadata(); {
	case have.HasCollection(name):
		return nil, fmt.Errorf("%w, %s; delete buckets instead", volume.ErrReserved, name)
	case have.MayNeed(name):
		return nil, fmt.Errorf("%w, %s; the metadata of its objects may yet be recovered, "+
			"so it can be deleted only once S3 has a new store; see weedd status", volume.ErrReserved, name)
	}
	ids = volumesOf(cat, name)
	if len(ids) == 0 {
		return nil, fmt.Errorf("%w: collection %s does not exist", volume.ErrNotFound, name)
	}
	for _, s := range placement.UnknownCopies(t.topo.View(cat, time.Now())) {
		if s.Report.Spec.Collection == name { // it would outlast the deletion, and a takeover would bring its files back
			return nil, fmt.Errorf("%w: nothing was deleted: "+
				"the masters have no record of volume %d of collection %s; first do what weedd status says of that",
				volume.ErrBadRequest, s.Report.Volume, name)
		}
	}
	res, err := t.opt.Log.Propose(ctx, catalog.Command{Delete: &catalog.Delete{Volumes: ids}})
	t.growQueue.noteDeletion(name) // a proposal that has timed out may still be decided
	if err := cmp.Or(err, res.Err); err != nil {
		return nil, fmt.Errorf("delete collection %q: %w", name, err)
	}
	return ids, nil
}
