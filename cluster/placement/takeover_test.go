package placement_test

import (
	"strings"
	"testing"
	"time"

	"weedd/cluster/placement"
	"weedd/volume"
)

// Rule R26: a takeover waits for what is missing, and then chooses among copies as a recovery does.
func TestATakeoverWaitsForAllDisks(t *testing.T) {
	t.Parallel()
	told := func(id string) placement.Node {
		n := node("a/r/"+id, 9)
		n.Reported, n.URL = true, id+":8080"
		return n
	}
	at := func(node volume.NodeID, id volume.CopyID, epoch volume.Epoch, size int64, change ...func(*volume.CopyReport)) placement.Stray {
		r := &volume.CopyReport{Volume: 1, Copy: id, Spec: volume.Spec{Placement: 1}, State: volume.CopyHealthy, Epoch: epoch, Size: size}
		for _, f := range change {
			f(r)
		}
		return placement.Stray{Node: node, Report: r}
	}
	shards := func(here uint32) func(*volume.CopyReport) {
		return func(r *volume.CopyReport) { r.Shards = volume.Shards{Here: here, Data: 4, Parity: 2, End: 80} }
	}
	three := func(r *volume.CopyReport) { r.Spec.Placement = 2 }
	whole := func(r *volume.CopyReport) { r.Whole = 1 }
	failed := func(r *volume.CopyReport) { r.State = volume.CopyFailed }
	other := func(r *volume.CopyReport) { r.Spec.Collection = "other" }
	type strays = []placement.Stray
	all := []placement.Node{told("1"), told("2"), told("3")}
	down := []placement.Node{told("1"), told("2"), gone(told("3"), time.Hour)}
	anew := told("4")
	anew.URL = "3:8080"
	replaced := down[2]
	replaced.Replaced = true
	both := strays{at("1", 1, 4, 100), at("2", 2, 4, 200)}
	none, one := placement.Lost{}, placement.Lost{Hosts: 1}
	for name, tt := range map[string]struct {
		nodes  []placement.Node
		strays strays
		lost   placement.Lost
		want   string
	}{
		"the longest of one epoch":      {all, both, none, "2: 2.2 | 1.1 open"},
		"a newer epoch counts for more": {all, strays{at("1", 1, 6, 100), at("2", 2, 4, 200)}, none, "1: 1.1 | 2.2 open"},
		"no copy has entered an epoch":  {all, strays{at("1", 1, 0, 8), at("2", 2, 0, 8)}, none, "1: 1.1 | 2.2 open"},
		"a node is down":                {down, both, none, "waits: node 3 is down"},
		"it is declared lost":           {down, both, placement.Lost{Nodes: []volume.NodeID{"3"}, Hosts: 1}, "2: 2.2 | 1.1 open"},
		"its host is back":              {append(down[:2:2], replaced, anew), both, none, "2: 2.2 | 1.1 open"},
		"another host has its address":  {append(down[:3:3], anew), both, none, "waits: node 3 is down"},
		"a node has not reported":       {append(all[:2:2], node("a/r/3", 9)), both, one, "waits: node 3 has not reported"},
		"a directory is unusable":       {append(all[:2:2], fenced(told("3"), "gone")), both, none, "waits: node 3 has a directory"},
		"a copy is missing":             {all, both[:1], none, "waits: volume 1: 1 of 2 copies"},
		"its host is lost":              {all, both[:1], one, "1: 1.1 |  open short"},
		"one host excuses one copy":     {all, strays{at("1", 1, 4, 100, three)}, one, "waits: volume 1: 1 of 3 copies"},
		"a failed copy may be the one":  {all, strays{both[0], at("2", 2, 4, 200, failed)}, one, "waits: volume 1: the copy on node 2 is failed"},
		"not if its node is named":      {all, strays{both[0], at("2", 2, 4, 200, failed)}, placement.Lost{Nodes: []volume.NodeID{"2"}, Hosts: 1}, "1: 1.1 |  open short"},
		"the last copy has failed":      {all, strays{at("2", 2, 4, 200, failed)}, one, "2: 2.2 |  open short"},
		"all have, on named nodes":      {all, strays{at("1", 1, 4, 100, failed), at("2", 2, 4, 200, failed)}, placement.Lost{Nodes: []volume.NodeID{"1", "2"}, Hosts: 2}, "2: 2.2 |  open short"},
		"it has no files":               {all, strays{at("2", 2, 4, 0, failed)}, placement.Lost{Nodes: []volume.NodeID{"2"}, Hosts: 1}, "left: volume 1: no node that is up"},
		"disks of two clusters":         {all, strays{both[0], at("2", 2, 4, 200, other)}, none, "left: volume 1: the copies on node 2 and node 1 differ"},
		"shards, and the longest log":   {all, strays{at("1", 1, 4, 100, shards(3)), at("2", 2, 4, 100, shards(12)), at("3", 3, 4, 120, shards(48))}, none, "3: 3.3 | 1.1 2.2 full shards"},
		"shards are missing":            {all, strays{at("1", 1, 4, 100, shards(3)), at("2", 2, 4, 100, shards(12))}, none, "waits: volume 1: 4 of 6 shards"},
		"their host is lost":            {all, strays{at("1", 1, 4, 100, shards(3)), at("2", 2, 4, 100, shards(12))}, one, "1: 1.1 | 2.2 full shards short"},
		"one disk restored twice":       {all, strays{at("1", 1, 4, 100, shards(3)), at("2", 2, 4, 100, shards(12)), at("3", 2, 4, 100, shards(12))}, one, "1: 1.1 | 2.2 full shards short"},
		"too few shards to read":        {all, strays{at("1", 1, 4, 100, shards(3))}, one, "left: volume 1: 2 of 6 shards were found, and reading needs 4"},
		"shards were being made":        {all, strays{at("1", 1, 4, 100, shards(3), whole), at("2", 2, 4, 100)}, none, "1: 1.1 | 2.2 open"},
	} {
		plan := placement.PlanTakeover(placement.View{Nodes: tt.nodes, Strays: tt.strays}, tt.lost)
		got := ""
		switch {
		case len(plan.Waits) > 0:
			got = "waits: " + plan.Waits[0]
		case len(plan.Left) > 0:
			got = "left: " + plan.Left[0]
		default:
			v := plan.Volumes[0]
			got = sets(v.Entry)
			if v.Entry.Coding != nil {
				got += " shards"
			}
			if v.Short {
				got += " short"
			}
		}
		if !strings.HasPrefix(got, tt.want) || len(plan.Waits)+len(plan.Left) == 0 && got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}
