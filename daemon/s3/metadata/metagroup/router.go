package metagroup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/progress"
)

const (
	// silenceLimit is how long a master may be silent before a request tries another way. Raft
	// notices a lost leader sooner. Each silence doubles the limit for that master, so that a
	// slow one can still respond.
	silenceLimit = 2 * time.Second
	// The pause between two attempts. A change of leader ends it.
	minPause = 5 * time.Millisecond
	maxPause = 200 * time.Millisecond
)

var (
	// errNotLeader means that a request has reached no leader, and so no log.
	errNotLeader     = volume.FromCode(volume.Code(volume.ErrNotLeader), "it has no leader; a majority of the masters must run and reach each other")
	errNotReady      = volume.FromCode(volume.Code(volume.ErrNotLeader), "its new leader has not applied its log yet")
	errLeaderChanged = fmt.Errorf("%w: its leader changed during the request", volume.ErrUnavailable)
	errSilent        = errors.New("no response")
)

// router takes requests to the leader: those of this master, and those that others send to it.
type router struct {
	opt   ClientOptions
	relay atomic.Pointer[Peer] // the last master that has relayed a request

	mu      sync.Mutex
	state   routerState
	outdate context.CancelFunc
}

// routerState is a State with a context that ends when it is replaced.
type routerState struct {
	State
	ctx context.Context
}

func newRouter(o ClientOptions) *router {
	r := &router{opt: o, outdate: func() {}}
	r.use(State{NotOpen: errors.New("this master is starting")})
	return r
}

// use replaces the state, and ends the context of the old one, so that waiting requests try again. It
// does nothing if the store was open and stays so, with the same founding and member.
func (r *router) use(s State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.state
	staysOpen := old.ctx != nil && old.NotOpen == nil && s.NotOpen == nil
	if staysOpen && s.Founding == old.Founding && s.Member == old.Member {
		return // attempts under way go on
	}
	r.outdate()
	r.state.State = s
	r.state.ctx, r.outdate = context.WithCancel(context.Background())
}

func (r *router) current() routerState {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state
}

// route is what this master knows about the way to the leader at one moment.
type route struct {
	routerState
	leader *leader // never nil
}

func (r *router) route() route {
	s := r.current()
	if s.Member == nil || s.Member.opt.Founding != s.Founding {
		return route{s, &noLeader}
	}
	return route{s, s.Member.leader.Load()}
}

// bind returns a context that ends with parent, and also when the state or the leader of the route
// changes. It is lazy, so it costs little unless somebody waits for it.
func (rt route) bind(parent context.Context) (context.Context, context.CancelFunc) {
	state, leader := rt.ctx, rt.leader.ctx
	return progress.LazyContext(parent, func(parent context.Context) (context.Context, context.CancelFunc) {
		ctx, cancel := context.WithCancel(parent)
		stopState, stopLeader := context.AfterFunc(state, cancel), context.AfterFunc(leader, cancel)
		return ctx, func() {
			stopState()
			stopLeader()
			cancel()
		}
	})
}

func (rt route) isOutdated() bool { return rt.ctx.Err() != nil || rt.leader.ctx.Err() != nil }

// Serve implements Service. It serves the request of another master if this one leads, or relays it to
// the leader if the sender asks for that.
func (r *router) Serve(ctx context.Context, req Request) (resp Response, err error) {
	rt := r.route()
	if err := rt.check(req.Founding); err != nil {
		return resp, err
	}
	ctx, cancel := rt.bind(ctx)
	defer cancel()
	switch {
	case rt.leader.self:
		resp, err = rt.Member.serve(ctx, req)
	case req.Relay && rt.leader.isKnown():
		req.Relay = false // it is passed on only once
		resp, err = r.opt.Peers.Serve(ctx, rt.leader.peer, req)
	default:
		return resp, errNotLeader
	}
	if err != nil && !isUndelivered(err) && rt.isOutdated() { // the change has ended ctx, and is the better reason
		err = errLeaderChanged
	}
	return resp, err
}

// ServeBatch implements Service.
func (r *router) ServeBatch(ctx context.Context, b Batch) ([]Response, error) {
	rt := r.route()
	if err := rt.check(b.Founding); err != nil {
		return nil, err
	}
	if !rt.leader.self {
		return nil, errNotLeader
	}
	return rt.Member.serveBatch(ctx, b)
}

// Health implements Service.
func (r *router) Health(ctx context.Context, f Founding) (Health, error) {
	m := r.current().Member
	if m == nil || m.opt.Founding != f {
		return Health{}, fmt.Errorf("%w: this master is no member of %v", volume.ErrStale, f)
	}
	return m.health(ctx)
}

