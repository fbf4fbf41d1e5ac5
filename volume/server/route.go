package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/progress"
	"weedd/volume/replica"
	"weedd/volume/trace"
)

// How a request is held for a primary.
const (
	holdFirst   = 10 * time.Millisecond // between two attempts, doubling
	holdLast    = 200 * time.Millisecond
	locateLimit = time.Second            // for one question to the masters
	watchAfter  = time.Second            // an attempt that takes longer is watched
	watchEvery  = 250 * time.Millisecond // for another primary
)

// target is where a write goes.
type target struct {
	entry volume.Entry
	local *replica.Replica // set when the primary is on this node
	node  volume.Node      // else the primary
}

// target finds the primary of a volume by the newest entry known; with fresh, it asks a
// master first. volume.ErrNoVolume means that the masters say so, and volume.ErrReadOnly
// that the volume is foreign.
func (s *Server) target(ctx context.Context, id volume.ID, fresh bool) (target, error) {
	if err := s.ended(id); err != nil {
		return target{}, err
	}
	r := s.copy(id)
	var e volume.Entry
	if r != nil {
		e = r.Entry()
	}
	if r == nil || fresh || e.Epoch == 0 {
		was, _ := s.routes.get(id)
		known, err := s.locate(ctx, id, fresh || was.entry.Foreign()) // it may have been adopted just now
		if err == nil && known.entry.Foreign() {
			return target{}, errForeign(id)
		}
		if e = known.entry; r != nil {
			if err == nil {
				r.Learn(e)
			}
			e = r.Entry() // may be newer, and is there while no master can be asked
		}
		if err != nil && e.Epoch == 0 {
			return target{}, err
		}
	}
	if e.Primary == s.opts.Node {
		if r == nil {
			return target{}, fmt.Errorf("%w: volume %d: this node should be the primary, but has no copy", volume.ErrUnavailable, id)
		}
		return target{entry: e, local: r}, nil
	}
	n, err := s.node(ctx, id, e.Primary)
	return target{entry: e, node: n}, err
}

// locate asks a master where a volume is, unless the last answer is recent. If that fails,
// it returns the last answer along with the error; but nothing if the error says that
// there is no such volume.
func (s *Server) locate(ctx context.Context, id volume.ID, fresh bool) (route, error) {
	now := time.Now()
	known, doubted := s.routes.get(id)
	if !fresh && now.Before(known.until) {
		return known, nil
	}
	ctx, cancel := context.WithTimeout(ctx, locateLimit)
	defer cancel()
	var past uint64
	if fresh { // the known entry did not work, and this node's own master may have no newer one
		past = known.entry.Version
		if r := s.copy(id); r != nil {
			past = max(past, r.Entry().Version)
		}
	}
	e, nodes, err := s.opts.Master.Locate(ctx, id, past)
	switch {
	case err == nil:
		return s.routes.put(route{e, nodes, now.Add(routeLife)}, doubted), nil
	case errors.Is(err, volume.ErrNoVolume):
		s.routes.drop(id)
		return route{}, fmt.Errorf("locate volume %d: %w", id, err)
	}
	if known.entry.Foreign() { // only the leader knows foreign volumes: other requests need not wait for the same error
		known.until = now.Add(routeLife)
		s.routes.put(known, doubted)
	}
	return known, fmt.Errorf("%w: locate volume %d: %w", volume.ErrUnavailable, id, err)
}

// located is locate for a read. If nothing is known of the volume, it waits until a master
// can be asked.
func (s *Server) located(ctx context.Context, id volume.ID) (route, error) {
	ctx, cancel := s.deadline(ctx)
	defer cancel()
	for wait := holdFirst; ; {
		known, err := s.locate(ctx, id, false)
		if !errors.Is(err, volume.ErrUnavailable) || errors.Is(err, volume.ErrUntold) || known.entry.Volume != 0 || !s.pause(ctx, id, &wait) {
			return known, err
		}
	}
}

// routes caches the masters' responses for a short time. A stale entry only costs one
// refused request to the node that it names.
type routes struct {
	mu      sync.Mutex
	known   map[volume.ID]route
	doubted int // how often doubt was called
}

type route struct {
	entry volume.Entry
	nodes []volume.Node // of its holders, those that the master knew
	until time.Time
}

const (
	routeLife = time.Second
	maxRoutes = 10000
)

// get returns the last answer, however old; the zero value if there is none.
func (r *routes) get(id volume.ID) (known route, doubted int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.known[id], r.doubted
}

// doubt makes all answers count as old, as the masters have decided something since. While
// no master can be asked, the old answers are still used.
func (r *routes) doubt() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, known := range r.known {
		known.until = time.Time{}
		r.known[id] = known
	}
	r.doubted++
}

// drop forgets a volume that does not exist any more.
func (r *routes) drop(id volume.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.known, id)
}

