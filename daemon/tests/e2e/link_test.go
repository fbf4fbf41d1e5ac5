//go:build e2e

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// strangePage requests an address in the ways that need no click.
const strangePage = `<link rel="prefetch" href=%[1]q><img src=%[1]q><iframe src=%[1]q></iframe>
<script>fetched = fetch(%[1]q, {mode: 'no-cors', referrerPolicy: 'no-referrer'}).then(() => {})</script>`

// linkAsksFirst lets a browser on the node's host open a strange page and a redirect, which both lead to /col/delete.
// The browser says who has caused a request only if it calls the node by its loopback address.
func linkAsksFirst(t *testing.T, binary string) {
	n := loneNode(t, binary)
	n.start()
	awaitReady(t, n)
	b := openBrowser(t, "MAP weedd.lan "+n.addr)
	exists := func() bool {
		status, _, err := request(http.MethodGet, "http://"+n.master()+"/collection/info?collection=pics")
		return err == nil && status == http.StatusOK
	}
	for _, host := range []string{n.addr, "weedd.lan"} {
		if status, said, err := request(http.MethodGet, "http://"+n.master()+"/vol/grow?count=1&collection=pics"); status != http.StatusOK {
			t.Fatalf("grow: %d %s %v", status, said, err)
		}
		target := "http://" + strings.Replace(n.master(), n.addr, host, 1) + "/col/delete?collection=pics"
		site := http.NewServeMux()
		site.Handle("/link", http.RedirectHandler(target, http.StatusFound))
		site.HandleFunc("/page", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/html")
			fmt.Fprintf(w, strangePage, target)
		})
		server := httptest.NewServer(site)
		t.Cleanup(server.Close)

		var framed int
		b.do("visit", server.URL+"/page", nil)
		b.do("evaluate", "fetched", nil)
		b.do("forms", nil, &framed)
		b.do("visit", server.URL+"/link", nil)
		if framed != 0 || !exists() {
			t.Fatalf("at %s, before any click: %d forms in a frame, and the collection exists: %v", host, framed, exists())
		}
		if host == n.addr {
			b.audit()
		}
		if dir := os.Getenv("E2E_SCREENSHOTS"); dir != "" {
			b.do("screenshot", filepath.Join(dir, "question.png"), nil)
		}
		for _, selector := range []string{"label", "button", `h1:text("The collection is deleted")`} {
			b.do("click", selector, nil)
		}
		if exists() {
			t.Errorf("at %s the button has not deleted the collection", host)
		}
	}
}
