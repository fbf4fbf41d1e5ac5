package operator

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/cli/clitest"
	"weedd/daemon/cli/command"
	"weedd/volume"
)

func TestDrainTellsHowFarItIs(t *testing.T) {
	t.Parallel()
	m := clitest.StartMaster(t)
	d := cluster.ViewDrain{Node: "n1", Dir: "/mnt/a", Work: cluster.ViewWork{Copies: 3, Bytes: 5 << 20, Seconds: 90}, Stuck: 1, Why: "volume 7: none", Foreign: 2}
	m.Respond(200, cluster.Outcome{Drain: &d})
	out, _, err := clitest.RunCommand(t, newDrainCommand(), "-m", m.Addr, "host:8080", "/mnt/a")
	if want := "/mnt/a of node n1: 3 volumes to move, 5.0 MiB, about 1m30s; 1 of them cannot be moved (volume 7: none); 2 SeaweedFS volumes are not moved\n"; out != want || err != nil {
		t.Errorf("%q, want %q (%v)", out, want, err)
	}
	if op := m.LastOperation().Drain; op == nil || *op != (cluster.Drain{Node: "host:8080", Dir: "/mnt/a"}) {
		t.Errorf("asked for %+v", op)
	}
	done := d
	done.Work, done.Done, done.Stuck, done.Foreign = cluster.ViewWork{}, true, 0, 0
	m.SetViews([]cluster.View{{}, {Drains: []cluster.ViewDrain{d}}, {Drains: []cluster.ViewDrain{done}}})
	if out, _, err := clitest.RunCommand(t, newDrainCommand(), "-m", m.Addr, "--wait", "host:8080", "/mnt/a"); out != "/mnt/a of node n1: nothing is left there\n" || err != nil {
		t.Errorf("%q, %v", out, err)
	}
	m.SetViews([]cluster.View{{Drains: []cluster.ViewDrain{d}}, {}})
	if _, _, err := clitest.RunCommand(t, newDrainCommand(), "-m", m.Addr, "--wait", "host:8080"); command.ExitCode(err) != 1 || !strings.Contains(err.Error(), "undone") {
		t.Errorf("undone while it was waited for: %v", err)
	}
	m.Respond(200, cluster.Outcome{})
	if out, _, err := clitest.RunCommand(t, newDrainCommand(), "-m", m.Addr, "--undo", "host:8080"); out != "host:8080 accepts copies again\n" || err != nil || !m.LastOperation().Drain.Undo {
		t.Errorf("%q, %v", out, err)
	}
}

func TestRefusedOperationsExitWith1AndUnansweredOnesWith2(t *testing.T) {
	t.Parallel()
	m := clitest.StartMaster(t)
	m.Respond(401, map[string]string{"error": "ask on the host of a master"})
	for _, args := range [][]string{{"drain", "x"}, {"repair"}, {"explain", "7"}, {"promote", "7", "x"}, {"forget", "7"}, {"readonly", "7"}, {"code", "7"}, {"replication", "x"}, {"master", "remove", "x"}} {
		run := func(more ...string) error {
			_, _, err := clitest.RunCommand(t, clitest.Root(Commands()), append(args, more...)...)
			return err
		}
		if err := run("-m", m.Addr); command.ExitCode(err) != 1 || err.Error() != "ask on the host of a master" {
			t.Errorf("%v: exit code %d: %v", args, command.ExitCode(err), err)
		}
		if err := run("-m", "127.0.0.1:1", "--timeout", "100ms"); command.ExitCode(err) != command.ExitUnreachable {
			t.Errorf("%v without a master: exit code %d: %v", args, command.ExitCode(err), err)
		}
	}
	if _, _, err := clitest.RunCommand(t, newExplainCommand(), "seven"); command.ExitCode(err) != command.ExitUsage {
		t.Errorf("exit code %d: %v", command.ExitCode(err), err)
	}
}

