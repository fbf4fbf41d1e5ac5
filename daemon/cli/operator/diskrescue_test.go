package operator

import (
	"slices"
	"testing"

	"weedd/cluster"
	"weedd/volume"
)

func TestRescuedShardsGoToNoDiskThatIsToBuildOthers(t *testing.T) {
	t.Parallel()
	disks := []cluster.HostDisk{{Node: "same"}, {Node: "other"}, {Node: "free"}}
	e := volume.Entry{Joining: []volume.Holder{{Node: "same", Copy: 1}, {Node: "other", Copy: 2}},
		Coding: &volume.Coding{Data: 4, Parity: 2, Parts: []volume.Part{{Copy: 1, Shards: 0b001100}, {Copy: 2, Shards: 0b110000}}}}
	c := cluster.FormerCopy{Copy: 9, Shards: volume.Shards{Data: 4, Parity: 2, Here: 0b001100}}
	if got := disksThatKeep(c, e, disks); !slices.Equal(got, []cluster.HostDisk{disks[0], disks[2]}) {
		t.Errorf("the shards may go to %+v", got)
	}
	e.Coding = nil
	if got := disksThatKeep(c, e, disks); len(got) != len(disks) {
		t.Errorf("without a coding they may go to %+v", got)
	}
}

func TestARescueTakesTheOtherShardsOfItsVolumesToo(t *testing.T) {
	t.Parallel()
	needed := []cluster.FormerCopy{{Path: "/b", Volume: 1}, {Path: "/a", Volume: 1}, {Path: "/b", Volume: 2}}
	if got := copiesToTake(needed, "/a"); !slices.Equal(got, needed[:2]) {
		t.Errorf("it takes %+v", got)
	}
}
