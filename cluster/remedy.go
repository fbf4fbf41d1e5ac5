package cluster

import "weedd/volume"

// A Remedy tells weedd fix which of its procedures mends a problem. It has no text to execute.
// A master leaves it out while anything else must be done first.
type Remedy struct {
	Kind RemedyKind `json:"kind"`
	On   NodeID     `json:"on,omitempty"` // the master on whose host it is carried out; "" for any

	Nodes      []NodeID             `json:"nodes,omitempty"`   // volume servers
	Masters    []NodeID             `json:"masters,omitempty"` // by their raft ids if nothing else is known of them
	Paths      []string             `json:"paths,omitempty"`   // of disks
	Volumes    []volume.ID          `json:"volumes,omitempty"`
	Promote    map[volume.ID]NodeID `json:"promote,omitempty"` // volumes that go on with a copy that lacks writes
	Sources    map[NodeID][]string  `json:"sources,omitempty"` // directories that may have lost data, by a node on their host
	Collection string               `json:"collection,omitempty"`
	// Recency says how new the state of the master On is. Of two, the first number that differs decides.
	Recency []uint64 `json:"recency,omitempty"`
}

// RemedyKind names a procedure of weedd fix.
type RemedyKind string

// The kinds of remedies.
const (
	ReturnDisk      RemedyKind = "return-disk"      // the replaced disk at Paths takes its place again
	RescueDisk      RemedyKind = "rescue-disk"      // the former disk at Paths gives back its volumes
	RecoverMasters  RemedyKind = "recover-masters"  // the master On goes on alone, without Nodes; Paths may have its disk
	RecoverMetadata RemedyKind = "recover-metadata" // the metadata of the master On becomes the only one
	EmptyMetadata   RemedyKind = "empty-metadata"   // S3 begins again
	GiveUpNodes     RemedyKind = "give-up-nodes"    // Masters are removed, and Nodes are drained
	DrainDisk       RemedyKind = "drain-disk"       // the directory at Paths of Nodes is drained
	ExchangeDisk    RemedyKind = "exchange-disk"    // a person puts a new disk there
	UseDisk         RemedyKind = "use-disk"         // its drain is undone
	ReplaceDisk     RemedyKind = "replace-disk"     // a blank disk takes the place of the one at Paths
	GiveUpDisk      RemedyKind = "give-up-disk"     // the same, although the others may lack some of its data
	TakeOverVolumes RemedyKind = "take-over"        // without the disks at Paths
	MergeForks      RemedyKind = "merge-forks"      // of Volumes
	GiveUpCopies    RemedyKind = "give-up-copies"   // Volumes are forgotten, and those in Promote are promoted
	SearchDisks     RemedyKind = "search-disks"     // lost objects are repaired from Sources and a backup
	RepairObjects   RemedyKind = "repair-objects"   // the same, and the loss of the rest may be accepted
	SearchAgain     RemedyKind = "search-again"     // Sources may repair objects whose loss is accepted
	RegainMetadata  RemedyKind = "regain-metadata"  // objects are restored and salvaged; later the rest, or Collection, is deleted
)

// FixHint is the first line of the advice for a problem that has a remedy.
const FixHint = "weedd fix leads you through this"

// WithFirst returns p with other steps for a person. It takes the remedy away, because weedd fix would skip those steps.
func (p ViewProblem) WithFirst(steps string) ViewProblem {
	p.First, p.Remedy = steps, nil
	return p
}

// WithRemedy returns p with a remedy. Call it once the steps of p are complete.
func (p ViewProblem) WithRemedy(r Remedy) ViewProblem {
	p.Remedy = &r
	return p
}
