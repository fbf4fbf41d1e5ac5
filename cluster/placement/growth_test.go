package placement_test

import (
	"strings"
	"testing"
	"time"

	"weedd/cluster/placement"
	"weedd/volume"
)

func TestGrowthReplacesOnlyWhatDoesNotComeBack(t *testing.T) {
	t.Parallel()
	const little, much = 5000, 1 << 30
	down := func(n placement.Node) placement.Node { return gone(n, time.Second) }
	overdue := func(n placement.Node) placement.Node { return gone(n, time.Hour) }
	replaced := func(n placement.Node) placement.Node { n.Lost = true; return down(n) }
	unheard := func(n placement.Node) placement.Node { n.Disks = nil; return starting(n) }
	up := func(n placement.Node) placement.Node { return n }
	for _, c := range []struct {
		why     string
		nodes   string
		third   func(placement.Node) placement.Node // what happened to node 3
		copies  int
		volumes string // each by its nodes: those in sync, and after "+" those that join
		files   uint64 // in the first
		bytes   int64
		want    int
	}{
		{"an empty cluster", "123", up, 2, "", 0, 0, 0},
		{"all is well", "123", up, 2, "12 23 31 21 32 13", 50, much, 0},
		{"a restart", "123", down, 2, "12 23 1+3 21 2+3 13", 50, much, 0},
		{"a restart, one copy", "123", down, 1, "1 3 3 3", 50, much, 0},
		{"a restart, every node has a copy", "123", down, 3, "123", 50, little, 0},
		{"a restart, few files", "123", down, 2, "1+3", 3, little, 0},
		{"a restart, uploads will ask for a volume", "123", down, 2, "13", 50, little, 0},
		{"a copy catches up", "123", up, 2, "1+3 2+3 1+3", 50, little, 0},
		{"a new leader has not heard a node", "1234", unheard, 2, "12 34", 50, little, 0},
		{"a replaced host", "1234", replaced, 3, "12+3", 50, little, 0},
		{"a replaced host, not yet repaired", "1234", replaced, 2, "12 23 1+3", 50, little, 0},

		{"new files would get one copy", "123", down, 2, "1+3", 50, little, 1},
		{"new files would get one copy during a long repair", "123", up, 2, "1+3 2+3 1+3", 50, much, 1},
		{"the only copies are gone for good", "123", overdue, 1, "1 3 3 3", 50, much, 6},
		{"volumes have filled up during a restart", "123", down, 2, "12 13", 50, much, 4},
		{"the tenth file, and a node is gone for good", "1234", overdue, 2, "12", 10, little, 2},
	} {
		var v placement.View
		for _, id := range c.nodes {
			n := node("a/r/"+string(id), 20)
			if id == '3' {
				n = c.third(n)
			}
			v.Nodes = append(v.Nodes, n)
		}
		holders := func(ids string) (hs []volume.Holder) {
			for _, id := range ids {
				hs = append(hs, volume.Holder{Node: volume.NodeID(id), Copy: 1})
			}
			return hs
		}
		for i, ids := range strings.Fields(c.volumes) {
			inSync, joining, _ := strings.Cut(ids, "+")
			e := &volume.Entry{Volume: volume.ID(i + 1), Spec: volume.Spec{Placement: volume.Placement(c.copies - 1)}, State: volume.StateOpen,
				Primary: volume.NodeID(ids[:1]), InSync: holders(inSync), Joining: holders(joining)}
			held := rep(e.Primary, 1, volume.CopyHealthy)
			if i == 0 {
				held.Report.Files, held.Report.Size = c.files, c.bytes
			}
			v.Volumes = append(v.Volumes, placement.Volume{Entry: e, Copies: []placement.Copy{held}})
		}
		got := 0
		for _, req := range placement.PlanGrowth(v, placement.Settings{}) {
			got += req.Count
		}
		if got != c.want {
			t.Errorf("%s: %d new volumes, want %d", c.why, got, c.want)
		}
	}
}
