package daemontest_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/volume/volumetest"
)

// A daemon that must not adopt anything starts on a directory of SeaweedFS. Its files are
// served, its volumes accept no writes, and new files go to other volumes. When the
// daemon has stopped, SeaweedFS's files are unchanged.
func TestADaemonServesADirectoryOfSeaweedFS(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		var goldens []*volumetest.Golden
		dir := daemontest.TempDir(t)
		for _, name := range []string{"v3-basic", "v3-collection", "v2-basic", "v1-basic"} {
			goldens = append(goldens, volumetest.OpenGolden(t, "../../../volume/store/testdata/vectors/"+name, dir))
		}
		before := volumetest.Files(t, dir)
		c := daemontest.Start(t, 1, func(_ int, cfg *config.Config) {
			cfg.Volume.Disks, cfg.Master.Adopt = []config.Disk{{Path: dir, Max: 40}}, false
		})
		n := c.Nodes[0]
		var fids []string
		for range 5 {
			fid := n.MustSubmit("", []byte("new"))
			fids = append(fids, fid)
		}
		for run := range 2 { // in the second run the directory is already known
			if run > 0 {
				n.Start()
				c.AwaitReady()
			}
			for _, g := range goldens {
				readGolden(t, n, g)
			}
			for _, fid := range fids {
				if got, err := n.Read(fid); err != nil || string(got) != "new" {
					t.Errorf("%s: %q %v", fid, got, err)
				}
			}
			n.Stop()
			wantUntouched(t, before, volumetest.Files(t, dir))
		}
	})
}

// wantUntouched checks that the existing files are unchanged, and that weedd added none
// to their volumes.
func wantUntouched(t *testing.T, before, after map[string]volumetest.DirFile) {
	t.Helper()
	for name, was := range before {
		if now := after[name]; now != was {
			t.Errorf("%s was changed: %d bytes before, %d after", name, len(was.Data), len(now.Data))
		}
	}
	for name := range after {
		base := strings.TrimSuffix(name, filepath.Ext(name))
		_, old := before[name]
		if _, theirs := before[base+".dat"]; theirs && !old {
			t.Errorf("%s was made beside files of SeaweedFS", name)
		}
	}
}

func readGolden(t *testing.T, n *daemontest.Node, g *volumetest.Golden) {
	t.Helper()
	for _, v := range g.Volumes {
		for _, needle := range v.Needles {
			if needle.TTL != "" || needle.Flags == "8f" { // expires by the real clock; or the list of chunks is served instead
				continue
			}
			status, body, err := n.Do(http.MethodGet, "/"+needle.Fid, nil)
			sum := sha256.Sum256(body)
			if want := needle.HTTP.Get; err != nil || status != want.Status || hex.EncodeToString(sum[:]) != want.SHA256 {
				t.Errorf("GET /%s: %d, %d bytes, %v; want %+v", needle.Fid, status, len(body), err, want)
			}
		}
		fid := v.Needles[0].Fid
		for _, method := range []string{http.MethodPut, http.MethodDelete} {
			if status, body, err := n.Do(method, "/"+fid, []byte("no")); err != nil || status != http.StatusInternalServerError || !bytes.Contains(body, []byte("read-only")) {
				t.Errorf("%s /%s: %d %s %v", method, fid, status, body, err)
			}
		}
	}
}
