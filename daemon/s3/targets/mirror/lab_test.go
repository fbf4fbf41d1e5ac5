package mirror_test

import (
	"cmp"
	"context"
	"crypto/md5"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/backup/bucket/buckettest"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api"
	"weedd/daemon/s3/data/blobs/blobstest"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/daemon/s3/targets/feed"
	"weedd/daemon/s3/targets/mirror"
	"weedd/volume/base/vnet/faultnet"
)

var admin = metadata.Caller{Admin: true}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// share returns all, or under -short the smaller part.
func share[T any](all, short T) T {
	if testing.Short() {
		return short
	}
	return all
}

func wantText(t *testing.T, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Fatalf("got %v, want %q", got, want)
	}
}

// site is a gateway on stores in memory, with one bucket.
type site struct {
	*testing.T
	*api.Gateway
	metadata *metatest.Store
	blobs    *blobstest.Store
	signer   signature.Signer
	bucket   string
}

func newSite(t *testing.T, bucket string) *site {
	s := &site{T: t, metadata: metatest.New(), blobs: &blobstest.Store{}, bucket: bucket}
	s.Gateway = api.New(api.Options{Metadata: s.metadata, Blobs: s.blobs, Log: slog.New(slog.DiscardHandler)})
	key, _ := s.metadata.AddKey("app")
	s.signer = signature.Signer{AccessKey: key.AccessKey, Secret: key.Secret}
	s.send("PUT", "", "", "")
	return s
}

// send sends a request that must succeed. header is names and values.
func (s *site) send(method, key, query, body string, header ...string) *httptest.ResponseRecorder {
	s.Helper()
	r := httptest.NewRequest(method, "http://localhost"+signature.EscapePath("/"+s.bucket+"/"+key)+"?"+query, strings.NewReader(body))
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	s.signer.Sign(r, time.Now())
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	if w.Code/100 != 2 {
		s.Fatalf("%s %q: %d %s", method, key, w.Code, w.Body)
	}
	return w
}

func (s *site) put(key, body string, header ...string) { s.send("PUT", key, "", body, header...) }

func (s *site) tag(key, value string) {
	s.send("PUT", key, "tagging", "<Tagging><TagSet><Tag><Key>k</Key><Value>"+value+"</Value></Tag></TagSet></Tagging>")
}

var uploadID = regexp.MustCompile("<UploadId>(.*)</UploadId>")

// putParts numbers the parts with gaps.
func (s *site) putParts(key string, parts ...string) {
	begun := s.send("POST", key, "uploads", "", "X-Amz-Meta-In", "parts", "X-Amz-Tagging", "a=b").Body.String()
	query, list := "uploadId="+url.QueryEscape(uploadID.FindStringSubmatch(begun)[1]), ""
	for i, part := range parts {
		s.send("PUT", key, fmt.Sprintf("%s&partNumber=%d", query, 2*i+2), part)
		list += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%x</ETag></Part>", 2*i+2, md5.Sum([]byte(part)))
	}
	s.send("POST", key, query, "<CompleteMultipartUpload>"+list+"</CompleteMultipartUpload>")
}

func (s *site) ask(q metadata.Query) metadata.Answer {
	s.Helper()
	q.Caller = admin
	answer, err := s.metadata.Ask(s.Context(), q)
	must(s.T, err)
	return answer
}

func (s *site) do(c metadata.Command) {
	s.Helper()
	c.Caller = admin
	_, err := s.metadata.Do(s.Context(), c)
	must(s.T, err)
}

func (s *site) usage() metadata.Usage {
	return s.ask(metadata.Query{Summary: new(struct{})}).Summary.Usage
}

// contents returns what clients get of each object. The ETag stands for the bytes, since the gateway computes it.
func (s *site) contents() map[string]string {
	all := map[string]string{}
	for _, o := range s.ask(metadata.Query{Bucket: metadata.BucketRef{Name: s.bucket}, ListObjects: &metadata.Page{Limit: metadata.MaxPage}}).Objects {
		header := s.send("HEAD", o.Key, "", "").Header()
		for _, own := range []string{"Last-Modified", "X-Amz-Request-Id", "X-Amz-Version-Id", "X-Amz-Id-2"} {
			header.Del(own)
		}
		all[o.Key] = fmt.Sprint(header, s.send("GET", o.Key, "tagging", "").Body)
	}
	return all
}

// lab is a source with a mirror at another site, behind a proxy.
type lab struct {
	*testing.T
	here, there *site
	proxy       *buckettest.Proxy
	source      mirror.Source
	target      metadata.Target
	mirror      *mirror.Mirror
}

