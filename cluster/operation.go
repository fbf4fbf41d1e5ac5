package cluster

import (
	"fmt"
	"slices"
	"strings"

	"weedd/volume"
)

// Operation is an operator's request to the leader. Exactly one member is set.
type Operation struct {
	Drain    *Drain       `json:"drain,omitempty"`
	Repair   *Repair      `json:"repair,omitempty"`
	Explain  *volume.ID   `json:"explain,omitempty"`
	Remove   *RemoveVoter `json:"remove,omitempty"`
	Promote  *Promote     `json:"promote,omitempty"`
	Merge    *Merge       `json:"merge,omitempty"`
	Forget   *Forget      `json:"forget,omitempty"`
	ReadOnly *ReadOnly    `json:"readonly,omitempty"`
	Balance  *Balance     `json:"balance,omitempty"`
	Code     *Code        `json:"code,omitempty"`

	Replication *Replication `json:"replication,omitempty"`
	TakeOver    *TakeOver    `json:"takeover,omitempty"`
	Finalize    *Finalize    `json:"finalize,omitempty"`

	Inventory      *InventoryQuery `json:"inventory,omitempty"`
	BackedUp       *BackedUp       `json:"backed_up,omitempty"`
	BackupProof    *BackupProof    `json:"backup_proof,omitempty"`
	PrepareRestore *PrepareRestore `json:"prepare_restore,omitempty"`
	Restore        *Restore        `json:"restore,omitempty"`
}

// operationKind is one kind of operation.
type operationKind struct {
	name      string // member name in JSON
	requested bool
	readOnly  bool // it changes nothing
}

// kinds lists all kinds of operations, and says for each whether op asks for it.
func (op Operation) kinds() []operationKind {
	return []operationKind{
		{"drain", op.Drain != nil, false},
		{"repair", op.Repair != nil, op.Repair != nil && op.Repair.DryRun},
		{"explain", op.Explain != nil, true},
		{"remove", op.Remove != nil, false},
		{"promote", op.Promote != nil, op.Promote != nil && op.Promote.DryRun},
		{"merge", op.Merge != nil, op.Merge != nil && op.Merge.DryRun},
		{"forget", op.Forget != nil, op.Forget != nil && op.Forget.DryRun},
		{"readonly", op.ReadOnly != nil, false},
		{"balance", op.Balance != nil, op.Balance != nil && op.Balance.DryRun},
		{"code", op.Code != nil, op.Code != nil && op.Code.DryRun},
		{"replication", op.Replication != nil, op.Replication != nil && op.Replication.Tells()},
		{"takeover", op.TakeOver != nil, op.TakeOver != nil && op.TakeOver.DryRun},
		{"finalize", op.Finalize != nil, false},
		{"inventory", op.Inventory != nil, true},
		{"backed_up", op.BackedUp != nil, false},
		{"backup_proof", op.BackupProof != nil, false},
		{"prepare_restore", op.PrepareRestore != nil, false},
		{"restore", op.Restore != nil, op.Restore != nil && op.Restore.DryRun},
	}
}

// Check returns an error unless exactly one operation is set.
func (op Operation) Check() error {
	var names []string
	n := 0
	for _, k := range op.kinds() {
		names = append(names, k.name)
		if k.requested {
			n++
		}
	}
	if n != 1 {
		return fmt.Errorf("%w: %d operations in one request; give exactly one of %s", volume.ErrBadRequest, n, strings.Join(names, ", "))
	}
	return nil
}

// Tells reports whether op is read-only.
func (op Operation) Tells() bool {
	return slices.ContainsFunc(op.kinds(), func(k operationKind) bool { return k.requested && k.readOnly })
}

// Drain asks to move all copies off a node, or off one of its directories. It stays in
// effect until it is undone, also when the leader changes.
type Drain struct {
	Node string `json:"node"`          // its id, or host:port of a public port of its volume role
	Dir  string `json:"dir,omitempty"` // "" for all of it
	Undo bool   `json:"undo,omitempty"`
}

// Repair asks to replace the copies on all nodes that are down, without waiting for
// repair_after. DryRun only reports what would be done.
type Repair struct {
	DryRun bool `json:"dry_run,omitempty"`
}

// Balance asks to move volumes now, whatever master.balance says, until no move improves
// the balance or another master leads. DryRun only lists the moves. Pause prevents all new
// moves for that many seconds.
type Balance struct {
	DryRun bool `json:"dry_run,omitempty"`
	Pause  int  `json:"pause,omitempty"`
}

// RemoveVoter asks to remove a master that is permanently lost from the raft group.
type RemoveVoter struct {
	Master string `json:"master"` // its node id, its address as the view shows it, or its raft id
}

