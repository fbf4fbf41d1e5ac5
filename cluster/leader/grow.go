package leader

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
	"weedd/volume/base/pace"
)

// startupGrace is how long a request for volumes waits for volume servers to show up before it
// fails because there are too few. A cluster that has just started, or has just elected a
// leader, is not complete yet.
const startupGrace = 3 * time.Second

// growQueue are the requests for volumes that the round loop has not seen yet. Only
// that loop makes volumes, so that two requests do not make twice as many.
type growQueue struct {
	*pace.Worklist[*queuedGrow]

	mu        sync.Mutex
	deletions map[string]int // how often each collection was deleted in this term
}

// pendingGrow is a request for volumes that is under way.
type pendingGrow struct {
	GrowRequest
	began     time.Time
	deletions int // of its collection, when it began
}

func (w *growQueue) newRequest(req GrowRequest) pendingGrow {
	w.mu.Lock()
	defer w.mu.Unlock()
	return pendingGrow{req, time.Now(), w.deletions[req.Spec.Collection]}
}

// takeWaiting empties the queue, and returns the requests that were not withdrawn.
func (w *growQueue) takeWaiting() []*queuedGrow {
	return slices.DeleteFunc(w.Pop(), func(q *queuedGrow) bool { return q.withdrawn.Load() })
}

func (w *growQueue) noteDeletion(collection string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deletions[collection]++
}

func (w *growQueue) collectionDeletedSince(g pendingGrow) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.deletions[g.Spec.Collection] != g.deletions
}

var errCollectionDeleted = errors.New("the collection was deleted meanwhile")

type queuedGrow struct {
	req       pendingGrow
	done      chan growResult // buffered, 1
	withdrawn atomic.Bool     // it has no effect once the round loop has taken the request
}

type growResult struct {
	ids []volume.ID
	err error
}

// Grow creates volumes, and returns their entries once they are open. A request with a Count begins only if that many
// fit, and stops when a holder fails or ctx ends. A request without a Count needs one open volume, and may get one that
// exists already, or none if its collection is deleted meanwhile. Errors are volume.ErrUnsatisfiable and
// volume.ErrNoSpace, which say what is missing, and volume.ErrUnavailable.
func (l *Leader) Grow(ctx context.Context, req GrowRequest) ([]*volume.Entry, error) {
	t, err := l.readyTerm(ctx)
	if err != nil {
		return nil, err
	}
	if req.Count > 0 {
		return t.growCount(ctx, req)
	}
	g := t.growQueue.newRequest(req)
	for {
		es, err := t.growOnce(ctx, g)
		if errors.Is(err, errCollectionDeleted) {
			return nil, nil // the master asks again if an upload still waits
		}
		if err != nil {
			return nil, err
		}
		// This commits one more raft entry. With it, the master that asked learns that the volume is open.
		_ = t.opt.ConfirmLeadership(ctx)
		if len(es) > 0 { // otherwise all were abandoned, and it tries again
			return es, nil
		}
	}
}

// growBatchSize is how many volumes of one request are created at a time. Holders finish that many
// long before they would be abandoned, and a request that ends leaves no more unfinished.
const growBatchSize = 64

// growCount creates the req.Count volumes of a request in batches, and returns them once all
// are open and all nodes know them.
func (t *term) growCount(ctx context.Context, req GrowRequest) ([]*volume.Entry, error) {
	if req.Token == 0 {
		req.Token = rand.Uint64() | 1 // never 0; each batch finds the volumes of the earlier ones by it
	}
	g := t.growQueue.newRequest(req)
	openBefore := 0 // volumes that the earlier batches have opened
	for {
		es, err := t.growOnce(ctx, g)
		if err == nil && len(es) <= openBefore { // es includes those, so it must have grown
			err = fmt.Errorf("grow volumes: %w: some were deleted meanwhile", volume.ErrUnavailable)
		}
		if err != nil {
			// After a change of leader the request may go on, so it has not stopped.
			if es, _ := t.volumesCreatedFor(req); len(es) > 0 && !errors.Is(err, volume.ErrNotLeader) {
				err = fmt.Errorf("%w; stopped after creating %d of %d", err, len(es), req.Count)
			}
			return nil, err
		}
		openBefore = len(es)
		if len(es) >= req.Count {
			if away := t.propagateDecisions(ctx); len(away) > 0 {
				t.log.Info("not all nodes know the new volumes yet", "volumes", len(es), "away", away)
			}
			return es, nil
		}
	}
}

