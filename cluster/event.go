package cluster

import (
	"time"

	"weedd/volume"
)

// Event is something that the cluster did or observed, and why.
type Event struct {
	ID       string    `json:"id"` // the same at every master; later events have higher ones
	Time     time.Time `json:"time"`
	Kind     string    `json:"kind"`             // one of the Event constants below; later versions may add more
	Severity string    `json:"severity"`         // as in ViewProblem
	Volume   volume.ID `json:"volume,omitempty"` // the first one, if it is about volumes
	Node     string    `json:"node,omitempty"`   // host:port as operators know it
	What     string    `json:"what"`             // a sentence
	By       string    `json:"by,omitempty"`     // who asked for it: an address; "" for the cluster itself
}

// The kinds of events.
const (
	EventLeader   = "leader"   // the leader changed, or a master came up or went down
	EventNode     = "node"     // a volume server came up, went down, or changed its version
	EventDisk     = "disk"     // a disk became full or unusable, or recovered
	EventCopy     = "copy"     // a copy was made, lost, moved, or is complete
	EventVolume   = "volume"   // something was decided about whole volumes
	EventDrain    = "drain"    // drains of nodes and directories
	EventOperator = "operator" // an operator made a request
	EventS3       = "s3"       // the names of S3 were founded or recovered, or their leader or members changed
	EventProblem  = "problem"  // any other problem that began or ended
)

// EventQuery selects events. The zero value selects all that are kept.
type EventQuery struct {
	Since  time.Time // only events since then
	After  string    // only events after this ID
	Volume volume.ID // only events about this volume; 0 for all
	Limit  int       // at most this many, the newest ones; 0 for all
}
