package leader

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// patience is how long a request for volumes waits for volume servers to show up before it
// fails because there are too few. A cluster that has just started, or has just elected a
// leader, is not complete yet.
const patience = 3 * time.Second

// wants are the requests for volumes that the round loop has not seen yet. Only
// that loop makes volumes, so that two requests do not make twice as many.
type wants struct {
	wake chan struct{} // buffered, 1

	mu      sync.Mutex
	list    []want
	deleted map[string]int // how often each collection was deleted in this term
}

// growth is a request for volumes that is under way.
type growth struct {
	GrowRequest
	began     time.Time
	deletions int // of its collection, when it began
}

func (w *wants) begin(req GrowRequest) growth {
	w.mu.Lock()
	defer w.mu.Unlock()
	return growth{req, time.Now(), w.deleted[req.Spec.Collection]}
}

func (w *wants) noteDeletion(collection string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deleted[collection]++
}

// outdated reports whether the collection of g was deleted after g began.
func (w *wants) outdated(g growth) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.deleted[g.Spec.Collection] != g.deletions
}

var errOutdated = errors.New("the collection was deleted meanwhile")

type want struct {
	req  growth
	done chan<- madeVolumes // buffered, 1
}

type madeVolumes struct {
	ids []volume.ID
	err error
}

func (w *wants) take() []want {
	w.mu.Lock()
	defer w.mu.Unlock()
	list := w.list
	w.list = nil
	return list
}

// withdraw removes a request, unless the round loop has taken it.
func (w *wants) withdraw(done chan<- madeVolumes) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.list = slices.DeleteFunc(w.list, func(o want) bool { return o.done == done })
}

