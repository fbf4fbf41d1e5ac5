package objects_test

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"html"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api"
	"weedd/daemon/s3/api/objects"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/data/blobs/blobstest"
	"weedd/daemon/s3/data/checksum"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/volume/base/membudget"
	"weedd/volume/base/testkit"
	"weedd/volume/base/vnet/faultnet"
	"weedd/volume/picture"
	"weedd/volume/web/access"
)

// gatewayAddress is on a network in memory.
const gatewayAddress = "10.0.0.1:9000"

var admin = metadata.Caller{Admin: true}

// fixture is a gateway on stores in memory. Its bucket "photos" belongs to the key "owner", and a
// blob has at most four bytes.
type fixture struct {
	t         *testing.T
	metadata  *hookedMetadata
	blobs     *hookedBlobs
	log       *testkit.Log
	logText   *testkit.Source
	transport *http.Transport
	behind    atomic.Int64 // how far the gateway's clock is behind the masters'
	downloads atomic.Int64 // bytes of resized pictures that are being sent

	client              // signs as the owner
	stranger, anonymous client
}

// inFixture runs a test in fake time.
func inFixture(t *testing.T, test func(t *testing.T, f *fixture)) {
	synctest.Test(t, func(t *testing.T) { test(t, newFixture(t)) })
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, metadata: &hookedMetadata{Store: metatest.New()}, blobs: &hookedBlobs{Store: &blobstest.Store{BlobSize: 4}}, log: testkit.NewLog(t)}
	f.logText = f.log.Source("gateway")
	network := faultnet.New(1)
	listener, err := network.Host(netip.MustParseAddrPort(gatewayAddress).Addr()).Listen(gatewayAddress, net.KeepAliveConfig{})
	if err != nil {
		t.Fatal(err)
	}
	resizer := objects.Resizer{Editor: picture.NewEditor(pictureMemory), Downloads: membudget.NewGate(0, 0, &f.downloads)}
	gateway := api.New(api.Options{Metadata: f.metadata, Blobs: f.blobs, Pictures: resizer, Access: access.Rules{Clock: f.mastersTime}, Log: slog.New(f.logText.Handler(slog.LevelInfo))})
	// The gateway gets a copy, as in the daemon: the server finds "Expect" by its own request's body.
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { gateway.ServeHTTP(w, r.WithContext(r.Context())) })}
	go server.Serve(listener)
	f.transport = &http.Transport{DialContext: network.Host(netip.MustParseAddr("10.0.0.2")).DialContext, DisableCompression: true, ExpectContinueTimeout: time.Hour}
	t.Cleanup(func() {
		f.transport.CloseIdleConnections()
		server.Close()
		time.Sleep(time.Minute) // the server lingers on a connection whose body it has not read
	})
	f.client, f.stranger, f.anonymous = f.addClient("owner"), f.addClient("stranger"), client{t: t, transport: f.transport}
	f.send("PUT /photos", "").want(200)
	return f
}

func (f *fixture) mastersTime() time.Time { return time.Now().Add(time.Duration(f.behind.Load())) }

func (f *fixture) addClient(name string) client {
	key, _ := f.metadata.AddKey(name)
	return client{t: f.t, transport: f.transport, signer: signature.Signer{AccessKey: key.AccessKey, Secret: key.Secret}}
}

// do sends an admin's command about the bucket, past the hooks.
func (f *fixture) do(c metadata.Command) metadata.Result {
	f.t.Helper()
	c.Caller, c.Bucket = admin, metadata.BucketRef{Name: "photos"}
	result, err := f.metadata.Store.Do(f.t.Context(), c)
	if err != nil {
		f.t.Fatal(err)
	}
	return result
}

// putInParts stores an object whose parts are smaller than S3 allows, as a restore can.
func (f *fixture) putInParts(key string, parts ...string) {
	f.t.Helper()
	id := f.do(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: key}}).UploadID
	for i, part := range parts {
		stored, err := f.blobs.Store.Write(f.t.Context(), blobs.Origin{}, strings.NewReader(part), -1)
		if err != nil {
			f.t.Fatal(err)
		}
		content := metadata.Content{Blobs: stored, MD5: md5.Sum([]byte(part))}
		f.do(metadata.Command{PutPart: &metadata.PutPart{Upload: metadata.UploadRef{Key: key, ID: id}, Number: i + 1, Content: content}})
	}
	object := metadata.Object{Key: key, Size: int64(len(strings.Join(parts, ""))), ETag: "in-parts", Owner: "owner"}
	f.do(metadata.Command{RestoreObject: &metadata.RestoreObject{Object: object, Upload: id}})
}

// createUpload returns the path and the query of a new upload.
func (f *fixture) createUpload(key string, headers ...string) string {
	f.t.Helper()
	return "/photos/" + key + "?uploadId=" + f.send("POST /photos/"+key+"?uploads", "", headers...).want(200).element("UploadId")
}

func (f *fixture) wantBlobs(want int) {
	f.t.Helper()
	if got := len(f.blobs.List()); got != want {
		f.t.Errorf("%d blobs exist, want %d", got, want)
	}
}