// check refuses a request unless its founding is the open one (rule N10).
func (s State) check(f Founding) error {
	switch {
	case s.NotOpen != nil:
		return volume.FromCode(volume.Code(volume.ErrStale), s.NotOpen.Error())
	case s.Founding != f:
		return fmt.Errorf("%w: the request is for %v, but the master has %v", volume.ErrStale, f, s.Founding)
	}
	return nil
}

// deliver sends a request again and again, until a leader has responded, an error is final, or ctx ends. A recovery
// gives the store a new founding, with a new log. A query goes to whichever founding is open, but a command fails
// then, because its index means nothing in the new log.
func (r *router) deliver(ctx context.Context, req *Request) (Response, error) {
	if resp, ok := r.askInBatch(ctx, req); ok {
		return resp, nil
	}
	var tried attempts
	for pause := minPause; ; pause = pace.NextPause(pause, minPause, maxPause) {
		if ctx.Err() != nil {
			return Response{}, tried.failure(ctx, req)
		}
		rt := r.route()
		if req.Command == nil {
			req.Founding = rt.Founding
		} else if rt.NotOpen == nil && rt.Founding != req.Founding {
			tried.reason = errors.New("they were recovered during the request")
			return Response{}, tried.failure(ctx, req)
		}
		resp, err := r.attempt(ctx, rt, *req, &tried)
		if err == nil {
			return resp, nil
		}
		if final := finalError(err, req.Repeated); final != nil {
			return resp, final
		}
		if req.Command != nil && !isUndelivered(err) {
			req.Repeated = true // this attempt may have taken effect
		}
		r.opt.Metrics.retries.Inc()
		waiting, cancel := rt.bind(ctx) // a new leader ends the pause
		pace.Sleep(waiting, pause)
		cancel()
	}
}

// askInBatch sends a brief query to the leader on another master, together with those of other requests. It
// reports false if the query does not qualify or the batch has failed, and the caller then sends it alone.
func (r *router) askInBatch(ctx context.Context, req *Request) (_ Response, ok bool) {
	rt := r.route()
	if !isBrief(req.Query) || rt.leader.queries == nil || rt.NotOpen != nil || ctx.Err() != nil {
		return Response{}, false
	}
	req.Founding = rt.Founding
	return rt.leader.queries.ask(req.Query, func(ctx context.Context, queries []metadata.Query) ([]Response, error) {
		ctx, cancel := rt.bind(ctx)
		defer cancel()
		w := rt.Member.group.Witness() // this member's term, which helps the leader to confirm that it still leads
		return r.opt.Peers.ServeBatch(ctx, rt.leader.peer, Batch{Founding: rt.Founding, Queries: queries, RaftID: w.RaftID, Term: w.Term})
	})
}

// attempt sends a request once: to this master's own member if that leads, and otherwise to another master. It
// records a failure in tried, for the next choice and for the final error.
func (r *router) attempt(parent context.Context, rt route, req Request, tried *attempts) (resp Response, err error) {
	if err := rt.check(req.Founding); err != nil {
		tried.reason = err
		return resp, err
	}
	ctx, cancel := rt.bind(parent)
	defer cancel()
	if !rt.leader.self {
		return r.attemptAtPeer(ctx, rt, req, tried)
	}
	resp, err = rt.Member.serve(ctx, req)
	if err != nil && !tried.knowsBetter(ctx) {
		tried.reason = err
	}
	return resp, err
}

// attemptAtPeer sends a request once to the master that choosePeer picks: the leader, or a relay that passes it on to
// the leader. It gives up on a master that stays silent for silenceLimit, doubled for each earlier silence of that
// master. It records a failure in tried, for the next choice and for the final error.
func (r *router) attemptAtPeer(ctx context.Context, rt route, req Request, tried *attempts) (resp Response, err error) {
	if tried.leader != rt.leader {
		tried.leader, tried.peers = rt.leader, nil // what failed under another leader says nothing now
		if rt.leader.isKnown() {
			tried.reason = nil
		}
	}
	to, ok := r.choosePeer(rt.leader, tried)
	if !ok {
		tried.reason = errNotLeader
		return resp, errNotLeader
	}
	req.Relay = to != rt.leader.peer
	limited, stop := progress.Limit(ctx, silenceLimit<<tried.peers[to].silences)
	defer stop()
	resp, err = r.opt.Peers.Serve(limited, to, req)
	switch {
	case err == nil && req.Relay:
		r.relay.Store(&to) // later requests prefer it to other relays
	case err == nil, tried.knowsBetter(ctx): // nothing to record: an attempt that ctx cut short keeps the earlier reason
	case limited.Err() != nil:
		tried.note(to, errSilent)
	default:
		tried.note(to, err)
	}
	return resp, err
}

