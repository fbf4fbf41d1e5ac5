package cluster

// HostDisks describes a host that runs one node for each of its disks.
type HostDisks struct {
	Set   string     `json:"set"`             // the id that the labels of its disks share
	Trial bool       `json:"trial,omitempty"` // its paths may share a device
	Disks []HostDisk `json:"disks"`           // first the store's own, then whatever else is at the configured paths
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

// Has reports whether the node runs on one of the disks.
func (h HostDisks) Has(node NodeID) bool {
	for _, d := range h.Disks {
		if d.IsMember() && d.Node == node {
			return true
		}
	}
	return false
}