func TestExplainAndRepairPrintWhatIsDoneAndWhy(t *testing.T) {
	t.Parallel()
	m := clitest.StartMaster(t)
	e := volume.Entry{Volume: 7, Spec: volume.Spec{Collection: "pics", Placement: 1}, State: volume.StateOpen, Epoch: 4, Primary: "a",
		InSync: []volume.Holder{{Node: "a", Copy: 1}, {Node: "b", Copy: 2}}}
	next := e
	next.Joining = []volume.Holder{{Node: "c"}}
	x := cluster.Explanation{Entry: e, Next: &next, Why: "node b is gone", Copies: []cluster.ExplainedCopy{{Holder: e.InSync[0], Role: "primary", State: "well"}, {Holder: e.InSync[1], Role: "in sync", State: "away"}}}
	still := cluster.Explanation{Entry: volume.Entry{Volume: 8}, Waits: []string{"node c is away"}}
	m.Respond(200, cluster.Outcome{Volumes: []cluster.Explanation{x}, Names: cluster.Names{"a": "a:8080", "c": "c:8080"}})
	out, _, err := clitest.RunCommand(t, newExplainCommand(), "-m", m.Addr, "7,01637037d6")
	for _, part := range []string{"volume 7 of collection pics, replication 001, is open at epoch 4", "node b  in sync  copy 0000000000000002  away",
		"next: node b is gone", "open on a:8080 (primary), node b  →  open on a:8080 (primary), node b, c:8080 (joining)"} {
		if !strings.Contains(out, part) {
			t.Errorf("explain does not say %q:\n%s", part, out)
		}
	}
	if op := m.LastOperation().Explain; err != nil || op == nil || *op != 7 {
		t.Errorf("asked for %v: %v", op, err)
	}
	m.Respond(200, cluster.Outcome{Volumes: []cluster.Explanation{x, still}, More: 5})
	out, _, err = clitest.RunCommand(t, newRepairCommand(), "-m", m.Addr, "--dry-run")
	for _, part := range []string{"volume 7: node b is gone", "node c (joining)", "volume 8 is waiting: node c is away", "and 5 more volumes"} {
		if !strings.Contains(out, part) {
			t.Errorf("repair does not say %q:\n%s", part, out)
		}
	}
	if op := m.LastOperation().Repair; err != nil || op == nil || !op.DryRun {
		t.Errorf("asked for %v: %v", op, err)
	}
	out, _, err = clitest.RunCommand(t, newRepairCommand(), "-m", m.Addr, "--json")
	var got cluster.Outcome
	if jsonErr := json.Unmarshal([]byte(out), &got); jsonErr != nil || err != nil || len(got.Volumes) != 2 || m.LastOperation().Repair.DryRun {
		t.Errorf("%s: %v, %v", out, jsonErr, err)
	}
	m.Respond(200, cluster.Outcome{})
	if out, _, _ := clitest.RunCommand(t, newRepairCommand(), "-m", m.Addr); out != "no volume needs repair\n" {
		t.Errorf("%q", out)
	}
}

func TestReadOnlySaysWhenAHostDoesNotKnowYet(t *testing.T) {
	t.Parallel()
	m := clitest.StartMaster(t)
	x := cluster.Explanation{Entry: volume.Entry{Volume: 7, State: volume.StateReadOnly}}
	late := cluster.Explanation{Entry: volume.Entry{Volume: 12, State: volume.StateReadOnly}, Waits: []string{"node a has not said yet that it knows"}}
	m.Respond(200, cluster.Outcome{Volumes: []cluster.Explanation{x}})
	out, _, err := clitest.RunCommand(t, newReadOnlyCommand(), "-m", m.Addr, "7")
	if op := m.LastOperation().ReadOnly; out != "volume 7 is readonly\n" || err != nil || op == nil || !slices.Equal(op.Volumes, []volume.ID{7}) || op.Undo {
		t.Errorf("%q (%v), asked for %+v", out, err, op)
	}
	m.Respond(200, cluster.Outcome{Volumes: []cluster.Explanation{x, late}})
	out, _, err = clitest.RunCommand(t, newReadOnlyCommand(), "-m", m.Addr, "--undo", "7", "12")
	if !strings.HasSuffix(out, "volume 12 is readonly; node a has not said yet that it knows\n") || command.ExitCode(err) != 1 || !m.LastOperation().ReadOnly.Undo {
		t.Errorf("%q (%v), asked for %+v", out, err, m.LastOperation().ReadOnly)
	}
	if _, _, err := clitest.RunCommand(t, clitest.Root(Commands()), "readonly", "-m", m.Addr, "x"); command.ExitCode(err) != command.ExitUsage {
		t.Errorf("exit code %d: %v", command.ExitCode(err), err)
	}
}