func inLab(t *testing.T, test func(l *lab)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &lab{T: t, here: newSite(t, "photos"), there: newSite(t, "copy")}
		l.proxy = &buckettest.Proxy{Server: l.there}
		host := faultnet.New(1).Host(netip.MustParseAddr("10.0.0.1"))
		listener, err := host.Listen("10.0.0.1:80", net.KeepAliveConfig{})
		must(t, err)
		server := &http.Server{Handler: l.proxy, BaseContext: func(net.Listener) context.Context { return t.Context() }}
		go server.Serve(listener)
		defer time.Sleep(time.Second) // in fake time: the server pauses before it closes a connection with an unread body
		defer server.Close()
		l.source = mirror.Source{Metadata: l.here.metadata, Blobs: l.here.blobs, Dial: host.DialContext}
		l.target = metadata.Target{
			Name: "far", Kind: metadata.Mirror, URL: "http://10.0.0.1", Bucket: metadata.BucketRef{Name: "photos"}, RemoteBucket: "copy",
			AccessKey: l.there.signer.AccessKey, Secret: l.there.signer.Secret,
		}
		test(l)
	})
}

// add adds the target, or changes it.
func (l *lab) add() {
	l.here.do(metadata.Command{PutTarget: &metadata.PutTarget{Target: l.target, Replace: true}})
	l.mirror = l.open(l.stored())
}

func (l *lab) open(t metadata.Target) *mirror.Mirror {
	m, err := mirror.New(l.source, t)
	must(l.T, err)
	l.Cleanup(m.Close)
	return m
}

func (l *lab) stored() metadata.Target {
	return *l.here.ask(metadata.Query{TargetSecret: &metadata.TargetRef{Name: "far"}}).Target
}

// deliver sends each row once, and returns the errors of those that stay, by their keys.
func (l *lab) deliver() map[string]error {
	failed := map[string]error{}
	for _, c := range l.here.ask(metadata.Query{Changes: &metadata.ChangePage{Target: l.target.Ref()}}).Changes {
		if err := l.mirror.Send(l.Context(), c); err != nil {
			failed[c.Key] = err
		} else {
			l.here.do(metadata.Command{Delivered: &metadata.Delivered{Target: l.target.Ref(), Changes: []metadata.Sequencer{c.Sequencer}}})
		}
	}
	return failed
}

func (l *lab) mustDeliver() {
	l.Helper()
	if failed := l.deliver(); len(failed) > 0 {
		l.Fatal(failed)
	}
}

// lead runs a courier, until stop is called.
func (l *lab) lead() (stop func()) {
	ctx, cancel := context.WithCancel(l.Context())
	open := func(t metadata.Target) (feed.Sender, error) { return mirror.New(l.source, t) }
	var running sync.WaitGroup
	running.Go(func() {
		feed.New(feed.Options{Open: open, Now: time.Now, Log: slog.New(slog.DiscardHandler)}).Run(ctx, feed.Metadata{Store: l.here.metadata, Changed: l.here.metadata.Changed})
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// compare returns the verdicts of a whole comparison, by their keys.
func (l *lab) compare() (map[string]mirror.Verdict, error) {
	c := mirror.Comparison{Metadata: l.here.metadata, Target: l.stored(), Remote: l.mirror, Began: l.here.ask(metadata.Query{Summary: new(struct{})}).Summary.Now}
	verdicts := map[string]mirror.Verdict{}
	for position := ""; ; {
		page, err := c.Step(l.Context(), position)
		for _, d := range page.Differences {
			verdicts[d.Key] = cmp.Or(verdicts[d.Key], d.Verdict)
		}
		position = page.Next
		if err != nil || position == "" {
			return verdicts, err
		}
	}
}

func (l *lab) wantVerdicts(want string) {
	l.Helper()
	verdicts, err := l.compare()
	must(l.T, err)
	if got := fmt.Sprint(verdicts); got != "map["+want+"]" {
		l.Fatalf("the comparison finds %s, want %s", got, want)
	}
}

func (l *lab) wantEqual() {
	l.Helper()
	here, there := l.here.contents(), l.there.contents()
	for key, want := range here {
		if there[key] != want {
			l.Errorf("%q is\n%s, want\n%s", key, there[key], want)
		}
	}
	if len(here) != len(there) {
		l.Errorf("the source has %d objects, and the mirror %d", len(here), len(there))
	}
	l.wantVerdicts("")
}

// when gives a fault to the requests whose line, such as "PUT /copy/a?tagging=", matches.
func (l *lab) when(method, part string, fault buckettest.Fault) {
	l.proxy.Inject(func(_ int, r *http.Request) buckettest.Fault {
		if (method == "" || r.Method == method) && strings.Contains(r.RequestURI, part) {
			return fault
		}
		return nil
	})
}

func refusing(status int, code string) buckettest.Fault {
	return func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	}
}

// rewriting changes the server's answers.
func rewriting(change func(header http.Header, body string) string) buckettest.Fault {
	return func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		answer := httptest.NewRecorder()
		server.ServeHTTP(answer, r)
		for name, values := range answer.Header() {
			w.Header().Set(name, values[0])
		}
		body := change(w.Header(), answer.Body.String())
		if r.Method != http.MethodHead {
			w.Header().Del("Content-Length")
		}
		w.WriteHeader(answer.Code)
		fmt.Fprint(w, body)
	}
}
