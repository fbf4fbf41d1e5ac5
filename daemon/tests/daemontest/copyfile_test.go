package daemontest_test

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"weedd/cluster"
	"weedd/daemon"
	"weedd/daemon/tests/daemontest"
	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
)

// A damaged .wcopy costs the last copy of a volume nothing but the command that the status advises.
func TestALastCopyOutlivesItsDamagedCopyFile(t *testing.T) {
	t.Parallel()
	zeros := func(b []byte) { clear(b) }
	for name, c := range map[string]struct {
		damage  func([]byte)
		masters string // what has happened to them meanwhile
	}{
		"header":              {func(b []byte) { b[20] ^= 1 }, ""},
		"zeros":               {zeros, ""},
		"zeros, and recover":  {zeros, "recover"},
		"zeros, and takeover": {zeros, "takeover"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			daemontest.Run(t, func(t *testing.T) {
				d := &statusDesk{daemontest.Start(t, 1, statusSettings), map[string][]byte{}}
				n := d.Nodes[0]
				d.Expect("volume is set aside", "copy is missing on this node")
				_, id := d.put("", 800)
				gone, _ := d.put("", 8000)
				n.Delete(gone)
				delete(d.files, gone)
				d.Await("a compaction", func() error {
					_, _, err := n.Master(http.MethodPost, "/vol/vacuum?garbageThreshold=0.0001")
					if v := d.AwaitWhole(); !slices.ContainsFunc(v.Volumes, func(v cluster.ViewVolume) bool { return v.Entry.Volume == id && v.Entry.Generation > 0 }) {
						return fmt.Errorf("not compacted: %v", err)
					}
					return nil
				})
				n.Stop()
				path := filepath.Join(n.Config.Volume.Disks[0].Path, id.String()+format.ExtCopy)
				b, err := os.ReadFile(path)
				if err == nil {
					c.damage(b)
					err = os.WriteFile(path, b, 0o600)
				}
				if err == nil && c.masters == "recover" {
					_, err = daemon.Recover(vfs.OS{}, n.Config, daemon.RecoverOptions{})
				}
				if err != nil {
					t.Fatal(err)
				}
				if c.masters == "takeover" {
					takeoverWipe(d.Cluster, n.Config.Data)
				}
				n.Start()
				d.shows("weedd status", "weedd volume fix")
				status, _ := d.run("weedd status")
				n.Stop()
				d.types(regexp.MustCompile(`weedd volume fix \S+ --volume \d+`).FindString(status))
				n.Start()
				if c.masters == "takeover" {
					takeoverDo(d.Cluster, 1)
				}
				takeoverHealthy(d.Cluster)
				d.put("", 800)
				d.readsAll()
				n.Delete(slices.Sorted(maps.Keys(d.files))[0])
			})
		})
	}
}
