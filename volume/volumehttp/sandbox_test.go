package volumehttp_test

import (
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"weedd/volume/volumehttp"
)

// However a file was uploaded and is read, a browser takes it for its stated type, and
// runs its scripts in an origin of its own.
func TestFilesAreNoPagesOfThisSite(t *testing.T) {
	t.Parallel()
	one, two := pair(t)
	public := httptest.NewServer(volumehttp.New(volumehttp.Options{Blobs: one.node, Log: discard()}).PublicHandler())
	website := httptest.NewServer(volumehttp.New(volumehttp.Options{Blobs: one.node, Log: discard(), Website: true}).Handler())
	t.Cleanup(public.Close)
	t.Cleanup(website.Close)
	site := &single{t, one.node, website.URL, one.http}
	for typ, runs := range map[string]bool{
		"text/html": true, "TEXT/HTML;charset=utf-8": true, "application/xhtml+xml": true, "image/svg+xml": true, "text/xml": true, "application/xml": true,
		"application/rss+xml": true, "text/html; charset=\"utf-8\"": true, "text/xsl": true,
		"text/plain": false, "image/png": false, "application/pdf": false, "video/mp4": false, "text/javascript": false, "application/json": false,
		"application/vnd.openxmlformats-officedocument.wordprocessingml.document": false,
	} {
		one.must(201, "PUT", "/1,01deadbeef", "0123456789", "Content-Type", typ)
		one.must(201, "PUT", "/1,02deadbeef", "0123456789", "Content-Type", "a/b")
		one.must(201, "PUT", "/1,03deadbeef?cm=true", `{"mime":"`+strings.ReplaceAll(typ, `"`, `\"`)+`","size":10,"chunks":[{"fid":"1,02deadbeef","offset":0,"size":10}]}`)
		for _, c := range []struct {
			status       int
			method, path string
			headers      []string
		}{
			{200, "GET", "/1,01deadbeef", nil}, {200, "HEAD", "/1,01deadbeef", nil}, {200, "GET", "/1/01deadbeef/a.txt", nil}, {200, "GET", "/1,01deadbeef?dl=true", nil},
			{206, "GET", "/1,01deadbeef", []string{"Range", "bytes=1-2"}}, {206, "GET", "/1,01deadbeef", []string{"Range", "bytes=1-2,4-5"}},
			{304, "GET", "/1,01deadbeef", []string{"If-None-Match", "*"}},
			{200, "GET", "/1,03deadbeef", nil}, {304, "GET", "/1,03deadbeef", []string{"If-None-Match", "*"}},
			{200, "GET", "/1,02deadbeef?response-content-type=" + url.QueryEscape(typ), nil},
		} {
			for _, s := range []*single{one, two, {t, one.node, public.URL, one.http}} {
				resp, _ := s.must(c.status, c.method, c.path, "", c.headers...)
				policy := resp.Header.Get("Content-Security-Policy")
				if resp.Header.Get("X-Content-Type-Options") != "nosniff" || (policy == "sandbox allow-scripts allow-forms allow-popups allow-downloads") != runs || !runs && policy != "" {
					t.Errorf("%s, %s %s %v: %v", typ, c.method, c.path, c.headers, resp.Header)
				}
			}
			if resp, _ := site.must(c.status, c.method, c.path, "", c.headers...); resp.Header["Content-Security-Policy"] != nil || resp.Header["X-Content-Type-Options"] != nil {
				t.Errorf("%s, of a web site: %v", typ, resp.Header)
			}
		}
		for _, s := range []*single{one, two, {t, one.node, public.URL, one.http}} {
			if _, body := s.must(401, "GET", "/1,01deadbeef", "", "Service-Worker", "script"); !strings.Contains(body, "service worker") {
				t.Errorf("a service worker: %s", body)
			}
		}
		site.must(200, "GET", "/1,01deadbeef", "", "Service-Worker", "script")
		one.must(202, "DELETE", "/1,01deadbeef", "")
		one.must(202, "DELETE", "/1,03deadbeef", "") // and its chunk
	}
	s := newSingle(t, volumehttp.Options{})
	s.must(201, "PUT", "/1,01deadbeef", "0123456789")
	for typ, runs := range map[string]bool{"text/plain, text/html": true, "text/html(x": true, " text/html": true, "text/html x": true, "a/b": false, "x/html": false} {
		resp, _ := s.must(200, "GET", "/1,01deadbeef?response-content-type="+url.QueryEscape(typ), "")
		if (resp.Header.Get("Content-Security-Policy") != "") != runs {
			t.Errorf("%q asked for: %v", typ, resp.Header)
		}
	}
}
