package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestConfigCheckNotesWhatStrangersCanReach(t *testing.T) {
	t.Parallel()
	const open, everywhere = "s3_only = true", "[master]\nhttp = \"0.0.0.0:9333\"\nexpect = 1\n"
	for _, c := range []struct{ sections, want string }{
		{everywhere + "[s3]\n", open},
		{everywhere, ""},
		{"[master]\nexpect = 1\n[s3]\n", ""},
		{everywhere + "files = false\n[s3]\n", ""},
		{everywhere + "[s3]\n[access]\ns3_only = false\n", ""},
		{everywhere + "[s3]\n[access]\nallow = [\"10.0.0.0/8\"]\n", ""},
		{everywhere + "[s3]\n[access]\ns3_only = true\n", "has no cluster key"},
		{everywhere + "[s3]\n[access]\ns3_only = true\nadmin = [\"10.0.0.1\"]\n", "access.admin has no effect"},
	} {
		path := filepath.Join(t.TempDir(), "weedd.toml")
		text := fmt.Sprintf("data = %q\naddress = \"127.0.0.1\"\nroles = [\"master\"]\n%s", t.TempDir(), c.sections)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		code, _, said := weedd("config", "check", path)
		if code != 0 || !strings.Contains(said, c.want) || strings.Contains(said, open) != (c.want == open) {
			t.Errorf("exit code %d and %q for\n%s", code, said, text)
		}
	}
}
