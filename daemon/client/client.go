package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"weedd/daemon/internal/failover"
	"weedd/volume"
)

// Options says where the cluster is and how long to try. The comments give the defaults
// for zero values.
type Options struct {
	Masters  []string      // host or host:port, with or without http:// or https://, which then applies to volume servers, too; at least one
	HTTP     *http.Client  // nil for a client that keeps connections to every server open
	Security *Security     // nil for what the environment says, see ReadSecurity; its Config applies only without HTTP
	Attempts int           // how often an operation is tried; 20
	Patience time.Duration // no new attempt is started after this time; 1m. A running attempt may take longer
	Stall    time.Duration // an attempt is aborted if no byte moves for this long; 20s, more than the 10s that servers hold requests
	Remember time.Duration // how long the locations of a volume are cached; 10s

	// Notice gets a line when operations start to wait for a master, and when they continue.
	// With Notice, they wait until a master can be reached; without, they fail after some
	// attempts.
	Notice func(line string)

	// Dial makes the connections, without a proxy; nil is the host's network. It applies only
	// without HTTP.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	// Wrap, if set, returns what sends the requests through the client's transport. It applies only
	// without HTTP.
	Wrap func(*http.Transport) http.RoundTripper
}

// Client is a client of one cluster. Safe for concurrent use.
type Client struct {
	opt             Options
	http            *http.Client
	scheme          string   // of volume servers, whose addresses come without one
	masters         []string // base URLs
	nextTurn        atomic.Uint32
	masterResponded atomic.Bool                         // a master has responded to a probe in Await
	probing         chan struct{}                       // held by the one goroutine that polls the masters in Await
	reported        map[string]bool                     // problems of single masters that were already reported
	needsToken      struct{ reads, writes atomic.Bool } // set once a volume server has required a token

	health failover.Health // of masters and volume servers; one fails if it cannot be reached

	mu      sync.Mutex
	lookups map[volume.ID]cachedLookup
}

// avoidFor is how long other servers are preferred to one that could not be reached.
const avoidFor = time.Second

// New returns a Client. It does not connect yet.
func New(opt Options) (*Client, error) {
	c := &Client{opt: opt, http: opt.HTTP, probing: make(chan struct{}, 1), reported: map[string]bool{}, lookups: map[volume.ID]cachedLookup{}}
	c.health.AvoidFor = avoidFor
	c.opt.Attempts = cmp.Or(opt.Attempts, 20)
	c.opt.Patience = cmp.Or(opt.Patience, time.Minute)
	c.opt.Stall = cmp.Or(opt.Stall, 20*time.Second)
	c.opt.Remember = cmp.Or(opt.Remember, 10*time.Second)
	if opt.Security == nil {
		s, err := ReadSecurity(os.Getenv)
		if err != nil {
			return nil, err
		}
		opt.Security = &s
	}
	if c.http == nil {
		transport := newTransport(opt.Security.Config, opt.Dial)
		c.http = &http.Client{Transport: transport}
		if opt.Wrap != nil {
			c.http.Transport = opt.Wrap(transport)
		}
	}
	var err error
	if c.masters, err = parseMasters(opt.Masters, *opt.Security); err != nil {
		return nil, err
	}
	c.scheme, _, _ = strings.Cut(c.masters[0], "://")
	return c, nil
}

// newTransport differs from the default transport in two ways: it keeps enough
// connections for parallel tools, and does not decompress, so that Content-Length can be
// checked.
func newTransport(secure *tls.Config, dial failover.DialFunc) *http.Transport {
	limited, proxy := failover.Dialer(dial)
	return &http.Transport{
		TLSClientConfig:     secure,
		Proxy:               proxy,
		DialContext:         limited,
		TLSHandshakeTimeout: 5 * time.Second,
		MaxIdleConnsPerHost: 128,
		IdleConnTimeout:     30 * time.Second,
		DisableCompression:  true,
	}
}

