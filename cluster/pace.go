package cluster

import "weedd/volume"

// PaceRequest asks the leader how fast a master may take uploads.
type PaceRequest struct {
	From   volume.NodeID `json:"from"`
	Slowed bool          `json:"slowed,omitempty"` // an upload has waited since the last request
}

// Pace is how fast one master may take uploads while room is being freed. The zero value is no limit.
type Pace struct {
	Rate int64           `json:"rate,omitempty"` // bytes a second
	Disk volume.DiskType `json:"disk,omitempty"` // uploads to other types of disks have no limit
}
