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

// ask answers one request of a copy. If another change of the same volume comes first, the
// request is considered again, unless the epoch has changed.
func (t *term) ask(ctx context.Context, ask volume.Ask) (volume.Entry, error) {
	t.topo.Heard(ask.From.Node, time.Now())
	if ask.Kind == volume.AskRemove && !t.reaches(ctx, ask.From.Node) {
		// It would be left as the only copy in sync, and never hear of it.
		return t.inForce(ask.Volume, fmt.Errorf("%w: volume %d: node %s cannot be reached by the leader, so it may not remove other copies", volume.ErrUnavailable, ask.Volume, ask.From.Node))
	}
	for {
		cat, _ := t.opt.Log.Catalog()
		e, ok := cat.Volume(ask.Volume)
		if !ok {
			return volume.Entry{}, fmt.Errorf("%w: volume %d", volume.ErrNoVolume, ask.Volume)
		}
		if len(ask.Replace) > 0 && placement.CheckRequester(e, ask) == nil {
			t.condemn(ask)
			if len(ask.Copies) == 0 {
				return *e, nil
			}
		}
		if ask.Kind == volume.AskYield {
			ask.Copies = t.leads.heir(e)
		}
		view, vol := t.topo.Look(cat, e, time.Now())
		ch, err := placement.Answer(view, vol, ask)
		if err != nil {
			return *e, err
		}
		next, err := t.propose(cluster.Because(ctx, cluster.Causes{0: {Why: whyAsked(ask)}}), ch)
		switch {
		case err == nil:
			t.log.Info("request of a copy granted", "ask", ask.Kind, "volume", ask.Volume, "peer", ask.From.Node, "epoch", next.Epoch, "failed", ask.Failed)
			t.noteRepairs(e, next)
			t.dropped(ctx, e, next)
			return *next, nil
		case errors.Is(err, volume.ErrStale):
			continue // the version has changed, but perhaps not the epoch
		}
		return t.inForce(ask.Volume, err)
	}
}

// whyAsked says why a copy made a request; "" if the request explains itself.
func whyAsked(ask volume.Ask) string {
	switch {
	case ask.Kind == volume.AskYield && ask.Failed:
		return fmt.Sprintf("the copy on node %s has failed", ask.From.Node)
	case ask.Kind == volume.AskYield && ask.Proven:
		return fmt.Sprintf("the copy on node %s went back in time, as after a restore: node %s has committed data that it lacks", ask.From.Node, ask.Heir.Node)
	case ask.Kind == volume.AskYield && ask.Heir.Node != "":
		return fmt.Sprintf("the copy on node %s is longer", ask.Heir.Node)
	case ask.Kind == volume.AskMerged:
		return "its copies are merged"
	case ask.Kind == volume.AskFork:
		return "its copies took different writes, as after a restore; see weedd status"
	case ask.Kind == volume.AskYield && ask.NoRoom:
		return fmt.Sprintf("the disk of node %s is full", ask.From.Node)
	case ask.Kind == volume.AskRemove && ask.Unfit:
		return "it lacks committed data"
	case ask.Kind == volume.AskRemove:
		return fmt.Sprintf("node %s cannot reach it", ask.From.Node)
	}
	return ""
}

// condemn notes copies that differ from the primary's. The round loop lets others join in
// their place at its own pace, so that copies that fail again and again do not cause a
// storm.
func (t *term) condemn(ask volume.Ask) {
	if t.topo.Condemn(ask.Volume, ask.Replace) {
		t.log.Warn("copies differ from the primary's and will be rebuilt", "volume", ask.Volume, "peer", ask.From.Node, "copies", ask.Replace)
		t.moved.Raise()
	}
}

// inForce returns err with the entry in effect, or with none if the term is over.
func (t *term) inForce(id volume.ID, err error) (volume.Entry, error) {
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
	wake chan struct{} // buffered, 1

	mu     sync.Mutex
	queued []queuedChange
}

type queuedChange struct {
	change catalog.Change
	cause  cluster.Cause
	done   chan<- changed // buffered, 1
}

type changed struct {
	entry *volume.Entry
	err   error
}

// propose proposes one change, batched with others, and returns the new entry.
func (t *term) propose(ctx context.Context, ch catalog.Change) (*volume.Entry, error) {
	done := make(chan changed, 1)
	t.asked.mu.Lock()
	t.asked.queued = append(t.asked.queued, queuedChange{ch, cluster.CausesIn(ctx)[0], done})
	t.asked.mu.Unlock()
	select {
	case t.asked.wake <- struct{}{}:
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

func (t *term) proposeAsked() {
	for {
		select {
		case <-t.ctx.Done():
			return
		case <-t.asked.wake:
		}
		t.asked.mu.Lock()
		queued := t.asked.queued
		t.asked.queued = nil
		t.asked.mu.Unlock()
		for len(queued) > 0 {
			n := min(len(queued), perCommand)
			t.proposeBatch(queued[:n])
			queued = queued[n:]
		}
	}
}

func (t *term) proposeBatch(queued []queuedChange) {
	batch, causes := catalog.Batch{}, cluster.Causes{}
	for _, q := range queued {
		batch.Changes = append(batch.Changes, q.change)
		causes[q.change.Next.Volume] = q.cause
	}
	res, err := t.opt.Log.Propose(cluster.Because(t.ctx, causes), catalog.Command{Change: &batch})
	err = cmp.Or(err, res.Err)
	for i, q := range queued {
		if err != nil {
			q.done <- changed{err: err}
		} else {
			q.done <- changed{res.Entries[i], res.Errs[i]}
		}
	}
}
