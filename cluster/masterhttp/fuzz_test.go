package masterhttp_test

import (
	"encoding/json"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"weedd/cluster/master"
	"weedd/cluster/master/mastertest"
	"weedd/cluster/masterhttp"
	"weedd/volume"
	"weedd/volume/chunked"
	"weedd/volume/needle"
	"weedd/volume/volumetest"
)

// fuzzed sends a request with any path and query, and fails if the answer is one that no client
// should get.
func fuzzed(t *testing.T, s *single, method, path, query string) {
	r := &http.Request{Method: method, URL: &url.URL{Path: path, RawQuery: query}, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: http.Header{}, Body: http.NoBody, RemoteAddr: "10.0.0.1:5"}
	w := httptest.NewRecorder()
	s.api.Handler().ServeHTTP(w, r)
	switch w.Code {
	case 200, 204, 307, 400, 401, 404, 405, 406:
	case 507: // volumes of many new collections have used up all slots
	default:
		t.Errorf("%s %q ?%q: %d %s", method, path, query, w.Code, w.Body)
	}
}

func fuzzSingle(f *testing.F) *single {
	s := newSingle(f, func(o *masterhttp.Options) { o.Master.(*master.Master).SetHold(time.Second) })
	s.Make(volume.Spec{}, "a")
	return s
}

// oddRequests returns the seeds whose paths begin with path.
func oddRequests(path string) iter.Seq[*http.Request] {
	return func(yield func(*http.Request) bool) {
		for _, request := range mastertest.OddRequests {
			if r := volumetest.Request(request); strings.HasPrefix(r.URL.Path, path) && !yield(r) {
				return
			}
		}
	}
}

func FuzzAssign(f *testing.F) {
	for r := range oddRequests("/dir/assign") {
		f.Add(r.URL.RawQuery)
	}
	s := fuzzSingle(f)
	f.Fuzz(func(t *testing.T, query string) { fuzzed(t, s, "GET", "/dir/assign", query) })
}

func FuzzLookup(f *testing.F) {
	for r := range oddRequests("/dir/lookup") {
		f.Add(r.URL.RawQuery)
	}
	s := fuzzSingle(f)
	f.Fuzz(func(t *testing.T, query string) { fuzzed(t, s, "GET", "/dir/lookup", query) })
}

func FuzzRedirect(f *testing.F) {
	for r := range oddRequests("/") {
		f.Add(r.Method, r.URL.Path, r.URL.RawQuery)
	}
	s := fuzzSingle(f)
	f.Fuzz(func(t *testing.T, method, path, query string) {
		if path == "" || path[0] != '/' || method == "CONNECT" {
			t.Skip("net/http lets no such path through")
		}
		switch path {
		case "/submit", "/vol/grow": // these do not redirect, and they change the cluster
			t.Skip("another route")
		}
		fuzzed(t, s, method, path, query)
	})
}

// Whatever is submitted, the answer is one of the known ones, and what was stored can be read back
// unchanged, whether it is in one piece or several.
func FuzzSubmit(f *testing.F) {
	for r := range oddRequests("/submit") {
		body, _ := io.ReadAll(r.Body) // from memory
		f.Add(r.URL.RawQuery, r.Header.Get("Content-Type"), string(body), r.Header.Get("Idempotency-Key"), r.Header.Get("Content-Encoding"))
	}
	s := newSingle(f, func(o *masterhttp.Options) {
		o.Master.(*master.Master).SetHold(time.Second)
		o.FileLimit = 100
	})
	s.Make(volume.Spec{}, "a")
	f.Fuzz(func(t *testing.T, query, contentType, body, key, coding string) {
		s := &single{s.Cluster, t, s.opts, s.api}
		r := httptest.NewRequest("POST", "/submit", strings.NewReader(body))
		r.URL.RawQuery = query
		for name, value := range map[string]string{"Content-Type": contentType, "Idempotency-Key": key, "Content-Encoding": coding} {
			if value != "" {
				r.Header.Set(name, value)
			}
		}
		w := httptest.NewRecorder()
		s.api.Handler().ServeHTTP(w, r)
		switch w.Code {
		case 201:
		case 400, 406, 413, 422:
			return
		default:
			t.Fatalf("%d %s", w.Code, w.Body)
		}
		var out submitted
		if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil {
			t.Fatalf("%s: %v", w.Body, err)
		}
		if key != "" || coding != "" || contentType == "" || strings.Contains(contentType, "form-data") {
			return
		}
		n, got := s.get(out.FID)
		if m, err := chunked.ParseManifest([]byte(got)); n.Has(needle.FlagManifest) && len(body) > 100 && err == nil {
			got = ""
			for _, chunk := range m.Chunks {
				_, piece := s.get(chunk.FileID)
				got += piece
			}
		}
		if got != body {
			t.Errorf("stored %q, sent %q", got, body)
		}
	})
}
