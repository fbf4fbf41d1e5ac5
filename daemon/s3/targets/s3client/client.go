// Package s3client sends requests to a bucket of any S3. It signs them by the server's clock, and follows
// no redirect. Its callers decide what to repeat.
//
// The clients of minio-go and of Amazon do not fit: they sign by this host's clock, and the first
// takes a proxy's 404 for NoSuchKey.
package s3client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"weedd/daemon/s3/access/signature"
	"weedd/volume/base/progress"
)

const (
	// StallLimit ends an attempt in which no byte has moved for so long.
	StallLimit = time.Minute

	maxIdleConnections = 128 // above what a backup or a feed has in use
	maxDocument        = 16 << 20
)

// Options say where a bucket is.
type Options struct {
	Endpoint    string           // such as https://s3.example.com:9000
	Bucket      string           // "" for requests to the server itself
	VirtualHost bool             // the bucket is a part of the host's name, and not of the path
	Signer      signature.Signer // without a region, for the one that the server names
	Header      http.Header      // of every request
	OmitKeys    bool             // refusals do not name the object
	ReadOnly    bool             // no request but GET and HEAD is sent
	Anonymous   bool             // requests are not signed

	CA  string      // certificates in PEM; "" for those of the system
	TLS *tls.Config // in place of CA; may be nil
	// Dial connects to the server. nil is the host's network, with the proxy of the environment.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// Proxy chooses the proxy to which Dial connects, as in http.Transport. nil is none.
	Proxy func(*http.Request) (*url.URL, error)
}

// Client is the client of one bucket. Safe for concurrent use.
type Client struct {
	opts      Options
	base      url.URL
	transport *http.Transport

	mu     sync.Mutex
	signer signature.Signer
	date   time.Time // by the server's clock, of its latest answer
	dateAt time.Time // when that came
}

// New sends no request yet. The caller must call Close.
func New(o Options) (*Client, error) {
	base, err := url.Parse(o.Endpoint)
	if err != nil || base.Host == "" || base.Scheme != "http" && base.Scheme != "https" {
		return nil, fmt.Errorf("%q is not the address of a server, such as https://s3.example.com", o.Endpoint)
	}
	config, err := Trusting(o.CA)
	if err != nil {
		return nil, err
	}
	switch {
	case o.Bucket == "":
		base.Path = "/"
	case o.VirtualHost:
		base.Host, base.Path = o.Bucket+"."+base.Host, "/"
	default:
		base.Path = "/" + o.Bucket + "/"
	}
	transport := &http.Transport{
		DialContext: o.Dial, Proxy: o.Proxy, TLSClientConfig: cmp.Or(o.TLS, config), DisableCompression: true,
		MaxIdleConnsPerHost: maxIdleConnections, IdleConnTimeout: StallLimit, ExpectContinueTimeout: time.Second,
	}
	if o.Dial == nil {
		transport.DialContext, transport.Proxy = new(net.Dialer).DialContext, http.ProxyFromEnvironment
	}
	return &Client{opts: o, base: *base, transport: transport, signer: o.Signer, date: time.Now(), dateAt: time.Now()}, nil
}

// Close closes the connections that are idle.
func (c *Client) Close() { c.transport.CloseIdleConnections() }

// URL returns the address of the bucket, with a slash at its end.
func (c *Client) URL() *url.URL { return new(c.base) }

// Now returns the server's time. It may lag, but is never ahead, since an answer is older than its arrival.
func (c *Client) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.date.Add(time.Since(c.dateAt))
}

func (c *Client) currentSigner() signature.Signer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.signer
}

// Request is one request of S3.
type Request struct {
	Method string
	Key    string // "" for the bucket
	Query  url.Values
	Header http.Header
	Body   func() io.ReadCloser // opens the Size bytes of the body, each time from their start
	Size   int64
	Sent   *atomic.Int64 // grows by the bytes of the body that are sent; may be nil

	// With ValidFor the signature ends that long after ValidFrom, so that the server refuses a request which is late.
	ValidFrom time.Time
	ValidFor  time.Duration
}

// Send makes one attempt, and a second one if the first has only shown the server's clock or region. An answer
// that is no success is a *Refusal. The caller closes the body.
func (c *Client) Send(ctx context.Context, r Request) (*http.Response, error) {
	began, region := time.Now(), c.currentSigner().Region
	resp, err := c.attempt(ctx, r)
	e, refused := errors.AsType[*Refusal](err)
	switch {
	case !refused || r.ValidFor > 0:
	case region == "" && e.namesOtherRegion(""):
		c.mu.Lock()
		c.signer.Region = e.Region
		c.mu.Unlock()
		return c.Send(ctx, r)
	case e.skewed && time.Since(began) < StallLimit:
		return c.attempt(ctx, r)
	}
	return resp, err
}

