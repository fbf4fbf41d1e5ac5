package leader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// handleRequest grants or refuses the request of a copy to change the primary or the copies in
// sync, and returns the entry in effect afterwards. If another change of the same volume comes
// first, the request is considered again, unless the epoch has changed.
func (t *term) handleRequest(ctx context.Context, req volume.Request) (volume.Entry, error) {
	t.topo.NoteMessage(req.From.Node, time.Now())
	if req.Kind == volume.RequestRemove && !t.canReach(ctx, req.From.Node) {
		// It would be left as the only copy in sync, and never hear of it.
		return t.currentEntryWith(req.Volume, fmt.Errorf("%w: volume %d: node %s cannot be reached by the leader, so it may not remove other copies", volume.ErrUnavailable, req.Volume, req.From.Node))
	}
	for {
		cat, _ := t.opt.Log.Catalog()
		e, ok := cat.Volume(req.Volume)
		if !ok {
			return volume.Entry{}, fmt.Errorf("%w: volume %d", volume.ErrNoVolume, req.Volume)
		}
		if len(req.Replace) > 0 && placement.CheckRequester(e, req) == nil {
			t.markUnfit(req)
			if len(req.Copies) == 0 {
				return *e, nil
			}
		}
		if req.Kind == volume.RequestYield {
			req.Copies = t.primaries.chosenSuccessor(e)
		}
		view, vol := t.topo.VolumeView(cat, e, time.Now())
		ch, err := placement.GrantRequest(view, vol, req)
		if err != nil {
			return *e, err
		}
		next, err := t.proposeChange(cluster.WithCauses(ctx, cluster.Causes{0: {Why: requestReason(req)}}), ch)
		if req.Kind == volume.RequestLead || req.Kind == volume.RequestMerged { // its files may have gone back in time
			t.s3Doubts.note(e)
		}
		switch {
		case err == nil:
			t.log.Info("request of a copy granted", "ask", req.Kind, "volume", req.Volume, "peer", req.From.Node, "epoch", next.Epoch, "failed", req.Failed)
			t.countRepairs(e, next)
			t.propagateRemoval(ctx, e, next)
			return *next, nil
		case errors.Is(err, volume.ErrStale):
			continue // the version has changed, but perhaps not the epoch
		}
		return t.currentEntryWith(req.Volume, err)
	}
}

// requestReason says why a copy made a request; "" if the request explains itself.
func requestReason(req volume.Request) string {
	switch {
	case req.Kind == volume.RequestYield && req.Failed:
		return fmt.Sprintf("the copy on node %s has failed", req.From.Node)
	case req.Kind == volume.RequestYield && req.Proven:
		return fmt.Sprintf("the copy on node %s went back in time, as after a restore: node %s has committed data that it lacks", req.From.Node, req.Successor.Node)
	case req.Kind == volume.RequestYield && req.Successor.Node != "":
		return fmt.Sprintf("the copy on node %s is longer", req.Successor.Node)
	case req.Kind == volume.RequestMerged:
		return "its copies are merged"
	case req.Kind == volume.RequestFork:
		return "its copies took different writes, as after a restore; see weedd status"
	case req.Kind == volume.RequestYield && req.NoSpace:
		return fmt.Sprintf("the disk of node %s is full", req.From.Node)
	case req.Kind == volume.RequestRemove && req.Unfit:
		return "it lacks committed data"
	case req.Kind == volume.RequestRemove:
		return fmt.Sprintf("node %s cannot reach it", req.From.Node)
	}
	return ""
}

// markUnfit notes copies that differ from the primary's. The round loop lets others join in
// their place at its own pace, so that copies that fail again and again do not cause a
// storm.
func (t *term) markUnfit(req volume.Request) {
	if t.topo.MarkUnfit(req.Volume, req.Replace) {
		t.log.Warn("copies differ from the primary's and will be rebuilt", "volume", req.Volume, "peer", req.From.Node, "copies", req.Replace)
		t.observed.Raise()
	}
}

// currentEntryWith returns err with the entry in effect, or with none if the term is over.
func (t *term) currentEntryWith(id volume.ID, err error) (volume.Entry, error) {
	if errors.Is(err, volume.ErrNotLeader) || t.ctx.Err() != nil {
		return volume.Entry{}, err
	}
	cat, _ := t.opt.Log.Catalog()
	e, ok := cat.Volume(id)
	if !ok {
		return volume.Entry{}, fmt.Errorf("%w: volume %d", volume.ErrNoVolume, id)
	}
	return *e, err
}

// batcher gathers changes while the previous proposal is under way, so that a thousand
// simultaneous requests of copies cost a few raft entries.
type batcher struct {
	wakeup chan struct{} // buffered, 1

	mu     sync.Mutex
	queued []queuedChange
}

type queuedChange struct {
	change catalog.Change
	cause  cluster.Cause
	done   chan<- changeResult // buffered, 1
}

type changeResult struct {
	entry *volume.Entry
	err   error
}

// proposeChange proposes one change, batched with others, and returns the new entry.
func (t *term) proposeChange(ctx context.Context, ch catalog.Change) (*volume.Entry, error) {
	done := make(chan changeResult, 1)
	t.batcher.mu.Lock()
	t.batcher.queued = append(t.batcher.queued, queuedChange{ch, cluster.CausesFrom(ctx)[0], done})
	t.batcher.mu.Unlock()
	select {
	case t.batcher.wakeup <- struct{}{}:
	default: // it is awake already
	}
	select {
	case c := <-done:
		return c.entry, c.err
	case <-t.ctx.Done():
		return nil, fmt.Errorf("%w: leadership ended: %w", volume.ErrOutcomeUnknown, &cluster.NotLeaderError{})
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", volume.ErrOutcomeUnknown, ctx.Err())
	}
}

// runBatcher proposes the changes that proposeChange has queued, many in one command, until the
// term ends.
func (t *term) runBatcher() {
	for {
		select {
		case <-t.ctx.Done():
			return
		case <-t.batcher.wakeup:
		}
		t.batcher.mu.Lock()
		queued := t.batcher.queued
		t.batcher.queued = nil
		t.batcher.mu.Unlock()
		for len(queued) > 0 {
			n := min(len(queued), maxChangesPerCommand)
			t.proposeBatch(queued[:n])
			queued = queued[n:]
		}
	}
}

// proposeBatch proposes the queued changes as one command, and sends each waiter its new entry
// or its error.
func (t *term) proposeBatch(queued []queuedChange) {
	batch, causes := catalog.Batch{}, cluster.Causes{}
	for _, q := range queued {
		batch.Changes = append(batch.Changes, q.change)
		causes[q.change.Next.Volume] = q.cause
	}
	res, err := t.opt.Log.Propose(cluster.WithCauses(t.ctx, causes), catalog.Command{Change: &batch})
	err = cmp.Or(err, res.Err)
	for i, q := range queued {
		if err != nil {
			q.done <- changeResult{err: err}
		} else {
			q.done <- changeResult{res.Entries[i], res.Errs[i]}
		}
	}
}
