package api

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/audit"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/vfs/faultfs"
)

// These tests are about the operations and fields that weedd has for its console.

func (l *lab) putKeys(keys ...string) {
	for _, key := range keys {
		l.ann.send("PUT /bucket/"+url.PathEscape(key), key).is(200)
	}
}

// unzip returns the contents of an archive by their paths.
func unzip(t *testing.T, r reply) map[string]string {
	t.Helper()
	archive, err := zip.NewReader(bytes.NewReader(r.is(200).Body.Bytes()), int64(r.Body.Len()))
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for _, f := range archive.File {
		opened, err := f.Open()
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(opened)
		if _, twice := files[f.Name]; err != nil || twice {
			t.Fatalf("%s: %v, twice: %v", f.Name, err, twice)
		}
		files[f.Name] = string(content)
	}
	return files
}

func TestAnArchiveHasWhatIsSelected(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.putKeys("trip/a", "trip/ab", "trip/day/1", "trip/day/2", "trips")
	l.ann.send("PUT /bucket/trip/", "").is(200)
	l.ann.send("PUT /bucket/trip/empty/", "").is(200)
	for query, want := range map[string]string{
		"":               "trip/ trip/a trip/ab trip/day/1 trip/day/2 trip/empty/ trips",
		"&prefix=trip/":  "a ab day/1 day/2 empty/",
		"&prefix=trip/a": "a ab",
		"&prefix=trip/&names=" + url.QueryEscape(`["a","day/","day/1","deleted"]`): "a day/1 day/2",
	} {
		if got := strings.Join(slices.Sorted(maps.Keys(unzip(t, l.ann.send("GET /bucket?weedd-archive"+query, "")))), " "); got != want {
			t.Errorf("%q has %s, want %s", query, got, want)
		}
	}
	l.ann.send("GET /bucket?weedd-archive&prefix=trip/", "").has("Content-Type: application/zip", "Content-Disposition: attachment; filename=trip.zip")
	l.ann.send("GET /bucket?weedd-archive&prefix=none/", "").fails(s3error.NoSuchKey)
	l.ann.send("GET /bucket?weedd-archive&names=a", "").fails(s3error.InvalidArgument)
}

func TestNoPathOfAnArchiveLeadsOutOrReplacesAnother(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	want := map[string]string{
		"._/._/etc/passwd": "../../etc/passwd", "_/abs": "/abs", "A.txt": "A.txt", "C__x_.._y": `C:\x\..\y`, "a~4.txt": "a.txt", "_con.txt": "con.txt",
		"dir~6": "dir", "dir/_": "dir/", "dir/_~8": "dir/_", "end_": "end.", "x__txt.exe": "x\x01\u202etxt.exe", "日本語": "日本語",
	}
	l.putKeys(slices.Collect(maps.Values(want))...)
	got := unzip(t, l.ann.send("GET /bucket?weedd-archive", ""))
	if !maps.Equal(got, want) {
		t.Errorf("the archive has\n%q, want\n%q", got, want)
	}
	for path := range got {
		if !filepath.IsLocal(path) {
			t.Errorf("%q leads out of the archive", path)
		}
	}
}