// Close closes idle connections. Running calls continue.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// retry calls try with one master after another until it succeeds, fails permanently, or time or
// attempts run out. The masters take turns. An error is an *OperationError.
func (c *Client) retry(ctx context.Context, what string, try func(ctx context.Context, master string) error) error {
	call := failover.Call{Health: &c.health, MaxAttempts: c.opt.Attempts, Patience: c.opt.Patience, Since: time.Now()}
	firstTurn := c.nextTurn.Add(1)
	inTurn := func() ([]string, error) {
		turn := (firstTurn + uint32(call.Attempts)) % uint32(len(c.masters))
		return slices.Concat(c.masters[turn:], c.masters[:turn]), c.awaitIfNeeded(ctx, &call)
	}
	var answers []error
	why := call.Run(ctx, inTurn, func(master string) error {
		err := try(ctx, master)
		if err == nil {
			return nil
		}
		retryable := Temporary(err) && !isClusterFull(err, master)
		if v, ok := err.(*retryDecision); ok { // it is never wrapped
			retryable, err = v.retryable, v.error
		}
		answers = withAnswer(answers, err)
		if !retryable && !isViewRefused(err, master) {
			return cmp.Or(context.Cause(ctx), errFinal)
		}
		return &failover.Failure{Err: err, Lasting: !retryable, RetryAfter: retryAfterOf(err)}
	})
	switch why {
	case nil:
		return nil
	case errFinal, failover.ErrAllRefused:
		why, answers = nil, answers[:1]
	}
	return &OperationError{What: what, Why: why, Attempts: call.Attempts, Took: time.Since(call.Since), Answers: answers}
}

var errFinal = errors.New("the last response was final")

// awaitIfNeeded waits for a master if there is somebody to tell of it: before the client's first attempt,
// since probing finds an unreachable host faster, and whenever no master can be reached.
func (c *Client) awaitIfNeeded(ctx context.Context, call *failover.Call) error {
	switch {
	case c.opt.Notice == nil:
	case call.Attempts == 0 && !c.masterResponded.Load():
		return c.Await(ctx)
	case call.Attempts > 0 && c.allMastersUnreachable():
		began := time.Now()
		if err := c.Await(ctx); err != nil {
			return err
		}
		call.Since = call.Since.Add(time.Since(began)) // Await has its own patience
	}
	return nil
}

// isViewRefused reports whether master has refused to show the cluster's view. Another may show it: masters
// differ in that while an operator changes their [access] one by one, and needs the status after each.
func isViewRefused(err error, master string) bool {
	failed, ok := errors.AsType[*RequestError](err)
	return ok && failed.Status == http.StatusUnauthorized && strings.HasPrefix(failed.URL, master+"/cluster/view")
}

// isClusterFull reports whether err is a 507 from master. It lasts until somebody makes space, and
// all masters respond alike. The 507 of a volume server concerns only one disk.
func isClusterFull(err error, master string) bool {
	var failed *RequestError
	return errors.As(err, &failed) && failed.Status == http.StatusInsufficientStorage && failed.baseURL() == master
}

// retryDecision is an error that itself says whether a retry may help, overriding Temporary.
type retryDecision struct {
	error
	retryable bool
}

// retryAfterOf returns how long the server that caused err has asked to wait.
func retryAfterOf(err error) time.Duration {
	if failed, ok := errors.AsType[*RequestError](err); ok {
		return failed.RetryAfter
	}
	return 0
}

// withAnswer puts err first among the answers, in place of an earlier one with its address or its text.
func withAnswer(answers []error, err error) []error {
	i := slices.IndexFunc(answers, func(earlier error) bool {
		var x, y *RequestError
		return errors.As(earlier, &x) && errors.As(err, &y) && x.baseURL() == y.baseURL() || earlier.Error() == err.Error()
	})
	if i >= 0 {
		answers = slices.Delete(answers, i, i+1)
	}
	return slices.Insert(answers, 0, err)
}
