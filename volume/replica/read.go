package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/needle"
)

// Get reads a file; the caller calls Release on it. Any copy serves a hit at once. A miss
// returns volume.ErrNotFound only once it is certain that this copy lacks no acknowledged write
// (rule R12). For that, the primary waits until every copy in sync has confirmed that it still
// leads; another copy asks the primary how much is committed. If that fails, the error is
// volume.ErrUnavailable. So it is for every file while the volume is being restored (rule R27).
func (r *Replica) Get(ctx context.Context, key volume.Key, cookie volume.Cookie, readDeleted bool) (*needle.Needle, error) {
	if r.entry.Load().Restoring != nil {
		return nil, ErrRestoring(r.opts.Volume)
	}
	// First check whether a newer record is pending: if it is published after
	// the check, the log finds it. In the other order it might be missed in
	// between.
	if !r.mayBeStale(key) {
		n, err := r.readPublished(ctx, key, cookie, readDeleted)
		if err == nil || !errors.Is(err, volume.ErrNotFound) {
			return n, err
		}
	}
	if err := r.CatchUp(ctx); err != nil {
		return nil, fmt.Errorf("read file %d of volume %d: %w", key, r.opts.Volume, err)
	}
	if r.entry.Load().Restoring != nil { // the entry may have come meanwhile
		return nil, ErrRestoring(r.opts.Volume)
	}
	return r.readPublished(ctx, key, cookie, readDeleted)
}

// readPublished reads a published file, once the caller has memory for it.
func (r *Replica) readPublished(ctx context.Context, key volume.Key, cookie volume.Cookie, readDeleted bool) (*needle.Needle, error) {
	if err := needle.Reserve(ctx, r.opts.Log.Memory(key, readDeleted)); err != nil {
		return nil, err
	}
	return r.opts.Log.Get(key, cookie, r.opts.Now(), readDeleted)
}

// mayBeStale reports whether a read of key from this copy could miss an acknowledged write.
// That is so if a record of key is pending here that a primary may have acknowledged already,
// or if this primary has gone back in time. A primary publishes the writes of its own epoch
// before it acknowledges them.
func (r *Replica) mayBeStale(key volume.Key) bool {
	if r.readsAreCurrent.Load() {
		return false
	}
	if r.peerHasMore.Load() {
		return true
	}
	if r.opts.Log.End() == r.opts.Log.Committed() {
		return false
	}
	row, ok := r.opts.Log.Latest(key)
	if !ok || !row.Pending {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.core.Leading() || r.core.Committed() < r.core.EpochStartOffset()
}

// CatchUp makes everything visible on this copy that was acknowledged before the call. A
// primary confirms that it still leads. A follower asks the primary for the committed length,
// and fails if it has less.
func (r *Replica) CatchUp(ctx context.Context) error {
	r.mu.Lock()
	e, leading := r.core.Entry(), r.core.Leading()
	_, inSync, _ := e.Holder(r.opts.Self.Node)
	epoch := r.core.Epoch()
	_, following := r.core.Following()
	if !leading {
		r.demandLeadLocked() // a restarted primary may have put off asking for its epoch
	}
	r.mu.Unlock()
	if leading {
		_, err := r.Confirm(ctx, epoch, r.opts.Self)
		return err
	}
	if !inSync || !following || r.opts.Confirm == nil {
		return fmt.Errorf("%w: this copy is not in sync or not connected to the primary", volume.ErrUnavailable)
	}
	ctx, cancel := r.untilNewerEpoch(ctx, epoch)
	defer cancel()
	committed, err := r.opts.Confirm(ctx, e.Primary, e.Volume, epoch, r.opts.Self)
	if err != nil {
		return fmt.Errorf("%w: query the primary: %w", volume.ErrUnavailable, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.core.Following(); !ok || r.core.Epoch() != epoch {
		return fmt.Errorf("%w: this copy lost its connection to the primary", volume.ErrUnavailable)
	}
	r.core.LearnCommitted(committed)
	r.applyEffectsLocked()
	if r.core.Committed() < committed {
		return fmt.Errorf("%w: this copy is behind the primary", volume.ErrUnavailable)
	}
	return nil
}

// untilNewerEpoch returns a context that ends when a newer epoch is known, so that
// nobody waits for a frozen or unreachable primary once another one leads.
func (r *Replica) untilNewerEpoch(ctx context.Context, epoch volume.Epoch) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		for {
			e, _, changed := r.Watch()
			if e.Epoch > epoch {
				cancel()
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, func() { cancel(); <-watched }
}

// confirmTimeout is how long Confirm waits for copies that make no progress. Only a leader can drop such a copy, and
// there may be none. The caller decides whether to try again.
const confirmTimeout = 4 * time.Second

// Confirm returns the committed length, once it is certain that this copy led
// in the given epoch at some moment after the call, and that the copy from is
// in sync in it. If the epoch passes meanwhile, any copy but this one gets an
// error: it may have been found to hold other bytes, and would show them as
// committed.
func (r *Replica) Confirm(ctx context.Context, epoch volume.Epoch, from volume.Holder) (committed int64, err error) {
	response := make(chan error, 1)
	r.mu.Lock()
	if !r.core.Leading() || r.core.Epoch() != epoch {
		r.demandLeadLocked() // a restarted primary may have put off asking for its epoch
		err := r.errNotPrimaryLocked()
		r.mu.Unlock()
		return 0, err
	}
	if h, inSync, _ := r.core.Entry().Holder(from.Node); !inSync || h != from {
		r.mu.Unlock()
		return 0, fmt.Errorf("%w: copy %s is not in sync", volume.ErrUnavailable, from.Copy)
	}
	c := r.awaitBarrierLocked(r.core.EpochStartOffset(), time.Now(), func(err error) { response <- err })
	r.mu.Unlock()
	if c != nil { // it has to wait; ctx is kept alive for as long as the copies advance
		var cancel context.CancelFunc
		ctx, cancel = progress.Limit(ctx, confirmTimeout)
		defer cancel()
		defer progress.Watch(ctx, r.LastProgress)()
	}
	select {
	case err := <-response:
		if err != nil {
			return 0, err
		}
	case <-ctx.Done():
		r.mu.Lock()
		if c != nil {
			c.abandoned = true
		}
		r.mu.Unlock()
		return 0, fmt.Errorf("%w: volume %d: %w", volume.ErrUnavailable, r.opts.Volume, context.Cause(ctx))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if from != r.opts.Self && r.core.Epoch() != epoch {
		return 0, fmt.Errorf("%w: volume %d: epoch %d has passed", volume.ErrUnavailable, r.opts.Volume, epoch)
	}
	return r.core.Committed(), nil
}
