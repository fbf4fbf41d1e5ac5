package bucket

import (
	"context"
	"crypto/md5"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/cluster/s3/signature"
	"weedd/volume/base/pace"
	"weedd/volume/base/progress"
)

const (
	// stallLimit ends an attempt in which no byte has moved for so long.
	stallLimit = time.Minute
	// patience is how long a request is repeated. It outlasts an outage of five minutes.
	patience               = 6 * time.Minute
	firstPause, maxPause   = 100 * time.Millisecond, 10 * time.Second
	quietFor, noticesEvery = 2 * time.Second, time.Minute

	crcHeader = "X-Amz-Checksum-Crc32c"
)

// client sends the requests. It signs them by the server's clock, and follows no redirect. Safe for
// concurrent use.
//
// The clients of minio-go and of Amazon do not fit: they sign by this host's clock, and the first
// takes a proxy's 404 for NoSuchKey.
type client struct {
	opts      Options
	base      url.URL // of the bucket, with a slash at its end
	transport *http.Transport
	signer    signature.Signer
	opened    bool        // the server has shown that it speaks S3
	needsMD5  atomic.Bool // it does not check a CRC

	mu        sync.Mutex
	date      time.Time // by the server's clock, of its latest answer
	dateAt    time.Time // when that came
	noticedAt time.Time
}

func newClient(o Options) (*client, error) {
	base, err := url.Parse(o.Endpoint)
	if err != nil || base.Host == "" || base.Scheme != "http" && base.Scheme != "https" {
		return nil, fmt.Errorf("%q is not the address of a server, such as https://s3.example.com", o.Endpoint)
	}
	base.Path = "/" + o.Bucket + "/"
	if o.VirtualHost {
		base.Host, base.Path = o.Bucket+"."+base.Host, "/"
	}
	transport := &http.Transport{
		DialContext: o.Dial, TLSClientConfig: &tls.Config{RootCAs: o.RootCAs}, DisableCompression: true,
		MaxIdleConnsPerHost: maxDownloads, IdleConnTimeout: stallLimit, ExpectContinueTimeout: time.Second,
	}
	if o.Dial == nil {
		transport.DialContext, transport.Proxy = new(net.Dialer).DialContext, http.ProxyFromEnvironment
	}
	signer := signature.Signer{AccessKey: o.AccessKey, Secret: o.SecretKey, Region: o.Region}
	return &client{opts: o, base: *base, transport: transport, signer: signer, date: time.Now(), dateAt: time.Now()}, nil
}

// now returns the server's time. It may lag, but is never ahead, since an answer is older than its arrival.
func (c *client) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.date.Add(time.Since(c.dateAt))
}

// request is one request of S3.
type request struct {
	method string
	key    string // "" for the bucket
	query  url.Values
	header http.Header
	body   *io.SectionReader // may be nil
	// lock makes the signature end with that lock, so that the server refuses a request which is
	// late. It may be nil.
	lock *lock
}

// put stores an object, and returns when the attempt began that has succeeded, by the server's clock. It sends
// a checksum, without which a bucket with object lock takes nothing. A CRC costs a twentieth of an MD5, but older
// servers refuse or ignore it. The first object, which is the small lock, finds that out.
func (c *client) put(ctx context.Context, key string, content *io.SectionReader, under *lock) (time.Time, error) {
	if !c.needsMD5.Load() {
		sent, answer, err := c.putWithSum(ctx, key, content, under, crcHeader, crc32.New(crc32.MakeTable(crc32.Castagnoli)))
		_, refused := errors.AsType[*refusal](err)
		ignored := err == nil && answer.Get(crcHeader) == ""
		if !refused && !ignored || hasCode(err, "AccessDenied") {
			return sent, err
		}
		c.needsMD5.Store(true)
	}
	sent, _, err := c.putWithSum(ctx, key, content, under, "Content-Md5", md5.New())
	return sent, err
}

// putWithSum sends the sum of content in the named header. It also returns the headers of the answer.
func (c *client) putWithSum(ctx context.Context, key string, content *io.SectionReader, under *lock, name string, sum hash.Hash) (sent time.Time, answer http.Header, err error) {
	if _, err := io.Copy(sum, io.NewSectionReader(content, 0, content.Size())); err != nil {
		return sent, nil, fmt.Errorf("read the spool: %v", err)
	}
	header := http.Header{name: {base64.StdEncoding.EncodeToString(sum.Sum(nil))}}
	if content.Size() > 1<<20 {
		header.Set("Expect", "100-continue") // a refusal would otherwise look like a broken connection
	}
	err = c.retry(ctx, func() error {
		sent = c.now()
		resp, err := c.send(ctx, request{method: http.MethodPut, key: key, header: header, body: content, lock: under})
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if answer = resp.Header; answer.Get("ETag") == "" {
			return errNotS3
		}
		return nil
	})
	return sent, answer, err
}

