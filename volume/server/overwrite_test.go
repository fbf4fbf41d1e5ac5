package server_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/volumehttp"
)

// The clock of the test stands still between the writes, so they happen in one second.
func TestAnOverwriteGetsADateOfItsOwn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a", "b", "other")
		c.master.grow(1, spec001, "a", "b")
		c.open(1, 2)
		do := func(at volume.NodeID, want int, method, path, body string, headers ...string) *httptest.ResponseRecorder {
			t.Helper()
			api := volumehttp.New(volumehttp.Options{Blobs: c.node(at).Server, Log: testLog(t)})
			defer api.Close()
			w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(body))
			for i := 0; i < len(headers); i += 2 {
				r.Header.Set(headers[i], headers[i+1])
			}
			api.Handler().ServeHTTP(w, r)
			if w.Code != want {
				t.Errorf("%s %s %v at %s: %d %q, want %d", method, path, headers, at, w.Code, w.Body, want)
			}
			return w
		}
		do("a", 201, "PUT", "/1,01deadbeef", "version 1")
		do("a", 201, "PUT", "/1,02deadbeef", "version 2")
		const plain, chunked = "/1,03deadbeef", "/1,04deadbeef"
		var told []string
		for i, at := range []volume.NodeID{"a", "other", "b", "other", "a"} {
			if i == 4 {
				do(at, 202, "DELETE", plain, "")
			}
			n := string(rune('1' + i%2))
			do(at, 201, "PUT", plain, "version "+n)
			do(at, 201, "PUT", chunked+"?cm=true", `{"chunks":[{"fid":"1,0`+n+`deadbeef","size":9}]}`)
			before := told
			for _, path := range []string{plain, chunked} {
				for _, date := range before {
					do("b", 200, "GET", path, "", "If-Modified-Since", date)
					do("a", 200, "GET", path, "", "If-Range", date, "Range", "bytes=8-")
					do("a", 412, "GET", path, "", "If-Unmodified-Since", date)
				}
				date := do("b", 200, "GET", path, "").Header().Get("Last-Modified")
				if when, err := http.ParseTime(date); err != nil || when.After(time.Now()) {
					t.Errorf("the date is %q at %v", date, time.Now())
				}
				told = append(told, date)
			}
		}
		time.Sleep(6 * time.Second)
		for _, path := range []string{plain, chunked} {
			date := do("a", 200, "GET", path, "").Header().Get("Last-Modified")
			do("b", 304, "GET", path, "", "If-Modified-Since", date)
			do("b", 206, "GET", path, "", "If-Range", date, "Range", "bytes=8-")
		}
		do("other", 201, "PUT", plain+"?ts=1500000000", "dated")
		if date := do("a", 200, "GET", plain, "").Header().Get("Last-Modified"); date != "Fri, 14 Jul 2017 02:40:00 GMT" {
			t.Errorf("the writer's date became %s", date)
		}
	})
}
