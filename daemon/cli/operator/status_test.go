package operator

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/cli/clitest"
	"weedd/daemon/cli/command"
	"weedd/daemon/client/clienttest"
	"weedd/volume"
)

func TestStatusShowsTheClusterAndExitsByIt(t *testing.T) {
	t.Parallel()
	fake := clienttest.Start(t, 2, 1, nil)
	view := clitest.SampleView(fake.Addrs()[0])
	view.Repair = cluster.ViewWork{Copies: 3, Bytes: 3 << 30, Rate: 64 << 20, Seconds: 48}
	view.RepairWaits = cluster.ViewWait{Copies: 2, Seconds: 590}
	view.Drains = []cluster.ViewDrain{{Node: "n2", Work: cluster.ViewWork{Copies: 1, Bytes: 2048, Seconds: -1}}}
	fake.SetView(view)
	masters := strings.Join(fake.Addrs(), ",")
	out, _, err := clitest.RunCommand(t, newStatusCommand(), "-m", masters)
	if command.ExitCode(err) != 0 {
		t.Fatalf("a warning makes it fail: %v", err)
	}
	for _, part := range []string{"degraded, 1 warning", fake.Addrs()[0] + " (node n1)", "2 of 2 alive", "1 of 2 ready",
		"host-a:8080", "3 of 8", "1.0 GiB of 4.0 GiB", "away", "pics", "001", "1 of 2", "9", "2.0 KiB", "3 copies to make or to catch up, 3.0 GiB at 64.0 MiB/s, about 48s; 2 copies are on servers that are down; repair waits 9m50s", "host-b:8080: 1 volume to move, 2.0 KiB\n", "warn   volume 7: 1 of 2 copies available"} {
		if !strings.Contains(out, part) {
			t.Errorf("status does not show %q:\n%s", part, out)
		}
	}
	if out, _, _ := clitest.RunCommand(t, newStatusCommand(), "-m", masters, "--volumes"); !strings.Contains(out, "primary") || !strings.Contains(out, "no report") {
		t.Errorf("no volumes in\n%s", out)
	}
	if strings.Contains(out, "last backup") {
		t.Errorf("a leader that says nothing of backups seems to have none:\n%s", out)
	}
	view.Backup = &cluster.ViewBackup{Last: time.Date(2026, 3, 1, 2, 0, 0, 0, time.UTC), AgeSeconds: 5 * 3600}
	fake.SetView(view)
	if out, _, _ := clitest.RunCommand(t, newStatusCommand(), "-m", masters); !strings.Contains(out, "  2026-03-01 02:00 UTC, 5 h ago\n") {
		t.Errorf("no backup in\n%s", out)
	}
	many := view
	for i := range 4 {
		many.Problems = append(many.Problems, cluster.ViewProblem{Severity: cluster.SeverityWarn, What: fmt.Sprintf("disk %d is full", i), Command: "df -h", On: "host-b"})
	}
	fake.SetView(many)
	for flag, want := range map[string]string{"--problems=false": "warn   4 like this one: disk 0 is full\n         → on host-b: df -h\n  weedd status --problems", "--problems": "warn   disk 0 is full\n         → on host-b: df -h\n  warn   disk 1 is full\n"} {
		if out, _, _ := clitest.RunCommand(t, newStatusCommand(), "-m", masters, flag); !strings.Contains(out, want) {
			t.Errorf("%s: no %q in\n%s", flag, want, out)
		}
	}
	view.Problems = append(view.Problems, cluster.ViewProblem{Severity: cluster.SeverityError, What: "disk gone"})
	fake.SetView(view)
	out, _, err = clitest.RunCommand(t, newStatusCommand(), "-m", masters+",127.0.0.1:1", "--json")
	var got cluster.View
	if jsonErr := json.Unmarshal([]byte(out), &got); jsonErr != nil || command.ExitCode(err) != command.ExitProblems {
		t.Errorf("exit code %d (%v), %v", command.ExitCode(err), err, jsonErr)
	}
	if len(got.Problems) != 3 || got.Problems[0].What != "disk gone" || !strings.Contains(got.Problems[2].What, "master 127.0.0.1:1 does not answer") {
		t.Errorf("problems %+v", got.Problems)
	}
	if _, _, err := clitest.RunCommand(t, newStatusCommand(), "-m", "127.0.0.1:1", "--timeout", "100ms"); command.ExitCode(err) != command.ExitUnreachable ||
		!strings.Contains(err.Error(), "no node is running at 127.0.0.1:1") || strings.Contains(err.Error(), `"weedd run"`) { // without a file, that starts another store
		t.Errorf("exit code %d: %v", command.ExitCode(err), err)
	}
}

// A newly elected leader knows all decisions, but has no reports yet.
func TestStatusDoesNotCallZeroWhatIsNotKnownYet(t *testing.T) {
	t.Parallel()
	v := clitest.SampleView("m:1")
	v.Problems = []cluster.ViewProblem{{Severity: cluster.SeverityWarn, What: "volume server n2 has not reported yet"}}
	v.Nodes[1].Alive = true
	show := func(want ...string) {
		t.Helper()
		v.Judge()
		var out strings.Builder
		out.WriteString(viewText(v, viewOptions{}))
		for _, part := range append(want, "not known yet: the new leader is waiting for reports", "host-b:8080    n2    -/-    not heard yet  -") {
			if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), strings.Join(strings.Fields(part), " ")) {
				t.Errorf("status does not say %q:\n%s", part, out.String())
			}
		}
	}
	show("1 of 2 ready, 1 not heard yet", "files 9, 2.0 KiB", "repair not known yet")
	v.Volumes = append(v.Volumes, v.Volumes[0])
	v.Volumes[1].Copies = []cluster.ViewCopy{{Node: "n2", InSync: true}}
	show("files 9 or more, 2.0 KiB or more")
	v.Volumes = v.Volumes[1:]
	v.Nodes[0] = v.Nodes[1]
	show("0 of 2 ready, 2 not heard yet", "files not known yet", "0 of 2, 1 not heard yet 1 not known yet")
	show("0 of 2 copies available, 1 not heard yet")
}

