package metagroup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/progress"
)

// indexLifetime is how long an index from the leader serves as Command.After. Any committed index
// is safe there (rule N3), but the store refuses one from before the results that it remembers.
// Every response brings an index, so only a command after a silence needs a call of its own.
const indexLifetime = 5 * time.Second

// ClientOptions configure a Client. All are needed.
type ClientOptions struct {
	Self  cluster.NodeID
	Peers *PeerClient
	// Masters lists the masters. While this one cannot reach the leader, the others relay for it.
	Masters func() []cluster.Node
	Hold    func() time.Duration // how long a request may wait
	Metrics *Metrics
}

// State is what a master knows about the store.
type State struct {
	Founding Founding
	Member   *Member // nil while this master runs none
	NotOpen  error   // why nothing may be served yet; nil once the catalog says that Founding is open
}

// Client is the metadata.Store of a master, wherever the leader is. It outlives members, and works
// without one. It is safe for concurrent use.
type Client struct {
	opt    ClientOptions
	router *router

	mu    sync.Mutex
	known knownIndex
}

// knownIndex is the index in the last response.
type knownIndex struct {
	founding Founding
	index    uint64
	asked    time.Time // when its request began
}

// NewClient makes a Client. Its requests wait until Use names an open store.
func NewClient(o ClientOptions) *Client { return &Client{opt: o, router: newRouter(o)} }

// Use replaces the state. Requests that wait go on with the new one.
func (c *Client) Use(s State) { c.router.use(s) }

// Service returns what this master answers to the others.
func (c *Client) Service() Service { return c.router }

// Do implements metadata.Store. It stamps the command with a request id and a recent log index, by which the store
// recognizes a repetition, and sends it to the leader. If that index is older than the outcomes that the store
// remembers, the store changes nothing and answers Unknown. Do then starts over with a new stamp, unless an earlier
// attempt may have taken effect: in that case it returns the unknown outcome as an error.
func (c *Client) Do(ctx context.Context, command metadata.Command) (_ metadata.Result, err error) {
	defer c.measure("command", time.Now(), &err)
	ctx, cancel := c.withHoldLimit(ctx)
	defer cancel()
	known, err := c.recentIndex(ctx)
	if err != nil {
		return metadata.Result{}, err
	}
	for {
		stamp(&command, known.founding, known.index)
		req := Request{Founding: known.founding, Command: &command}
		var resp Response
		if resp, known, err = c.send(ctx, &req); err != nil {
			return metadata.Result{}, err
		}
		if !resp.Outcome.Unknown || req.Repeated { // send sets Repeated once an attempt may have taken effect
			return resp.Outcome.Result, resp.Outcome.Err()
		}
	}
}

// stamp gives a command a new request id, its store, and the log index that precedes its first
// attempt. All attempts must share these (rule N3).
func stamp(c *metadata.Command, f Founding, after uint64) {
	rand.Read(c.Request[:])
	c.Store, c.After = f.Store, after
}

// Ask implements metadata.Store.
func (c *Client) Ask(ctx context.Context, q metadata.Query) (_ metadata.Answer, err error) {
	defer c.measure("query", time.Now(), &err)
	ctx, cancel := c.withHoldLimit(ctx)
	defer cancel()
	resp, _, err := c.send(ctx, &Request{Query: &q})
	if err != nil {
		return metadata.Answer{}, err
	}
	return resp.Answer, resp.Outcome.Err()
}

// Snapshot returns this master's own rows, once they have all that was acknowledged before the
// call. The caller closes it.
func (c *Client) Snapshot(ctx context.Context) (Snapshot, error) {
	ctx, cancel := c.withHoldLimit(ctx)
	defer cancel()
	_, known, err := c.send(ctx, &Request{}) // an empty request asks for the leader's index
	if err != nil {
		return nil, err
	}
	m := c.router.current().Member
	if m == nil || m.opt.Founding != known.founding {
		return nil, fmt.Errorf("%w: this master has no copy of S3's metadata now; ask another master", volume.ErrUnavailable)
	}
	return m.snapshotAt(ctx, known.index)
}

// withHoldLimit returns a context that ends when a request has waited as long as it may. Its timer is
// made only if somebody waits for it.
func (c *Client) withHoldLimit(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline := time.Now().Add(c.opt.Hold())
	return progress.LazyContext(ctx, func(ctx context.Context) (context.Context, context.CancelFunc) {
		return context.WithDeadline(ctx, deadline)
	})
}

// recentIndex returns a log index for Command.After. It asks the leader, unless a response has brought
// one within indexLifetime.
func (c *Client) recentIndex(ctx context.Context) (knownIndex, error) {
	c.mu.Lock()
	known := c.known
	c.mu.Unlock()
	if time.Since(known.asked) < indexLifetime && known.founding == c.router.current().Founding {
		return known, nil
	}
	_, known, err := c.send(ctx, &Request{})
	return known, err
}

// send has the leader serve a request, and remembers the index in its response.
func (c *Client) send(ctx context.Context, req *Request) (Response, knownIndex, error) {
	asked := time.Now()
	resp, err := c.router.deliver(ctx, req)
	if err != nil {
		return resp, knownIndex{}, err
	}
	known := knownIndex{founding: req.Founding, index: resp.Index, asked: asked}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !asked.Before(c.known.asked) { // a slow response must not replace that of a later request
		c.known = known
	}
	return resp, known, nil
}

func (c *Client) measure(kind string, began time.Time, err *error) {
	c.opt.Metrics.latency.WithLabelValues(kind).Observe(time.Since(began).Seconds())
	c.opt.Metrics.requests.WithLabelValues(kind, resultOf(*err)).Inc()
}

// resultOf returns the label of a request that ended with err.
func resultOf(err error) string {
	switch code := s3error.CodeOf(err); {
	case err == nil:
		return "ok"
	case code == s3error.SlowDown:
		return "busy"
	case code != "":
		return "refused"
	case errors.Is(err, volume.ErrNoSpace):
		return "no_space"
	case errors.Is(err, volume.ErrOutcomeUnknown):
		return "unknown"
	}
	return "failed"
}
