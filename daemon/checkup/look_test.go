package checkup

import (
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestADirectoryIsLookedAtAndLeftAsItWas(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "[a] *")
	for _, file := range []string{"mark", "1.dat", "2.dat", "1.idx", ".weedd-doctor-left"} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, file), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	d := LookAt(dir, "mark")
	if d.Err != "" || d.Above != "" || !d.Marker || d.Volumes != 2 || d.ReadOnly || d.Denied || len(d.Syncs) == 0 || !slices.IsSorted(d.Syncs) ||
		d.All == 0 || d.Device == 0 || d.Lock != "" || !strings.HasPrefix(dir, d.Mount) || d.Kind == "" || len(d.Options) == 0 {
		t.Errorf("%+v", d)
	}
	names, err := os.ReadDir(dir)
	if err != nil || len(names) != 4 {
		t.Errorf("%v is there now: %v", names, err)
	}
	if d := LookAt(filepath.Join(dir, "not", "yet"), "mark"); d.Above != dir || d.Err != "" || d.Marker || d.Volumes != 0 || len(d.Syncs) == 0 {
		t.Errorf("a directory that will be made: %+v", d)
	}
	if d := LookAt(filepath.Join(dir, "1.dat", "x"), "mark"); d.Err == "" {
		t.Errorf("a file in place of a directory: %+v", d)
	}
}

func TestMountOfAPath(t *testing.T) {
	t.Parallel()
	const mounts = `22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw,errors=remount-ro
30 22 8:17 / /srv/my\040disk rw,noatime - xfs /dev/sdb1 rw,nobarrier
31 22 0:40 / /srv rw - tmpfs none rw
32 22 8:33 /sub /srv ro master:1 propagate_from:2 - btrfs /dev/sdc1 rw
`
	for path, want := range map[string][3]string{
		"/var/lib/weedd": {"/", "ext4", "rw relatime rw errors=remount-ro"},
		"/srv/my disk/a": {"/srv/my disk", "xfs", "rw noatime rw nobarrier"},
		"/srv/my disks":  {"/srv", "btrfs", "ro rw"}, // a later mount covers the earlier one
		"/srv":           {"/srv", "btrfs", "ro rw"},
		"/srv2":          {"/", "ext4", "rw relatime rw errors=remount-ro"},
	} {
		point, kind, options := mountOf(mounts, path)
		if got := [3]string{point, kind, strings.Join(options, " ")}; got != want {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
}

func TestRulesThatMayRefuse(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/rules.json") // output of nft --json list ruleset
	if err != nil {
		t.Fatal(err)
	}
	want := Firewall{Role: true, Chains: []Chain{{"ip", "filter", "INPUT", false}, {"inet", "strict", "in", false}}}
	if got := readRules(text); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := readRules([]byte(`{"nftables":[{"table":{"family":"inet","name":"firewalld"}}]}`)); !got.Firewalld {
		t.Errorf("firewalld: %+v", got)
	}
	if got := readRules([]byte("Operation not permitted")); got.refuses() {
		t.Errorf("nothing could be seen: %+v", got)
	}
}

func TestUnitsOfConfigurations(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{"/etc/weedd/weedd.toml": "weedd", "/etc/weedd/a.toml": "weedd@a", "/etc/weedd/a": "", "/home/me/weedd.toml": ""} {
		if got, _ := unitOf(file); got != want {
			t.Errorf("%s: %q, want %q", file, got, want)
		}
	}
	const show = "NRestarts=4\nLimitNOFILE=524288\nLoadState=loaded\nActiveState=active\nUnitFileState=enabled\n"
	if got, want := readUnit("weedd", []byte(show)), (Unit{"weedd", true, "active", 4, 524288}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := readUnit("weedd", []byte("LoadState=not-found\nActiveState=inactive\n")); got != (Unit{}) {
		t.Errorf("a unit that is not there: %+v", got)
	}
}

func TestWhoHasAPort(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if got := WhoHas(l.Addr().(*net.TCPAddr).Port); !strings.HasPrefix(got, "checkup.test") {
		t.Errorf("this test has it, not %q", got)
	}
}
