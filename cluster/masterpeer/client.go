package masterpeer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/peercall"
	"weedd/volume/base/progress"
)

// useHeartbeat names the connection of heartbeat streams.
const useHeartbeat = "beat"

// ClientOptions configure a Client. Conns and Masters are needed.
type ClientOptions struct {
	Conns peercall.Conns
	// Masters lists the masters in sight, this daemon's own included, in the order in which they
	// are asked where a volume is. While Hint does not know the leader, they are asked who leads.
	Masters func() []cluster.Node
	// Hint returns the leader as this daemon itself knows it, as a member of raft; the zero value
	// for none. May be nil.
	Hint func() LeaderInfo
	// HintChanged returns a channel that is closed when raft may know another leader. It is needed
	// with Hint.
	HintChanged func() <-chan struct{}
	// OwnDisks stretches the wait for the leader, whose disk is presumably as slow. May be nil.
	OwnDisks *progress.Yardstick
}

// Client calls the current leader, and any master. Its methods are safe for concurrent use. While
// there is no leader, calls wait for one as long as their context allows.
type Client struct {
	opt         ClientOptions
	hedgeDelay  time.Duration // the constant hedgeDelay, except in tests
	olderLeader atomic.Pointer[olderLeader]

	mu          sync.Mutex
	last        LeaderInfo // the leader according to the last responses
	nextQueryAt time.Time  // when waiting calls may next ask the masters who leads
}

// NewClient makes a Client. It does not connect yet.
func NewClient(opt ClientOptions) *Client { return &Client{opt: opt, hedgeDelay: hedgeDelay} }

const (
	// attemptTimeout limits the wait for one response: a process in trouble keeps its connections open
	// and sends nothing.
	attemptTimeout = 3 * time.Second
	// noTimeout lets an attempt take as long as its context allows.
	noTimeout time.Duration = 0
	// whoLeadsTimeout limits the query who leads.
	whoLeadsTimeout = time.Second
	// hintPoll is how often a waiting call checks whether another master leads now. An idle
	// heartbeat does not poll.
	hintPoll = 100 * time.Millisecond
	// whoLeadsInterval is the shortest pause between two such queries to the masters, by a node
	// that is no master itself and has calls waiting.
	whoLeadsInterval = 300 * time.Millisecond
	// maxResponse limits a response that comes in pieces, in bytes.
	maxResponse = 1 << 30
	retryMin    = 20 * time.Millisecond
	retryMax    = 250 * time.Millisecond
)

// askLeader calls a method of the leader, with the timeout and the retries of callLeader.
func askLeader[Req, Resp any](ctx context.Context, c *Client, timeout time.Duration, again func(error) bool, method peercall.Method[Req, Resp], req Req) (Resp, error) {
	var resp Resp
	err := c.callLeader(ctx, timeout, again, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		resp, err = method.Call(ctx, conn, req)
		return err
	})
	return resp, err
}

// askMaster calls a method of the master m once.
func askMaster[Req, Resp any](ctx context.Context, c *Client, m LeaderInfo, timeout time.Duration, method peercall.Method[Req, Resp], req Req) (Resp, error) {
	var resp Resp
	err := c.call(ctx, m, timeout, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		resp, err = method.Call(ctx, conn, req)
		return err
	})
	return resp, err
}