func (w *wants) add(req growth, done chan<- madeVolumes) {
	w.mu.Lock()
	w.list = append(w.list, want{req, done})
	w.mu.Unlock()
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// grow has volumes created and waits until they are open.
func (t *term) grow(ctx context.Context, req GrowRequest) ([]*volume.Entry, error) {
	if req.Count > 0 {
		return t.growCount(ctx, req)
	}
	for g := t.wants.begin(req); ; {
		es, err := t.growOnce(ctx, g)
		if errors.Is(err, errOutdated) {
			return nil, nil // the master asks again if an upload still waits
		}
		if err == nil && t.opt.Confirm != nil {
			_ = t.opt.Confirm(ctx) // one more entry: with it the master that asked learns that the volume is open
		}
		if err != nil || len(es) > 0 {
			return es, err
		}
	}
}

// growBatch is how many volumes of one request are created at a time. Holders finish that many
// long before they would be abandoned, and a request that ends leaves no more unfinished.
const growBatch = 64

// growCount is grow for a request that names a number.
func (t *term) growCount(ctx context.Context, req GrowRequest) ([]*volume.Entry, error) {
	if req.Token == 0 {
		req.Token = rand.Uint64() | 1 // by which the next batch finds those before it
	}
	for g, open := t.wants.begin(req), 0; ; {
		es, err := t.growOnce(ctx, g)
		if err == nil && len(es) <= open {
			err = fmt.Errorf("grow volumes: %w: some were deleted meanwhile", volume.ErrUnavailable)
		}
		if err != nil {
			if es, _ := t.made(req); len(es) > 0 && !errors.Is(err, volume.ErrNotLeader) {
				err = fmt.Errorf("%w; stopped after creating %d of %d", err, len(es), req.Count)
			}
			return nil, err
		}
		if open = len(es); open >= req.Count {
			if away := t.everywhere(ctx); len(away) > 0 {
				t.log.Info("not all nodes know the new volumes yet", "volumes", len(es), "away", away)
			}
			return es, nil
		}
	}
}

// growOnce has the round loop serve g, and waits for the volumes that it names.
func (t *term) growOnce(ctx context.Context, g growth) ([]*volume.Entry, error) {
	for {
		moved := t.moved.Wait()
		ids, err := t.want(ctx, g)
		if err == nil {
			return t.opened(ctx, g.GrowRequest, ids)
		}
		if !t.patient(err, g.began) && !volume.IsAny(err, errRests, errVacates) {
			return nil, err
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-moved:
		case <-time.After(tick): // gossip may have changed, or patience ended
		}
	}
}

// patient reports whether err may pass by itself within the patience left.
func (t *term) patient(err error, began time.Time) bool {
	if !errors.Is(err, volume.ErrUnsatisfiable) && !errors.Is(err, volume.ErrNoSpace) && !errors.Is(err, placement.ErrAway) {
		return false
	}
	if time.Since(t.began) < patience {
		return true
	}
	return !t.topo.Warm() && time.Since(began) < patience
}

// want passes a request to the round loop and waits for the outcome.
func (t *term) want(ctx context.Context, req growth) ([]volume.ID, error) {
	done := make(chan madeVolumes, 1)
	t.wants.add(req, done)
	select {
	case m := <-done:
		return m.ids, m.err
	case <-t.ctx.Done():
		return nil, &cluster.NotLeaderError{}
	case <-ctx.Done():
		if req.Count > 0 { // otherwise the next upload will want the same volume
			t.wants.withdraw(done)
		}
		return nil, fmt.Errorf("grow volumes: %w: %w", volume.ErrUnavailable, ctx.Err())
	}
}

// serveWant finds or makes the volumes of one request.
func (t *term) serveWant(view placement.View, g growth) ([]volume.ID, error) {
	t.replicating <- struct{}{}
	defer func() { <-t.replicating }()
	req := g.GrowRequest
	if req.Count == 0 && t.wants.outdated(g) { // its upload may have ended long ago, in another volume
		return nil, errOutdated
	}
	if req.Usual {
		cat, _ := t.opt.Log.Catalog()
		req.Spec.Placement = cat.Replication(req.Spec.Collection, req.Spec.Placement)
	}
	if req.Count > 0 {
		return t.nextBatch(view, req)
	}
	if es := placement.WritableVolumes(view, req); len(es) > 0 {
		return idsOf(es), nil
	}
	if es := placement.NewVolumes(view, req); len(es) > 0 {
		return idsOf(es), nil
	}
	if err := t.growthRests(req.Spec, time.Now()); err != nil {
		return nil, err
	}
	ids, err := t.make(view, req, 1, placement.PlaceVolumes) // the caller waits for it; Growth creates more if they are needed
	return ids, t.vacate(view, req, err)
}

func idsOf(es []*volume.Entry) (ids []volume.ID) {
	for _, e := range es {
		ids = append(ids, e.Volume)
	}
	return ids
}

// maxGrow bounds the volumes of one request, so that no typing error fills the
// cluster with empty volumes.
const maxGrow = 10_000

// maxForeignID bounds the foreign ids above which new volumes are numbered. An id near the
// end of the range must not use up all those before it, and no cluster gets that far by
// itself.
const maxForeignID = 1 << 31

// planner places up to n new volumes.
type planner func(v placement.View, req GrowRequest, n int) ([][]volume.NodeID, error)

// make proposes n new volumes, or as many as plan finds space for. Their numbers
// are above those of all volumes that any node has reported, whoever made them. marks
// are ids for their first copies; others get random ones.
func (t *term) make(view placement.View, req GrowRequest, n int, plan planner, marks ...volume.CopyID) ([]volume.ID, error) {
	cat, _ := t.opt.Log.Catalog()
	if err := t.mayGrow(cat, view); err != nil {
		return nil, err
	}
	sets, err := plan(view, req, n)
	if err != nil {
		return nil, err
	}
	if err := t.newcomers.admit(cat, req.Spec.Collection, t.opt.Collections, time.Now()); err != nil {
		return nil, err
	}
	cmd := catalog.Grow{Above: t.topo.HighestID(maxForeignID), Born: t.mastersTime().Unix()}
	for i, nodes := range sets {
		v := catalog.NewVolume{Spec: req.Spec, Primary: nodes[0]}
		for _, node := range nodes {
			v.Holders = append(v.Holders, volume.Holder{Node: node, Copy: volume.NewCopyID()})
		}
		if i < len(marks) {
			v.Holders[0].Copy = marks[i]
		}
		cmd.Volumes = append(cmd.Volumes, v)
	}
	res, err := t.opt.Log.Propose(t.ctx, catalog.Command{Grow: &cmd})
	if err := cmp.Or(err, res.Err); err != nil {
		return nil, fmt.Errorf("grow volumes: %w", err)
	}
	ids := idsOf(res.Entries)
	t.log.Info("new volumes", "volumes", len(ids), "first", ids[0], "collection", req.Spec.Collection, "placement", req.Spec.Placement)
	return ids, nil
}

// copyFor returns the id of one copy of the i-th volume that a request creates. The catalog
// remembers the request by these ids. They are as random as Token.
func copyFor(token uint64, i int) volume.CopyID {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, token), uint64(i)))
	return volume.CopyID(binary.BigEndian.Uint64(sum[:]))
}

