//go:build e2e

package e2e

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"

	"weedd/cluster"
)

// The tests read the program's results as a script does: by exit codes and JSON fields.

const (
	exitError = 1
	exitUsage = 2
)

// transferReport is the output of upload --json and download --json.
type transferReport struct {
	Files   int               `json:"files"`
	Bytes   int64             `json:"bytes"`
	Seconds float64           `json:"seconds"`
	Retried int               `json:"retried"`
	Failed  []json.RawMessage `json:"failed"`
}

// manifestEntry is one line of a manifest.
type manifestEntry struct {
	Path   string `json:"path"`
	FID    string `json:"fid"`
	SHA256 string `json:"sha256"`
}

func manifestLines(t *testing.T, path string) (entries []manifestEntry) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(text) {
		var e manifestEntry
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatalf("manifest: %q: %v", line, err)
		}
		entries = append(entries, e)
	}
	return entries
}

// filesIn counts the files in all volumes.
func filesIn(v cluster.View) (files int) {
	for _, vol := range v.Volumes {
		if r := vol.Best(); r != nil {
			files += int(r.Files)
		}
	}
	return files
}
