package daemontest_test

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
)

func fewVolumes(_ int, cfg *config.Config) { cfg.Master.WritableVolumes = 1 }

func twoCopies(_ int, cfg *config.Config) { cfg.Master.DefaultReplication = 1 }

// runParallel is daemontest.Run for a test that may run beside others.
func runParallel(t *testing.T, test func(t *testing.T)) {
	t.Parallel()
	daemontest.Run(t, test)
}

func removeAll(t testing.TB, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
	}
}

// readAll reads every file through every running node.
func readAll(t *testing.T, c *daemontest.Cluster, fids map[string][]byte) {
	t.Helper()
	for i, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		for fid, want := range fids {
			c.Await(fmt.Sprintf("node %d reads %s", i+1, fid), func() error {
				got, err := n.Read(fid)
				if err != nil {
					return err
				}
				if !bytes.Equal(got, want) {
					t.Fatalf("node %d reads other bytes for %s", i+1, fid)
				}
				return nil
			})
		}
	}
}

func wantRead(t *testing.T, n *daemontest.Node, fid, data string) {
	t.Helper()
	status, body, err := n.Do(http.MethodGet, "/"+fid, nil)
	if err != nil || data == "" && status != http.StatusNotFound || data != "" && (status != http.StatusOK || string(body) != data) {
		t.Errorf("GET /%s: %d %q %v, want %q", fid, status, body, err, data)
	}
}

func wantStatus(t *testing.T, n *daemontest.Node, method, fid string, want int, says string) {
	t.Helper()
	if status, body, err := n.Do(method, "/"+fid, nil); err != nil || status != want || !strings.Contains(string(body), says) {
		t.Errorf("%s /%s at %s: %d %.200q %v, want %d", method, fid, n.Self.VolumeHTTP, status, body, err, want)
	}
}

// sameFiles compares the .dat files of all copies in sync.
func sameFiles(t *testing.T, c *daemontest.Cluster) {
	t.Helper()
	for _, vol := range c.AwaitWhole().Volumes {
		var first []byte
		for i, h := range vol.Entry.InSync {
			for _, n := range c.Nodes {
				if n.Self.ID != h.Node {
					continue
				}
				b, err := os.ReadFile(copyOf(n, vol.Entry.Volume))
				if err != nil {
					t.Errorf("volume %d at %s: %v", vol.Entry.Volume, n.Config.Address, err)
				}
				if i == 0 {
					first = b
				} else if !bytes.Equal(first, b) {
					t.Errorf("volume %d: copies of %d and %d bytes differ", vol.Entry.Volume, len(first), len(b))
				}
			}
		}
	}
}

// copyOf returns the path of a volume's .dat on a node; "" if it has none.
func copyOf(n *daemontest.Node, id volume.ID) string {
	for _, d := range n.Config.Volume.Disks {
		for _, name := range []string{"%d.dat", "*_%d.dat"} { // the second with a collection
			there, err := filepath.Glob(filepath.Join(d.Path, fmt.Sprintf(name, id)))
			if err == nil && len(there) > 0 {
				return there[0]
			}
		}
	}
	return ""
}

// metric reads one metric of a node's volume role.
func metric(n *daemontest.Node, name string) (float64, error) {
	_, text, err := n.Do(http.MethodGet, "/metrics", nil)
	if err != nil {
		return 0, err
	}
	m := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindSubmatch(text)
	if m == nil {
		return 0, fmt.Errorf("no metric %s", name)
	}
	return strconv.ParseFloat(string(m[1]), 64)
}

func volumeOf(t *testing.T, fid string) volume.ID {
	t.Helper()
	id, err := volume.ParseFileID(fid)
	if err != nil {
		t.Fatal(err)
	}
	return id.Volume
}
