package volumehttp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/trace"
	"weedd/volume/needle"
	"weedd/volume/web"
)

// newPeerClient makes the client that fetches from other nodes. If a node makes no
// progress for a few seconds, the next one is asked.
func newPeerClient(dial func(ctx context.Context, addr string) (net.Conn, error)) *http.Client {
	dialer := &net.Dialer{Timeout: time.Second}
	return &http.Client{
		Transport: stallTransport{&http.Transport{
			DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
				if dial == nil {
					return dialer.DialContext(ctx, network, addr)
				}
				ctx, cancel := context.WithTimeout(ctx, dialer.Timeout)
				defer cancel()
				return dial(ctx, addr)
			},
			MaxIdleConnsPerHost: 64,
			IdleConnTimeout:     30 * time.Second,
			DisableCompression:  true, // Accept-Encoding and the response are forwarded unchanged
		}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// readRemote answers a read of a volume that other nodes hold. A request that another node
// has forwarded is not forwarded again, as two nodes with outdated views could send it
// back and forth forever. That node is told to try another holder.
func (a *API) readRemote(x *exchange, t target, e *volume.ElsewhereError, q url.Values) error {
	switch {
	case isProxied(q) || a.opts.ReadMode == ReadLocal && e.Behind:
		return fmt.Errorf("%w: %v", volume.ErrUnavailable, e)
	case a.opts.ReadMode == ReadLocal || len(e.Nodes) == 0:
		return e
	case a.opts.ReadMode == ReadRedirect:
		node := e.Nodes[rand.IntN(len(e.Nodes))]
		x.Put("Cache-Control", "no-store") // the next time it may be another node
		x.Put("Location", proxiedURL(x.r, a.scheme(), node.PublicURL))
		x.sendEmpty(http.StatusTemporaryRedirect)
		return nil
	}
	return a.proxyRead(x, t, e, q)
}

// isProxied reports whether another node has forwarded or redirected a read. That node appends
// the parameter, whatever the client has sent.
func isProxied(q url.Values) bool { return slices.ContainsFunc(q["proxied"], web.IsYes) }

// Between two rounds over the holders of a volume.
const (
	minRoundPause = 20 * time.Millisecond
	maxRoundPause = 250 * time.Millisecond
)

// proxyRead fetches the response to a read from a holder of the volume, and relays it to the client. If this node
// turns out to have the file after all, it serves that instead.
func (a *API) proxyRead(x *exchange, t target, e *volume.ElsewhereError, q url.Values) error {
	fetch := func() (*needle.Needle, *http.Response, error) {
		return a.fetchFromHolders(&x.fileSlot, t.id, wantsDeleted(q), e, func(host string) (*http.Request, error) { return newProxiedRequest(x.r, host) })
	}
	n, resp, err := fetch()
	if err != nil {
		return err
	}
	if resp == nil {
		defer n.Release()
		return a.serveNeedle(x, n, t, q)
	}
	return a.relayResponse(x, resp, func() (*http.Response, error) {
		n, resp, err := fetch()
		if n != nil { // the headers are those of another node's response
			n.Release()
			err = errDifferentResponse
		}
		return resp, err
	})
}

// fetchFromHolders asks the holders of a volume. If none can answer, it finds out again who
// they are, and goes on until one answers or Limits.Hold has passed. So a read survives a
// node that stops or fails, if another holder can answer. If this node turns out to have
// the file itself, the needle is returned.
func (a *API) fetchFromHolders(ctx context.Context, id volume.FileID, readDeleted bool, e *volume.ElsewhereError,
	request func(host string) (*http.Request, error)) (*needle.Needle, *http.Response, error) {
	limit := time.After(a.limits.Load().Hold)
	for wait := minRoundPause; ; wait = pace.NextPause(wait, minRoundPause, maxRoundPause) {
		resp, err := a.queryHolders(ctx, e.Nodes, request)
		if err == nil {
			return nil, resp, nil
		}
		select {
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		case <-limit:
			return nil, nil, fmt.Errorf("%w: no holder of volume %d answers: %v", volume.ErrUnavailable, id.Volume, err)
		case <-time.After(wait):
		}
		n, err := a.blobs.Get(ctx, id, readDeleted)
		if !errors.As(err, &e) {
			return n, nil, err
		}
	}
}

// hedgeAfter is how long a holder may take to begin a response before the next one is
// asked, too. A frozen process keeps its sockets open, and gossip takes a second to
// notice. The price is a second request when a disk is only busy.
const hedgeAfter = 250 * time.Millisecond

// queryHolders asks holders in random order, the next one when one fails or is slow. The first
// response about the file counts, also a 404. A response that only says that the node is in
// trouble does not.
func (a *API) queryHolders(ctx context.Context, holders []volume.Node, request func(host string) (*http.Request, error)) (*http.Response, error) {
	type result struct {
		by   int
		resp *http.Response
		err  error
	}
	var (
		err     = errors.New("none is known")
		order   = rand.Perm(len(holders))
		cancels []context.CancelFunc
		results = make(chan result, len(holders))
		hedge   = time.NewTicker(hedgeAfter)
	)
	defer hedge.Stop()
	defer func() {
		for _, cancel := range cancels {
			cancel()
		}
	}()
	for running := 0; ; {
		if by := len(cancels); by < len(order) { // each round asks one more holder
			ctx, cancel := context.WithCancel(ctx)
			cancels = append(cancels, cancel)
			req, err := request(a.peerAddress(holders[order[by]]))
			if err != nil {
				return nil, err
			}
			running++
			spanCtx, span := trace.Start(ctx, "pass on read")
			span.Text(trace.Node, string(holders[order[by]].ID)).Send(trace.Header(req.Header))
			go func() {
				resp, err := a.peers.Do(req.WithContext(spanCtx))
				span.End(err) // the response has begun
				results <- result{by, resp, err}
			}()
		}
		if running == 0 {
			return nil, err
		}
		select {
		case <-hedge.C:
		case got := <-results:
			running--
			err = got.err
			if err == nil && isAboutFile(got.resp.StatusCode) {
				got.resp.Body = cancelingBody{got.resp.Body, cancels[got.by]}
				cancels[got.by] = func() {} // its body is still to be read
				return got.resp, nil
			}
			if err == nil {
				got.resp.Body.Close()
				err = fmt.Errorf("%s answered %s", holders[order[got.by]].URL, got.resp.Status)
			}
		}
	}
}

// isAboutFile reports whether a status says something about the file, and not about the node.
func isAboutFile(status int) bool {
	return status < http.StatusInternalServerError && status != http.StatusTooManyRequests
}

// peerAddress returns the address at which this node asks another one.
func (a *API) peerAddress(n volume.Node) string {
	if a.opts.DialPeer != nil {
		return n.Internal
	}
	return n.URL
}

// scheme returns the scheme by which clients reach volume servers.
func (a *API) scheme() string {
	if a.opts.TLS {
		return "https"
	}
	return "http"
}

// proxiedURL returns the URL of the same request at another node.
func proxiedURL(r *http.Request, scheme, host string) string {
	u := url.URL{Scheme: scheme, Host: host, Path: r.URL.Path, RawPath: r.URL.RawPath, RawQuery: "proxied=true"}
	if r.URL.RawQuery != "" {
		u.RawQuery = r.URL.RawQuery + "&proxied=true"
	}
	return u.String()
}

// newProxiedRequest makes the same request for another node.
func newProxiedRequest(r *http.Request, host string) (*http.Request, error) {
	req, err := http.NewRequestWithContext(r.Context(), r.Method, proxiedURL(r, "http", host), nil)
	if err != nil {
		return nil, err
	}
	copyHeader(req.Header, r.Header)
	return req, nil
}

// cancelingBody is the body of a response of another node. Closing it ends the request.
type cancelingBody struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (b cancelingBody) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}

var errDifferentResponse = errors.New("the next holder sent a different response")

// hasSameBody reports whether p has the same body as the response before, judging by its status, entity tag and other
// headers.
func hasSameBody(p, before *http.Response) bool {
	for _, name := range [...]string{"Etag", "Content-Length", "Content-Range", "Content-Encoding", "Content-Type"} {
		if p.Header.Get(name) != before.Header.Get(name) {
			return false
		}
	}
	return p.StatusCode == before.StatusCode && p.Header.Get("Etag") != ""
}

// forwardTries is how many holders may begin a response that is forwarded.
const forwardTries = 3

// relayResponse forwards the response of another node. If it is interrupted, refetch asks another
// node, which sends everything once more; what the client has already is skipped.
func (a *API) relayResponse(x *exchange, first *http.Response, refetch func() (*http.Response, error)) error {
	defer first.Body.Close()
	resp, h := first, x.Header()
	for _, own := range [...]string{"Server", "Date", web.HeaderRequestID} {
		delete(resp.Header, own)
	}
	a.putSandboxHeaders(h, resp.Header.Get("Content-Type"))
	copyHeader(h, resp.Header)
	x.WriteHeader(resp.StatusCode)
	for try := 1; ; try++ {
		_, err := io.CopyN(io.Discard, resp.Body, x.BytesSent())
		if err == nil {
			_, err = io.Copy(x, resp.Body)
		}
		if err == nil {
			return nil
		}
		err = fmt.Errorf("forward the response of %s: %w", resp.Request.URL.Host, err)
		if x.ClientGone() || try == forwardTries {
			return err
		}
		next, refetchErr := refetch()
		if refetchErr != nil {
			return errors.Join(err, refetchErr)
		}
		defer next.Body.Close()
		if next.StatusCode == http.StatusNotFound {
			return errDeleted
		}
		if !hasSameBody(next, first) {
			return errors.Join(err, errDifferentResponse)
		}
		resp = next
	}
}

// copyHeader copies all headers except those that belong to one connection.
func copyHeader(to, from http.Header) {
	maps.Copy(to, from)
	for _, field := range from["Connection"] {
		for name := range strings.SplitSeq(field, ",") {
			delete(to, http.CanonicalHeaderKey(strings.TrimSpace(name)))
		}
	}
	for _, name := range [...]string{"Connection", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization", "Proxy-Connection",
		"Te", "Trailer", "Transfer-Encoding", "Upgrade"} {
		delete(to, name)
	}
}