// made lists the volumes that this leader, or an earlier one, has made for a request, and
// the copy ids that are left for the others.
func (t *term) made(req GrowRequest) (es []*volume.Entry, left []volume.CopyID) {
	unused := map[volume.CopyID]bool{}
	for i := range min(req.Count, maxGrow) {
		id := copyFor(req.Token, i)
		left, unused[id] = append(left, id), true
	}
	cat, _ := t.opt.Log.Catalog()
	for _, e := range cat.Volumes() {
		for _, h := range slices.Concat(e.InSync, e.Joining) {
			if unused[h.Copy] {
				es, unused[h.Copy] = append(es, e), false
			}
		}
	}
	return es, slices.DeleteFunc(left, func(id volume.CopyID) bool { return !unused[id] })
}

// nextBatch returns the volumes of a request that names a number. If some are missing and all
// others are open, it adds a batch, provided that all the missing ones fit.
func (t *term) nextBatch(view placement.View, req GrowRequest) ([]volume.ID, error) {
	if req.Count > maxGrow {
		return nil, fmt.Errorf("%w: %d volumes in one request; the limit is %d", volume.ErrBadRequest, req.Count, maxGrow)
	}
	es, left := t.made(req)
	if len(left) == 0 || slices.ContainsFunc(es, func(e *volume.Entry) bool { return e.State == volume.StateNew }) {
		return idsOf(es), nil
	}
	ids, err := t.make(view, req, len(left), func(v placement.View, req GrowRequest, n int) ([][]volume.NodeID, error) {
		sets, err := placement.PlaceAllVolumes(v, req, n)
		return sets[:min(len(sets), growBatch)], err
	}, left...)
	if err != nil {
		return nil, err
	}
	return append(idsOf(es), ids...), nil
}

// opened waits for volumes to be open: all of them when the request names a
// number, else one. None and no error means that all were abandoned.
func (t *term) opened(ctx context.Context, req GrowRequest, ids []volume.ID) ([]*volume.Entry, error) {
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
			return nil, fmt.Errorf("grow volumes: %w: %d of %d were abandoned because a holder could not create its copy", volume.ErrUnavailable, len(ids)-len(open), req.Count)
		case pending == 0, req.Count == 0 && len(open) > 0:
			return slices.Clip(open), nil
		}
		select {
		case <-changed:
		case <-t.ctx.Done():
			return nil, &cluster.NotLeaderError{}
		case <-ctx.Done():
			return nil, fmt.Errorf("grow volumes: %w: %d of %d are not open yet: %w", volume.ErrUnavailable, pending, len(ids), ctx.Err())
		}
	}
}