// hook holds a function that a test sets and the gateway calls.
type hook[F any] struct {
	mu sync.Mutex
	f  F
}

func (h *hook[F]) set(f F) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.f = f
}

func (h *hook[F]) get() F {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.f
}

// hookedMetadata fails a call if its hook returns an error.
type hookedMetadata struct {
	*metatest.Store
	beforeAsk         hook[func(metadata.Query) error]
	beforeDo, afterDo hook[func(metadata.Command) error]
}

func (n *hookedMetadata) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	if f := n.beforeAsk.get(); f != nil {
		if err := f(q); err != nil {
			return metadata.Answer{}, err
		}
	}
	return n.Store.Ask(ctx, q)
}

func (n *hookedMetadata) Do(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	if f := n.beforeDo.get(); f != nil {
		if err := f(c); err != nil {
			return metadata.Result{}, err
		}
	}
	result, err := n.Store.Do(ctx, c)
	if f := n.afterDo.get(); f != nil && err == nil {
		return metadata.Result{}, f(c)
	}
	return result, err
}

type hookedBlobs struct {
	*blobstest.Store
	beforeRead hook[func(list []metadata.Blob)]
	afterWrite hook[func(ctx context.Context)]
}

func (b *hookedBlobs) Read(ctx context.Context, w io.Writer, list []metadata.Blob, offset, length int64) error {
	if f := b.beforeRead.get(); f != nil {
		f(list)
	}
	return b.Store.Read(ctx, w, list, offset, length)
}

func (b *hookedBlobs) Write(ctx context.Context, origin blobs.Origin, r io.Reader, size int64) ([]metadata.Blob, error) {
	stored, err := b.Store.Write(ctx, origin, r, size)
	if f := b.afterWrite.get(); f != nil {
		f(ctx)
	}
	return stored, err
}

// client sends requests as they are written, so it can send what no SDK would.
type client struct {
	t         *testing.T
	transport *http.Transport
	signer    signature.Signer // zero for an anonymous client
}

// send sends a request such as "GET /photos/a". Each header has the form "Name: value".
func (c client) send(request, body string, headers ...string) response {
	c.t.Helper()
	return c.roundTrip(c.newRequest(request, strings.NewReader(body), headers...))
}

func (c client) newRequest(request string, body io.Reader, headers ...string) *http.Request {
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(c.t.Context(), method, "http://"+gatewayAddress+path, body)
	if err != nil {
		panic(err)
	}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Add(name, value)
	}
	if c.signer.AccessKey != "" {
		c.signer.Sign(r, time.Now())
	}
	return r
}

func (c client) roundTrip(r *http.Request) response {
	got := response{t: c.t, request: fmt.Sprintf("%s %.100s", r.Method, r.URL.RequestURI())}
	resp, err := c.transport.RoundTrip(r)
	got.err = err
	if err != nil {
		return got
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	got.status, got.header, got.body, got.err = resp.StatusCode, resp.Header, string(body), err
	return got
}

type response struct {
	t       *testing.T
	request string
	status  int
	header  http.Header
	body    string
	err     error // of the connection
}

// want checks the status, and headers of the form "Name: value". An empty value means no header.
func (r response) want(status int, headers ...string) response {
	r.t.Helper()
	if r.err != nil || r.status != status {
		r.t.Errorf("%s: status %d, error %v, body %.500q; want status %d", r.request, r.status, r.err, r.body, status)
	}
	for _, header := range headers {
		name, want, _ := strings.Cut(header, ": ")
		if got := r.header.Get(name); got != want {
			r.t.Errorf("%s: %s is %q, want %q", r.request, name, got, want)
		}
	}
	return r
}

func (r response) wantBody(want string) response {
	r.t.Helper()
	if r.body != want {
		r.t.Errorf("%s: body %.500q, want %.500q", r.request, r.body, want)
	}
	return r
}

func (r response) wantError(status int, code string) response {
	r.t.Helper()
	return r.want(status).wantElements("Code", code)
}

// wantElements checks the texts of all elements of a name, joined by spaces.
func (r response) wantElements(name, want string) response {
	r.t.Helper()
	if got := r.element(name); got != want {
		r.t.Errorf("%s: %s is %q, want %q, in %.1000s", r.request, name, got, want, r.body)
	}
	return r
}

func (r response) element(name string) string {
	var texts []string
	for _, rest := range strings.Split(r.body, "<"+name+">")[1:] {
		text, _, _ := strings.Cut(rest, "</"+name+">")
		texts = append(texts, html.UnescapeString(text))
	}
	return strings.Join(texts, " ")
}

func etagOf(data string) string {
	sum := md5.Sum([]byte(data))
	return `"` + hex.EncodeToString(sum[:]) + `"`
}

func sumOf(algorithm checksum.Algorithm, data string) string {
	h := algorithm.New()
	io.WriteString(h, data)
	return base64.StdEncoding.EncodeToString(h.Sum(nil))
}

// completion returns the document that completes an upload of these parts, numbered from 1.
func completion(parts ...string) string {
	document := "<CompleteMultipartUpload>"
	for i, part := range parts {
		document += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", i+1, etagOf(part))
	}
	return document + "</CompleteMultipartUpload>"
}