func TestAnArchiveNeedsTheRightToEachObject(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.putKeys("open/a", "secret/b")
	named := "GET /bucket?weedd-archive&names=" + url.QueryEscape(`["secret/b"]`)
	l.bob.send("GET /bucket?weedd-archive", "").fails(s3error.AccessDenied)
	l.bob.send(named, "").fails(s3error.AccessDenied)
	l.ann.send("PUT /bucket?policy", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":["s3:ListBucket","s3:GetObject"],
		"Resource":["arn:aws:s3:::bucket","arn:aws:s3:::bucket/open/*"]}]}`).is(204)
	l.bob.send("GET /bucket?weedd-archive&prefix=open/", "").is(200, "open/a")
	l.bob.send("GET /bucket?weedd-archive", "").fails(s3error.AccessDenied).has("Content-Disposition: ")
	l.bob.send(named, "").fails(s3error.AccessDenied)
	l.anonymous.send("GET /bucket?weedd-archive&prefix=open/", "").fails(s3error.AccessDenied, "must be signed")
}

func TestABrokenArchiveCannotPassForAWholeOne(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.putKeys("inner/a")
	inner := l.ann.send("GET /bucket?weedd-archive", "").is(200).Body.String()
	l.ann.send("PUT /bucket/outer/1.zip", inner).is(200)
	l.ann.send("PUT /bucket/outer/2", strings.Repeat("x", 8<<10)).is(200) // it pushes the first one out of all buffers
	l.putKeys("outer/3")
	l.blobs.FailReads(2, errors.New("the disk is gone"))
	w := httptest.NewRecorder()
	defer func() {
		if v := recover(); v != http.ErrAbortHandler {
			t.Errorf("the connection is not broken: %v", v)
		}
		if _, err := zip.NewReader(bytes.NewReader(w.Body.Bytes()), int64(w.Body.Len())); err == nil || !strings.Contains(w.Body.String(), inner) {
			t.Errorf("the %d bytes that were sent open as an archive, or lack the first object: %v", w.Body.Len(), err)
		}
	}()
	l.gateway.ServeHTTP(w, l.ann.request("GET /bucket?weedd-archive&prefix=outer/", ""))
}

// endlessListing is a store in which each listing has one more page.
type endlessListing struct{ metadata.Store }

func (s endlessListing) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	if q.ListObjects == nil {
		return s.Store.Ask(ctx, q)
	}
	return metadata.Answer{Objects: slices.Repeat([]metadata.Object{{Key: "k"}}, metadata.MaxPage), More: true}, nil
}

func TestTooLargeAnArchiveIsRefusedBeforeItBegins(t *testing.T) {
	t.Parallel()
	l := newLab(t, func(o *Options) { o.Metadata = endlessListing{o.Metadata} })
	l.ann.send("GET /bucket?weedd-archive", "").fails(s3error.InvalidRequest, "at most 200000 objects")
}

// Each name costs a query, also one that finds nothing.
func TestAnArchiveTakesFewNames(t *testing.T) {
	t.Parallel()
	selected := "[" + strings.Repeat(`"none/",`, 1000) + `"none/"]`
	newLab(t).ann.send("GET /bucket?weedd-archive&names="+url.QueryEscape(selected), "").fails(s3error.InvalidArgument, "at most 1000")
}

func TestTheAuditLogHasEachObjectOfAnArchive(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	log := audit.Open(audit.Options{FS: fs, Now: time.Now, Log: slog.Default()})
	l := newLab(t, func(o *Options) { o.Audit = log })
	l.putKeys("a", "b")
	log.SetPath("/audit")
	l.ann.send("GET /bucket?weedd-archive", "").is(200)
	log.Close()
	var got []string
	for encoded := range bytes.Lines(fs.Files()["/audit"]) {
		var line audit.Line
		if err := json.Unmarshal(encoded, &line); err != nil {
			t.Fatal(err)
		}
		got = append(got, line.KeyName+" "+line.Operation+" "+line.Object)
	}
	if want := []string{"ann DownloadArchive a", "ann DownloadArchive b", "ann DownloadArchive "}; !slices.Equal(got, want) {
		t.Errorf("the log has %q, want %q", got, want)
	}
}

func TestAnOwnerTriesLifecycleRules(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.putKeys("logs/a b", "other")
	const rules = `<LifecycleConfiguration><Rule><ID>logs</ID><Status>Enabled</Status><Filter><Prefix>logs/</Prefix></Filter>` +
		`<Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>`
	in := func(days int) string {
		return "POST /bucket?weedd-dry-run&from=&at=" + time.Now().AddDate(0, 0, days).Format(time.DateOnly)
	}
	const due = "<Due><Key>logs/a%20b</Key><Rule>logs</Rule><Kind>current</Kind><Size>8</Size><Locked>false</Locked></Due>"
	l.ann.send(in(1), rules).is(200).lacks("<Due>")
	l.ann.send(in(40), rules).is(200, due).lacks("other").lacks("<Next>")
	l.ann.send(in(40), "").is(200).lacks("<Due>")
	l.ann.send("PUT /bucket?lifecycle", rules).is(200)
	l.ann.send(in(40), "").is(200, due)
	l.ann.send("GET /bucket/logs/a%20b", "").is(200)
	l.ann.send(in(40), "<Nonsense/>").fails(s3error.MalformedXML)
	l.ann.send("POST /bucket?weedd-dry-run&from=&at=soon", "").fails(s3error.InvalidArgument)
	l.ann.send("POST /bucket?weedd-dry-run&from=AAAA&at=2030-01-01", "").fails(s3error.InvalidArgument)

	l.anonymous.send(in(40), "").fails(s3error.AccessDenied)
	actions := []string{"s3:PutLifecycleConfiguration", "s3:ListBucketVersions", "s3:ListBucketMultipartUploads"}
	for i, lacking := range actions {
		others := strings.Join(slices.Delete(slices.Clone(actions), i, i+1), `","`)
		l.ann.send("PUT /bucket?policy", fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"bob"},
			"Action":["%s"],"Resource":"arn:aws:s3:::bucket"}]}`, others)).is(204)
		l.bob.send(in(40), "").fails(s3error.AccessDenied, lacking)
	}
}

func TestAPublicBucketIsMarkedForWhoeverAsks(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.ann.send("GET /?x-weedd-public-by", "").is(200).lacks("PublicBy")
	l.ann.send("HEAD /bucket", "").has("X-Weedd-Public-By: ")
	l.ann.send("PUT /bucket?acl", "", "X-Amz-Acl: public-read").is(200)
	l.ann.send("GET /?x-weedd-public-by", "").is(200, "<PublicBy>acl</PublicBy>")
	l.ann.send("GET /", "").is(200).lacks("PublicBy")
	l.ann.send("HEAD /bucket", "").has("X-Weedd-Public-By: acl")
}
