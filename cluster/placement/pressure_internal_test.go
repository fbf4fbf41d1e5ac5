package placement

import (
	"testing"

	"weedd/volume"
)

func TestTheRoomOfOneDirectoryDoesNotMakeAnotherPlentiful(t *testing.T) {
	nearlyFull := volume.DiskReport{Dir: "/large", Max: 9, AllB: 10000, FreeB: 300, KeptB: 100}
	tooSmall := volume.DiskReport{Dir: "/small", Max: 9, AllB: 200, FreeB: 150, KeptB: 100}
	for _, disks := range [][]volume.DiskReport{{nearlyFull, tooSmall}, {tooSmall, nearlyFull}} {
		s := candidate{Node: Node{Ready: true, Disks: disks}}
		if room := s.roomForNewVolume(disks[0].Disk); room != 200 {
			t.Errorf("with %s first, the room is %d", disks[0].Dir, room)
		}
	}
}
