package operator

import (
	"encoding/json"
	"testing"

	"weedd/cluster"
	"weedd/daemon/cli/clitest"
)

func TestBalanceTellsHowEvenTheDisksAreAndWhatMoves(t *testing.T) {
	t.Parallel()
	b := cluster.ViewBalance{
		Spread: []cluster.ViewSpread{
			{Nodes: cluster.ViewRange{Least: cluster.ViewFullness{Node: "b", Full: 0.1}, Most: cluster.ViewFullness{Node: "a", Full: 0.954}},
				Disks: cluster.ViewRange{Least: cluster.ViewFullness{Node: "b", Dir: "/b", Full: 0.1}, Most: cluster.ViewFullness{Node: "a", Dir: "/a", Full: 0.954}}},
			{Disk: "ssd", Nodes: cluster.ViewRange{Least: cluster.ViewFullness{Full: 0.004}, Most: cluster.ViewFullness{Full: 0.004}}, Disks: cluster.ViewRange{Most: cluster.ViewFullness{Full: 0.008}}},
		},
		Moves: []cluster.ViewMove{
			{Volume: 12, From: "a", FromDir: "/a", To: "b", ToDir: "/b", Bytes: 1 << 30, UnderWay: true},
			{Volume: 7, From: "a", FromDir: "/a", To: "b", Bytes: 2 << 30, Reason: "there is more room"},
		},
		More: 3, Work: cluster.ViewWork{Copies: 5, Bytes: 8 << 30, Rate: 64 << 20, Seconds: 128}, Rests: "master.balance is off",
	}
	m := clitest.StartMaster(t)
	m.Respond(200, cluster.Outcome{Balance: &b, Names: cluster.Names{"a": "a:8080", "b": "b:8080"}})
	out, _, err := clitest.RunCommand(t, newBalanceCommand(), "-m", m.Addr, "--dry-run")
	const want = `nodes are 10 % to 95 % full; ssd: nodes are 0.4 % full, disks 0 % to 0.8 % full; 5 volumes to move, 8.0 GiB at 64.0 MiB/s, about 2m8s; waiting: master.balance is off
volume 12  1.0 GiB  a:8080 /a  →  b:8080 /b  in progress
volume 7   2.0 GiB  a:8080 /a  →  b:8080     there is more room
and 3 more volumes
`
	if op := m.LastOperation().Balance; out != want || err != nil || op == nil || !op.DryRun {
		t.Errorf("got\n%s\nwant\n%s\n%v, asked for %+v", out, want, err, op)
	}
	out, _, err = clitest.RunCommand(t, newBalanceCommand(), "-m", m.Addr, "--json")
	var got cluster.Outcome
	if jsonErr := json.Unmarshal([]byte(out), &got); jsonErr != nil || err != nil || got.Balance == nil || len(got.Balance.Moves) != 2 || m.LastOperation().Balance.DryRun {
		t.Errorf("%s: %v, %v", out, jsonErr, err)
	}

	even := cluster.ViewBalance{Spread: b.Spread[:1]}
	m.Respond(200, &inTurn{[]cluster.Outcome{{Balance: &b}, {Balance: &even}}})
	out, _, err = clitest.RunCommand(t, newBalanceCommand(), "-m", m.Addr, "--wait")
	if out != "nodes are 10 % to 95 % full; nothing to move\n" || err != nil {
		t.Errorf("%q, %v", out, err)
	}
}

// inTurn holds answers that are given one after another, once each.
type inTurn struct{ left []cluster.Outcome }

func (a *inTurn) MarshalJSON() ([]byte, error) {
	next := a.left[0]
	a.left = a.left[1:]
	return json.Marshal(next)
}
