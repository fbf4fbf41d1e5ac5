package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestConfigCheckWarnsOfAnAuditLogThatCannotBeWritten(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	err := errors.Join(os.Mkdir(in("data"), 0o700), os.Mkdir(in("closed"), 0o555),
		os.WriteFile(in("data/old"), nil, 0o600), os.WriteFile(in("data/frozen"), nil, 0o444))
	if err != nil {
		t.Fatal(err)
	}
	denied := "permission denied"
	if os.Geteuid() == 0 { // as with sudo, for a daemon that has its own user
		denied = "deny that to user"
		if err := errors.Join(os.Chown(in("data"), 4711, 4711), os.Chown(in("data/old"), 4711, 4711)); err != nil {
			t.Skipf("no other users here: %v", err)
		}
	}
	for log, want := range map[string]string{
		"data/new": "", "data/old": "",
		"data/frozen": denied, "closed/new": denied,
		"missing/new": "missing does not exist", "data": "is not a regular file", "data/old/new": "not a directory",
	} {
		text := fmt.Sprintf("data = %q\naddress = \"127.0.0.1\"\nroles = [\"master\"]\n[master]\nexpect = 1\n[s3]\naudit_log = %q\n", in("data"), in(log))
		if err := os.WriteFile(in("weedd.toml"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		code, _, stderr := weedd("config", "check", in("weedd.toml"))
		if code != 0 || strings.Contains(stderr, "s3.audit_log cannot be written") != (want != "") || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit code %d, %q; want %q", log, code, stderr, want)
		}
	}
	if _, err := os.Stat(in("data/new")); err == nil {
		t.Error("the check has created the log")
	}
	if os.Geteuid() == 0 {
		return
	}
	if err := os.Chmod(in("data"), 0o500); err != nil { // as for a user who is not the daemon's
		t.Fatal(err)
	}
	defer os.Chmod(in("data"), 0o700)
	if _, _, stderr := weedd("config", "check", in("weedd.toml")); !strings.Contains(stderr, "not checked: whether s3.audit_log") {
		t.Errorf("another user gets %q", stderr)
	}
}

func TestConfigCheckSendsAHostWithDisksToDiskAdd(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "weedd.toml")
	text := fmt.Sprintf("data = %q\ndisks = [\"/d{1...3}\"]\naddress = \"127.0.0.1\"\nroles = [\"master\", \"volume\"]\n[master]\n[[volume.disks]]\npath = \"/new\"\n[volume]\n", dir)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, _, stderr := weedd("config", "check", path); code != 0 || !strings.Contains(stderr, "weedd disk add") || strings.Contains(stderr, "conversion") {
		t.Errorf("exit code %d\n%s", code, stderr)
	}
	if err := os.WriteFile(filepath.Join(dir, "node-id"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, stderr := weedd("config", "check", path); !strings.Contains(stderr, "unless a conversion has yet to finish, volume.disks") {
		t.Errorf("beside an old node:\n%s", stderr)
	}
}
