package holders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/progress"
	"weedd/volume/base/trace"
	"weedd/volume/replica"
	"weedd/volume/store/foreign"
)

// How a request is held for a primary.
const (
	RetryMin      = 10 * time.Millisecond // between two attempts, doubling
	retryMax      = 200 * time.Millisecond
	locateTimeout = time.Second            // for one request to the masters
	watchAfter    = time.Second            // an attempt that takes longer is watched
	watchEvery    = 250 * time.Millisecond // for another primary
)

// Router finds the nodes that hold a volume, and holds requests while none can answer.
type Router struct {
	*env
	routes  routeCache
	hold    atomic.Int64    // see SetHold; in nanoseconds
	waiting atomic.Int64    // see Waiting
	mayWait context.Context // ends at GiveUp, or with env.ctx
	giveUp  context.CancelFunc
}

// NewRouter returns a Router that holds requests until ctx ends.
func NewRouter(ctx context.Context, o Options) *Router {
	rt := &Router{env: &env{opts: o, log: o.Logger, volumes: o.Volumes, ctx: ctx, startedAt: time.Now()}}
	rt.mayWait, rt.giveUp = context.WithCancel(ctx)
	return rt
}

// SetHold sets how long the requests to come are held at most.
func (rt *Router) SetHold(d time.Duration) { rt.hold.Store(int64(d)) }

// Waiting returns how many requests are being held.
func (rt *Router) Waiting() int64 { return rt.waiting.Load() }

// GiveUp ends the holding of requests, now and later.
func (rt *Router) GiveUp() { rt.giveUp() }

// MayWait reports whether requests are still held.
func (rt *Router) MayWait() bool { return rt.mayWait.Err() == nil }

// ExpireRoutes has the masters asked anew about each volume, because they have decided something.
func (rt *Router) ExpireRoutes() { rt.routes.expireAll() }

// DoubtRoutes lets the responses of a new leader replace the cached ones, even by a lower version.
func (rt *Router) DoubtRoutes() { rt.routes.doubtAll() }

// Target is where a write goes.
type Target struct {
	Entry volume.Entry
	Local *replica.Replica // set when the primary is on this node
	Node  volume.Node      // else the primary
}

// FindPrimary returns where the writes to a volume go, by the newest entry known. With fresh, it asks a
// master first. The error is volume.ErrNoVolume if the masters know no such volume, and
// volume.ErrReadOnly if the volume is foreign.
func (rt *Router) FindPrimary(ctx context.Context, id volume.ID, fresh bool) (Target, error) {
	if err := rt.CheckNotDeleted(ctx, id); err != nil {
		return Target{}, err
	}
	r := rt.volumes.Copy(id)
	e, err := rt.entryForWrite(ctx, id, r, fresh)
	if err != nil {
		return Target{}, err
	}
	if e.Primary == rt.opts.Node {
		if r == nil {
			return Target{}, fmt.Errorf("%w: volume %d: this node should be the primary, but has no copy", volume.ErrUnavailable, id)
		}
		return Target{Entry: e, Local: r}, nil
	}
	n, err := rt.FindNode(ctx, id, e.Primary)
	return Target{Entry: e, Node: n}, err
}

// entryForWrite returns the entry by which a write to the volume is routed. r is the copy on this node, or nil. The
// entry that r knows is used, unless there is none or fresh is set. Then the volume is located, r learns the result,
// and the newer entry is returned. If locating fails, an entry known from before will do. A foreign volume is refused
// as read-only.
func (rt *Router) entryForWrite(ctx context.Context, id volume.ID, r *replica.Replica, fresh bool) (volume.Entry, error) {
	if r != nil && !fresh {
		if e := r.Entry(); e.Epoch != 0 { // epoch 0 means that no entry is known
			return e, nil
		}
	}
	cached, _ := rt.routes.get(id)
	known, err := rt.Locate(ctx, id, fresh || cached.Entry.Foreign()) // a foreign volume may have been adopted just now
	if err == nil && known.Entry.Foreign() {
		return volume.Entry{}, foreign.ReadOnlyError(id)
	}
	e := known.Entry
	if r != nil {
		if err == nil {
			r.Learn(e)
		}
		e = r.Entry() // it may be newer than the located one
	}
	if err != nil && e.Epoch == 0 {
		return volume.Entry{}, err
	}
	return e, nil
}

// RefreshEntry asks a master for the entry of a volume, so that the copy on this node learns it. If
// that fails, the copy keeps the entry that it has.
func (rt *Router) RefreshEntry(ctx context.Context, id volume.ID) {
	_, _ = rt.FindPrimary(ctx, id, true)
}