// remove deletes an object, if it exists.
func (c *client) remove(ctx context.Context, key string, under *lock) error {
	return c.retry(ctx, func() error {
		resp, err := c.send(ctx, request{method: http.MethodDelete, key: key, lock: under})
		switch {
		case hasCode(err, "NoSuchKey"):
			return nil
		case err != nil:
			return err
		}
		defer resp.Body.Close()
		if resp.ContentLength != 0 {
			return errNotS3
		}
		return nil
	})
}

// retry calls attempt until it succeeds, fails for good, or has failed for the patience. Its error never
// wraps one of the network, which a reader of the backup could take for the end of a file.
func (c *client) retry(ctx context.Context, attempt func() error) error {
	var waited time.Duration
	for pause := time.Duration(0); ; pause = pace.NextPause(pause, firstPause, maxPause) {
		began := time.Now()
		err := attempt()
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		}
		if final := c.final(err); final != nil {
			return final
		}
		if pause > 0 { // a slow upload that breaks has been at work for most of its time
			waited += pause + min(time.Since(began), stallLimit)
		}
		if waited >= patience {
			return fmt.Errorf("%s has failed for %v: %v", c.base.Host, patience, err)
		}
		if waited >= quietFor || err == errStalled && time.Since(began) >= quietFor { // a download that nobody reads stalls, too
			c.noticeOutage(err)
		}
		if !pace.Sleep(ctx, pause) {
			return context.Cause(ctx)
		}
	}
}

// noticeOutage tells the operator why nothing moves, once for all the requests that wait.
func (c *client) noticeOutage(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.noticedAt) >= noticesEvery {
		c.noticedAt = time.Now()
		c.opts.Notice(fmt.Sprintf("waiting up to %v for %s: %v", patience, c.base.Host, err))
	}
}

// send makes one attempt. An answer that is no success is a *refusal. The caller closes the body.
func (c *client) send(ctx context.Context, r request) (*http.Response, error) {
	ctx, cancel := progress.Limit(ctx, stallLimit)
	signedAt := c.now()
	req, err := c.sign(ctx, r, signedAt)
	if err != nil {
		cancel()
		return nil, err
	}
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		defer cancel()
		return nil, orStalled(ctx, err)
	}
	resp.Body = &watchedBody{ctx, resp.Body, cancel}
	c.noteDate(resp)
	if resp.StatusCode/100 == 2 {
		return resp, nil
	}
	defer resp.Body.Close()
	switch {
	case resp.Header.Get(cluster.HeaderBackupOf) != "":
		return nil, errSameCluster
	case r.lock != nil && r.lock.hasEnded():
		return nil, errLockLost
	}
	return nil, readRefusal(r, resp, c.now().Sub(signedAt).Abs() > stallLimit)
}

func (c *client) sign(ctx context.Context, r request, now time.Time) (*http.Request, error) {
	u, query := c.base, url.Values{}
	u.Path += r.key
	u.RawPath = signature.EscapePath(u.Path)
	req := (&http.Request{Method: r.method, URL: &u, Host: u.Host, Header: http.Header{}}).WithContext(ctx)
	maps.Copy(req.Header, r.header)
	maps.Copy(query, r.query)
	if c.opts.Cluster != "" {
		req.Header.Set(cluster.HeaderBackupOf, c.opts.Cluster)
	}
	if r.body != nil {
		req.ContentLength = r.body.Size()
		req.Body = &watchedBody{ctx, io.NopCloser(io.NewSectionReader(r.body, 0, r.body.Size())), func() {}}
	}
	switch token := c.opts.SessionToken; {
	case token == "":
	case r.lock == nil:
		req.Header.Set("X-Amz-Security-Token", token)
	default:
		query.Set("X-Amz-Security-Token", token)
	}
	u.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20")
	switch {
	case r.lock == nil:
		c.signer.Sign(req, now)
	case r.lock.hasEnded():
		return nil, errLockLost
	default:
		c.signer.Presign(req, *r.lock.renewed.Load(), lockLasts)
	}
	return req, nil
}

// noteDate notes the server's time. An error of the class 5xx may be a proxy's.
func (c *client) noteDate(resp *http.Response) {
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
}

func (b *watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	progress.Made(b.ctx)
	if err != nil && err != io.EOF {
		err = orStalled(b.ctx, err)
	}
	return n, err
}

func (b *watchedBody) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}

// orStalled returns errStalled in place of the error of an attempt that was ended for standing still.
func orStalled(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return errStalled
	}
	return err
}
