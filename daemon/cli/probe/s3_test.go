package probe

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/access/signature"
)

// fakeS3 is one bucket. It answers correctly, except for its flaw while a fault lasts.
type fakeS3 struct {
	mu      sync.Mutex
	objects map[string][]byte // nil until the bucket is created
	flaw    string
}

func etagOf(content []byte) string { return fmt.Sprintf(`"%x"`, md5.Sum(content)) }

func (f *fakeS3) serve(w http.ResponseWriter, r *http.Request, faulty bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	has := func(flaw string) bool { return faulty && f.flaw == flaw }
	refuse := func(status int, code string) { http.Error(w, "<Error><Code>"+code+"</Code></Error>", status) }
	body, _ := io.ReadAll(r.Body)
	key := strings.TrimPrefix(r.URL.Path, "/bucket/")
	old, match := f.objects[key], r.Header.Get("If-Match")
	switch {
	case !strings.Contains(r.Header.Get("Authorization"), "Credential=KEY/"):
		refuse(http.StatusForbidden, "InvalidAccessKeyId")
	case has("refuses"):
		refuse(http.StatusServiceUnavailable, "SlowDown")
	case r.URL.Path == "/bucket" && r.Method == http.MethodPut:
		f.objects = map[string][]byte{}
	case f.objects == nil:
		refuse(http.StatusNotFound, "NoSuchBucket")
	case r.URL.Path == "/bucket":
		f.list(w, r.URL.Query().Get("prefix"), has)
	case r.Method == http.MethodDelete:
		if !has("keeps deleted objects") {
			delete(f.objects, key)
		}
	case old == nil && (r.Method == http.MethodGet || match != ""):
		refuse(http.StatusNotFound, "NoSuchKey")
	case r.Method == http.MethodGet && has("mangles"):
		_, _ = w.Write(bytes.ToUpper(old))
	case r.Method == http.MethodGet:
		_, _ = w.Write(old)
	case match != "" && match != etagOf(old) && !has("ignores If-Match"),
		r.Header.Get("If-None-Match") == "*" && old != nil && !has("ignores If-None-Match"):
		refuse(http.StatusPreconditionFailed, "PreconditionFailed")
	case !has("loses writes"):
		f.objects[key] = body
	}
}

func (f *fakeS3) list(w io.Writer, prefix string, has func(string) bool) {
	type object struct{ Key, ETag string }
	type ListBucketResult struct{ Contents []object }
	var page ListBucketResult
	for key, content := range f.objects {
		if strings.HasPrefix(key, prefix) && !has("lists nothing") || has("lists too much") {
			page.Contents = append(page.Contents, object{key, etagOf(content)})
		}
	}
	_ = xml.NewEncoder(w).Encode(page)
}

// inMemory reaches the fakes without a network, so that time can be fake.
type inMemory struct {
	files   *fake
	objects *fakeS3
	hosts   sync.Map // that were asked for objects
}

func (m *inMemory) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if r.Body == nil {
		r = r.Clone(r.Context())
		r.Body = http.NoBody
	}
	time.Sleep(time.Millisecond)
	if strings.HasPrefix(r.URL.Path, "/bucket") {
		m.hosts.Store(r.URL.Host, true)
		m.files.mu.Lock()
		faulty := m.files.faulty
		m.files.mu.Unlock()
		m.objects.serve(w, r, faulty)
	} else {
		m.files.ServeHTTP(w, r)
	}
	return w.Result(), nil
}

// withS3 returns a cluster whose first master stays up.
func withS3(flaw string) (*inMemory, Options) {
	f := &fake{server: &httptest.Server{URL: "http://127.0.0.1:9333"}, files: map[string][]byte{}, enough: make(chan struct{})}
	f.s3 = &cluster.ViewS3{Phase: cluster.NamesOpen, Leader: "a", Members: []cluster.NamesMember{
		{ID: "a", S3: "a:9000", Voter: true, Current: true}, {ID: "b", S3: "b:9000", Voter: true, Current: true},
	}}
	m := &inMemory{files: f, objects: &fakeS3{flaw: flaw}}
	opt := quick(f)
	opt.Client = func() *http.Client { return &http.Client{Transport: m} }
	opt.S3 = &S3Options{Key: signature.Signer{AccessKey: "KEY", Secret: "secret"}, Bucket: "bucket"}
	return m, opt
}

func TestWhatS3DoesWrongIsFound(t *testing.T) {
	t.Parallel()
	const noOrder = "no order of its requests"
	for flaw, wrong := range map[string]string{
		"": "", "refuses": "", "loses writes": noOrder, "keeps deleted objects": noOrder, "mangles": "wrong bytes",
		"ignores If-Match": noOrder, "ignores If-None-Match": noOrder, "lists nothing": noOrder, "lists too much": "never written",
	} {
		t.Run(cmp.Or(flaw, "nothing"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, opt := withS3(flaw)
				r, err := Run(t.Context(), opt, m.files.fault())
				if err != nil {
					t.Fatal(err)
				}
				if all := strings.Join(r.S3.Wrong, "\n"); (all == "") != (wrong == "") || !strings.Contains(all, wrong) {
					t.Errorf("wrong: %q, want %q", all, wrong)
				}
				if r.Good() != (flaw == "") || len(r.Wrong)+r.During.Failed > 0 || r.S3.Files == 0 {
					t.Errorf("good: %v; files: %+v", r.Good(), r)
				}
				var out strings.Builder
				if err := Print(&out, r); err != nil || !strings.Contains(out.String(), "none (S3)") || strings.Contains(out.String(), "503 SlowDown") != (flaw == "refuses") {
					t.Errorf("%v:\n%s", err, &out)
				}
			})
		})
	}
}

func TestTheGatewayThatFailsIsAskedOnlyAfterwards(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, opt := withS3("")
		opt.Progress = func(step string) {
			if _, asked := m.hosts.Load("b:9000"); asked {
				t.Errorf("it was asked before %q", step)
			}
		}
		_, err := Run(t.Context(), opt, Fault{})
		if _, asked := m.hosts.Load("b:9000"); err != nil || !asked {
			t.Errorf("%v; asked: %v", err, asked)
		}
	})
}

func TestS3ThatCannotBeProbedIsRefused(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*fake, *S3Options){
		"has no S3":              func(f *fake, _ *S3Options) { f.s3 = nil },
		"not all of these":       func(f *fake, _ *S3Options) { f.s3.Members[0].S3 = "" },
		"403 InvalidAccessKeyId": func(_ *fake, o *S3Options) { o.Key.AccessKey = "OTHER" },
	} {
		synctest.Test(t, func(t *testing.T) {
			m, opt := withS3("")
			change(m.files, opt.S3)
			if _, err := Run(t.Context(), opt, Fault{}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %q", err, want)
			}
		})
	}
}
