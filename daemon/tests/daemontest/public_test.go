package daemontest_test

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"weedd/daemon/client"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
)

// A node with a public read-only port announces that port to clients.
func TestThePublicPortIsToldToClients(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, func(_ int, cfg *config.Config) { cfg.Volume.Public = config.Listen{Host: cfg.Address} })
		n := c.Nodes[0]
		fid := n.MustSubmit("", []byte("content"))
		if n.Self.PublicURL == n.Self.VolumeHTTP {
			t.Fatalf("both ports are %s", n.Self.PublicURL)
		}
		want := fmt.Sprintf(`"url":"%s","publicUrl":"%s"`, n.Self.VolumeHTTP, n.Self.PublicURL)
		if status, body, err := n.Master("GET", "/dir/lookup?volumeId="+fid); err != nil || status != 200 || !strings.Contains(string(body), want) {
			t.Errorf("lookup: %d %s %v, want %s", status, body, err, want)
		}
		if status, body, err := n.Master("GET", "/"+fid); err != nil || status != 200 || string(body) != "content" { // redirected there
			t.Errorf("read by way of the master: %d %s %v", status, body, err)
		}
		for method, status := range map[string]int{"GET": 200, "HEAD": 200, "PUT": 405, "POST": 405, "DELETE": 405} {
			req, err := http.NewRequest(method, "http://"+n.Self.PublicURL+"/"+fid, bytes.NewReader([]byte("other")))
			if err != nil {
				t.Fatal(err)
			}
			resp, err := c.HTTP.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			if resp.StatusCode != status {
				t.Errorf("%s: %s", method, resp.Status)
			}
		}
		if got, err := n.Read(fid); err != nil || string(got) != "content" {
			t.Errorf("the file is now %q, %v", got, err)
		}
	})
}

func TestTheClientWritesAlthoughThePublicPortOnlyReads(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, func(_ int, cfg *config.Config) { cfg.Volume.Public = config.Listen{Host: cfg.Address} })
		self := c.Nodes[0].Self
		app, err := client.New(client.Options{Masters: []string{self.MasterHTTP}, Dial: c.Dial})
		if err != nil {
			t.Fatal(err)
		}
		defer app.Close()
		for _, size := range []int{7, 4 << 20} {
			stored, err := app.Put(t.Context(), client.Spec{}, client.Bytes("a", make([]byte, size)))
			if err != nil || stored.URL != "http://"+self.PublicURL+"/"+stored.ID.String() {
				t.Fatalf("%d bytes: stored at %s: %v", size, stored.URL, err)
			}
			if err := app.Remove(t.Context(), stored.ID); err != nil {
				t.Fatal(err)
			}
			if err := app.Remove(t.Context(), stored.ID); !errors.Is(err, volume.ErrNotFound) || strings.Contains(err.Error(), "Method Not Allowed") {
				t.Errorf("the second deletion: %v", err)
			}
		}
	})
}
