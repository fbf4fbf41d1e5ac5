package daemon

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"weedd/daemon/config"
)

func TestANodeKnowsItsNames(t *testing.T) {
	t.Parallel()
	names := ownNames(config.Config{Volume: config.Volume{PublicURL: "Files.example:8080"}, Access: config.Access{Names: []string{"b.example", ".example.org"}}})
	for _, want := range []string{"files.example", "b.example", ".example.org"} {
		if !slices.Contains(names, want) {
			t.Errorf("%q is not in %q", want, names)
		}
	}
}

func TestAnEmptyKeySignsNothing(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "key")
	for text, want := range map[string]string{"secret\n": "secret", "secret": "secret", " s ecret \r\n": " s ecret ", "\n": "", "": ""} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		key, err := signingKey("access.write_key", path)
		if string(key) != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v", text, key, err)
		}
	}
	if _, err := signingKey("access.write_key", path+"x"); err == nil {
		t.Error("a file that is not there")
	}
}