// growOnce submits the request g for volumes, and waits until the volumes that it gets are open. It submits g again
// while the error may pass by itself, as when volume servers have yet to report or slots are being freed.
func (t *term) growOnce(ctx context.Context, g pendingGrow) ([]*volume.Entry, error) {
	var previousErr error
	for {
		observed := t.observed.Wait()
		ids, err := t.submitGrow(ctx, g)
		if err == nil {
			// The request has got a place, so the next one of its kind that finds none may wait the full time again.
			t.shortages.end(place{g.Spec, g.ThreeCopies})
			return t.awaitOpen(ctx, g.GrowRequest, ids)
		}
		if previousErr != nil && ctx.Err() != nil && errors.Is(err, ctx.Err()) { // the earlier error has the reason
			return nil, previousErr
		}
		previousErr = err
		if refusal := t.refuseGrow(g, err); refusal != nil {
			return nil, refusal
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-observed:
		case <-time.After(roundInterval): // gossip may have changed, or startupGrace ended
		}
	}
}

// refuseGrow returns the error that ends a request for volumes whose attempt has failed with err. It returns nil if
// the cause may soon pass, so that growOnce waits and tries again.
func (t *term) refuseGrow(g pendingGrow, err error) error {
	switch {
	case g.Insists && errors.Is(err, volume.ErrRoomComing):
		// The upload cannot do with fewer copies. Its master waits for the room, but only if it gets this very
		// error, which refuseTwoCopies would replace.
		return err
	case g.TwoCopies: // the upload needs a volume with a second copy, and waits only briefly for one
		return t.refuseTwoCopies(place{g.Spec, g.ThreeCopies}, err)
	case t.worthRetrying(err, g.began), volume.IsAny(err, errGrowBackoff, errFreeingSlots):
		return nil // volume servers are about to report, a backoff to end, or slots to be freed
	}
	return err
}

// worthRetrying reports whether a request for volumes may have failed with err only because volume servers have not
// shown up yet. That is assumed while the term is younger than startupGrace. Later it is assumed only while some server
// has not reported, and the request itself is that young.
func (t *term) worthRetrying(err error, requestBegan time.Time) bool {
	if !volume.IsAny(err, volume.ErrUnsatisfiable, volume.ErrNoSpace, placement.ErrAway) {
		return false
	}
	if time.Since(t.began) < startupGrace {
		return true
	}
	return !t.topo.AllReported() && time.Since(requestBegan) < startupGrace
}

// submitGrow queues a request for volumes, and waits for the ids of the volumes that serve it. The leader's planning
// loop takes it from the queue: only that loop creates volumes, so that two requests do not create twice as many.
func (t *term) submitGrow(ctx context.Context, req pendingGrow) ([]volume.ID, error) {
	queued := &queuedGrow{req: req, done: make(chan growResult, 1)}
	t.growQueue.Add(queued)
	select {
	case result := <-queued.done:
		return result.ids, result.err
	case <-t.ctx.Done(): // this leader's term has ended
		return nil, &cluster.NotLeaderError{}
	case <-ctx.Done():
		// An explicit request for Count volumes ends with its caller. One without a Count comes from an upload that
		// found no writable volume. It stays queued, because the next upload will need that volume too.
		queued.withdrawn.Store(req.Count > 0)
		return nil, fmt.Errorf("grow volumes: %w: %w", volume.ErrUnavailable, ctx.Err())
	}
}

