package placement_test

import (
	"strings"
	"testing"
	"time"

	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// Volumes in shards of SeaweedFS stay so while all shards are there. Otherwise a node with
// some of them, and room, makes the volume. Drained nodes are the last choice.
func TestDecodings(t *testing.T) {
	t.Parallel()
	on := func(node volume.NodeID, here uint32, change ...func(*volume.CopyReport)) placement.Stray {
		return foreignStray(node, 9, append([]func(*volume.CopyReport){func(r *volume.CopyReport) {
			r.Adoptable, r.Spec, r.Dir, r.Size = false, volume.Spec{}, "/d", 1000
			r.Shards = volume.Shards{Here: here, Data: 10, Parity: 4, Length: 100, Run: 3, Decodes: true}
		}}, change...)...)
	}
	a, b, c := on("a", 0x001f), on("b", 0x03e0), on("c", 0x3c00)
	adopting := &volume.Entry{Volume: 7, State: volume.StateNew, Epoch: 1, Version: 4, Primary: "a", InSync: []volume.Holder{{Node: "a", Copy: 1}}, Sources: []volume.Source{{Node: "a"}}}
	failed := on("a", 0x001f, func(r *volume.CopyReport) { r.Copy, r.State = 1, volume.CopyFailed })
	other := func(r *volume.CopyReport) { r.Shards.Run = 4 }
	old := func(r *volume.CopyReport) { r.Shards.Decodes = false }
	huge := func(r *volume.CopyReport) { r.Volume = catalog.MaxAdoptedID + 1 }
	type nodes = func(id volume.NodeID, n *placement.Node)
	for _, tt := range []struct {
		name    string
		strays  []placement.Stray
		entry   *volume.Entry
		copies  []placement.Copy
		node    nodes
		missing time.Duration
		keep    bool
		asked   bool
		holder  volume.NodeID
		version uint64
		problem string
	}{
		{name: "all shards are there", strays: []placement.Stray{a, b, c}, missing: time.Hour},
		{name: "an operator asked", strays: []placement.Stray{a, b, c}, asked: true, holder: "ab"},
		{name: "some are missing", strays: []placement.Stray{a, b}, missing: time.Minute},
		{name: "for long", strays: []placement.Stray{a, b}, missing: time.Hour, holder: "ab"},
		{name: "too many are", strays: []placement.Stray{a, c}, missing: time.Hour},
		{name: "switched off", strays: []placement.Stray{a, b}, missing: time.Hour, keep: true},
		{name: "the others are on a node that was given up", strays: []placement.Stray{a, b, c}, holder: "ab",
			node: func(id volume.NodeID, n *placement.Node) { n.Alive, n.Ready, n.Lost = id != "c", id != "c", id == "c" }},
		{name: "a node is drained", strays: []placement.Stray{a, b, c}, holder: "b",
			node: func(id volume.NodeID, n *placement.Node) { n.Drain.Node = id == "a" }},
		{name: "the only one", strays: []placement.Stray{on("a", 0x3fff)}, holder: "a",
			node: func(id volume.NodeID, n *placement.Node) { n.Drain.Node = id == "a" }},
		{name: "one has room", strays: []placement.Stray{a, b}, missing: time.Hour, holder: "b",
			node: func(id volume.NodeID, n *placement.Node) {
				if id == "a" {
					n.Disks = []volume.DiskReport{{Dir: "/d", Max: 9, FreeB: 500}}
				}
			}},
		{name: "none has", strays: []placement.Stray{a, b}, missing: time.Hour, problem: "has space",
			node: func(_ volume.NodeID, n *placement.Node) { n.Disks = nil }},
		{name: "one has an old build", strays: []placement.Stray{on("a", 0x001f, old), b}, missing: time.Hour, holder: "b"},
		{name: "two encodings", strays: []placement.Stray{a, on("b", 0x03e0, other)}, missing: time.Hour, problem: "different encodings"},
		{name: "its number is too high", strays: []placement.Stray{on("a", 0x0fff, huge)}, missing: time.Hour, problem: "cannot be adopted"},
		{name: "a .dat is there, too", strays: []placement.Stray{a, b, foreignStray("c", 5)}, missing: time.Hour},
		{name: "it is being adopted", strays: []placement.Stray{a, b}, entry: adopting, missing: time.Hour},
		{name: "that failed", strays: []placement.Stray{b}, entry: adopting, copies: []placement.Copy{{Node: "a", Report: failed.Report}}, holder: "b", version: 4},
	} {
		v := placement.View{Strays: tt.strays}
		for _, id := range []volume.NodeID{"a", "b", "c"} {
			n := placement.Node{ID: id, Alive: true, Ready: true, Reported: true, Disks: []volume.DiskReport{{Dir: "/d", Max: 9, FreeB: 5000}}}
			if tt.node != nil {
				tt.node(id, &n)
			}
			v.Nodes = append(v.Nodes, n)
		}
		if tt.entry != nil {
			v.Volumes = []placement.Volume{{Entry: tt.entry, Copies: tt.copies}}
		}
		var asked []volume.ID
		if tt.asked {
			asked = []volume.ID{7}
		}
		lacks := func(_ volume.ID, missing bool) time.Duration {
			if !missing {
				return 0
			}
			return tt.missing
		}
		out := placement.PlanShardAdoptions(v, placement.Settings{NoAdopt: tt.keep}, lacks, asked...)
		var got placement.Adoption
		if len(out) > 0 {
			got = out[0]
		}
		if (got.Adopt != nil) != (tt.holder != "") || !strings.Contains(got.Problem, tt.problem) || (got.Problem == "") != (tt.problem == "") {
			t.Errorf("%s: %+v", tt.name, out)
			continue
		}
		if cmd := got.Adopt; cmd != nil && (!strings.Contains(string(tt.holder), string(cmd.Holder.Node)) || cmd.Version != tt.version || cmd.Spec.Placement != 1) {
			t.Errorf("%s: %+v", tt.name, cmd)
		}
	}
}
