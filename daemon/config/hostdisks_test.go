package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func withDisks(top, master string) (Loaded, error) {
	return onHost().Parse("weedd.toml", []byte("address = \"127.0.0.1\"\nroles = [\"master\", \"volume\"]\n"+top+"\n[volume]\n[master]\n"+master))
}

func TestThePathsOfDisks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, name := range []string{"disk1", "disk2", "disk10", "backup", "lost+found"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "disks.txt"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for list, want := range map[string]string{
		`["/a", "/b/", "/c,d", "/a"]`: "/a /b /c,d",
		`"/d{1...3}"`:                 "/d1 /d2 /d3",
		`["/d{9..11}/weedd"]`:         "/d9/weedd /d10/weedd /d11/weedd",
		`["/d{08...10}"]`:             "/d08 /d09 /d10",
		`["DIR/disk*"]`:               "DIR/disk1 DIR/disk10 DIR/disk2",
		`["DIR/*"]`:                   "DIR/backup DIR/disk1 DIR/disk10 DIR/disk2",
	} {
		cfg, err := withDisks("disks = "+strings.ReplaceAll(list, "DIR", dir), "")
		paths, _ := cfg.DiskPaths()
		if got := strings.ReplaceAll(strings.Join(paths, " "), dir, "DIR"); err != nil || got != want {
			t.Errorf("%s: %s, %v; want %s", list, got, err, want)
		}
	}
}

func TestAHostWithDisksHasSafeDefaults(t *testing.T) {
	t.Parallel()
	const disks = `disks = ["/d{1...3}"]`
	cfg, err := withDisks(disks, "")
	if m := cfg.Master; err != nil || m.DefaultReplication.Copies() != 2 || !m.RequireTwoCopies || m.CodeAfter != time.Hour {
		t.Errorf("%+v, %v", m, err)
	}
	cfg, err = withDisks(disks, "default_replication = \"010\"\nrequire_two_copies = false\ncode_after = \"0s\"")
	if m := cfg.Master; err != nil || m.DefaultReplication != 10 || m.RequireTwoCopies || m.CodeAfter != 0 {
		t.Errorf("the operator's values: %+v, %v", m, err)
	}
	cfg, err = withDisks("", "")
	if err != nil || cfg.Master.RequireTwoCopies || cfg.Master.CodeAfter != 0 {
		t.Errorf("without disks: %+v, %v", cfg.Master, err)
	}
}

func TestWhatDoesNotFitDisksIsRefused(t *testing.T) {
	t.Parallel()
	const disks = `disks = ["/d{1...3}"]`
	for _, c := range []struct{ top, master, want string }{
		{`disks = ["/a", "/b", "/b/"]`, "", "ZFS or mdraid"},
		{`disks = ["/a", "", "/c"]`, "", "an empty path"},
		{`disks = ["/d{1...33}"]`, "", "more than 32"},
		{`disks = ["/d{4...1}"]`, "", "names no disk"},
		{`disks = ["/d{a...d}"]`, "", "is not understood"},
		{`disks = ["/d*/weedd"]`, "", "a star at the end"},
		{disks + "\ndisk_ports = 65500", "", "leaves no room"},
		{disks, "http = 9410", "among those of the disks"},
		{disks, "grpc = 19333", "no gRPC"},
		{disks, `default_replication = "000"`, "single copy"},
	} {
		if _, err := withDisks(c.top, c.master); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