// serveGrow returns the volumes for one request, in the round loop. A request with a Count gets its next batch. Any
// other is content with volumes that are writable or being created. If there are none, serveGrow creates one, unless
// new volumes of that spec have just failed. If no node has room, the error tells the caller whether to wait: empty
// volumes are being deleted to free slots, or space is about to be reclaimed.
func (t *term) serveGrow(view placement.View, g pendingGrow) ([]volume.ID, error) {
	t.growLock <- struct{}{}
	defer func() { <-t.growLock }()
	req := g.GrowRequest
	if req.WantsAny() && t.growQueue.collectionDeletedSince(g) { // a new volume would bring the deleted collection back
		return nil, errCollectionDeleted
	}
	if req.Usual { // the client named no replication, so the collection's applies
		cat, _ := t.opt.Log.Catalog()
		req.Spec.Placement = cat.Replication(req.Spec.Collection, req.Spec.Placement)
	}
	if req.Count > 0 {
		return t.growNextBatch(view, req)
	}
	someNodeLags := false
	if req.TwoCopies { // a node that has just failed to keep up would drop out of a new volume too, so it is left out
		view, someNodeLags = placement.WithoutLagging(view, req)
	}
	if es := placement.WritableVolumes(view, req); len(es) > 0 {
		return idsOf(es), nil
	}
	if es := placement.NewVolumes(view, req); len(es) > 0 {
		return idsOf(es), nil
	}
	if err := t.checkGrowBackoff(req.Spec, time.Now()); err != nil {
		return nil, err
	}
	if t.roomMaker.holdsBackGrowth(view, req.Spec, time.Now()) {
		return nil, volume.ErrRoomComing
	}
	const count = 1 // the caller waits for it; growAhead creates more if they are needed
	ids, err := t.createVolumes(view, req, count, placement.PlaceVolumes)
	if someNodeLags && volume.IsAny(err, placement.ErrAway, volume.ErrNoSpace) {
		return nil, errLagging // the node that was left out may have a place, and may soon catch up
	}
	if err != nil {
		refusal := t.freeSlotsFor(view, req, err)
		if waitsForTrash := t.noteLackOfRoom(req, refusal); waitsForTrash {
			return nil, volume.ErrRoomComing
		}
		return nil, t.room.explain(view, req, refusal, time.Now()) // volume.ErrRoomComing, if waiting may help
	}
	return ids, nil
}

func idsOf(es []*volume.Entry) (ids []volume.ID) {
	for _, e := range es {
		ids = append(ids, e.Volume)
	}
	return ids
}

// maxGrowCount bounds the volumes of one request, so that no typing error fills the
// cluster with empty volumes.
const maxGrowCount = 10_000

// maxForeignID bounds the foreign ids above which new volumes are numbered. An id near the
// end of the range must not use up all those before it, and no cluster gets that far by
// itself.
const maxForeignID = 1 << 31

// placeFunc places up to n new volumes.
type placeFunc func(v placement.View, req GrowRequest, n int) ([][]volume.NodeID, error)

