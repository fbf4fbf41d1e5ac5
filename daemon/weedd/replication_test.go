package main

import (
	"encoding/json"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/volume"
)

func TestReplicationIsAskedForAndTold(t *testing.T) {
	t.Parallel()
	m := startMaster(t)
	one, two := volume.Placement(0), volume.Placement(1)
	m.answers(200, cluster.Outcome{Replication: &cluster.Replicated{New: &two, Changing: 2, Stuck: 1, Why: "volume 7: none", Work: cluster.ViewWork{Copies: 2, Bytes: 5 << 20},
		Has: []cluster.ReplicatedCount{{Placement: one, Volumes: 1}, {Placement: two, Volumes: 12}}}})
	for _, tt := range []struct{ args, asks, first string }{
		{"pics 001", `{"collection":"pics","placement":"001"}`, "collection pics: new volumes get replication 001"},
		{"pics", `{"collection":"pics"}`, "collection pics: new volumes get replication 001"},
		{"(default) 1 --dry-run", `{"collection":"","placement":"001","dry_run":true}`, "collection (default): new volumes get replication 001"},
		{"--volume 7,12 000", `{"collection":"","volumes":[7,12],"placement":"000"}`, "1 volume has replication 000"},
		{"--volume 7", `{"collection":"","volumes":[7]}`, "1 volume has replication 000"},
		{"pics --undo", `{"collection":"pics","undo":true}`, "collection pics: new volumes get replication 001"},
	} {
		out, _, err := runTool(t, newRoot(), append([]string{"replication", "-m", m.addr}, strings.Fields(tt.args)...)...)
		asked, _ := json.Marshal(m.got().Replication)
		if err != nil || string(asked) != tt.asks || !strings.HasPrefix(out, tt.first+"\n") {
			t.Errorf("%s: %v, asked for %s, want %s\n%s", tt.args, err, asked, tt.asks, out)
		}
		if rest := "12 volumes have replication 001\n2 volumes are still being changed: 2 copies to make, 5.0 MiB\n1 volume currently has no destination for its copies (volume 7: none)\n"; !strings.HasSuffix(out, rest) {
			t.Errorf("%s: %s", tt.args, out)
		}
	}
	for _, args := range []string{"pics 0x1", "--volume seven 001", "--volume 7 pics 001"} {
		if _, _, err := runTool(t, newRoot(), append([]string{"replication", "-m", m.addr}, strings.Fields(args)...)...); exitCode(err) != exitUsage {
			t.Errorf("%q: exit code %d, %v", args, exitCode(err), err)
		}
	}
}
