package s3cmd_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/cli/clitest"
	"weedd/daemon/s3/access/issuer"
	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/daemon/s3/admin/s3cmd"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/volume/bulk/bulkhttp"
	"weedd/volume/web"
)

// master serves the routes for admins on metadata in memory.
type master struct {
	t     *testing.T
	store metadata.Store
	addr  string
	lose  atomic.Bool // the response to the next request is lost
	notes []string    // of the changes of targets

	volumes collector.Volumes
}

func startMaster(t *testing.T, issuers ...string) *master {
	m := &master{t: t, store: metatest.New()}
	mux := http.NewServeMux()
	o := issuer.Options{Now: time.Now, Dial: new(net.Dialer).DialContext, Log: slog.New(slog.DiscardHandler)}
	for _, url := range issuers {
		o.Issuers = append(o.Issuers, issuer.Config{URL: url})
	}
	note := func(_ context.Context, what string) {
		if strings.HasPrefix(what, "S3 target") {
			m.notes = append(m.notes, what)
		}
	}
	set := issuer.NewSet(o)
	routes := s3admin.Routes(s3admin.Options{
		Metadata: s3admin.Audited{Store: m.store, Note: note}, Masters: oneMaster{issuers: set}, Issuers: set, Now: time.Now, Volumes: func(string) collector.Volumes { return m.volumes },
		Targets: s3admin.TargetOptions{Test: testTarget, Open: openWebhook, View: func() *cluster.ViewS3 { return nil }, Now: time.Now},
	})
	routes = append(routes, (&admincall.Master{Metadata: m.store}).Routes(bulkhttp.Handler{Log: o.Log}, nil)...)
	for _, route := range routes {
		mux.HandleFunc(route.Method+" "+route.Path, func(w http.ResponseWriter, r *http.Request) {
			if m.lose.Swap(false) {
				defer w.WriteHeader(http.StatusServiceUnavailable)
				w = httptest.NewRecorder()
			}
			if err := route.Handle(w, r); err != nil {
				web.WriteError(w, r, slog.New(slog.DiscardHandler), err)
			}
		})
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	m.addr = server.Listener.Addr().String()
	return m
}

func (m *master) run(line string) (string, error) {
	stdout, _, err := clitest.RunCommand(m.t, s3cmd.Command(), append(strings.Fields(line), "--master", m.addr)...)
	return stdout, err
}

func (m *master) must(line string) string {
	m.t.Helper()
	out, err := m.run(line)
	if err != nil {
		m.t.Fatalf("%s: %v", line, err)
	}
	return out
}

// secretOf returns the stored secret of an access key, or "".
func (m *master) secretOf(accessKey string) string {
	a, err := m.store.Ask(m.t.Context(), metadata.Query{Secret: &accessKey})
	if err != nil {
		return ""
	}
	return a.Key.Secret
}

var exports = regexp.MustCompile(`^export AWS_ACCESS_KEY_ID=(\w{20})\nexport AWS_SECRET_ACCESS_KEY=(\w{40})\n$`)

func TestAKeyIsPrintedOnceAsLinesForAShell(t *testing.T) {
	m := startMaster(t)
	m.lose.Store(true)
	first := exports.FindStringSubmatch(m.must("key add app"))
	if first == nil || m.secretOf(first[1]) != first[2] {
		t.Fatalf("printed %q, which is not what is stored", first)
	}
	for _, line := range []string{"key list", "key list --json", "key set app --create-buckets=false --json"} {
		if out := m.must(line); strings.Contains(out, first[2]) || !strings.Contains(out, first[1]) {
			t.Errorf("%s: want the access key without its secret:\n%s", line, out)
		}
	}
	var rotated struct {
		Key    s3admin.Key
		Secret string
	}
	if err := json.Unmarshal([]byte(m.must("key set app --rotate --json")), &rotated); err != nil {
		t.Fatal(err)
	}
	if m.secretOf(first[1]) != "" || rotated.Secret == "" || m.secretOf(rotated.Key.AccessKey) != rotated.Secret || rotated.Key.CreateBuckets {
		t.Errorf("after --rotate: %+v, and the old key has the secret %q", rotated, m.secretOf(first[1]))
	}
}

func TestASecretIsReadAsEditorsSaveIt(t *testing.T) {
	const secret = "0123456789abcdefghij"
	utf16 := "\xff\xfe" + strings.Join(strings.Split(secret+"\r\n", ""), "\x00") + "\x00"
	for _, text := range []string{secret, secret + "\n", "\ufeff" + secret + "\r\n", utf16} {
		m, file := startMaster(t), filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		line := "key add app --access-key APPKEY01 --secret-file " + file
		if first, again := m.must(line), m.must(line); first != "key app was added\n" || again != "key app is so already\n" || m.secretOf("APPKEY01") != secret {
			t.Errorf("%q: %q, then %q; stored %q", text, first, again, m.secretOf("APPKEY01"))
		}
	}
}

// Each line has the text that its output, or else its error, must contain. Spaces count as one.
func TestKeysAndBucketsAreManaged(t *testing.T) {
	m := startMaster(t)
	cors := func(text string) string {
		path := filepath.Join(t.TempDir(), "cors.json")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return " --cors " + path
	}
	forAll := cors(`[{"origins": ["*"], "methods": ["GET"], "headers": []}]`)
	for _, step := range []struct{ line, out, err string }{
		{line: "key list", out: "there are no keys"},
		{line: "key add viewer --read photos", err: "photos"},
		{line: "key list", out: "there are no keys"},
		{line: "key add app", out: "export"},
		{line: "key add app", err: "key app exists"},
		{line: "bucket add photos --owner nobody", err: "nobody"},
		{line: "bucket add Photos", err: "Photos"},
		{line: "bucket add photos --acl public", err: "none of private, public-read"},
		{line: "bucket add photos --owner app", out: "bucket photos was added"},
		{line: "bucket add photos --owner app", out: "is so already"},
		{line: "bucket add photos --acl public-read", err: "bucket set changes it"},
		{line: "bucket add logs", out: "no key may use it yet"},
		{line: "key add viewer --create-buckets=false --read photos,logs", out: "export"},
		{line: "key list", out: "no logs (read), photos (read)"},
		{line: "key list", out: "yes photos (own)"},
		{line: "key set viewer --write photos --none logs", out: "key viewer was changed"},
		{line: "key set viewer --write photos", out: "is so already"},
		{line: "key set viewer --write photos --read photos", err: "two rights"},
		{line: "key set viewer --request-limit 50", out: "key viewer was changed"},
		{line: "key set viewer --request-limit 50", out: "is so already"},
		{line: "key set viewer --request-limit -1", err: "between 1 and"},
		{line: "key set viewer --rotate", out: "export"},
		{line: "key list", out: " 50 no photos (write)"},
		{line: "key set viewer --request-limit 0", out: "key viewer was changed"},
		{line: "key list", out: " - no photos (write)"},
		{line: "key set viewer --all-buckets read --create-buckets --bucket-limit 3", out: "key viewer was changed"},
		{line: "key set viewer --all-buckets read --bucket-limit 3", out: "is so already"},
		{line: "key set viewer --all-buckets all", err: "none of none, read"},
		{line: "key set viewer --bucket-limit -1", err: "between 1 and"},
		{line: "explain ListBucket logs --key viewer", out: "has the right read on all buckets"},
		{line: "key disable viewer", out: "key viewer is disabled"},
		{line: "key disable other", err: `no key "other"`},
		{line: "key set viewer --rotate", out: "export"},
		{line: "key list", out: " disabled - up to 3 * (read), photos (write)"},
		{line: "explain ListBucket logs --key viewer", out: "denied: key viewer is disabled", err: "refused"},
		{line: "key enable viewer", out: "key viewer is enabled"},
		{line: "key set viewer --ownerless-buckets", err: "cannot have one"},
		{line: "key set viewer --all-buckets none --bucket-limit 0", out: "was changed"},
		{line: "key set viewer --ownerless-buckets", out: "was changed"},
		{line: "key disable viewer", out: "is disabled"},
		{line: "key enable viewer", out: "is enabled"},
		{line: "key list", out: "key viewer does not own the buckets that it creates"},
		{line: "key set viewer --ownerless-buckets=false", out: "was changed"},
		{line: "key list", out: " enabled - yes photos (write)"},
		{line: "key set viewer", err: "nothing to change"},
		{line: "key set app --read photos", err: "is the owner"},
		{line: "key set other --rotate", err: `no key "other"`},
		{line: "key add other --access-key OTHERKEY", err: "give both"},
		{line: "bucket set photos --acl public-read", out: "was changed"},
		{line: "bucket list", out: "photos 0 0 0 0 B none off 0 by acl public-read app viewer (write)"},
		{line: "key remove app", out: "key app was removed"},
		{line: "bucket list", out: "public-read - viewer (write)"},
		{line: "bucket set logs --versioning=false", out: "is so already"},
		{line: "bucket add logs --versioning" + forAll, out: "exists already, with 0 objects, and was changed"},
		{line: "bucket set logs --versioning" + forAll, out: "is so already"},
		{line: "bucket add logs --json", out: `"origins":`},
		{line: "bucket add logs" + cors("[]"), err: "bucket set changes it"},
		{line: "bucket set logs" + cors(`[{"origin": ["*"]}]`), err: `unknown field "origin"`},
		{line: "bucket set logs" + cors(`[{"origins": ["*"], "methods": ["FETCH"]}]`), err: "is not GET"},
		{line: "bucket set logs" + cors("[]"), out: "was changed"},
		{line: "bucket set logs --versioning=false", out: "was changed"},
		{line: "bucket list", out: "none suspended"},
		{line: "bucket remove logs", out: "bucket logs was removed"},
		{line: "bucket remove logs", err: "logs"},
	} {
		out, err := m.run(step.line)
		if (err != nil) != (step.err != "") || err != nil && !strings.Contains(err.Error(), step.err) || !strings.Contains(strings.Join(strings.Fields(out), " "), step.out) {
			t.Fatalf("%s: %q, error %v; want %q, error %q", step.line, out, err, step.out, step.err)
		}
	}
}
