//go:build e2e

package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// The signer of the load generator agrees with the one that the tests of S3 use.
func TestObjectSigner(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.FixedZone("east", 8*3600))
	for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodPut} {
		req, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(newObjectSigner(method, "prefix", 7, nil, now).head(nil, 1234))))
		if err != nil {
			t.Fatal(err)
		}
		got := req.Header.Get("Authorization")
		s3Signer.Sign(req, now.UTC())
		if want := req.Header.Get("Authorization"); got != want || !strings.HasPrefix(req.URL.Path, "/bucket/prefix/1/") {
			t.Errorf("%s %s:\n got %s\nwant %s", method, req.URL, got, want)
		}
	}
}

// serveS3 returns a cluster of one node that answers with a function.
func serveS3(t *testing.T, h http.HandlerFunc) cluster {
	srv := httptest.NewServer(h)
	t.Cleanup(srv.Close)
	p := new(process)
	p.S3 = strings.TrimPrefix(srv.URL, "http://")
	return cluster{p}
}

func TestObjectsMustHaveTheirBytes(t *testing.T) {
	t.Parallel()
	const size = 3*stampEvery + 1
	stored, changed := newObject(size, 0), newObject(size, 0)
	changed[size-1]++
	for name, body := range map[string][]byte{"stored": stored, "changed": changed, "short": stored[:size-1], "another": newObject(size, 1)} {
		c := serveS3(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header()["content-length"] = []string{fmt.Sprint(len(body))} // as Garage spells it
			w.Header()["Content-Length"], w.Header()["Transfer-Encoding"] = nil, []string{"identity"}
			_, _ = w.Write(body) // the client notices
		})
		for method, right := range map[string]bool{http.MethodGet: name == "stored", http.MethodHead: name != "short"} {
			if _, err := drive(t.Context(), []*lane{c.readLane(method, "p", 1, size)}, 1, http.StatusOK, 0, 0); (err == nil) != right {
				t.Errorf("%s of the %s object: %v", method, name, err)
			}
		}
	}
}

func TestObjectsShareNoBlock(t *testing.T) {
	t.Parallel()
	var blocks []string
	c := serveS3(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a short one has too few blocks
		for block := range slices.Chunk(body, mib) {
			blocks = append(blocks, string(block))
		}
	})
	l := c.putLane("p", 2*mib)
	l.limit, l.finite = 3, true
	_, err := drive(t.Context(), []*lane{l}, 1, http.StatusOK, time.Minute, 0)
	if different := len(slices.Compact(slices.Sorted(slices.Values(blocks)))); different != 6 || err != nil {
		t.Errorf("%d different blocks: %v", different, err)
	}
}

func TestObjectsAreStoredOnceAtAllNodes(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	puts, nodes := map[string]int{}, map[int]bool{}
	var c cluster
	for node := range 3 {
		c = append(c, serveS3(t, func(_ http.ResponseWriter, r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			puts[r.URL.Path]++
			nodes[node] = true
		})...)
	}
	if err := c.storeObjects(t.Context(), t.Logf, "p", 1, 100); err != nil || len(puts) != 100 || len(nodes) != 3 || slices.Max(slices.Collect(maps.Values(puts))) != 1 {
		t.Errorf("%v at the nodes %v: %v", err, nodes, puts)
	}
}

func TestObjectsAreSentAgainAfterAnError(t *testing.T) {
	t.Parallel()
	for refusals, works := range map[int]bool{2: true, 3: false} {
		var mu sync.Mutex
		stored, left := map[string]bool{}, refusals
		c := serveS3(t, func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			if left > 0 && strings.HasSuffix(r.URL.Path, string(appendKey(nil, "p", 70))) {
				left--
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			stored[r.URL.Path] = true
		})
		err := c.storeObjects(t.Context(), t.Logf, "p", 1, 100)
		if (err == nil) != works || works && len(stored) != 100 {
			t.Errorf("after %d refusals, %d were stored: %v", refusals, len(stored), err)
		}
	}
}

func TestListingsAreCounted(t *testing.T) {
	t.Parallel()
	pages := map[string]string{
		"":    "<KeyCount>2</KeyCount><IsTruncated>true</IsTruncated><NextContinuationToken>a&amp;b</NextContinuationToken><Key>1</Key><Key>2</Key>",
		"a&b": "<IsTruncated>false</IsTruncated><Key>3</Key>",
	}
	c := serveS3(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, pages[r.FormValue("continuation-token")]) })
	for keys := range 5 {
		if err := c.checkListing(t.Context(), keys); (err == nil) != (keys == 3) {
			t.Errorf("want %d keys: %v", keys, err)
		}
	}
}
