package cluster

import (
	"fmt"
	"slices"
)

// MetadataCopies is how many disks of a host have a master, unless other hosts have some.
const MetadataCopies = 3

// HostDisks describes a host that runs one node for each of its disks.
type HostDisks struct {
	Set   string     `json:"set"`             // the id that the labels of its disks share
	Trial bool       `json:"trial,omitempty"` // its paths may share a device
	Disks []HostDisk `json:"disks"`           // first the store's own, then whatever else is at the configured paths

	// Converting is the old node of a store that has not been converted yet. The promises do not hold while it is set.
	Converting NodeID `json:"converting,omitempty"`
	// AcceptsOneCopy says that master.require_two_copies is off. Only a master on that host sets it.
	AcceptsOneCopy bool `json:"accepts_one_copy,omitempty"`
}

// HostDisk is a disk of the store, or a configured path that has none.
type HostDisk struct {
	Path   string    `json:"path"` // where it is mounted, or is expected
	State  DiskState `json:"state"`
	Why    string    `json:"why,omitempty"`    // the cause of a state other than DiskWorking
	Node   NodeID    `json:"node,omitempty"`   // "" unless the disk belongs to the store
	Name   string    `json:"name,omitempty"`   // of that node; a replacement inherits it
	Master bool      `json:"master,omitempty"` // it has a copy of the cluster's state, and of the metadata of S3
	Shares string    `json:"shares,omitempty"` // the path of another disk of the store on the same device
	Unfit  string    `json:"unfit,omitempty"`  // why a blank path cannot be added, as when nothing is mounted there

	Replaces NodeID `json:"replaces,omitempty"` // the node of the disk whose place it has taken
}

// DiskState says how a HostDisk is.
type DiskState string

// The states of a disk that belongs to the store. A path without one can be missing, dead, read-only or hanging too.
const (
	DiskWorking  DiskState = "working"
	DiskStarting DiskState = "starting"
	DiskFailing  DiskState = "failing" // it responds, but its node cannot use it
	DiskMissing  DiskState = "missing"
	DiskDead     DiskState = "dead"
	DiskReadOnly DiskState = "read-only"
	DiskHanging  DiskState = "hanging"
)

// The states of a path that has no disk of the store.
const (
	DiskBlank     DiskState = "blank"
	DiskReplaced  DiskState = "replaced"  // it was replaced or removed
	DiskForeign   DiskState = "foreign"   // it belongs to another store
	DiskDuplicate DiskState = "duplicate" // it shows a disk that is in use at another path
)

// IsMember reports whether the disk belongs to the store.
func (d HostDisk) IsMember() bool { return d.Node != "" }

// IsFaulty reports whether the disk belongs to the store, and neither works nor is about to.
func (d HostDisk) IsFaulty() bool {
	return d.IsMember() && d.State != DiskWorking && d.State != DiskStarting
}

// Fault describes a faulty disk.
func (d HostDisk) Fault() string { return fmt.Sprintf("disk %s is %s: %s", d.Path, d.State, d.Why) }

// HowToBringBack says what may make a faulty disk work again. weedd then uses it by itself.
func (d HostDisk) HowToBringBack() string {
	switch d.State {
	case DiskMissing:
		return "mount it again"
	case DiskHanging:
		return "remove the cause, which dmesg may show"
	case DiskFailing:
		return "remove that cause"
	}
	return "see the cause with dmesg, unmount it, check it with fsck, and mount it again"
}

// Members returns the disks of the store. h may be nil.
func (h *HostDisks) Members() []HostDisk {
	if h == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(h.Disks), func(d HostDisk) bool { return !d.IsMember() })
}

// Faulty returns those of them that are faulty. h may be nil.
func (h *HostDisks) Faulty() []HostDisk {
	return slices.DeleteFunc(h.Members(), func(d HostDisk) bool { return !d.IsFaulty() })
}

// Has reports whether the node runs on one of the disks.
func (h HostDisks) Has(node NodeID) bool {
	for _, d := range h.Disks {
		if d.IsMember() && d.Node == node {
			return true
		}
	}
	return node != "" && node == h.Converting
}