// call runs f with a connection to the master m, for at most timeout. The error is a *notSentError if
// the master has certainly not received the call.
func (c *Client) call(ctx context.Context, m LeaderInfo, timeout time.Duration, f func(context.Context, grpc.ClientConnInterface) error) error {
	conn, err := c.opt.Conns.Conn(m.Internal, m.ID, peercall.UseControl)
	if err != nil {
		return &notSentError{fmt.Errorf("connect to %s: %w", m.Internal, err)}
	}
	if timeout != noTimeout {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	sent := &sentConn{ClientConnInterface: conn}
	err = decodeError(f(ctx, sent))
	if err != nil && sent.failed {
		return &notSentError{err}
	}
	return err
}

// sentConn records whether a call failed before anything was sent, for example because nobody
// accepts connections there.
type sentConn struct {
	grpc.ClientConnInterface
	failed bool
}

func (c *sentConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	var to peer.Peer // set once the call has a connection
	err := c.ClientConnInterface.Invoke(ctx, method, args, reply, append(opts, grpc.Peer(&to))...)
	c.failed = err != nil && to.Addr == nil
	return err
}

// notSentError marks the error of a call that was never sent. leaderError marks an error that the
// leader itself returned. Neither leaves this package.
type (
	notSentError struct{ error }
	leaderError  struct{ error }
)

func (e *notSentError) Unwrap() error { return e.error }
func (e *leaderError) Unwrap() error  { return e.error }

// retryAlways reports whether an idempotent call that has failed with err is repeated. It is, unless
// the error is the leader's answer.
func retryAlways(err error) bool {
	var fromLeader *leaderError
	if errors.As(err, &fromLeader) || errors.Is(err, volume.ErrUnreported) {
		return false
	}
	return retryIfNotSent(err) ||
		volume.IsAny(err, volume.ErrUnavailable, volume.ErrOutcomeUnknown, volume.ErrClosed, context.DeadlineExceeded, context.Canceled)
}

// retryIfNotSent reports whether a call that must not take effect twice is repeated. It is if no leader
// has received it.
func retryIfNotSent(err error) bool {
	var lost *notSentError
	return errors.As(err, &lost) || errors.Is(err, volume.ErrNotLeader)
}

// callLeader calls the leader, and repeats the call until it is answered, again refuses the error,
// or ctx ends.
func (c *Client) callLeader(ctx context.Context, timeout time.Duration, again func(error) bool, f func(context.Context, grpc.ClientConnInterface) error) error {
	ctx = withRequester(ctx)
	pause := retryMin
	var last error // of the previous attempt; it says more than the error that the end of ctx causes
	for {
		err := error(&cluster.NotLeaderError{})
		m, ok := c.leader(ctx)
		if ok {
			err = c.callUntilLeaderChanges(ctx, m, c.opt.OwnDisks.Stretch(timeout), f)
		}
		var fromLeader *leaderError
		switch {
		case err == nil:
			c.setLeader(m)
			return nil
		case errors.As(err, &fromLeader):
			c.setLeader(m)
			return fromLeader.error
		case ctx.Err() != nil:
			return fmt.Errorf("%w: %w (%w)", volume.ErrUnavailable, ctx.Err(), cmp.Or(last, err))
		case !again(err):
			return err
		}
		last = err
		var nl *cluster.NotLeaderError
		if errors.As(err, &nl) && nl.Internal != "" && nl.Leader != m.ID {
			c.setLeader(LeaderInfo{nl.Leader, nl.Internal})
		} else {
			c.forgetLeader(m)
		}
		pace.Sleep(ctx, pause)
		pause = pace.NextPause(pause, retryMin, retryMax)
	}
}

// callUntilLeaderChanges makes one attempt, and abandons it early when another master leads.
func (c *Client) callUntilLeaderChanges(ctx context.Context, m LeaderInfo, timeout time.Duration, f func(context.Context, grpc.ClientConnInterface) error) error {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	defer func() { cancel(); <-done }()
	go func() {
		defer close(done)
		c.awaitOtherLeader(ctx, m)
		cancel()
	}()
	return c.call(ctx, m, timeout, f)
}

// awaitOtherLeader returns once a leader other than m is known, or ctx ends. A node that is no master
// has to ask the masters, because a frozen leader accepts calls and says nothing.
func (c *Client) awaitOtherLeader(ctx context.Context, m LeaderInfo) {
	tick := time.NewTicker(hintPoll)
	defer tick.Stop()
	for first := true; ; first = false {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if c.opt.Hint != nil {
			if h := c.opt.Hint(); h.ID != "" && h.ID != m.ID {
				return
			}
			continue
		}
		if !first && c.mayQueryMasters() { // by the second tick most calls have been answered
			c.queryMasters(ctx, m)
		}
		if l := c.lastLeader(); l.ID != "" && l.ID != m.ID {
			return
		}
	}
}

// mayQueryMasters reports whether it is time to ask the masters who leads. It returns true once in
// whoLeadsInterval, so that one waiting call asks on behalf of all.
func (c *Client) mayQueryMasters() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if now.Before(c.nextQueryAt) {
		return false
	}
	c.nextQueryAt = now.Add(whoLeadsInterval)
	return true
}

func (c *Client) lastLeader() LeaderInfo {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

// leader returns the leader: as this daemon knows it, else from the last response, else from any
// master.
func (c *Client) leader(ctx context.Context) (LeaderInfo, bool) {
	if c.opt.Hint != nil {
		if h := c.opt.Hint(); h.ID != "" && h.Internal != "" {
			return h, true
		}
	}
	if last := c.lastLeader(); last.ID != "" {
		return last, true
	}
	return c.queryMasters(ctx, LeaderInfo{})
}

// HasLeader reports whether any master in sight currently knows a leader.
func (c *Client) HasLeader(ctx context.Context) bool {
	_, ok := c.queryMasters(ctx, LeaderInfo{})
	return ok
}

// queryMasters asks the masters at once who leads, and remembers and returns the first leader that
// one names. The master suspect may have failed, so it is neither asked nor accepted as the leader.
func (c *Client) queryMasters(ctx context.Context, suspect LeaderInfo) (LeaderInfo, bool) {
	ctx, cancel := context.WithCancel(ctx)
	masters := slices.DeleteFunc(c.masters(), func(m LeaderInfo) bool { return m == suspect })
	found := make(chan LeaderInfo, len(masters))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for _, m := range masters {
		wg.Go(func() {
			info, _ := c.whoLeads(ctx, m) // after an error it names nobody, and other masters may know the leader
			found <- info
		})
	}
	for range masters {
		if info := <-found; info.ID != "" && info.Internal != "" && info.ID != suspect.ID {
			c.setLeader(info)
			return info, true
		}
	}
	return LeaderInfo{}, false
}

func (c *Client) masters() []LeaderInfo {
	var out []LeaderInfo
	for _, n := range c.opt.Masters() {
		if n.Roles&cluster.RoleMaster != 0 && n.Internal != "" {
			out = append(out, leaderInfoOf(n))
		}
	}
	return out
}

func (c *Client) setLeader(m LeaderInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = m
}

// forgetLeader drops m, unless another leader has become known meanwhile.
func (c *Client) forgetLeader(m LeaderInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == m {
		c.last = LeaderInfo{}
	}
}
