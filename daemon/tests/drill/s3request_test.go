//go:build e2e

package drill

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
	"weedd/volume/base/progress"
)

// This file sends one request of S3, once.

const bucketName = "drill"

type credentials struct{ name, accessKey, secret string }

func newCredentials(name string) credentials {
	return credentials{name, "DRILL" + strings.ToUpper(name), "the-secret-of-the-key-" + name}
}

var (
	appKey = newCredentials("app")
	noKey  = credentials{name: "anonymous"}
)

// An s3Request is a request within a bucket.
type s3Request struct {
	bucket       string // "" for bucketName
	method, path string // path has the key and the query
	header       map[string]string
	body         []byte
	as           credentials   // zero for appKey
	pause        time.Duration // before the last bytes of the body
	lacksKey     bool          // although it is for a secret
	breaksOff    bool          // instead of sending them
}

// An s3Response is what came back.
type s3Response struct {
	gateway string
	status  int // 0 for none
	header  http.Header
	body    []byte
	err     error // of the connection, also within the body
	refusal struct {
		XMLName       xml.Name `xml:"Error"`
		Code, Message string
	}
	took time.Duration // without the pause
}

var (
	errNotSent   = errors.New("no connection")
	errBrokenOff = errors.New("the client breaks off")
)

func (r s3Response) code() s3error.Code { return s3error.Code(r.refusal.Code) }
func (r s3Response) etag() string       { return strings.Trim(r.header.Get("ETag"), `"`) }
func (r s3Response) ok() bool           { return r.err == nil && r.status/100 == 2 && r.code() == "" }

// failure returns the result of a write that was not carried out as asked. Only a lost response and
// InternalError leave it open.
func (r s3Response) failure() result {
	if errors.Is(r.err, errNotSent) || r.code() != "" && r.code() != s3error.InternalError {
		return hadNoEffect
	}
	return inDoubt
}

func (r s3Response) String() string {
	text := strings.TrimSpace(fmt.Sprintf("%d %s %s", r.status, r.refusal.Code, r.refusal.Message))
	if r.err != nil {
		text += fmt.Sprintf(" (%v)", r.err)
	}
	return fmt.Sprintf("%s at %s after %v", text, r.gateway, r.took.Round(time.Millisecond))
}

// s3Sender is the connections of the clients.
type s3Sender struct {
	http *http.Client
	now  func() time.Time
	slow *atomic.Bool // see slowAllDisks
}

func newS3Sender(w *world) s3Sender {
	host := w.net.Host(clientIP)
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := host.DialContext(ctx, network, addr)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errNotSent, err)
		}
		return conn, nil
	}
	transport := &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 8, IdleConnTimeout: 20 * time.Second, DisableCompression: true}
	return s3Sender{&http.Client{Transport: transport, Timeout: 15 * time.Second}, w.now, &w.hasSlowDisks}
}

func (s s3Sender) send(gateway string, q s3Request) (r s3Response) {
	began := time.Now()
	defer func() { r.gateway, r.took = gateway, time.Since(began)-q.pause }()
	request, err := http.NewRequest(q.method, "http://"+gateway+"/"+cmp.Or(q.bucket, bucketName)+"/"+q.path, q.bodyReader())
	if err != nil {
		return s3Response{err: err}
	}
	request.ContentLength = int64(len(q.body))
	for name, value := range q.header {
		request.Header.Set(name, value)
	}
	bringKey(q, request.Header)
	if as := cmp.Or(q.as, appKey); as != noKey {
		signature.Signer{AccessKey: as.accessKey, Secret: as.secret}.Sign(request, s.now())
	}
	client := *s.http
	if s.slow.Load() { // so that the promise decides how long is too long
		client.Timeout += progress.MaxPatience
	}
	response, err := client.Do(request)
	if err != nil {
		return s3Response{err: err}
	}
	defer response.Body.Close()
	buffer := bytes.NewBuffer(make([]byte, 0, max(response.ContentLength, 0)+bytes.MinRead))
	_, r.err = io.Copy(buffer, response.Body)
	r.status, r.header, r.body = response.StatusCode, response.Header, buffer.Bytes()
	if r.status/100 != 2 || q.method != http.MethodGet { // a long copy fails within a 200
		_ = xml.Unmarshal(r.body, &r.refusal) // any other document leaves it empty
	}
	if q.path == "?delete" && r.ok() { // the drill names one key
		var deleted struct {
			Error struct{ Code, Message string }
		}
		r.err = xml.Unmarshal(r.body, &deleted)
		r.refusal.Code, r.refusal.Message = deleted.Error.Code, deleted.Error.Message
	}
	return r
}

func (q s3Request) bodyReader() io.Reader {
	if q.pause == 0 && !q.breaksOff {
		return bytes.NewReader(q.body)
	}
	last := len(q.body) - 8
	return io.MultiReader(bytes.NewReader(q.body[:last]), hitch{q.pause, q.breaksOff}, bytes.NewReader(q.body[last:]))
}

// A hitch is a place in a body at which its client pauses.
type hitch struct {
	pause     time.Duration
	breaksOff bool
}

func (h hitch) Read([]byte) (int, error) {
	time.Sleep(h.pause)
	if h.breaksOff {
		return 0, errBrokenOff
	}
	return 0, io.EOF
}
