package diskset

import (
	"fmt"
	"slices"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/volume/base/vfs"
)

// A Place says what a path is stored on. The zero value is unknown, and shares nothing.
type Place struct {
	Devices  []string // the whole disks below its file system, or else that file system itself
	IsOpaque bool     // the kernel does not tell those disks, so it may share one unnoticed
	Depth    int      // how many directories below the root of that file system it is
	IsSystem bool     // that is the file system of /
	IsRemote bool     // see vfs.IsObjectStorage
}

// PlaceOf returns the place of a path on this host.
func PlaceOf(path string) Place {
	mount, err := vfs.MountOf(path)
	if err != nil {
		return Place{IsOpaque: true}
	}
	system, _ := vfs.MountOf("/")
	p := Place{Devices: mount.Disks(), Depth: mount.Depth, IsSystem: mount.IsSameFileSystem(system)}
	p.IsRemote = vfs.IsObjectStorage(mount.Kind)
	if p.Devices == nil {
		p.Devices, p.IsOpaque = []string{mount.ID()}, true
	}
	return p
}

func (p Place) shares(other Place) bool {
	return slices.ContainsFunc(p.Devices, func(device string) bool { return slices.Contains(other.Devices, device) })
}

// CheckBlank returns an error unless a disk may be taken into a store beside the others, which may include it.
//
// A mount point without its disk is a directory of some other file system. In a container, that cannot be told from
// the mount itself. But it lies deeper in that file system than the real disks do in theirs.
func CheckBlank(s Sight, others []Sight, isTrial bool) error {
	switch {
	case s.Trouble == cluster.DiskMissing:
		return fmt.Errorf("%s does not exist; mount a disk there", s.Path)
	case s.Place.IsRemote:
		return fmt.Errorf("%s %s; %s", s.Path, vfs.ObjectStorageRisk, vfs.ObjectStorageAdvice)
	case s.Trouble != "":
		return fmt.Errorf("%s is %s: %s", s.Path, s.Trouble, s.Why)
	case s.IsUsed:
		return fmt.Errorf("%s is not blank; mount an empty disk there, or, if nothing on it is needed, delete %s", s.Path, NodeDir(s.Path))
	case s.Other != "":
		return fmt.Errorf("%s %s", s.Path, s.Other)
	case isTrial:
		return nil
	case s.Place.IsSystem:
		return fmt.Errorf("%s is a directory on the system's disk; mount a disk there%s", s.Path, config.OrTrial)
	}
	for _, other := range others {
		switch {
		case other.Path == s.Path || other.Trouble != "":
		case s.Place.shares(other.Place):
			return fmt.Errorf("%s is on the same device as %s, so both would be lost together; mount a disk of its own there%s", s.Path, other.Path, config.OrTrial)
		case s.Place.Depth > other.Place.Depth:
			return fmt.Errorf("%s seems to have no disk mounted, because it lies deeper in its file system than %s; mount a disk there%s", s.Path, other.Path, config.OrTrial)
		}
	}
	return nil
}