func TestStatusOfAWholeClusterLacksNothing(t *testing.T) {
	t.Parallel()
	fake := clienttest.Start(t, 2, 1, nil)
	masters := strings.Join(fake.Addrs(), ",")
	whole := func() cluster.View {
		v := clitest.SampleView(fake.Addrs()[0])
		v.Nodes[1].Alive, v.Nodes[1].Ready, v.Nodes[1].LastReportMS, v.Problems = true, true, 0, nil
		v.Volumes[0].Copies[1].InSync = true
		v.Volumes[0].Copies[1].Report = &volume.CopyReport{Volume: 7, State: volume.CopyHealthy}
		return v
	}
	waitingWith := func(other cluster.NamesMember) func(*cluster.View) {
		members := []cluster.NamesMember{{ID: "m1", Alive: true, S3: "a:9000"}, other}
		return func(v *cluster.View) {
			v.S3 = &cluster.ViewS3{Phase: cluster.NamesWaiting, Members: members}
		}
	}
	cases := []struct {
		name, masters, want string
		spoil               func(*cluster.View)
	}{
		{"nothing is missing", masters, "", func(*cluster.View) {}},
		{"a copy joins", masters, "volume 7 has 1 of 2 copies available", func(v *cluster.View) { v.Volumes[0].Copies[1].InSync = false }},
		{"nothing was heard of a copy", masters, "volume 7 has 1 of 2 copies available", func(v *cluster.View) { v.Volumes[0].Copies[1].Report = nil }},
		{"a copy is bad", masters, "volume 7 has 1 of 2 copies available", func(v *cluster.View) { v.Volumes[0].Copies[1].Report.State = volume.CopyFailed }},
		{"a volume server is not ready", masters, "volume server host-b:8080 is not ready", func(v *cluster.View) { v.Nodes[1].Ready = false }},
		{"a master has no vote", masters, "has no vote yet", func(v *cluster.View) { v.Masters[1].Voter = false }},
		{"a master has just joined", masters, "does not have the metadata of S3 yet", func(v *cluster.View) {
			first := cluster.NamesMember{ID: v.Masters[0].ID, Alive: true, Voter: true, Current: true}
			v.S3 = &cluster.ViewS3{}
			v.S3.Phase, v.S3.Leader, v.S3.Members = cluster.NamesOpen, first.ID, []cluster.NamesMember{first}
		}},
		{"a volume is about to be adopted", masters, "1 SeaweedFS volume not adopted yet", func(v *cluster.View) { v.Adopting = []volume.ID{9} }},
		{"a copy is left over", masters, "/d/7.dat on host-b:8080 is a leftover copy of volume 7", func(v *cluster.View) {
			v.LeftOvers = []cluster.ViewLeftOver{{Volume: 7, Node: "n2", Path: "/d/7.dat", Why: "old"}}
		}},
		{"S3 is about to begin", masters, "S3 is not served", waitingWith(cluster.NamesMember{ID: "m2", Alive: true, S3: "b:9000"})},
		{"a master was not met yet", masters, "S3 is not served", waitingWith(cluster.NamesMember{ID: "m2"})},
		{"a master lacks [s3]", masters, "", waitingWith(cluster.NamesMember{ID: "m2", Alive: true})},
		{"a master has a release without S3", masters, "", waitingWith(cluster.NamesMember{ID: "m2", Error: "it does not answer"})},
		{"a master does not answer", masters + ",127.0.0.1:1", "127.0.0.1:1 does not answer", func(*cluster.View) {}},
	}
	for _, c := range cases {
		v := whole()
		c.spoil(&v)
		fake.SetView(v)
		if _, _, err := clitest.RunCommand(t, newStatusCommand(), "-m", c.masters); command.ExitCode(err) != 0 {
			t.Errorf("%s: not healthy without --whole: %v", c.name, err)
		}
		out, _, err := clitest.RunCommand(t, newStatusCommand(), "-m", c.masters, "--whole")
		if code := command.ExitCode(err); (code == command.ExitProblems) != (c.want != "") || !strings.Contains(out, c.want) {
			t.Errorf("%s: exit code %d (%v):\n%s", c.name, code, err, out)
		}
	}

	v := whole()
	v.Nodes[1].Ready = false
	fake.SetView(v)
	time.AfterFunc(statusInterval/2, func() { fake.SetView(whole()) })
	if out, _, err := clitest.RunCommand(t, newStatusCommand(), "-m", masters, "--whole", "--wait", "1m"); err != nil || strings.Contains(out, "not whole") {
		t.Errorf("did not wait: %v\n%s", err, out)
	}

	v = whole()
	v.Problems = []cluster.ViewProblem{{Severity: cluster.SeverityWarn, Headline: cluster.NotKnownYet}}
	fake.SetView(v)
	time.AfterFunc(statusInterval/2, func() { fake.SetView(whole()) })
	if out, _, err := clitest.RunCommand(t, newStatusCommand(), "-m", masters, "--wait", "1m"); err != nil || strings.Contains(out, cluster.NotKnownYet) {
		t.Errorf("did not wait until the health is known: %v\n%s", err, out)
	}
}