// choosePeer returns the master that has failed this request least often. Among equals the leader
// comes first, then the last relay, and last the leader that raft has lost. Masters that gossip
// shows as down are tried only if there is no other.
func (r *router) choosePeer(l *leader, tried *attempts) (_ Peer, ok bool) {
	if l.isKnown() && tried.peers[l.peer].failures == 0 {
		return l.peer, true
	}
	var first, alive, last, down []Peer
	if l.isKnown() {
		first = append(first, l.peer)
	}
	relay := r.relay.Load()
	for _, n := range r.opt.Masters() {
		switch p := (Peer{Internal: n.Internal, Node: n.ID}); {
		case n.ID == r.opt.Self || n.Internal == "" || n.Internal == l.peer.Internal: // it cannot be a relay
		case !n.Alive:
			down = append(down, p)
		case p.Internal == l.lost.Internal:
			last = append(last, p)
		case relay != nil && p == *relay:
			first = append(first, p)
		default:
			alive = append(alive, p)
		}
	}
	peers := slices.Concat(first, alive, last)
	if len(peers) == 0 {
		peers = down
	}
	if len(peers) == 0 {
		return Peer{}, false
	}
	return slices.MinFunc(peers, func(a, b Peer) int { return tried.peers[a].failures - tried.peers[b].failures }), true
}

// attempts is how one request has failed so far.
type attempts struct {
	leader *leader // as this master knew it during the failures in peers
	peers  map[Peer]peerFailures
	reason error // for the operator
}

type peerFailures struct {
	failures int // a silence counts as several, because it has cost more time
	silences int
}

// silenceWeight is about how many quick failures take as long as one silence.
const silenceWeight = int(silenceLimit / maxPause)

// knowsBetter reports whether an attempt with this context was cut short, and an earlier one has left a real reason.
func (a *attempts) knowsBetter(ctx context.Context) bool { return ctx.Err() != nil && a.reason != nil }

// note counts a failed call against a master, and words it as the reason that the operator will see.
func (a *attempts) note(to Peer, err error) {
	if a.peers == nil {
		a.peers = map[Peer]peerFailures{}
	}
	f := a.peers[to]
	f.failures++
	if err == errSilent {
		f.failures += silenceWeight // it has cost as much time as that many quick failures
		f.silences++
	}
	a.peers[to] = f
	switch {
	case to == a.leader.peer:
		a.reason = fmt.Errorf("their leader at %s: %w", to.Internal, err)
	case errors.Is(err, volume.ErrNotLeader):
		a.reason = errNotLeader
	case a.leader.isKnown() || isUndelivered(err):
		a.reason = fmt.Errorf("the master at %s: %w", to.Internal, err)
	default: // no leader is known, which is the main reason
		a.reason = fmt.Errorf("%w (the master at %s: %w)", errNotLeader, to.Internal, err)
	}
}

// failure returns the error of a request that is given up. It matches volume.ErrOutcomeUnknown if an
// attempt may have taken effect, and otherwise volume.ErrUnavailable.
func (a *attempts) failure(ctx context.Context, req *Request) error {
	reason := "the request has ended"
	if a.reason != nil {
		reason = strings.TrimPrefix(a.reason.Error(), volume.ErrUnavailable.Error()+": ")
	}
	err := fmt.Errorf("%w: S3's metadata cannot be reached: %s", volume.ErrUnavailable, reason)
	if req.Repeated {
		err = fmt.Errorf("%w: S3's metadata has not confirmed the change: %s", volume.ErrOutcomeUnknown, reason)
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		err = fmt.Errorf("%w: %w", err, ctx.Err())
	}
	return err
}

// isUndelivered reports whether an attempt that failed with err has certainly changed nothing.
func isUndelivered(err error) bool {
	return !errors.Is(err, volume.ErrOutcomeUnknown) &&
		volume.IsAny(err, volume.ErrNotLeader, volume.ErrStale, volume.ErrBusy, volume.ErrNoSpace, volume.ErrBadRequest, volume.ErrTooLarge)
}

// finalError returns what the sender gets for err, or nil if another attempt follows. After an
// attempt that may have taken effect, only the store's own outcome is final.
func finalError(err error, repeated bool) error {
	switch {
	case repeated || !isUndelivered(err):
		return nil
	case errors.Is(err, volume.ErrBusy):
		return s3error.New(s3error.SlowDown, "%v", err)
	case volume.IsAny(err, volume.ErrNoSpace, volume.ErrBadRequest, volume.ErrTooLarge):
		return err
	}
	return nil
}