// put stores an answer, unless a newer entry is known: one master may lag behind another.
// If doubt was called since the question, the answer counts as old at once.
func (r *routes) put(now route, doubted int) route {
	r.mu.Lock()
	defer r.mu.Unlock()
	if doubted != r.doubted {
		now.until = time.Time{}
	}
	if old := r.known[now.entry.Volume]; old.entry.Version > now.entry.Version {
		old.until = now.until
		now = old
	}
	if r.known == nil || len(r.known) >= maxRoutes {
		r.known = map[volume.ID]route{}
	}
	r.known[now.entry.Volume] = now
	return now
}

// attempt tries a write once, at a target. It is repeated in two cases only: the previous
// attempt did nothing, or its outcome is unknown and a newer epoch has begun. In the second
// case, after is the epoch of the first attempt with an unknown outcome.
type attempt func(ctx context.Context, t target, after volume.Epoch) error

// write repeats an attempt until one succeeds or is refused permanently, for as long as
// requests may wait. After an unknown outcome it waits for a new epoch, in which the old
// attempt can have no effect any more. From then on only a success settles the outcome.
func (s *Server) write(ctx context.Context, id volume.ID, do attempt) error {
	ctx, cancel := s.deadline(ctx)
	defer cancel()
	var unknown, last error
	var after, unknownIn volume.Epoch // of the first and the last attempt with an unknown outcome
	fresh := false
	for wait := holdFirst; ; {
		t, err := s.target(ctx, id, fresh)
		if err == nil && (unknown == nil || t.entry.Epoch > unknownIn) {
			if err = s.try(ctx, t, after, do); err == nil {
				return nil
			}
			if errors.Is(err, volume.ErrOutcomeUnknown) {
				unknown, unknownIn = err, t.entry.Epoch
				after = cmp.Or(after, unknownIn)
			}
		}
		if err != nil && !again(err) && unknown == nil {
			return err
		}
		if err != nil && !again(err) && !errors.Is(err, volume.ErrOutcomeUnknown) {
			return unknown
		}
		if err != nil {
			last = err
		}
		fresh = true
		if !s.pause(ctx, id, &wait) {
			break
		}
	}
	if unknown != nil {
		return unknown
	}
	// The last error is only quoted: it is the answer of one node, not the outcome of this
	// request.
	return fmt.Errorf("%w: no primary of volume %d accepted the request in time: %v", volume.ErrUnavailable, id, last)
}

// again reports whether err says that nothing was done and that a retry may succeed.
func again(err error) bool {
	if errors.Is(err, volume.ErrUntold) { // the leader has waited already
		return false
	}
	return volume.IsAny(err, volume.ErrNotPrimary, volume.ErrStale, volume.ErrUnavailable, volume.ErrClosed, errElsewhere)
}

// errElsewhere marks a node's response that it has no copy. The volume may still exist.
var errElsewhere = errors.New("the queried node has no copy")

// pause waits until something changes for a volume, or for a while that doubles each time.
// It reports false when the request's time is up.
func (s *Server) pause(ctx context.Context, id volume.ID, wait *time.Duration) bool {
	progress.Failed(ctx)
	var moved <-chan struct{}
	if r := s.copy(id); r != nil {
		_, _, moved = r.Watch()
	}
	s.waiting.Add(1)
	defer s.waiting.Add(-1)
	timer := time.NewTimer(*wait)
	defer timer.Stop()
	*wait = min(2**wait, holdLast)
	select {
	case <-timer.C:
	case <-moved:
	case <-ctx.Done():
	case <-s.ctx.Done():
		return false
	}
	return ctx.Err() == nil
}

// try makes one attempt. It gives up on another node once that is no longer the primary: a
// frozen process keeps its sockets open.
func (s *Server) try(ctx context.Context, t target, after volume.Epoch, do attempt) error {
	if t.local != nil {
		return do(ctx, t, after)
	}
	s.metrics.forwards.Inc()
	ctx, span := trace.Start(ctx, "pass on write")
	span.Number(trace.Volume, int64(t.entry.Volume)).Text(trace.Node, string(t.node.ID))
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	slow := time.AfterFunc(watchAfter, func() {
		defer close(done)
		s.watch(ctx, t)
		cancel()
	})
	defer func() {
		cancel()
		if !slow.Stop() {
			<-done
		}
	}()
	err := do(ctx, t, after)
	span.End(err)
	if errors.Is(err, volume.ErrNoVolume) {
		return fmt.Errorf("%w: %w", errElsewhere, err)
	}
	return err
}

// watch returns when another node leads the volume, or ctx has ended.
func (s *Server) watch(ctx context.Context, t target) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	for {
		now, err := s.target(ctx, t.entry.Volume, true)
		if err == nil && now.entry.Epoch > t.entry.Epoch && now.entry.Primary != t.entry.Primary {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
