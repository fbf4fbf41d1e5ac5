package s3import

import (
	"testing"

	"weedd/cluster"
	"weedd/volume"
)

func TestRoomCountsEachDiskOnceAndOneCopyOnAHost(t *testing.T) {
	t.Parallel()
	host := func(disks ...volume.DiskReport) cluster.ViewNode { return cluster.ViewNode{Alive: true, Disks: disks} }
	a, b := volume.DiskReport{FreeB: 100, Device: "a"}, volume.DiskReport{FreeB: 100, Device: "b"}
	for name, c := range map[string]struct {
		hosts  []cluster.ViewNode
		bytes  int64
		copies int
		fits   bool
	}{
		"three hosts":       {[]cluster.ViewNode{host(a), host(a), host(a)}, 135, 2, true},
		"the reserve":       {[]cluster.ViewNode{host(a), host(a), host(a)}, 136, 2, false},
		"a small disk":      {[]cluster.ViewNode{host(volume.DiskReport{FreeB: 372, MinFreeB: 72})}, 300, 1, false},
		"two disks":         {[]cluster.ViewNode{host(a, b)}, 180, 1, true},
		"one disk twice":    {[]cluster.ViewNode{host(a, a)}, 91, 1, false},
		"one host is large": {[]cluster.ViewNode{host(a, b), host(volume.DiskReport{FreeB: 10})}, 20, 2, false},
		"a host is down":    {[]cluster.ViewNode{host(a), {Disks: []volume.DiskReport{a}}}, 1, 2, false},
	} {
		if room := roomFor(c.bytes, c.copies, c.hosts); room.Fits != c.fits {
			t.Errorf("%s: %+v", name, room)
		}
	}
}

func TestRoomIsTheUsableSpaceWhereTheLeaderKnowsIt(t *testing.T) {
	t.Parallel()
	host := cluster.ViewNode{Alive: true, Ready: true, Disks: []volume.DiskReport{{AllB: 100, FreeB: 100}}}
	inShards := cluster.ViewSpace{Usable: 190, Copies: 2}
	for name, c := range map[string]struct {
		space cluster.ViewSpace
		bytes int64
		fits  bool
	}{
		"shards hold more than copies":          {inShards, 190, true},
		"but not everything":                    {inShards, 191, false},
		"an older leader":                       {cluster.ViewSpace{}, 135, true},
		"the figure is for another replication": {cluster.ViewSpace{Usable: 280, Copies: 1}, 190, false},
	} {
		view := cluster.View{Nodes: []cluster.ViewNode{host, host, host}, Space: c.space}
		if room := roomIn(view, c.bytes, 2); room.Fits != c.fits {
			t.Errorf("%s: %+v", name, room)
		}
	}
}

func TestRoomIsSurelyTooSmallOnlyWhileAllCopiesHaveAHost(t *testing.T) {
	t.Parallel()
	up, down := cluster.ViewNode{Alive: true, Ready: true}, cluster.ViewNode{}
	for name, c := range map[string]struct {
		nodes  []cluster.ViewNode
		isSure bool
	}{
		"all are up":               {[]cluster.ViewNode{up, up}, true},
		"a lost one was replaced":  {[]cluster.ViewNode{up, down, up}, true},
		"uploads get a single one": {[]cluster.ViewNode{up, down}, false},
	} {
		view := cluster.View{Nodes: c.nodes, Space: cluster.ViewSpace{Usable: 10, Copies: 2}}
		if room := roomIn(view, 11, 2); room.IsSurelyTooSmall() != c.isSure {
			t.Errorf("%s: %+v", name, room)
		}
	}
}