// createVolumes proposes n new volumes, or as many as place finds nodes for. Their numbers are
// above those of all volumes that any node has reported, whoever made them. copyIDs are ids for
// their first copies; others get random ones.
func (t *term) createVolumes(
	view placement.View, req GrowRequest, n int, place placeFunc, copyIDs ...volume.CopyID,
) ([]volume.ID, error) {
	cat, _ := t.opt.Log.Catalog()
	if err := t.checkMayGrow(cat, view); err != nil {
		return nil, err
	}
	sets, err := place(view, req, n)
	if err != nil {
		return nil, err
	}
	if err := t.newCollections.admit(cat, req.Spec.Collection, t.opt.Collections, time.Now()); err != nil {
		return nil, err
	}
	cmd := catalog.Grow{Above: t.topo.HighestID(maxForeignID), Born: t.opt.Now().Unix()}
	for i, nodes := range sets {
		v := newVolumeOn(nodes, req.Spec)
		if i < len(copyIDs) {
			v.Holders[0].Copy = copyIDs[i]
		}
		cmd.Volumes = append(cmd.Volumes, v)
	}
	res, err := t.opt.Log.Propose(t.ctx, catalog.Command{Grow: &cmd})
	if err := cmp.Or(err, res.Err); err != nil {
		return nil, fmt.Errorf("grow volumes: %w", err)
	}
	ids := idsOf(res.Entries)
	t.log.Info("new volumes",
		"volumes", len(ids), "first", ids[0], "collection", req.Spec.Collection, "placement", req.Spec.Placement)
	return ids, nil
}

// newVolumeOn returns a volume with a new copy on each of the nodes. The first is the primary.
func newVolumeOn(nodes []volume.NodeID, spec volume.Spec) catalog.NewVolume {
	v := catalog.NewVolume{Spec: spec, Primary: nodes[0]}
	for _, node := range nodes {
		v.Holders = append(v.Holders, volume.Holder{Node: node, Copy: volume.NewCopyID()})
	}
	return v
}

// copyIDForToken derives from a request's token the id of the first copy of the i-th volume that the request
// creates. So any leader can find in the catalog which volumes the request already has. The ids are as random
// as the token.
func copyIDForToken(token uint64, i int) volume.CopyID {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, token), uint64(i)))
	return volume.CopyID(binary.BigEndian.Uint64(sum[:]))
}

// volumesCreatedFor lists the volumes that this leader, or an earlier one, has created for a request. It recognizes
// them by their first copies, whose ids are derived from the request's token. unusedIDs are the derived ids that are
// left for the volumes still to create.
func (t *term) volumesCreatedFor(req GrowRequest) (created []*volume.Entry, unusedIDs []volume.CopyID) {
	isUnused := map[volume.CopyID]bool{}
	for i := range min(req.Count, maxGrowCount) {
		id := copyIDForToken(req.Token, i)
		unusedIDs = append(unusedIDs, id)
		isUnused[id] = true
	}
	cat, _ := t.opt.Log.Catalog()
	for _, e := range cat.Volumes() {
		for _, h := range slices.Concat(e.InSync, e.Joining) {
			if isUnused[h.Copy] {
				created = append(created, e)
				isUnused[h.Copy] = false
			}
		}
	}
	return created, slices.DeleteFunc(unusedIDs, func(id volume.CopyID) bool { return !isUnused[id] })
}

// growNextBatch serves a request with a Count, and returns all volumes that it has so far. If more are needed
// and the earlier ones are open, it creates one more batch. It refuses unless all that are still needed would
// fit.
func (t *term) growNextBatch(view placement.View, req GrowRequest) ([]volume.ID, error) {
	if req.Count > maxGrowCount {
		return nil, fmt.Errorf("%w: %d volumes in one request; the limit is %d",
			volume.ErrBadRequest, req.Count, maxGrowCount)
	}
	es, unusedIDs := t.volumesCreatedFor(req)
	stillOpening := slices.ContainsFunc(es, func(e *volume.Entry) bool { return e.State == volume.StateNew })
	if len(unusedIDs) == 0 || stillOpening {
		return idsOf(es), nil
	}
	// This places all n volumes, to see that they fit, but returns only the first batch for creation.
	placeOneBatch := func(v placement.View, req GrowRequest, n int) ([][]volume.NodeID, error) {
		sets, err := placement.PlaceAllVolumes(v, req, n)
		return sets[:min(len(sets), growBatchSize)], err
	}
	ids, err := t.createVolumes(view, req, len(unusedIDs), placeOneBatch, unusedIDs...)
	if err != nil {
		return nil, err
	}
	return append(idsOf(es), ids...), nil
}