// Finalize asks to use the leader's protocol version from now on, which rules out a downgrade to
// older releases. It is refused while a master is older.
type Finalize struct{}

// Promote asks to make a copy that is not in sync the primary. It is for a volume whose
// copies in sync are all permanently lost. Data that only they had is lost. DryRun only
// reports what would be lost.
type Promote struct {
	Volume volume.ID `json:"volume"`
	Node   string    `json:"node"` // as for Drain
	DryRun bool      `json:"dry_run,omitempty"`
}

// Merge asks to merge the copies of volumes that took different writes (rule R25), or with Keep
// to continue with one of them. It applies to all of the volumes or none. DryRun only reports
// what would happen.
type Merge struct {
	Volumes []volume.ID `json:"volumes"`
	Keep    string      `json:"keep,omitempty"` // a node, as for Drain
	DryRun  bool        `json:"dry_run,omitempty"`
}

// Forget asks to delete volumes that have permanently lost every copy. It applies to all of
// them or none: it is refused if one of them may still have a copy somewhere. DryRun only
// reports what would be lost.
type Forget struct {
	Volumes []volume.ID `json:"volumes"`
	DryRun  bool        `json:"dry_run,omitempty"`
}

// ReadOnly asks to make volumes refuse writes and deletes until it is undone, also when the
// leader changes. It applies to all of them or none.
type ReadOnly struct {
	Volumes []volume.ID `json:"volumes"`
	Undo    bool        `json:"undo,omitempty"`
}

// Replication asks to change the placement of a collection's volumes, present and future:
// how many copies they have and how far apart these are. Without a Placement it asks for
// the present state.
type Replication struct {
	Collection string            `json:"collection"`        // "" for the one without a name
	Volumes    []volume.ID       `json:"volumes,omitempty"` // only these, whatever their collection
	Placement  *volume.Placement `json:"placement,omitempty"`
	Undo       bool              `json:"undo,omitempty"`    // in place of Placement: new volumes get master.default_replication again, others stay
	DryRun     bool              `json:"dry_run,omitempty"` // only report what would be done
}

// Tells reports whether r changes nothing.
func (r Replication) Tells() bool { return r.DryRun || r.Placement == nil && !r.Undo }

// Names reports whether r applies to a volume.
func (r Replication) Names(e *volume.Entry) bool {
	if len(r.Volumes) > 0 {
		return slices.Contains(r.Volumes, e.Volume)
	}
	return e.Spec.Collection == r.Collection
}

// Replicated describes how volumes are replicated.
type Replicated struct {
	New      *volume.Placement `json:"new,omitempty"` // placement of new volumes of the collection if the client names none; nil for master.default_replication
	Has      []ReplicatedCount `json:"has"`           // by placement
	Changing int               `json:"changing"`      // volumes whose copies do not match their placement yet
	Work     ViewWork          `json:"work"`          // copies to be made for them
	Stuck    int               `json:"stuck"`         // volumes for whose copies no node is available now
	Why      string            `json:"why,omitempty"` // reason for the first of those

	Default *volume.Placement `json:"default,omitempty"` // the leader's master.default_replication; nil from a leader of 0.4.0
}

// ReplicatedCount counts the volumes of one placement.
type ReplicatedCount struct {
	Placement volume.Placement `json:"placement"`
	Volumes   int              `json:"volumes"`
}

// Code asks to keep volumes as shards instead of copies, or with Undo as copies, whatever
// the settings say. They are converted a few at a time, also when the leader changes.
// DryRun only reports what would happen.
type Code struct {
	Volumes    []volume.ID `json:"volumes,omitempty"`
	Collection *string     `json:"collection,omitempty"` // all its present volumes, except those that can never go into shards
	Undo       bool        `json:"undo,omitempty"`
	DryRun     bool        `json:"dry_run,omitempty"`
}

// Compact asks to compact now the volumes in which replaced and deleted files take at least
// Share of the bytes.
type Compact struct {
	Share      float64   `json:"share"`
	Volume     volume.ID `json:"volume,omitempty"`     // 0 for all
	Collection string    `json:"collection,omitempty"` // "" for all
}

// Names reports whether c names a volume, whatever its garbage.
func (c Compact) Names(e *volume.Entry) bool {
	return (c.Volume == 0 || c.Volume == e.Volume) && (c.Collection == "" || c.Collection == e.Spec.Collection)
}

