package daemontest_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
)

// A disk that was in use and is no longer mounted leaves an empty directory. Nothing may
// be written there.
func TestADirectoryWithoutItsMarkerIsNotUsedAgain(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1)
		n := c.Nodes[0]
		n.MustSubmit("", []byte("x"))
		n.Stop()
		c.Expect(warnings.DiskGone...)
		dir := n.Config.Volume.Disks[0].Path
		if err := os.Rename(dir, dir+".away"); err != nil {
			t.Fatal(err)
		}
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := n.Open(); err == nil || !strings.Contains(err.Error(), ".weedd-disk") {
			t.Fatalf("opened on a bare directory: %v", err)
		}
		if left, err := filepath.Glob(filepath.Join(dir, "*")); err != nil || len(left) > 0 {
			t.Errorf("written into the bare directory: %v %v", left, err)
		}
		if err := os.Remove(dir); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(dir+".away", dir); err != nil {
			t.Fatal(err)
		}
		n.Start()
		c.AwaitReady()
	})
}
