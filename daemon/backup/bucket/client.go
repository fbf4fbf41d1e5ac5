package bucket

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/targets/s3client"
	"weedd/volume/base/pace"
)

const (
	// patience is how long a request is repeated. It outlasts an outage of five minutes.
	patience               = 6 * time.Minute
	firstPause, maxPause   = 100 * time.Millisecond, 10 * time.Second
	quietFor, noticesEvery = 2 * time.Second, time.Minute

	crcHeader = "X-Amz-Checksum-Crc32c"
)

var (
	errSameCluster = errors.New("the bucket is served by the cluster that is to be backed up, and would be lost with it; name a bucket elsewhere")
	errLockLost    = fmt.Errorf("the lock in the bucket could not be renewed for %v, so this backup or prune has stopped; run it again", lockLasts)
)

// client repeats requests through an outage. Safe for concurrent use.
type client struct {
	*s3client.Client
	opts       Options
	opened     bool        // the server has shown that it speaks S3
	needsMD5   atomic.Bool // it does not check a CRC
	leftMarker atomic.Bool // a removal has only added a delete marker

	mu        sync.Mutex
	noticedAt time.Time
}

func newClient(o Options) (*client, error) {
	header := http.Header{}
	if o.Cluster != "" {
		header.Set(cluster.HeaderBackupOf, o.Cluster)
	}
	c, err := s3client.New(s3client.Options{
		Endpoint: o.Endpoint, Bucket: o.Bucket, VirtualHost: o.VirtualHost, Header: header, CA: o.CA, Dial: o.Dial,
		Signer: signature.Signer{AccessKey: o.AccessKey, Secret: o.SecretKey, Token: o.SessionToken, Region: o.Region},
	})
	return &client{Client: c, opts: o}, err
}

// put stores an object, and returns when the attempt began that has succeeded, by the server's clock. It sends
// a checksum, without which a bucket with object lock takes nothing. A CRC costs a twentieth of an MD5, but older
// servers refuse or ignore it. The first object, which is the small lock, finds that out.
func (c *client) put(ctx context.Context, key string, content *io.SectionReader, under *lock) (time.Time, error) {
	if !c.needsMD5.Load() {
		sent, answer, err := c.putWithSum(ctx, key, content, under, crcHeader, crc32.New(crc32.MakeTable(crc32.Castagnoli)))
		_, refused := errors.AsType[*s3client.Refusal](err)
		ignored := err == nil && answer.Get(crcHeader) == ""
		if !refused && !ignored || s3client.HasCode(err, "AccessDenied") {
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
	put := s3client.Request{
		Method: http.MethodPut, Key: key, Header: http.Header{name: {base64.StdEncoding.EncodeToString(sum.Sum(nil))}}, Size: content.Size(),
		Body: func() io.ReadCloser { return io.NopCloser(io.NewSectionReader(content, 0, content.Size())) },
	}
	err = c.retry(ctx, func() error {
		sent = c.Now()
		resp, err := c.send(ctx, put, under)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		answer = resp.Header
		if answer.Get("ETag") == "" {
			return s3client.ErrNotS3
		}
		return nil
	})
	return sent, answer, err
}

// remove deletes an object, if it exists.
func (c *client) remove(ctx context.Context, key string, under *lock) error {
	return c.retry(ctx, func() error {
		resp, err := c.send(ctx, s3client.Request{Method: http.MethodDelete, Key: key}, under)
		switch {
		case s3client.HasCode(err, "NoSuchKey"):
			return nil
		case err != nil:
			return err
		}
		defer resp.Body.Close()
		if resp.ContentLength != 0 {
			return s3client.ErrNotS3
		}
		if resp.Header.Get("X-Amz-Delete-Marker") == "true" {
			c.leftMarker.Store(true)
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
			waited += pause + min(time.Since(began), s3client.StallLimit)
		}
		if waited >= patience {
			return fmt.Errorf("%s has failed for %v: %v", c.URL().Host, patience, err)
		}
		if waited >= quietFor || err == s3client.ErrStalled && time.Since(began) >= quietFor { // a download that nobody reads stalls, too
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
		c.opts.Notice(fmt.Sprintf("waiting up to %v for %s: %v", patience, c.URL().Host, err))
	}
}

// send makes one attempt. Under a lock, the signature ends with that lock, so that the server refuses a request
// which is late. The caller closes the body.
func (c *client) send(ctx context.Context, r s3client.Request, under *lock) (*http.Response, error) {
	if under != nil {
		if under.hasEnded() {
			return nil, errLockLost
		}
		r.ValidFrom, r.ValidFor = *under.renewed.Load(), lockLasts
	}
	resp, err := c.Send(ctx, r)
	if _, refused := errors.AsType[*s3client.Refusal](err); refused && under != nil && under.hasEnded() {
		return nil, errLockLost
	}
	return resp, err
}

// final returns the error for the operator if no repetition can overcome err, and otherwise nil. What
// looks like a wrong address is an outage once the server has answered properly.
func (c *client) final(err error) error {
	e, refused := errors.AsType[*s3client.Refusal](err)
	explained := c.Explain(err)
	switch {
	case err == errLockLost:
		return err
	case refused && e.Header.Get(cluster.HeaderBackupOf) != "":
		return errSameCluster
	case explained == err:
		return nil
	case refused && e.Code != "", !c.opened:
		return explained
	}
	return nil
}
