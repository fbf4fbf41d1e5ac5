// Package warnings says which messages in a daemon's log each cause explains, among the
// warnings and errors.
//
// A test passes a cause to testkit.Log.Expect before it brings that cause about. Every other
// warning fails the test. A cause is a list of parts of messages, and holds at every node. A
// message that only one test provokes is declared in that test.
package warnings

import "slices"

// These are narrow causes, for tests that know exactly what they do. Prefer them.
var (
	// BusyMachine is what no test can rule out in real time: a disk or a process stalls for a second or
	// two. The masters may then lose their leader, which interrupts its work and any hand-over. A
	// master may also hear too late that another one stops.
	BusyMachine = with(HandOverFailed, "fsync is too slow", masterAway, leaderStuck, noQuorum, cannotReconcile, cannotDelete, cannotCreate, cannotAdmit)
	// TemporaryState is for a master whose data directory is a temporary one.
	TemporaryState = []string{"this master's state is"}
	// NoClusterKey is for a node with access.s3_only, and without a cluster key.
	NoClusterKey = []string{"this store admits any node"}
	// OpenFilePorts is for a node with S3 on a network address, and without access.s3_only.
	OpenFilePorts = []string{"the ports for files are open"}

	// CompactionInterrupted is for any stop, also a planned one.
	CompactionInterrupted = []string{"compaction abandoned", "volume not compacted"}
	// HandOverFailed is for a planned stop while the nodes that could take over are down.
	HandOverFailed = []string{"not all volumes could be handed over", "leadership of the masters could not be handed over", "leadership of the metadata could not be handed over"}
	// MajorityStopped is for planned stops that leave the masters without a majority. A master that hands
	// nothing over stops so fast that gossip may tell of its leaving before it tells of its plan.
	MajorityStopped = with(HandOverFailed, noQuorum, cannotReconcile, masterAway)
	// AllStopped is for nodes that stop together. One may be gone before the others hear that it stops.
	AllStopped = with(slices.Concat(MajorityStopped, Unreachable),
		"cannot read the super block of a volume in shards yet", "cannot fetch the deletions of a volume in shards from another node yet")
	// Unreachable is for a node that is killed, frozen or isolated. Calls to it fail, and so does
	// work that needs it.
	Unreachable = with(nodeAway, leaderStuck, interrupted, "raft: failed to decode incoming command", "raft: failed to flush response")
	// HandshakeBroken is for a process that is killed or frozen while it connects to another.
	HandshakeBroken = []string{"internal port: connection refused"}

	// RaftStateLost is for a master that returns without its raft state.
	RaftStateLost = []string{"a raft connection meant for another member was refused"}
	// AddressTaken is for a node at an address that another one had. Calls for that one arrive there.
	AddressTaken = slices.Concat(RaftStateLost, HandshakeBroken)
	// RaftDiskHangs is for a leader whose raft disk hangs for 10 s. Its process then exits.
	RaftDiskHangs = []string{"raft is stuck", "stopping: this node cannot continue"}
	// CopyDiffers is for a copy with data that the other copies lack.
	CopyDiffers = []string{"a copy differs and will be rebuilt", "copies differ from the primary's and will be rebuilt", cannotDrop, copySetAside}
	// ForeignCopiesDiffer is for adopting a volume whose copies SeaweedFS has left unequal.
	ForeignCopiesDiffer = []string{"keeping files that only some copies have", "SeaweedFS's files are not adopted", copySetAside, copyMissing}
	// ForeignSurplus is for SeaweedFS's files that the adopted volume does not need.
	ForeignSurplus = []string{"SeaweedFS's files set aside"}
	// RecordDamaged is for wrong bytes in a volume.
	RecordDamaged = []string{cannotRead, cannotReadAll, noChecksum, "damage was repaired", "damage could not be repaired",
		"a damaged record is kept as it is", "damaged records are copied as they are", "records near the end of the volume are damaged"}
	// TargetAway is for a webhook, mirror or replica that takes no changes, or whose source cannot read them.
	TargetAway = []string{"a target of S3 fails"}
	// DiskGone is for a directory that vanishes, or is empty at a start.
	DiskGone = []string{
		"data directory is fenced", "data directory is not used", "an old copy stays on a disk that cannot be used",
		copyMissing, cannotCreate, cannotDrop,
	}
)

