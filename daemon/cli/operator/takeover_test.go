package operator

import (
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/cli/clitest"
	"weedd/daemon/cli/command"
)

func TestTakeoverAsksFirst(t *testing.T) {
	t.Parallel()
	found := cluster.TakenOver{Done: true, Servers: []string{"10.0.0.1:8080"}, Volumes: 2}
	missing := cluster.TakenOver{Servers: found.Servers, Waits: []string{"volume 7: 1 of 2 copies were found"}}
	for name, tt := range map[string]struct {
		found  cluster.TakenOver
		args   []string
		typed  string
		exit   int
		acts   bool
		prints string
	}{
		"no answer":         {found, nil, "", command.ExitUsage, false, "deleted may return"},
		"no":                {found, nil, "n\n", command.ExitUsage, false, "10.0.0.1:8080"},
		"yes":               {found, nil, "y\n", 0, true, "taken over: 2 volumes"},
		"by flag":           {found, []string{"--yes"}, "", 0, true, "deleted may return"},
		"a dry run":         {found, []string{"--dry-run", "--yes"}, "", 0, false, "2 volumes"},
		"a disk is missing": {missing, []string{"--yes", "--wait", "0"}, "", command.ExitError, false, "missing: volume 7"},
		"nothing is there":  {cluster.TakenOver{}, nil, "", 0, false, "anything to take over"},
	} {
		m, cmd := clitest.StartMaster(t), newTakeoverCommand()
		m.Respond(200, cluster.Outcome{TakeOver: &tt.found})
		cmd.SetIn(strings.NewReader(tt.typed))
		stdout, stderr, err := clitest.RunCommand(t, cmd, append(tt.args, "-m", m.Addr)...)
		if said := stdout + stderr; command.ExitCode(err) != tt.exit || m.LastOperation().TakeOver.DryRun == tt.acts || !strings.Contains(said, tt.prints) || strings.Contains(said, "--yes") {
			t.Errorf("%s: asked %+v, printed %q, %v", name, m.LastOperation().TakeOver, said, err)
		}
	}
}

func TestATakeoverThatMissesDisksNamesThem(t *testing.T) {
	t.Parallel()
	const advised = "weedd takeover --without /mnt/a,/mnt/d"
	m := clitest.StartMaster(t)
	m.Respond(200, cluster.Outcome{TakeOver: &cluster.TakenOver{Servers: []string{"/mnt/b"}, Waits: []string{"/mnt/d is down"}}})
	m.SetViews([]cluster.View{{Problems: []cluster.ViewProblem{{Command: "weedd disk replace /mnt/d"}, {Command: advised}}}})
	if _, _, err := clitest.RunCommand(t, newTakeoverCommand(), "-m", m.Addr, "--wait", "0"); err == nil || !strings.HasSuffix(err.Error(), advised) {
		t.Error(err)
	}
}