// CheckNotDeleted returns volume.ErrNoVolume if the volume was deleted and a copy of it is still here. Before
// it refuses, it asks a master whether the volume was restored since.
func (rt *Router) CheckNotDeleted(ctx context.Context, id volume.ID) error {
	if rt.volumes.CheckNotDeleted(id) == nil {
		return nil
	}
	if known, err := rt.Locate(ctx, id, false); err == nil {
		rt.volumes.AllowIfRestored(known.Entry)
	}
	return rt.volumes.CheckNotDeleted(id)
}

// CheckNotRestoring refuses the copy r, which may be nil, while its volume is being restored (rule
// R27). Before it refuses, it asks a master whether that has ended.
func (rt *Router) CheckNotRestoring(ctx context.Context, r *replica.Replica) error {
	if r == nil || r.Entry().Restoring == nil {
		return nil
	}
	id := r.Entry().Volume
	rt.RefreshEntry(ctx, id)
	if r.Entry().Restoring == nil {
		return nil
	}
	return replica.ErrRestoring(id)
}

// Locate returns the entry of a volume and the nodes of its holders. It uses the cached response of the masters
// while that is recent, unless fresh is set. If no master can be asked, it returns the cached response, however
// old, along with the error. After volume.ErrNoVolume it returns nothing.
func (rt *Router) Locate(ctx context.Context, id volume.ID, fresh bool) (Route, error) {
	now := time.Now()
	known, expiries := rt.routes.get(id)
	if !fresh && now.Before(known.freshUntil) {
		return known, nil
	}
	ctx, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	var past uint64 // the master is asked for an entry newer than this version
	if fresh {      // the known entry did not work, and this node's own master may have no newer one
		past = known.Entry.Version
		if r := rt.volumes.Copy(id); r != nil {
			past = max(past, r.Entry().Version)
		}
	}
	e, nodes, err := rt.opts.Master.Locate(ctx, id, past)
	switch {
	case err == nil:
		return rt.routes.put(Route{Entry: e, Nodes: nodes, freshUntil: now.Add(routeLife)}, expiries), nil
	case errors.Is(err, volume.ErrNoVolume):
		rt.routes.remove(id)
		return Route{}, fmt.Errorf("locate volume %d: %w", id, err)
	}
	if known.Entry.Foreign() {
		// Only the leader knows foreign volumes. The old response is renewed, so that the next requests
		// need not wait for the same error.
		known.freshUntil = now.Add(routeLife)
		rt.routes.put(known, expiries)
	}
	return known, fmt.Errorf("%w: locate volume %d: %w", volume.ErrUnavailable, id, err)
}

// AwaitLocation is Locate for a read. If nothing is known of the volume, it waits until a master
// can be asked.
func (rt *Router) AwaitLocation(ctx context.Context, id volume.ID) (Route, error) {
	ctx, cancel := rt.LimitHold(ctx)
	defer cancel()
	for wait := RetryMin; ; {
		known, err := rt.Locate(ctx, id, false)
		noMaster := errors.Is(err, volume.ErrUnavailable) && !errors.Is(err, volume.ErrUnreported)
		hasOldResponse := known.Entry.Volume != 0
		if !noMaster || hasOldResponse || !rt.AwaitRetry(ctx, id, &wait) {
			return known, err
		}
	}
}

// FindNode returns the addresses of a node that holds the volume id. It asks gossip first, and then the
// masters.
func (rt *Router) FindNode(ctx context.Context, id volume.ID, node volume.NodeID) (volume.Node, error) {
	if n, ok := rt.opts.Peers.Node(node); ok {
		return n, nil
	}
	known, err := rt.Locate(ctx, id, false)
	if i := slices.IndexFunc(known.Nodes, func(n volume.Node) bool { return n.ID == node && n.Internal != "" }); i >= 0 {
		return known.Nodes[i], nil
	}
	if err == nil {
		err = errors.New("its address is unknown")
	}
	return volume.Node{}, fmt.Errorf("%w: find node %s: %w", volume.ErrUnavailable, node, err)
}

// NewestEntry returns the newest entry known of a volume.
func (rt *Router) NewestEntry(id volume.ID) volume.Entry {
	known, _ := rt.routes.get(id)
	if r := rt.volumes.Copy(id); r != nil {
		if e := r.Entry(); e.Version >= known.Entry.Version {
			return e
		}
	}
	return known.Entry
}

