package placement

import (
	"strings"
	"testing"

	"weedd/volume"
)

func TestWhyVolumesAreNotAdopted(t *testing.T) {
	t.Parallel()
	stray := func(id volume.ID, r volume.CopyReport) Stray {
		r.Volume, r.State = id, volume.CopyHealthy
		return Stray{Node: "n", Report: &r, Deleted: id == 6}
	}
	strays := []Stray{
		stray(1, volume.CopyReport{Adoptable: true}),
		stray(2, volume.CopyReport{Marked: true, Reason: "marked"}),
		stray(3, volume.CopyReport{Shards: volume.Shards{Data: 10, Parity: 4}}),
		stray(4, volume.CopyReport{Adoptable: true}),
		stray(5, volume.CopyReport{Adoptable: true}), // the catalog has it
		stray(6, volume.CopyReport{Adoptable: true}), // and had that
		stray(7, volume.CopyReport{Copy: 9}),
	}
	entry := func(id volume.ID) (*volume.Entry, bool) { return nil, id == 5 }
	refused := map[volume.ID]string{4: "cookies differ"}
	for keep, want := range map[bool][]string{
		false: {"about to be adopted", "weedd readonly --undo 2", "erasure-coded", "cookies differ"},
		true:  {"master.adopt", "master.adopt", "erasure-coded", "master.adopt"},
	} {
		got := ListNotAdopted(strays, entry, Settings{NoAdopt: keep}, refused)
		if len(got) != len(want) {
			t.Fatalf("%d volumes: %+v", len(got), got)
		}
		for i, f := range got {
			if f.Entry.Volume != volume.ID(i+1) || !f.Entry.Foreign() || len(f.Copies) != 1 || !strings.Contains(f.Why, want[i]) {
				t.Errorf("adopt %v: %+v, want %q", !keep, f, want[i])
			}
		}
	}
}
