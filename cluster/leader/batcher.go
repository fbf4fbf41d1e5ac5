package leader

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
	"weedd/volume/base/pace"
)

// batcher gathers changes while the previous proposal is under way, so that a thousand
// simultaneous requests of copies cost a few raft entries.
type batcher struct {
	ctx   context.Context // of the term
	log   Log
	queue *pace.Worklist[*queuedChange]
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
func (b *batcher) proposeChange(ctx context.Context, ch catalog.Change) (*volume.Entry, error) {
	done := make(chan changeResult, 1)
	b.queue.Add(&queuedChange{change: ch, cause: cluster.CausesFrom(ctx)[cluster.AnyVolume], done: done})
	select {
	case c := <-done:
		return c.entry, c.err
	case <-b.ctx.Done():
		return nil, fmt.Errorf("%w: leadership ended: %w", volume.ErrOutcomeUnknown, &cluster.NotLeaderError{})
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", volume.ErrOutcomeUnknown, ctx.Err())
	}
}

// run proposes the changes that proposeChange has queued, many in one command, until the term ends.
func (b *batcher) run() {
	for {
		select {
		case <-b.ctx.Done():
			return
		case <-b.queue.Added():
		}
		for batch := range slices.Chunk(b.queue.Pop(), maxChangesPerCommand) {
			b.proposeBatch(batch)
		}
	}
}

// proposeBatch proposes the queued changes as one command, and sends each waiter its new entry
// or its error.
func (b *batcher) proposeBatch(queued []*queuedChange) {
	batch, causes := catalog.Batch{}, cluster.Causes{}
	for _, q := range queued {
		batch.Changes = append(batch.Changes, q.change)
		causes[q.change.Next.Volume] = q.cause
	}
	res, err := b.log.Propose(cluster.WithCauses(b.ctx, causes), catalog.Command{Change: &batch})
	err = cmp.Or(err, res.Err)
	for i, q := range queued {
		if err != nil {
			q.done <- changeResult{err: err}
		} else {
			q.done <- changeResult{res.Entries[i], res.Errs[i]}
		}
	}
}