// MarkSuperseded notes that the cluster has a volume of its own with the number of the foreign
// one here. The files here may be outdated, or those of a different volume.
func (rt *Router) MarkSuperseded(e volume.Entry) {
	_, expiries := rt.routes.get(e.Volume)
	rt.routes.put(Route{Entry: e}, expiries)
	rt.volumes.MarkSuperseded(e.Volume)
}

// Redirect returns the error for a read that this node cannot serve. cause is why the read failed here, or nil if there
// is no copy. If other nodes serve the volume, the result is a *volume.ElsewhereError that names them, the primary
// first. The exception is a missing file or a wrong cookie in a foreign volume, which is final. Without other nodes the
// result is cause, or else says why none is known.
func (rt *Router) Redirect(ctx context.Context, id volume.ID, cause error) error {
	known, locateErr := rt.AwaitLocation(ctx, id) // without a master, known is the cached route
	e := known.Entry
	if r := rt.volumes.Copy(id); r != nil {
		if own := r.Entry(); own.Version > e.Version {
			e = own
		}
	}
	if e.Foreign() && (errors.Is(cause, volume.ErrNotFound) || errors.Is(cause, volume.ErrCookie)) {
		return cause // no copy of a foreign volume knows better than another
	}
	if holders := rt.OtherHolders(e, known.Nodes); len(holders) > 0 && !errors.Is(locateErr, volume.ErrNoVolume) {
		return &volume.ElsewhereError{Volume: id, Nodes: holders, Damaged: errors.Is(cause, volume.ErrCorrupt)}
	}
	switch {
	case cause != nil:
		return cause
	case locateErr != nil:
		return locateErr
	}
	return fmt.Errorf("%w: no other holder of volume %d is known", volume.ErrUnavailable, id)
}

// OtherHolders returns the addresses of the other nodes that serve reads by e, the primary first. A node that
// gossip does not know is looked up in nodes, and left out if it is not there either.
func (rt *Router) OtherHolders(e volume.Entry, nodes []volume.Node) (holders []volume.Node) {
	for _, id := range e.Readers() {
		if id == rt.opts.Node {
			continue
		}
		n, ok := rt.opts.Peers.Node(id)
		if !ok {
			i := slices.IndexFunc(nodes, func(n volume.Node) bool { return n.ID == id })
			if i < 0 {
				continue
			}
			n = nodes[i]
		}
		if id == e.Primary {
			holders = slices.Insert(holders, 0, n)
		} else {
			holders = append(holders, n)
		}
	}
	return holders
}

// LimitHold returns the context in which a request is held. It ends when the time of SetHold has passed since
// the request first had to wait or last made progress, and at GiveUp.
func (rt *Router) LimitHold(ctx context.Context) (context.Context, context.CancelFunc) {
	return progress.LazyContext(ctx, func(ctx context.Context) (context.Context, context.CancelFunc) {
		ctx, cancel := progress.LimitBy(ctx, rt.opts.OwnDisks, time.Duration(rt.hold.Load()))
		done := context.AfterFunc(rt.mayWait, cancel)
		return ctx, func() { done(); cancel() }
	})
}

// AwaitRetry pauses a held request before its next attempt. It returns when the volume's copy on this node
// changes, or after *wait, which it doubles for the next call. It reports false if the request's time is up.
func (rt *Router) AwaitRetry(ctx context.Context, id volume.ID, wait *time.Duration) bool {
	progress.Failed(ctx)
	var changed <-chan struct{}
	if r := rt.volumes.Copy(id); r != nil {
		_, _, changed = r.Watch()
	}
	rt.waiting.Add(1)
	defer rt.waiting.Add(-1)
	timer := time.NewTimer(*wait)
	defer timer.Stop()
	*wait = pace.NextPause(*wait, time.Millisecond, retryMax)
	select {
	case <-timer.C:
	case <-changed:
	case <-ctx.Done():
	case <-rt.ctx.Done():
		return false
	}
	return ctx.Err() == nil
}

// Attempt tries a write once, at a target. It is repeated in two cases only: the previous
// attempt did nothing, or its outcome is unknown and a newer epoch has begun. In the second
// case, after is the epoch of the first attempt with an unknown outcome.
type Attempt func(ctx context.Context, t Target, after volume.Epoch) error

