package cluster

import (
	"testing"

	"weedd/volume"
)

func TestWhetherTheOtherDisksHaveRoomForAllData(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		free [3]uint64 // of disks with 1,600 bytes, of which each holds 600
		want bool
	}{
		"there is room":              {[3]uint64{350, 350, 350}, true},
		"only in the reserves":       {[3]uint64{300, 300, 300}, false},
		"one disk gets a whole copy": {[3]uint64{750, 0, 0}, true},
	} {
		v := View{Disks: &HostDisks{}, Summary: &ViewSummary{}, Coding: ViewCoding{Plain: ViewKept{Bytes: 1200}}}
		for i, free := range append(c.free[:], 1000) {
			id := NodeID(rune('a' + i))
			v.Nodes = append(v.Nodes, ViewNode{Node: volume.Node{ID: id, URL: "h:1"}, Alive: true, Disks: []volume.DiskReport{{AllB: 1600, FreeB: free, MinFreeB: 50}}})
			v.Summary.Dirs = append(v.Summary.Dirs, ViewDir{Node: id, Disk: 600})
		}
		if got := v.HasRoomWithout("d"); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