// These are broad causes, for tests that inject a fault at any moment, as the drill does.
var (
	// Operated is for an operator's command. A read-only volume refuses writes with 500, as in
	// SeaweedFS.
	Operated = []string{"request failed", cannotCreate}
	// Stopped is for a node that was stopped as planned. Its copy is set aside if it was replaced,
	// and has missed a compaction that nobody remembers (R14).
	Stopped = with(slices.Concat(anyFault, nodeAway, HandOverFailed), copySetAside)
	// Partitioned is for nodes that cannot reach one another, or only slowly.
	Partitioned = slices.Concat(Stopped, callsBroken)
	// Died is for a node that has ended without warning. That may be between noting a new copy in
	// the ledger and creating its files.
	Died = with(Partitioned, copyMissing)
	// WrongClock is for a host whose clock is wrong.
	WrongClock = with(anyFault, "this host's clock is wrong")
	// DiskTrouble is for a disk that is slow, full, read-only or failing.
	DiskTrouble = with(slices.Concat(copyLost, DiskGone),
		"stopped by a failure",
		"data directory is",
		"fsync is too slow",
		"cannot start the epoch yet",
		"cannot flush index rows",
		"could not write",
		"could not save",
		"could not close",
		"cannot save",
		"the list of members cannot be saved",
		"the event log cannot be written",
		"old entries of the raft log could not be deleted",
		"this master's metadata of S3",
		"pebble: ",
		"cannot move the volume off its read-only disk yet",
		"stopping without waiting for unfinished disk operations",
		"removing a copy whose creation finished too late",
		"cannot remove",
		"cannot write",
		"cannot keep the records that are cut off",
		"cannot reopen a copy whose disk is writable again",
		"not searching for shards on a disk that does not answer",
		noChecksum,
	)
	// Damaged is for stored bytes that were destroyed or misplaced.
	Damaged = with(slices.Concat(dataLost, RecordDamaged),
		"a file cannot be read from the damaged shards",
		"were removed or replaced while in use",
		"removed files of a copy were written back",
		"checkpoint cannot be used",
		"new files of a compaction cannot be used",
		"new files of a compaction are gone",
		"volume is served for reads only", // its data no longer matches its checkpoint
		"index rows point past the end",   // and its index is damaged too
		"checksums of the shards cannot be used",
	)
	// HostDiskLost is for one of the disks of a host with the key disks, which takes its node with it.
	HostDiskLost = with(slices.Concat(Died, DiskTrouble, RecordDamaged, RaftStateLost), "a disk of the store is out of use", LedgerLost)
	// StateLost is for a data directory that was lost.
	StateLost = with(dataLost,
		"volumes taken over at an operator's request",
		"this node has left its cluster",
		"a raft connection",
		"orders refused",
		"a master is not admitted", // it belongs to the cluster whose masters were lost
		"this master has promised itself to node",
	)
	// MetadataLost is for a master whose metadata of S3 was lost or damaged.
	MetadataLost = with(RaftStateLost, "this master has no usable raft state", "its damaged raft state was set aside")
	// Restored is for a disk that was rolled back.
	Restored = with(StateLost, "decisions of the masters were lost",
		"stopped by a failure", // the master that had them
		noChecksum,             // a restored log ends within the shards, of which too few may be up
	)
)

// These are effects that several causes share.
var (
	workInterrupted = with(CompactionInterrupted, cannotCreate, cannotDrop, "erasure coding step failed")
	anyFault        = slices.Concat(workInterrupted, Operated)
	nodeAway        = with(workInterrupted, masterAway, noQuorum, cannotReconcile, cannotDelete, cannotAdmit)
	callsBroken     = with(HandshakeBroken, "raft: ", "requests were aborted", leaderStuck, interrupted)
	copyLost        = with(slices.Concat(anyFault, callsBroken, CopyDiffers),
		"volume cannot be scrubbed",
		"could not check the new files for lost ones",
		"could not finish interrupted work on a volume's shards",
		"copy failed and accepts no more writes",
		"copy accepts no more writes until it is reopened",
		"refused an order",
		"set aside",
		"shards are lost",
		"deleting volumes",
		"operator promoted a copy",
		"volume forgotten at an operator's request",
		copyMissing, cannotRead, cannotReadAll,
	)
	dataLost = with(copyLost, "operator decided about copies that differ", "cannot merge the copies yet")
)

// These messages are in several lists.
const (
	masterAway      = "a master does not answer"
	noQuorum        = "raft: failed to contact quorum"
	leaderStuck     = "this master is the leader but has been unable to commit"
	interrupted     = "response interrupted"
	cannotReconcile = "cannot settle volumes" // the leader has lost its majority
	cannotDelete    = "cannot delete volumes"
	cannotAdmit     = "a master could not be admitted yet"
	cannotCreate    = "could not create a volume"
	cannotDrop      = "cannot drop a copy yet"
	cannotRead      = "cannot read a file from this copy"
	cannotReadAll   = "cannot read all of the volume's files from this copy"
	noChecksum      = "cannot compute the checksum"
	copyMissing     = "copy is missing on this node"
	copySetAside    = "copy set aside"
)

// LedgerLost is for a copy that fails together with the disk of its node's ledger.
const LedgerLost = "could not record a failed copy"

func with(cause []string, messages ...string) []string { return slices.Concat(cause, messages) }