// Write sends a write to the primary of a volume by calling do. Each round finds the primary and makes at most one
// attempt. Write retries until an attempt succeeds or is refused for good, or until the time for holding a request is
// up.
//
// After an attempt with an unknown outcome, the next attempt waits for a newer epoch, in which the earlier one can have
// no effect any more. Unless a later attempt succeeds, the result is then volume.ErrOutcomeUnknown: a later refusal
// does not show that the earlier attempt did nothing.
func (rt *Router) Write(ctx context.Context, id volume.ID, do Attempt) error {
	ctx, cancel := rt.LimitHold(ctx)
	defer cancel()
	var unknown, lastErr error                           // the newest unknown outcome, and the newest error of any kind
	var firstUnknownEpoch, lastUnknownEpoch volume.Epoch // of the first and the last attempt with an unknown outcome
	for wait, fresh := RetryMin, false; ; fresh = true { // every round but the first asks a master
		t, err := rt.FindPrimary(ctx, id, fresh)
		err = cmp.Or(volume.CheckAccess(ctx, t.Entry.Spec.Collection), err) // refuses a reserved collection
		switch {
		case err != nil: // no attempt is possible
		case t.Entry.Restoring != nil && !fresh: // a master may know that the restore has ended
			continue
		case t.Entry.Restoring != nil: // a restore may take hours, so the write is not held
			return cmp.Or(unknown, replica.ErrRestoring(id))
		case unknown == nil || t.Entry.Epoch > lastUnknownEpoch: // otherwise this round only waits for a new epoch
			err = rt.attemptAt(ctx, t, firstUnknownEpoch, do)
			if err == nil {
				return nil
			}
			if errors.Is(err, volume.ErrOutcomeUnknown) {
				unknown, lastUnknownEpoch = err, t.Entry.Epoch
				firstUnknownEpoch = cmp.Or(firstUnknownEpoch, lastUnknownEpoch)
			}
		}
		if err != nil {
			awaitsNewEpoch := unknown != nil && errors.Is(err, volume.ErrOutcomeUnknown)
			if !IsRetryable(err) && !awaitsNewEpoch {
				return cmp.Or(unknown, err)
			}
			lastErr = err
		}
		if !rt.AwaitRetry(ctx, id, &wait) {
			break
		}
	}
	if unknown != nil {
		return unknown
	}
	// The last error is only quoted: it is the response of one node, not the outcome of this
	// request.
	return fmt.Errorf("%w: no primary of volume %d accepted the request in time: %v", volume.ErrUnavailable, id, lastErr)
}

// IsRetryable reports whether err says that nothing was done and that a retry may succeed.
func IsRetryable(err error) bool {
	if errors.Is(err, volume.ErrUnreported) { // the leader has waited already
		return false
	}
	return volume.IsAny(err, volume.ErrNotPrimary, volume.ErrStale, volume.ErrUnavailable, volume.ErrClosed, errNoCopyThere)
}

// errNoCopyThere marks a node's response that it has no copy. The volume may still exist.
var errNoCopyThere = errors.New("the queried node has no copy")

// attemptAt calls do once for the target t, and passes after on to it. If the primary is on another node and takes
// long, attemptAt watches the masters, and cancels the call once another node leads: a frozen process keeps its sockets
// open, so the call would not fail by itself. If that node has no copy, the error is marked with errNoCopyThere.
func (rt *Router) attemptAt(ctx context.Context, t Target, after volume.Epoch, do Attempt) error {
	if t.Local != nil {
		return do(ctx, t, after)
	}
	rt.opts.Forwards.Inc()
	ctx, span := trace.Start(ctx, "pass on write")
	span.Number(trace.Volume, int64(t.Entry.Volume)).Text(trace.Node, string(t.Node.ID))
	ctx, cancel := context.WithCancel(ctx)
	watchEnded := make(chan struct{})
	watch := time.AfterFunc(watchAfter, func() {
		defer close(watchEnded)
		rt.awaitNewPrimary(ctx, t)
		cancel()
	})
	defer func() {
		cancel()
		if started := !watch.Stop(); started {
			<-watchEnded
		}
	}()
	err := do(ctx, t, after)
	span.End(err)
	if errors.Is(err, volume.ErrNoVolume) {
		return fmt.Errorf("%w: %w", errNoCopyThere, err)
	}
	return err
}

// awaitNewPrimary returns when another node leads the volume, or ctx has ended.
func (rt *Router) awaitNewPrimary(ctx context.Context, t Target) {
	tick := time.Tick(watchEvery)
	for {
		now, err := rt.FindPrimary(ctx, t.Entry.Volume, true)
		if err == nil && now.Entry.Epoch > t.Entry.Epoch && now.Entry.Primary != t.Entry.Primary {
			return
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
	}
}
