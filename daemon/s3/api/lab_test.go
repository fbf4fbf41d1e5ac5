package api

import (
	"context"
	"encoding/xml"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/blobs/blobstest"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
)

// lab is a gateway on stores in memory. The key "ann" owns the bucket "bucket".
type lab struct {
	t        testing.TB
	gateway  *Gateway
	metadata *watchedMetadata
	blobs    *blobstest.Store
	log      strings.Builder

	ann, bob, anonymous client
}

// watchedMetadata counts the calls of a gateway, and lets a test fail them.
type watchedMetadata struct {
	*metatest.Store
	secrets, commands atomic.Int64
	before            func(context.Context) error // nil for no fault
}

func (w *watchedMetadata) Do(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	w.commands.Add(1)
	return w.Store.Do(ctx, c)
}

func (w *watchedMetadata) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	if q.Secret != nil {
		w.secrets.Add(1)
	} else if w.before != nil {
		if err := w.before(ctx); err != nil {
			return metadata.Answer{}, err
		}
	}
	return w.Store.Ask(ctx, q)
}

func newLab(t testing.TB, change ...func(*Options)) *lab {
	l := &lab{t: t, metadata: &watchedMetadata{Store: metatest.New()}, blobs: &blobstest.Store{}}
	o := Options{
		Metadata: l.metadata, Blobs: l.blobs, Domains: []string{"example.org", "S3.example.org"},
		Log: slog.New(slog.NewTextHandler(&l.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	}
	for _, f := range change {
		f(&o)
	}
	l.gateway = New(o)
	ann, caller := l.metadata.AddKey("ann")
	bob, _ := l.metadata.AddKey("bob")
	l.ann, l.bob, l.anonymous = l.clientOf(ann), l.clientOf(bob), client{lab: l}
	l.command(metadata.Command{Caller: caller, Bucket: metadata.BucketRef{Name: "bucket"}, CreateBucket: &metadata.CreateBucket{}})
	return l
}

// command changes the metadata behind the back of the gateway, as an admin unless c has a caller.
func (l *lab) command(c metadata.Command) {
	l.t.Helper()
	c.Caller.Admin = c.Caller.AccessKey == ""
	if _, err := l.metadata.Store.Do(context.Background(), c); err != nil {
		l.t.Fatal(err)
	}
}

type client struct {
	lab    *lab
	signer signature.Signer
}

func (l *lab) clientOf(key metadata.Key) client {
	return client{l, signature.Signer{AccessKey: key.AccessKey, Secret: key.Secret}}
}

// request makes a request from a line such as "GET /bucket?acl", and headers such as "Origin: x".
func (c client) request(line, body string, headers ...string) *http.Request {
	method, target, _ := strings.Cut(line, " ")
	if strings.HasPrefix(target, "/") {
		target = "http://localhost:9000" + target
	}
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Add(name, value)
	}
	if c.signer.AccessKey != "" {
		c.signer.Sign(r, time.Now())
	}
	return r
}

func (c client) send(line, body string, headers ...string) reply {
	return c.lab.serve(c.request(line, body, headers...))
}

func (l *lab) serve(r *http.Request) reply {
	w := httptest.NewRecorder()
	l.gateway.ServeHTTP(w, r)
	return reply{w, l.t, r.Method + " " + r.URL.String()}
}

type reply struct {
	*httptest.ResponseRecorder
	t       testing.TB
	request string
}

// is fails the test unless the reply has this status, and these texts in its body.
func (r reply) is(status int, texts ...string) reply {
	r.t.Helper()
	if r.Code != status {
		r.t.Errorf("%.200s: %d, want %d\n%s", r.request, r.Code, status, r.Body)
	}
	for _, text := range texts {
		if !strings.Contains(r.Body.String(), text) {
			r.t.Errorf("%.200s: no %s in\n%s", r.request, text, r.Body)
		}
	}
	return r
}

func (r reply) lacks(text string) reply {
	r.t.Helper()
	if strings.Contains(r.Body.String(), text) {
		r.t.Errorf("%.200s: %s in\n%s", r.request, text, r.Body)
	}
	return r
}

func (r reply) fails(code s3error.Code, texts ...string) reply {
	r.t.Helper()
	return r.is(code.Status(), append(texts, "<Code>"+string(code)+"</Code>")...)
}

// has fails the test unless the reply has these headers. "Name: " is one that it lacks.
func (r reply) has(headers ...string) reply {
	r.t.Helper()
	for _, h := range headers {
		if name, want, _ := strings.Cut(h, ": "); r.Header().Get(name) != want {
			r.t.Errorf("%.200s: %s is %q, want %q", r.request, name, r.Header().Get(name), want)
		}
	}
	return r
}

func (r reply) decode(v any) {
	r.t.Helper()
	if err := xml.Unmarshal(r.is(200).Body.Bytes(), v); err != nil {
		r.t.Fatalf("%.200s: %v\n%s", r.request, err, r.Body)
	}
}
