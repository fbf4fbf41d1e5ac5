// Package placement plans what should change in the cluster. From a View of the cluster it
// derives which nodes get new volumes, which volumes to create ahead of need, and which
// decisions should change because nodes came up, went down or lost copies.
//
// Its functions take values and return values: they use no clock, no random numbers, no
// network and no state. Input is sorted first and ties are broken by hashing volume with
// node, so every run over the same observations agrees. catalog.Apply checks every proposal
// again and enforces the rules that must never break. This package decides only what is
// useful, and when.
package placement

import (
	"cmp"
	"hash/fnv"
	"slices"
	"time"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// View is what the leader sees: the decisions of the catalog, and observations. The order
// of its lists does not matter.
type View struct {
	Nodes   []Node
	Volumes []Volume
	Strays  []Stray         // copies reported that the catalog does not name
	Waived  []volume.NodeID // nodes whose reports on unsure volumes are not waited for

	Replications []catalog.Replication // placements for new volumes of some collections

	Resting  *Resting // sums up the volumes at rest, which Volumes may leave out; may be nil
	Revision uint64   // changes with every entry, report on a copy and Unfit, but not with time or nodes
}

// eachVolume yields the volumes of v in place, since a plan may mark them, and they are large.
func (v *View) eachVolume(yield func(*Volume) bool) {
	for i := range v.Volumes {
		if !yield(&v.Volumes[i]) {
			return
		}
	}
}

// find returns one volume of v, or nil.
func (v *View) find(id volume.ID) *Volume {
	for vol := range v.eachVolume {
		if vol.Entry.Volume == id {
			return vol
		}
	}
	return nil
}

// volumesByID indexes the volumes of v, for callers that look up many.
func (v *View) volumesByID() map[volume.ID]*Volume {
	all := make(map[volume.ID]*Volume, len(v.Volumes))
	for vol := range v.eachVolume {
		all[vol.Entry.Volume] = vol
	}
	return all
}

// Node is one volume server as the leader sees it.
type Node struct {
	volume.Node
	Alive   bool                // it may hold primaries; false once it is known or believed to be down
	Ready   bool                // alive, serving, and its disks are known: new copies may be put there
	AwayFor time.Duration       // for how long it has not been alive; 0 while it is alive
	FullFor time.Duration       // for how long it has been alive with a full disk; 0 if none is full
	Lost    bool                // it is down, and an operator said not to wait for it
	Disks   []volume.DiskReport // from its last report
	// Replaced says that another node has its address, so that it will not come back.
	Replaced bool
	// Blocked lists the volumes of which it cannot hold a copy, because it has foreign
	// files with their numbers.
	Blocked         []volume.ID
	Drain           volume.DrainOrder // what is being drained on it
	SupportsShards  bool              // its build and one of its file systems can keep shards
	PredatesS3      bool              // it is ready, and its build neither guards nor serves a reserved collection
	SupportsRestore bool              // its build can hold a volume that is being restored
	RefusesDamage   bool              // it is ready, and its build can neither send nor take a damaged record (rule R32)
	OnDisk          bool              // it is one of the nodes of a host with the key disks
	Reported        bool              // all its copies are known: it has a heartbeat that began with a full report
}

// IsUnheard reports whether the node is up, and may have copies that the leader does not know of.
func (n Node) IsUnheard() bool { return n.Alive && !n.Reported }

// Volume is one volume of the catalog with what its holders report.
type Volume struct {
	Entry      *volume.Entry
	Copies     []Copy        // of holders that have reported a copy, whatever its id
	InStateFor time.Duration // how long it has been seen in StateNew, or in StateExpired; 0 in other states
	// Unfit lists copies that the primary has reported as different from its own, so that
	// they can never follow it. They do not know that themselves.
	Unfit []volume.Holder
	// SinceCreated is the time since the volume was made, 0 when that is not known.
	// SinceLastWrite is the time since the newest record in it was appended, 0 when that is not
	// known or there is none. Both are by the slowest clock of the cluster.
	SinceCreated, SinceLastWrite time.Duration
	DeletingFor                  time.Duration // for how long before its last write it had got nothing but deletions
	MovedRecently                bool          // it has moved recently, so PlanBalance moves it only off a full disk

	atRest bool // it is summed up in View.Resting, too
}

// Copy is one node's report on a volume.
type Copy struct {
	Node   volume.NodeID
	Report *volume.CopyReport
}

// Stray is a copy that a node reports and the catalog does not name.
type Stray struct {
	Node      volume.NodeID
	Report    *volume.CopyReport
	Deleted   bool // the whole volume was deleted
	Forgotten bool // with Deleted: this copy is set aside, see catalog.Catalog.KeepsCopy
	// EarlierLife says that the copy is from before the volume was restored, or of another volume that had its
	// number. It is dropped, and has no part in any other decision (rules R25, R27).
	EarlierLife bool
	// Partial says that an abandoned restore has left the copy incomplete. It is deleted (rule R27).
	Partial bool
	Unfit   bool // in this term, a primary has found that it cannot follow
}

// Settings are the operator's limits and timeouts. The zero value means the defaults.
type Settings struct {
	VolumeLimit int64         // bytes of .dat beyond which a volume is full; default 30 GiB
	RepairAfter time.Duration // how long a holder may be down before its copy is rebuilt elsewhere; default 10 min
	// how long a holder of a new volume may be down, or not ready, before the volume is abandoned; default 2 s
	NewTimeout   time.Duration
	RepairCopies int           // how many copies one node may rebuild at a time; default 4
	NoAdopt      bool          // master.adopt is false: SeaweedFS's files are served, but not adopted
	AdoptWait    time.Duration // how long copies of a foreign volume on other nodes are waited for; default 5 s
	IntoShards   bool          // volumes go into shards by themselves once they are full
	Collections  []string      // with IntoShards: only those of these collections; nil: all
	// how many writable volumes of one spec to keep, for 1, 2, 3 and more copies; default 7, 6, 3, 1
	Grow [4]int
}

// WithDefaults fills in what is zero.
func (s Settings) WithDefaults() Settings {
	s.VolumeLimit = cmp.Or(s.VolumeLimit, 30<<30)
	s.RepairAfter = cmp.Or(s.RepairAfter, 10*time.Minute)
	s.NewTimeout = cmp.Or(s.NewTimeout, 2*time.Second)
	s.RepairCopies = cmp.Or(s.RepairCopies, 4)
	s.AdoptWait = cmp.Or(s.AdoptWait, 5*time.Second)
	for i, n := range [4]int{7, 6, 3, 1} {
		s.Grow[i] = cmp.Or(s.Grow[i], n)
	}
	return s
}

// putsIntoShards reports whether the full volumes of spec go into shards by themselves.
func (s Settings) putsIntoShards(spec volume.Spec) bool {
	if !s.IntoShards || !savesByShards(spec) {
		return false
	}
	return len(s.Collections) == 0 || slices.Contains(s.Collections, spec.Collection)
}

func (s Settings) writableTarget(spec volume.Spec) int {
	return s.Grow[min(spec.Placement.Copies(), len(s.Grow))-1] // the last number also holds for more copies
}

// GrowRequest asks for new volumes. DataCenter, Rack and Node, when not "", say
// where the primary must be.
type GrowRequest struct {
	Spec       volume.Spec   `json:"spec"`
	Usual      bool          `json:"usual,omitempty"` // the client named no replication: the collection's applies
	Count      int           `json:"count"`           // 0: any one that can be written will do
	DataCenter string        `json:"data_center,omitempty"`
	Rack       string        `json:"rack,omitempty"`
	Node       volume.NodeID `json:"node,omitempty"`
	// From is the node where uploads wait for the volume. If it is the primary, it need not
	// forward their bytes. So it is preferred as primary among equally good nodes, and if
	// every node gets a copy.
	From volume.NodeID `json:"from,omitempty"`
	// Token is a random number that makes the request idempotent: it may be sent to one
	// leader after another, and Count volumes are created once. 0: it must not be repeated.
	Token uint64 `json:"token,omitempty"`
	// TwoCopies asks for a volume with two copies in sync on ready nodes, unless the replication has only one.
	TwoCopies bool `json:"two_copies,omitempty"`
	// ThreeCopies, with TwoCopies, asks for a third in the same way.
	ThreeCopies bool `json:"three_copies,omitempty"`
	// Insists, with TwoCopies, says that the upload fails without them. So it is told if room is coming, and goes on
	// waiting.
	Insists bool `json:"insists,omitempty"`
}

// lacksCopies reports whether e has fewer copies in sync than TwoCopies and ThreeCopies ask for.
func (r GrowRequest) lacksCopies(e *volume.Entry) bool {
	return r.TwoCopies && e.LacksSecondCopy() || r.ThreeCopies && e.LacksThirdCopy()
}

// minCopies returns how many copies in sync a volume needs to satisfy r.
func (r GrowRequest) minCopies() int {
	p := r.Spec.Placement
	if r.ThreeCopies {
		return max(p.MinCopies(), min(p.Copies(), 3))
	}
	if r.TwoCopies {
		return max(p.MinCopies(), min(p.Copies(), 2))
	}
	return p.MinCopies()
}

// WantsAny reports whether any one writable volume satisfies r, including one that exists already.
func (r GrowRequest) WantsAny() bool { return r.Count == 0 }

// Step is one change that should be made, and why.
type Step struct {
	Volume volume.ID
	// Change is the new entry to propose; nil if the volume is to be deleted. A joining
	// holder may need a copy id first, see NeedsCopyID.
	Change *catalog.Change
	// Forget, for a volume to delete, says that copies of it may still turn up. They are
	// set aside.
	Forget bool
	Reason string // a sentence without its subject, for logs and people
}

// Delete reports whether the step deletes the volume.
func (s Step) Delete() bool { return s.Change == nil }

// changeStep returns the step that replaces the entry e by next.
func changeStep(e *volume.Entry, next volume.Entry, why string) Step {
	return Step{Volume: e.Volume, Change: &catalog.Change{Version: e.Version, Next: next}, Reason: why}
}

// NeedsCopyID reports whether h is a copy that a plan adds. The leader gives it an id before it proposes
// the step.
func NeedsCopyID(h volume.Holder) bool { return h.Copy == 0 }

// breakTie orders two nodes that are equally good for a volume.
func breakTie(id volume.ID, a, b volume.NodeID) int {
	return cmp.Or(cmp.Compare(nodeHash(id, a), nodeHash(id, b)), cmp.Compare(a, b))
}

// nodeHash ranks a node: in the same way in every run, and differently for every volume.
func nodeHash(id volume.ID, node volume.NodeID) uint64 {
	h := fnv.New64a()
	h.Write([]byte{byte(id >> 24), byte(id >> 16), byte(id >> 8), byte(id)})
	h.Write([]byte(node))
	// FNV of short texts differs mostly in the low bits; mix them up.
	x := h.Sum64()
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	return x ^ x>>33
}

// falseFirst compares two conditions for sorting: what does not meet its condition comes first.
func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// trueFirst compares two conditions for sorting: what meets its condition comes first.
func trueFirst(a, b bool) int { return falseFirst(b, a) }

// isTrueOfAll reports whether every element of list meets the condition. That is so for an empty list.
func isTrueOfAll[T any](list []T, meets func(T) bool) bool {
	return !slices.ContainsFunc(list, func(element T) bool { return !meets(element) })
}

// divideUp divides, and rounds up.
func divideUp(n, by int) int { return (n + by - 1) / by }
