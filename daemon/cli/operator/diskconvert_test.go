package operator

import (
	"testing"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/vfs"
)

func TestConversionNeedsRoomForTwoCopies(t *testing.T) {
	for _, c := range []struct {
		name     string
		free     [3]uint64
		devices  string // a letter for each disk; the old node has 800 bytes on a
		metadata int64
		fits     bool
	}{
		{"the old node's space comes back", [3]uint64{0, 600, 600}, "abc", 0, true},
		{"but not on another device", [3]uint64{0, 600, 600}, "dbc", 0, false},
		{"an eighth stays free", [3]uint64{0, 400, 400}, "abc", 0, false},
		{"each disk gets the metadata", [3]uint64{0, 600, 600}, "abc", 100, false},
		{"one large disk cannot have both copies", [3]uint64{9000, 400, 400}, "abc", 0, false},
		{"a trial counts its device once", [3]uint64{800, 800, 800}, "aaa", 0, false},
	} {
		v := cluster.View{
			Nodes:   []cluster.ViewNode{{Disks: []volume.DiskReport{{Dir: "/old", Device: "a"}}}},
			Summary: &cluster.ViewSummary{Dirs: []cluster.ViewDir{{Dir: "/old", Bytes: 800, Disk: 800}}},
			S3:      &cluster.ViewS3{Members: []cluster.NamesMember{{Size: c.metadata}}},
		}
		var disks []vfs.Space
		for i, free := range c.free {
			disks = append(disks, vfs.Space{Free: free, Device: c.devices[i : i+1]})
		}
		if err := checkRoom(v, disks); (err == nil) != c.fits {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
