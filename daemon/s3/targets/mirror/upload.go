package mirror

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/xml"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/feed"
	"weedd/daemon/s3/targets/s3client"
	"weedd/volume/base/pace"
)

const (
	parallelParts = 4
	attempts      = 3
	abortTimeout  = 5 * time.Second
)

// store uploads an object as it is, unless the server has shown that it does not take it so. If it only shows that
// now, store begins again.
func (m *Mirror) store(ctx context.Context, source metadata.Answer, cost *atomic.Int64) error {
	o := source.Object
	cutAnew := m.habits.evenParts.Load() && isUneven(o.Parts) || hasSmallParts(o)
	withETag := cutAnew || m.habits.ownETags.Load()
	header := headerOf(o, withETag)
	maps.DeleteFunc(header, func(name string, _ []string) bool { return m.habits.isRefused(name) })
	requests, err := m.source.partRequests(ctx, source, cutAnew, cost)
	if err != nil {
		return err
	}
	etag, err := m.upload(ctx, o, header, requests)
	switch {
	case err == nil && !withETag && !isETagOf(o, etag):
		m.habits.ownETags.Store(true)
	case s3client.HasCode(err, "InvalidPart") && !cutAnew && isUneven(o.Parts):
		m.habits.evenParts.Store(true)
	case isUnsupported(err) && m.refusesAnyOf(ctx, header):
	default:
		return err
	}
	return m.store(ctx, source, cost)
}

// upload sends an object with a request for each part, and returns its ETag at the target.
func (m *Mirror) upload(ctx context.Context, o *metadata.Object, header http.Header, requests []s3client.Request) (etag string, err error) {
	if o.PartCount == 0 {
		maps.Copy(requests[0].Header, header)
		etag, err = m.put(ctx, requests[0])
		return etag, WithOutcome(err)
	}
	m.abortEarlier(ctx, o.Key)
	u, err := m.beginUpload(ctx, o.Key, header)
	if err != nil {
		return "", err
	}
	defer func() {
		if err != nil {
			_ = m.abort(ctx, o.Key, u.ID) // if it stays, the next attempt aborts it
		}
	}()
	parts, err := m.sendParts(ctx, requests, u.ID)
	if err != nil {
		return "", err
	}
	var completed struct {
		XMLName xml.Name `xml:"CompleteMultipartUploadResult"`
		ETag    string
	}
	complete := s3client.Request{Key: o.Key, Query: url.Values{"uploadId": {u.ID}}}
	_, err = m.client.Do(ctx, withDocument(complete, http.MethodPost, parts), &completed)
	return completed.ETag, WithOutcome(err)
}

// sendParts returns the document that completes the upload.
func (m *Mirror) sendParts(ctx context.Context, requests []s3client.Request, id string) (*s3request.Document, error) {
	etags := make([]string, len(requests))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelParts)
	for i := 0; i < len(etags) && ctx.Err() == nil; i++ {
		r := requests[i]
		r.Query = url.Values{"uploadId": {id}, "partNumber": {strconv.Itoa(i + 1)}}
		send := func() (err error) {
			etags[i], err = m.put(ctx, r)
			return err
		}
		g.Go(func() error { return persist(ctx, send) })
	}
	err := g.Wait()
	parts := s3request.NewDocument("CompleteMultipartUpload")
	for i, etag := range etags {
		parts.Open("Part").Text("PartNumber", strconv.Itoa(i+1)).Text("ETag", etag).Close()
	}
	return parts, err
}

// persist makes a few attempts at one request of many, so that a broken connection does not undo all the others.
func persist(ctx context.Context, attempt func() error) error {
	for n := 1; ; n++ {
		if err := attempt(); err == nil || feed.IsRejection(err) || n == attempts || !pace.Sleep(ctx, time.Second) {
			return err
		}
	}
}

// put stores an object or a part.
func (m *Mirror) put(ctx context.Context, r s3client.Request) (etag string, _ error) {
	header, err := m.client.Do(ctx, r, nil)
	if err == nil && header.Get("ETag") == "" {
		err = s3client.ErrNotS3
	}
	return header.Get("ETag"), err
}

// openUpload is an upload as the server names it.
type openUpload struct {
	Key string
	ID  string `xml:"UploadId"`
}

func (m *Mirror) beginUpload(ctx context.Context, key string, header http.Header) (u openUpload, err error) {
	_, err = m.client.Do(ctx, s3client.Request{Method: http.MethodPost, Key: key, Query: url.Values{"uploads": {""}}, Header: header}, &u)
	if err == nil && u.ID == "" {
		err = s3client.ErrNotS3
	}
	return u, err
}

// tryUpload begins an upload and aborts it. That shows whether the key may be written, and writes nothing.
func (m *Mirror) tryUpload(ctx context.Context, key string, header http.Header) error {
	u, err := m.beginUpload(ctx, key, header)
	if err != nil {
		return err
	}
	if err := m.abort(ctx, key, u.ID); err != nil {
		return err
	}
	if strings.HasPrefix(key, "/") && !strings.HasPrefix(u.Key, "/") {
		return errOtherKey
	}
	return nil
}

// abort also works after ctx has ended.
func (m *Mirror) abort(ctx context.Context, key, id string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	_, err := m.client.Do(ctx, s3client.Request{Method: http.MethodDelete, Key: key, Query: url.Values{"uploadId": {id}}}, nil)
	return err
}

// abortEarlier aborts the uploads of a key that a killed leader or an outage has left open. The mirror's key may
// lack the right to list them, so a failure stops nothing.
func (m *Mirror) abortEarlier(ctx context.Context, key string) {
	var open struct{ Upload []openUpload }
	query := url.Values{"uploads": {""}, "prefix": {key}, "max-uploads": {"10"}, "encoding-type": {"url"}}
	_, _ = m.client.Do(ctx, s3client.Request{Method: http.MethodGet, Query: query}, &open)
	for _, u := range open.Upload {
		if decoded, _ := url.QueryUnescape(u.Key); decoded == key || u.Key == key { // not every server encodes it
			_ = m.abort(ctx, key, u.ID)
		}
	}
}

func withDocument(r s3client.Request, method string, d *s3request.Document) s3client.Request {
	body := d.Bytes()
	r.Method, r.Header, r.Size = method, withMD5(md5.Sum(body)), int64(len(body))
	r.Body = func() io.ReadCloser { return io.NopCloser(bytes.NewReader(body)) }
	return r
}
