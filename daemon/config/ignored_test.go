package config

import (
	"strings"
	"testing"
)

func TestKeysWithoutEffectAreNamedButNotRefused(t *testing.T) {
	t.Parallel()
	const disks = "disks = [\"/d{1...3}\"]\n"
	for _, c := range []struct{ top, master, want string }{
		{disks, "", ""},
		{disks + `data = "/var/lib/weedd"`, "expect = 1\n[[volume.disks]]\npath = \"/var/lib/weedd/volumes\"", ""}, // as weedd config show prints them
		{disks, "[[volume.disks]]\npath = \"/new\"", "volume.disks"},
		{disks + "data = \"/ssd\"\nname = \"nas\"", "", "data name"},
		{disks + "[internal]\nport = 7001\n[gossip]\nport = 7002", "", "internal.port gossip.port"},
		{disks + "[gossip]\nport = 7002\njoin = [\"127.0.0.2\"]", "", ""},
		{disks, `alone_after = "5s"`, "master.alone_after"},
		{"disks_trial = true\ndisks_survive = 2\ndisk_ports = 7000\ndata = \"/ssd\"", "", "disks_trial disks_survive disk_ports"},
	} {
		cfg, err := withDisks(c.top, c.master)
		var named []string
		for _, note := range cfg.IgnoredNotes() {
			named = append(named, strings.Fields(note)[0])
		}
		if got := strings.Join(named, " "); err != nil || got != c.want {
			t.Errorf("%s\n%s\nnames %q, %v; want %q", c.top, c.master, got, err, c.want)
		}
	}
}

func TestWhatWeeddServerDerivesIsNotCalledIgnored(t *testing.T) {
	t.Parallel()
	cfg := Default()
	cfg.NoFile, cfg.Disks, cfg.Data, cfg.Volume.Disks = true, []string{"/d{1...3}"}, "/d1/weedd-server", []Disk{{Path: "/d1"}}
	if notes := cfg.IgnoredNotes(); len(notes) > 0 {
		t.Errorf("the notes are %q", notes)
	}
}