// awaitOpen waits until the volumes ids are open, and returns their entries. For a request without a Count,
// the first open volume is enough; if all are abandoned, it returns no entry and no error.
func (t *term) awaitOpen(ctx context.Context, req GrowRequest, ids []volume.ID) ([]*volume.Entry, error) {
	for {
		cat, changed := t.opt.Log.Catalog()
		var open []*volume.Entry
		pending := 0
		for _, id := range ids {
			switch e, ok := cat.Volume(id); {
			case ok && e.State == volume.StateNew:
				pending++
			case ok:
				open = append(open, e)
			}
		}
		switch {
		case pending == 0 && req.Count > 0 && len(open) < len(ids):
			return nil, fmt.Errorf(
				"grow volumes: %w: %d of %d were abandoned because a holder could not create its copy",
				volume.ErrUnavailable, len(ids)-len(open), req.Count)
		case pending == 0, req.WantsAny() && len(open) > 0:
			return slices.Clip(open), nil
		}
		select {
		case <-changed:
		case <-t.ctx.Done():
			return nil, &cluster.NotLeaderError{}
		case <-ctx.Done():
			return nil, fmt.Errorf("grow volumes: %w: %d of %d are not open yet: %w",
				volume.ErrUnavailable, pending, len(ids), ctx.Err())
		}
	}
}

// growAhead creates volumes before uploads need them, for one spec in each round. It reports whether some may
// be left to create.
func (t *term) growAhead(cat *catalog.Catalog, view placement.View, now time.Time) (more bool) {
	// Slots were just freed for a waiting request, and volumes created now would take them. So a later round does it.
	if now.Sub(t.slotsFreedAt) < freedSlotsReservedFor {
		return true
	}
	t.growLock <- struct{}{}
	defer func() { <-t.growLock }()
	// A replication may have changed before the lock was taken, and new volumes would keep the outdated one.
	if newer, _ := t.opt.Log.Catalog(); newer != cat {
		view = t.agenda.View(newer, now)
	}
	requests := placement.PlanGrowth(view, t.currentSettings())
	for _, req := range requests {
		if now.Sub(t.grownAt[req.Spec]) < minGrowBackoff || t.checkGrowBackoff(req.Spec, now) != nil {
			continue
		}
		t.grownAt[req.Spec] = now
		if _, err := t.createVolumes(view, req, req.Count, placement.PlaceVolumes); err != nil {
			t.log.Debug("cannot create volumes ahead of need",
				"collection", req.Spec.Collection, "placement", req.Spec.Placement, "err", err)
		}
		break // the next spec waits for a view that counts these volumes
	}
	return len(requests) > 0
}

// noteAbandonedVolumes starts or extends the backoff of each spec whose new volumes the steps abandon. More
// volumes of that spec would probably fail as well if they were created at once.
func (t *term) noteAbandonedVolumes(steps []placement.Step, cat *catalog.Catalog, now time.Time) {
	maps.DeleteFunc(t.growBackoff, func(_ volume.Spec, a backoff) bool { return a.expired(now) })
	for _, s := range steps {
		e, ok := cat.Volume(s.Volume)
		if !ok || !s.Delete() || e.State != volume.StateNew || e.Restoring != nil {
			continue
		}
		if last := t.growBackoff[e.Spec]; last.FailedAt != now { // once a round, however many are abandoned
			t.growBackoff[e.Spec] = last.next(now, minGrowBackoff, maxGrowBackoff, s.Reason)
		}
	}
}

var errGrowBackoff = fmt.Errorf("grow volumes: %w: new volumes were just abandoned", volume.ErrUnavailable)

func (t *term) checkGrowBackoff(spec volume.Spec, now time.Time) error {
	if a := t.growBackoff[spec]; !a.IsDue(now) {
		return fmt.Errorf("%w: %s", errGrowBackoff, a.why)
	}
	return nil
}