// Do is Send for an answer that is a document of XML. With a nil document it ignores the body. It also returns
// the headers of a success that is no such document.
func (c *Client) Do(ctx context.Context, r Request, document any) (http.Header, error) {
	resp, err := c.Send(ctx, r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := readXML(resp.Body, maxDocument)
	if err != nil || document == nil {
		return resp.Header, err
	}
	if bytes.Contains(body, []byte("Code>")) { // work that takes long may fail after its status was sent
		if e := c.parseRefusal(r, resp, body); e.Code != "" {
			return nil, e
		}
	}
	err = xml.NewDecoder(bytes.NewReader(body)).Decode(document)
	if _, other := errors.AsType[xml.UnmarshalError](err); other || err == io.EOF {
		return resp.Header, ErrNotS3
	}
	return resp.Header, err
}

func (c *Client) attempt(ctx context.Context, r Request) (*http.Response, error) {
	if c.opts.ReadOnly && r.Method != http.MethodGet && r.Method != http.MethodHead {
		return nil, fmt.Errorf("%s is only read, and gets no %s", c.base.Host, r.Method)
	}
	ctx, cancel := progress.Limit(ctx, StallLimit)
	signedAt := c.Now()
	resp, err := c.transport.RoundTrip(c.sign(ctx, r, signedAt))
	if err != nil {
		defer cancel()
		return nil, orStalled(ctx, err)
	}
	resp.Body = &watchedBody{ctx: ctx, ReadCloser: resp.Body, cancel: cancel}
	c.noteDate(resp)
	if resp.StatusCode/100 == 2 {
		return resp, nil
	}
	defer resp.Body.Close()
	body, err := readXML(resp.Body, 64<<10)
	if err != nil {
		return nil, err
	}
	e := c.parseRefusal(r, resp, body)
	e.skewed = c.Now().Sub(signedAt).Abs() > StallLimit
	return nil, e
}

// forbidden matches the characters that XML forbids. Servers send them all the same, when they repeat a key.
var forbidden = regexp.MustCompile(`(?i)[\x00-\x08\x0b\x0c\x0e-\x1f\x{fffe}\x{ffff}]|&#x0*([0-8bcef]|1[0-9a-f]|fff[ef]);|&#0*([0-8]|1[124-9]|2\d|3[01]);`)

func readXML(r io.Reader, limit int64) ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(r, limit))
	if mayHaveForbidden(body) {
		body = forbidden.ReplaceAllLiteral(body, []byte("\uFFFD"))
	}
	return body, err
}

// mayHaveForbidden spares most listings the expression, which takes longer than parsing them. The quotes of their ETags
// are their only references.
func mayHaveForbidden(body []byte) bool {
	isOdd := func(c rune) bool { return c < ' ' && c != '\n' || c == 0xfffe || c == 0xffff }
	return bytes.ContainsFunc(body, isOdd) || bytes.Count(body, []byte("&#")) > bytes.Count(body, []byte("&#34;"))
}

func (c *Client) sign(ctx context.Context, r Request, now time.Time) *http.Request {
	u := c.base
	u.Path += r.Key
	u.RawPath = signature.EscapePath(u.Path)
	u.RawQuery = strings.ReplaceAll(r.Query.Encode(), "+", "%20")
	req := (&http.Request{Method: r.Method, URL: &u, Host: u.Host, Header: http.Header{}}).WithContext(ctx)
	maps.Copy(req.Header, c.opts.Header)
	maps.Copy(req.Header, r.Header)
	if r.Size > 0 { // net/http would send an empty body in chunks
		req.ContentLength = r.Size
		req.Body = &watchedBody{ctx: ctx, ReadCloser: r.Body(), cancel: func() {}, count: r.Sent}
	}
	if r.Size > 1<<20 {
		req.Header.Set("Expect", "100-continue") // a refusal would otherwise look like a broken connection
	}
	switch {
	case c.opts.Anonymous:
	case r.ValidFor > 0:
		c.currentSigner().Presign(req, r.ValidFrom, r.ValidFor)
	default:
		c.currentSigner().Sign(req, now)
	}
	return req
}

// noteDate notes the server's time. An error of the class 5xx may be a proxy's.
func (c *Client) noteDate(resp *http.Response) {
	date, err := http.ParseTime(resp.Header.Get("Date"))
	if err != nil || resp.StatusCode >= http.StatusInternalServerError {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.date, c.dateAt = date, time.Now()
}

// watchedBody reports each read as progress.
type watchedBody struct {
	ctx context.Context
	io.ReadCloser
	cancel context.CancelFunc
	count  *atomic.Int64 // may be nil
}

func (b *watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	progress.Made(b.ctx)
	if b.count != nil {
		b.count.Add(int64(n))
	}
	if err != nil && err != io.EOF {
		err = orStalled(b.ctx, err)
	}
	return n, err
}

func (b *watchedBody) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}

// orStalled returns ErrStalled in place of the error of an attempt that was ended for standing still.
func orStalled(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ErrStalled
	}
	return err
}