// The command lists what will be given up before it does so.
func TestForgetTellsBeforeItDoes(t *testing.T) {
	t.Parallel()
	m := clitest.StartMaster(t)
	m.Respond(200, cluster.Outcome{Volumes: []cluster.Explanation{{Entry: volume.Entry{Volume: 7}, Delete: true, Why: "all is given up"}}})
	out, _, err := clitest.RunCommand(t, newForgetCommand(), "-m", m.Addr, "7", "12")
	if want := "volume 7: delete: all is given up\n"; out != want || command.ExitCode(err) != command.ExitUsage || !strings.Contains(err.Error(), "--yes") {
		t.Errorf("%q, want %q (%v)", out, want, err)
	}
	if f := m.LastOperation().Forget; f == nil || !slices.Equal(f.Volumes, []volume.ID{7, 12}) || !f.DryRun {
		t.Errorf("asked for %+v", f)
	}
	if _, _, err := clitest.RunCommand(t, newForgetCommand(), "-m", m.Addr, "7", "--yes"); err != nil || m.LastOperation().Forget.DryRun {
		t.Errorf("with --yes: %+v, %v", m.LastOperation().Forget, err)
	}
	for _, args := range [][]string{{"7", "x"}, {"7,01637037d6"}} {
		if _, _, err := clitest.RunCommand(t, clitest.Root(Commands()), append([]string{"forget", "-m", m.Addr}, args...)...); command.ExitCode(err) != command.ExitUsage {
			t.Errorf("%q: exit code %d: %v", args, command.ExitCode(err), err)
		}
	}
}

// The command lists what will be given up before it does so.
func TestPromoteTellsBeforeItDoes(t *testing.T) {
	t.Parallel()
	m := clitest.StartMaster(t)
	was := volume.Entry{Volume: 7, State: volume.StateOpen, Primary: "a", InSync: []volume.Holder{{Node: "a", Copy: 1}}}
	next := was
	next.Primary, next.InSync = "b", []volume.Holder{{Node: "b", Copy: 2}}
	m.Respond(200, cluster.Outcome{Volumes: []cluster.Explanation{{Entry: was, Next: &next, Why: "files are lost"}}, Names: cluster.Names{"a": "a:8080", "b": "b:8080"}})
	out, _, err := clitest.RunCommand(t, newPromoteCommand(), "-m", m.Addr, "7", "b:8080")
	if want := "volume 7: files are lost\n  open on a:8080 (primary)  →  open on b:8080 (primary)\n"; out != want || command.ExitCode(err) != command.ExitUsage || !strings.Contains(err.Error(), "--yes") {
		t.Errorf("%q, want %q (%v)", out, want, err)
	}
	if op := m.LastOperation().Promote; op == nil || *op != (cluster.Promote{Volume: 7, Node: "b:8080", DryRun: true}) {
		t.Errorf("asked for %+v", op)
	}
	if _, _, err := clitest.RunCommand(t, newPromoteCommand(), "-m", m.Addr, "7", "b:8080", "--yes"); err != nil || m.LastOperation().Promote.DryRun {
		t.Errorf("with --yes: %+v, %v", m.LastOperation().Promote, err)
	}
}
