package cli

import (
	"context"
	"slices"
	"strings"
	"testing"

	"weedd/daemon"
	"weedd/daemon/cli/command"
	"weedd/daemon/config"
)

// typed runs a SeaweedFS command line, with a daemon that is ready at once and exits.
func typed(t *testing.T, args ...string) (cfg *config.Config, stdout, stderr string, err error) {
	t.Helper()
	cmd := newWeedCommand(func(_ context.Context, c config.Config, o daemon.Options, opened func() error) error {
		cfg = &c
		if err := opened(); err != nil {
			return err
		}
		o.Ready()
		return nil
	})
	var out, said strings.Builder
	cmd.SetArgs(args)
	cmd.SetOut(&out)
	cmd.SetErr(&said)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	err = cmd.Execute()
	return cfg, out.String(), said.String(), err
}

func TestCommandsOfSeaweedFSRunTheDaemon(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	line := []string{"-v=0", "server", "-dir=" + dir, "-master.port=19333", "-volume.port", "18080", "-pulseSeconds=5"}
	cfg, _, log, err := typed(t, line...)
	if err != nil || cfg == nil || cfg.Master.HTTP.Port != 19333 || cfg.Volume.HTTP.Port != 18080 {
		t.Fatalf("%v; %+v\n%s", err, cfg, log)
	}
	for _, want := range []string{"-pulseSeconds has no effect", "at 127.0.0.1", "page=http://localhost:19333/"} {
		if strings.Count(log, want) != 1 {
			t.Errorf("%q is not once in:\n%s", want, log)
		}
	}

	again, file, _, err := typed(t, append(line, "--toml")...)
	if err != nil || again != nil {
		t.Fatalf("--toml: %v; started: %+v", err, again)
	}
	same, err := config.Loader{}.Parse("printed", []byte(file))
	if err != nil {
		t.Fatalf("%v\n%s", err, file)
	}
	if live, restart := config.Diff(*cfg, same.Config); live != nil || restart != nil {
		t.Errorf("the file that is printed differs in %v %v:\n%s", live, restart, file)
	}
}

func TestFaultsOfCommandsOfSeaweedFSAreToldByFlag(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		"-dri: ":                                 {"volume", "-dri=/a"},
		"-volume.port: ":                         {"server", "-volume.port=9333"},
		"-ip: ":                                  {"volume", "-ip=0.0.0.0"},
		"commands are server, master and volume": {"help", "nothing"},
	} {
		cfg, _, _, err := typed(t, append(args, "-dir="+t.TempDir())...)
		if cfg != nil || command.ExitCode(err) != command.ExitUsage || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q; started: %+v", args, err, want, cfg)
		}
	}
}

func TestTheNameWeedLeadsToAllCommands(t *testing.T) {
	t.Parallel()
	if args := argsForProgram("/usr/local/bin/weed", []string{"server"}); !slices.Equal(args, []string{"weed", "server"}) {
		t.Errorf("called as weed: %q", args)
	}
	if args := argsForProgram("./weedd", []string{"run"}); !slices.Equal(args, []string{"run"}) {
		t.Errorf("called as weedd: %q", args)
	}
	for line, want := range map[string]string{
		"weed":                "ln -s weedd weed",
		"weed help":           "ln -s weedd weed",
		"weed --help":         "ln -s weedd weed",
		"weed server -h":      "Usage: weed server",
		"weed help master":    "Usage: weed master",
		"weed config default": "cluster_key = ",
	} {
		if code, stdout, stderr := weedd(strings.Fields(line)...); code != 0 || !strings.Contains(stdout, want) {
			t.Errorf("%s: exit code %d, %q is missing in:\n%s%s", line, code, want, stdout, stderr)
		}
	}
	if code, _, stderr := weedd("weed", "statsu"); code != command.ExitUsage || !strings.Contains(stderr, "status") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

func TestAServiceGetsItsDirectoriesAndNoKeyWhereThereIsNone(t *testing.T) {
	t.Parallel()
	cfg := config.Default()
	cfg.Data = "/srv/a/weedd-volume"
	cfg.Volume.Disks = []config.Disk{{Path: "/srv/a"}, {Path: "/srv/my 100%"}}
	steps := serviceInstructions(cfg, "volume")
	for _, want := range []string{"chown -R weedd:weedd /srv/a '/srv/my 100%'\n", `'ReadWritePaths="-/srv/my 100%%"'`, "'LoadCredential='", "enable --now weedd@volume-8080\n"} {
		if !strings.Contains(steps, want) {
			t.Errorf("%s is missing in:%s", want, steps)
		}
	}
	cfg.ClusterKey = "/srv/a/cluster.key"
	if steps := serviceInstructions(cfg, "volume"); strings.Contains(steps, "LoadCredential") || !strings.Contains(steps, "install -m 600 /srv/a/cluster.key /etc/weedd/cluster.key\n") {
		t.Errorf("with a key:%s", steps)
	}
	cfg.Data = "/srv/b\n[limits]"
	if steps := serviceInstructions(cfg, "volume"); strings.Contains(steps, "\n[") {
		t.Errorf("a name became a section:%s", steps)
	}
	cfg.Data = "/home/me/data"
	if steps := serviceInstructions(cfg, "volume"); !strings.Contains(steps, "cannot access /home") || strings.Contains(steps, "systemctl") {
		t.Errorf("below /home:%s", steps)
	}
}
