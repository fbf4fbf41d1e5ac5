package leader

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

// volumeInShards is volume 7 with two shards on each of the nodes a, b and c.
func volumeInShards() (placement.View, *placement.Volume) {
	e := &volume.Entry{Volume: 7, Version: 1, Epoch: 1, Primary: "a", State: volume.StateFull, Spec: volume.Spec{Placement: 1},
		Coding: &volume.Coding{Stage: volume.CodingDone, End: 1000, Data: 4, Parity: 2}}
	v := placement.View{Volumes: []placement.Volume{{Entry: e}}}
	vol := &v.Volumes[0]
	for i, id := range []volume.NodeID{"a", "b", "c"} {
		h, part := volume.Holder{Node: id, Copy: volume.CopyID(i + 1)}, uint32(0b11)<<(2*i)
		e.InSync, e.Coding.Parts = append(e.InSync, h), append(e.Coding.Parts, volume.Part{Copy: h.Copy, Shards: part})
		vol.Copies = append(vol.Copies, placement.Copy{Node: id, Report: &volume.CopyReport{Volume: 7, Copy: h.Copy, State: volume.CopyHealthy,
			Shards: volume.Shards{Here: part, Data: 4, Parity: 2, End: 1000}}})
		v.Nodes = append(v.Nodes, placement.Node{ID: id, Alive: true, Ready: true, SupportsShards: true})
	}
	return v, vol
}

func summaryOf(problems []cluster.ViewProblem) string {
	var all []string
	for _, p := range problems {
		all = append(all, fmt.Sprintf("%s %s: %s", p.Severity, p.Type, p.What))
	}
	return strings.Join(all, "\n")
}

func TestShardsAreCountedNotCopies(t *testing.T) {
	lose := func(vol *placement.Volume, shards uint32) {
		for _, c := range vol.Copies {
			c.Report.Shards.Here &^= shards
		}
	}
	converting := func(vol *placement.Volume) { // only a is whole, and c is not built yet
		vol.Entry.Coding.Stage = volume.CodingBegun
		a, b, c := vol.Copies[0].Report, vol.Copies[1].Report, vol.Copies[2].Report
		a.Size, a.Whole, b.Size, c.Shards = 1000, 1, 1000, volume.Shards{}
	}
	for name, tc := range map[string]struct {
		change func(vol *placement.Volume)
		down   volume.NodeID
		want   string
	}{
		"a conversion has a whole copy": {converting, "c", ""},
		"it has lost the last one":      {converting, "a", "error shards-too-few: volume 7: only 2 of 6"},
		"all are there":                 {func(*placement.Volume) {}, "", ""},
		"a new leader has no reports":   {func(vol *placement.Volume) { vol.Copies = nil }, "", ""},
		"a node is down, which is told": {func(*placement.Volume) {}, "c", ""},
		"one is lost":                   {func(vol *placement.Volume) { lose(vol, 0b100) }, "", "warn shards-missing: volume 7: 5 of 6"},
		"each copy has lost one":        {func(vol *placement.Volume) { lose(vol, 0b10101) }, "", "error shards-too-few: volume 7: only 3 of 6"},
		"one is lost and a node is down": {func(vol *placement.Volume) { lose(vol, 1) }, "c",
			"error shards-too-few: volume 7: only 3 of 6"},
		"a copy is whole again": {func(vol *placement.Volume) { lose(vol, 0b10101); vol.Copies[0].Report.Whole = 1 }, "", "warn shards-missing"},
		"two are": {func(vol *placement.Volume) {
			lose(vol, 0b10101)
			vol.Copies[0].Report.Whole, vol.Copies[1].Report.Whole = 1, 1
		}, "", ""},
		"a file is being written back": {func(vol *placement.Volume) { vol.Copies[1].Report.Removed.Files = "7.ec02" }, "", "warn files-removed"},
		"it cannot be": {func(vol *placement.Volume) {
			vol.Copies[1].Report.Removed = volume.Removed{Files: "7.ec02", Err: "no space"}
		}, "", "error files-removed"},
	} {
		seen, vol := volumeInShards()
		tc.change(vol)
		v := cluster.View{Volumes: []cluster.ViewVolume{viewVolume(*vol)}}
		for _, n := range seen.Nodes {
			v.Nodes = append(v.Nodes, cluster.ViewNode{Node: n.Node, Alive: n.ID != tc.down})
		}
		v.Judge()
		if got := summaryOf(missingPartProblems(v.Volumes[0])); !strings.HasPrefix(got, tc.want) || tc.want == "" && got != "" {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func TestAConversionWithoutProgressIsAProblem(t *testing.T) {
	percent := func(r *volume.CopyReport, n int) { r.Reason = fmt.Sprintf("restoring, %d %%", n) }
	for name, tc := range map[string]struct {
		look  func(i int, v *placement.View, r *volume.CopyReport) // every 10 s, with the report of node a
		after time.Duration
		want  string
	}{
		"it is slow":      {look: func(i int, _ *placement.View, r *volume.CopyReport) { percent(r, i/20) }},
		"it stands still": {func(_ int, _ *placement.View, r *volume.CopyReport) { percent(r, 40) }, conversionStallAfter, "node a: restoring, 40 %"},
		"it fails and starts over": {func(i int, _ *placement.View, r *volume.CopyReport) {
			percent(r, 0)
			r.CodingErr = []string{"", fmt.Sprint("no space: ", i, " bytes are free")}[i%2]
		}, stallAfterError, "node a reports: no space"},
		"a node is down": {func(_ int, v *placement.View, _ *volume.CopyReport) { v.Nodes[1].Alive = false }, conversionStallAfter, "node b has been down"},
		"it waits for its turn": {look: func(i int, v *placement.View, _ *volume.CopyReport) {
			_, other := volumeInShards()
			other.Entry.Volume = 8
			percent(other.Copies[0].Report, i)
			v.Volumes = append(v.Volumes, *other)
		}},
		"it is over": {look: func(_ int, v *placement.View, _ *volume.CopyReport) {
			v.Volumes[0].Entry.Coding.Stage = volume.CodingDone
		}},
		"it cannot begin": {func(_ int, v *placement.View, _ *volume.CopyReport) {
			e := v.Volumes[0].Entry
			e.Form, e.Coding.Stage, v.Nodes[1].Alive, v.Nodes[2].Alive = volume.FormPlain, volume.CodingDone, false, false
		}, conversionStallAfter, "has not begun"},
	} {
		var c conversionState
		var after time.Duration
		got := ""
		for i := 0; i < 100 && got == ""; i++ {
			v, vol := volumeInShards()
			vol.Entry.Coding.Stage, vol.Entry.Coding.Whole = volume.CodingPlain, []volume.CopyID{1, 2}
			tc.look(i, &v, vol.Copies[0].Report)
			after = time.Duration(i) * 10 * time.Second
			c.updateStalls(placement.Conversions(v, placement.Settings{}, placement.CodeSettings{}), time.Unix(1e9, 0).Add(after))
			_, problems := c.status()
			got = summaryOf(problems)
		}
		if tc.want == "" && got != "" || tc.want != "" && (!strings.Contains(got, tc.want) || after != tc.after) {
			t.Errorf("%s: after %v: %q, want %q after %v", name, after, got, tc.want, tc.after)
		}
	}
}
