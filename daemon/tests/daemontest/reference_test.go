package daemontest_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
)

// The lines of daemon/docs/reference/HTTP.md work as typed, except for the ports, and each entry names
// the fields of its answer.
func TestTheReferenceWorksAsTyped(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("there is no curl")
	}
	b, err := os.ReadFile("../../docs/reference/HTTP.md")
	if err != nil {
		t.Fatal(err)
	}
	c := daemontest.NewOnLoopback(t)
	self := c.Add(1, func(_ int, cfg *config.Config) { cfg.S3.HTTP = config.Listen{Host: cfg.Address} }).Self
	c.AwaitReady()
	c.AwaitReported()
	c.AwaitMetadata()
	page := strings.NewReplacer("localhost:9333", self.MasterHTTP, "localhost:8080", self.VolumeHTTP).Replace(string(b))
	dir := t.TempDir()
	script := "curl() { command curl --silent --show-error --fail \"$@\"; }\n"
	entries := strings.Split(page, "\n### ")
	for i, entry := range entries {
		_, lines, ok := strings.Cut(entry, "\n```sh\n")
		lines, _, _ = strings.Cut(lines, "\n```")
		if !ok || strings.Contains(lines, "\n") {
			t.Fatalf("there is not one line to type in %s", entry)
		}
		script += fmt.Sprintf("{ %s\n} >'%s/%d' || echo 'entry %d fails'\n", lines, dir, i, i)
	}
	if out, err := exec.Command("bash", "-c", script).CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("%v: %s\n%s", err, out, script)
	}
	for i, entry := range entries {
		answer, err := os.ReadFile(filepath.Join(dir, fmt.Sprint(i)))
		if err != nil {
			t.Fatal(err)
		}
		title, _, _ := strings.Cut(entry, "\n")
		var fields map[string]any
		if json.Unmarshal(answer, &fields) != nil || strings.Contains(title, "/raft/stats") {
			continue // not an object, or one with raft's own fields
		}
		for name := range fields {
			if !strings.Contains(entry, "`"+name+"`") {
				t.Errorf("%s: nothing is said of %s in the answer", title, name)
			}
		}
	}
}