// Outcome is the response to an Operation.
type Outcome struct {
	Drain   *ViewDrain    `json:"drain,omitempty"`   // for Drain, unless it was undone
	Balance *ViewBalance  `json:"balance,omitempty"` // of Balance
	Volumes []Explanation `json:"volumes,omitempty"` // for all but Drain, Remove and Balance, by volume; for ReadOnly, Waits has what the primary has not confirmed yet
	More    int           `json:"more,omitempty"`    // how many more volumes there are than Volumes lists
	Names   Names         `json:"names,omitempty"`   // names of the nodes that Drain, Balance and Volumes give by id
	Away    []string      `json:"away,omitempty"`    // for operations that change decisions: nodes that are down and may act on the old state for a moment when they return

	Replication *Replicated `json:"replication,omitempty"` // of Replication
	TakeOver    *TakenOver  `json:"takeover,omitempty"`    // of TakeOver

	Inventory *Inventory       `json:"inventory,omitempty"` // of Inventory
	Restore   []RestoreOutcome `json:"restore,omitempty"`   // of Restore, in the order of its volumes
}

// Explanation describes what is decided about a volume, what the leader observes, what it
// does next, and why.
type Explanation struct {
	Entry  volume.Entry    `json:"entry"`
	Copies []ExplainedCopy `json:"copies"`
	Next   *volume.Entry   `json:"next,omitempty"`   // what the leader proposes now, nil for nothing; copy id 0 is a copy yet to be made
	Delete bool            `json:"delete,omitempty"` // it proposes to delete the volume
	Why    string          `json:"why,omitempty"`    // reason for Next or Delete
	Waits  []string        `json:"waits,omitempty"`  // what the leader waits for, if it proposes nothing
}

// ExplainedCopy is one copy that an entry names.
type ExplainedCopy struct {
	volume.Holder
	Role  string `json:"role"`  // "primary", "in sync" or "joining"
	State string `json:"state"` // in words
}

// TakeOver asks to make the volumes of a cluster that has lost its masters' state volumes of
// this one, where they are (rule R26). It changes nothing while it has to wait; the caller
// repeats it. DryRun only reports what would be done.
type TakeOver struct {
	// Without names the hosts whose disks are lost: by node id, address or host. The masters
	// need not have met them.
	Without []string `json:"without,omitempty"`
	DryRun  bool     `json:"dry_run,omitempty"`
}

// TakenOver describes a takeover. The zero value means that there is nothing to take over.
type TakenOver struct {
	Done bool `json:"done"`
	// Founds says that the masters have no cluster yet. They found one first, and only then
	// learn which volumes there are.
	Founds   bool     `json:"founds,omitempty"`
	Clusters []string `json:"clusters,omitempty"` // ids of the lost clusters, as far as volume servers still know them
	Servers  []string `json:"servers,omitempty"`  // the volume servers that bring copies, or belong to a lost cluster
	Volumes  int      `json:"volumes"`
	InShards int      `json:"in_shards"` // of Volumes
	Short    int      `json:"short"`     // of Volumes: those that lack copies or shards
	Files    uint64   `json:"files"`
	Bytes    int64    `json:"bytes"`           // of one copy
	Waits    []string `json:"waits,omitempty"` // what is missing; nothing is taken over while there is any
	Left     []string `json:"left,omitempty"`  // the volumes that cannot be taken over, and why
}

// Nothing reports whether there is nothing to take over.
func (t TakenOver) Nothing() bool { return !t.Founds && len(t.Servers) == 0 }

// MemoryRequest is a request about state that the leader keeps only in memory. The state is lost
// when the leader changes. Exactly one member is set.
type MemoryRequest struct {
	Lease   *Lease  `json:"lease,omitempty"`
	Release *Lease  `json:"release,omitempty"`
	Lock    *string `json:"lock,omitempty"` // the name of a lock: who holds it?
	Vacuum  *Vacuum `json:"vacuum,omitempty"`
}

// Lease asks for a lock that SeaweedFS's clients use to exclude one another. It expires
// unless it is renewed within 10 s.
type Lease struct {
	Lock   string     `json:"lock"`
	Had    LockProof  `json:"had,omitzero"` // proof of the last lease, to renew or release it
	Wanted LockHolder `json:"wanted,omitzero"`
}

// LockProof is known only to the holder of a lock.
type LockProof struct {
	Token int64 `json:"token"` // random
	Since int64 `json:"since"` // when it was leased, in unix ns by the clock of the leader
}

// LockHolder describes the holder of a lock. Client and Message are the client's own words.
type LockHolder struct {
	LockProof
	Client  string `json:"client,omitempty"`
	Message string `json:"message,omitempty"`
}

// Vacuum switches automatic compaction on or off. It is on by default.
type Vacuum struct {
	Off      bool `json:"off"`
	ByPlugin bool `json:"by_plugin,omitempty"` // asked by weed admin for its workers, which cannot compact; older masters forward that, and it is ignored
}

// MemoryResponse is the response to a MemoryRequest.
type MemoryResponse struct {
	Holder *LockHolder `json:"holder,omitempty"` // holder of the requested lock; nil if nobody holds it
}
