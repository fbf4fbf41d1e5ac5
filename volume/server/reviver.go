package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/store"
)

const (
	// reviveAfter is how long a failed copy waits at least. The masters replace it sooner if
	// another copy in sync can lead.
	reviveAfter = 5 * time.Second
	// reviveDamagedAfter is how long a copy with doubtful checksums waits for a copy in sync whose node is down.
	reviveDamagedAfter = 3 * time.Minute
	// reviveRetryMax is the longest pause after an attempt that has failed.
	reviveRetryMax = 5 * time.Minute
)

// reviver takes failed copies into use again that the masters cannot replace, once their
// disks work (rule R5).
type reviver struct {
	*env
	runner *runner
	due    map[*store.Volume]revival
}

// revival says since when a copy could be revived, and when that is tried next.
type revival struct{ since, retryAt time.Time }

// run regularly looks for failed copies whose disks work again, to put them back into use. It begins once the leader
// has sent all entries, and ends with ctx.
func (r *reviver) run(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-r.fullOrders: // earlier entries may lack a successor that was ordered
	}
	seenFailures, anyFailed := uint64(0), false
	for pace.Sleep(ctx, pace.UntilTick(reviveAfter)) {
		if failures := r.opts.Store.Failures(); anyFailed || failures != seenFailures { // a healthy node is spared the search
			seenFailures = failures
			anyFailed = r.reviveDue()
		}
	}
}

// reviveDue is one round of run. It revives each copy that needs it and did so in the round before, which gives
// the masters time to replace the copy instead. After an attempt it pauses for as long as the copy has waited
// so far, up to reviveRetryMax. It reports whether any copy on this node is failed.
func (r *reviver) reviveDue() (anyFailed bool) {
	was := r.due
	r.due = map[*store.Volume]revival{}
	for _, v := range r.opts.Store.Volumes() {
		anyFailed = anyFailed || v.Failed() != nil
		if !r.needsRevival(v) {
			continue
		}
		due, seen := was[v]
		if !seen {
			due.since = time.Now()
		} else if !time.Now().Before(due.retryAt) && !r.awaitsBetterCopy(v, due.since) {
			if err := r.revive(v); err != nil {
				r.log.Warn("cannot write a failed copy again yet", "volume", v.ID(), "copy", v.CopyID(), "err", err)
			}
			due.retryAt = time.Now().Add(min(time.Since(due.since), reviveRetryMax))
		}
		r.due[v] = due
	}
	return anyFailed
}

// awaitsBetterCopy reports whether v has failed for damage, and another copy in sync may soon be back to replace it.
func (r *reviver) awaitsBetterCopy(v *store.Volume, since time.Time) bool {
	isDown := func(h volume.Holder) bool { return h.Node != r.opts.Node && !r.opts.Peers.Alive(h.Node) }
	return errors.Is(v.Failed(), store.ErrSumsInDoubt) && time.Since(since) < reviveDamagedAfter &&
		slices.ContainsFunc(r.router.NewestEntry(v.ID()).InSync, isDown)
}

// needsRevival reports whether v has failed, is still in sync, and has a disk that accepts writes.
func (r *reviver) needsRevival(v *store.Volume) bool {
	if v.Failed() == nil {
		return false
	}
	if v.Frozen() || v.Health().Fenced != nil { // its disk was read-only when it was opened, or accepts no writes now
		return false
	}
	c := r.volumes.Copy(v.ID())
	if c == nil || c.Self().Copy != v.CopyID() {
		return false
	}
	e := c.Entry()
	if _, moves := e.Successor(r.opts.Node); moves {
		return false // it must never get a record that the copy which replaces it lacks
	}
	if e.State == volume.StateNew {
		return false // a new volume has accepted no write yet; the masters delete it, unless it is being adopted
	}
	return slices.Contains(e.InSync, c.Self())
}

// revive writes the failed copy v anew, and serves the result in its place.
func (r *reviver) revive(v *store.Volume) error {
	id := v.ID()
	r.runner.lock(id)
	defer r.runner.unlock(id)
	if !r.needsRevival(v) {
		return nil
	}
	e := r.volumes.Copy(id).Entry()
	fresh, err := r.opts.Store.Revive(v)
	if err != nil {
		return err
	}
	err = r.runner.closeCopyLocked(id)
	r.runner.serveLocked(fresh)
	r.log.Info("a failed copy was written again and is back in use", "volume", id, "copy", v.CopyID(), "bytes", fresh.End())
	r.runner.reconcile(e) // once the volume is unlocked
	return err
}
