//go:build e2e

package drill

const (
	away     = stopped | died | partitioned               // a node does not respond
	disaster = damaged | restored | stateLost             // stored bytes are gone
	anyFault = away | diskTrouble | disaster | wrongClock // all but the operator's commands
)

// warnings lists the warnings and errors that faults explain, by a part of their message.
// Every other one fails the story.
var warnings = []struct {
	causes   cause
	messages []string
}{
	{away, []string{
		"a master does not answer",
		"not all volumes could be handed over",
		"leadership of the masters could not be handed over",
		"cannot settle volumes", // the leader has lost its majority
		"cannot delete volumes",
		"raft: failed to contact quorum",
		"a master could not be admitted yet",
		"copy set aside", // it was replaced, and has missed a compaction that nobody remembers (R14)
	}},
	{died, []string{ // between noting a new copy in the ledger and creating its files
		"copy is missing on this node",
		"ignored an order",
	}},
	{died | partitioned | diskTrouble | disaster, []string{
		"raft: ",
		"this master is the leader but has been unable to commit",
		"internal port: connection refused",
		"requests were aborted",
		"response interrupted",
	}},
	{anyFault | operated, []string{ // a read-only volume refuses writes with 500, as in SeaweedFS
		"request failed",
		"could not create a volume",
	}},
	{anyFault, []string{
		"cannot drop a copy yet",
		"cannot hand over a volume yet",
		"compaction abandoned",
		"volume not compacted",
		"erasure coding step failed",
	}},
	{wrongClock, []string{
		"this host's clock is wrong",
	}},
	{diskTrouble, []string{
		"stopped by a failure",
		"data directory is",
		"fsync is too slow",
		"cannot start the epoch yet",
		"cannot flush index rows",
		"could not write",
		"could not save",
		"could not close",
		"cannot move the volume off its read-only disk yet",
		"an old copy stays on a disk that cannot be used",
		"stopping without waiting for unfinished disk operations",
		"removing a copy whose creation finished too late",
		"cannot remove",
		"cannot write",
		"cannot keep the records that are cut off",
		"cannot compute the checksum",
		"cannot reopen a copy whose disk is writable again",
		"not searching for shards on a disk that does not answer",
	}},
	{diskTrouble | disaster, []string{
		"volume cannot be scrubbed",
		"could not check the new files for lost ones",
		"could not finish interrupted work on a volume's shards",
		"copy failed and accepts no more writes",
		"copy accepts no more writes until it is reopened",
		"copy is missing on this node",
		"cannot read a file from this copy",
		"refused an order",
		"ignored an order",
		"set aside",
		"shards are lost",
		"a copy differs and will be rebuilt",
		"copies differ from the primary's",
		"deleting volumes",
		"operator promoted a copy",
		"volume forgotten at an operator's request",
	}},
	{damaged, []string{
		"cannot compute the checksum",
		"damage was repaired",
		"damage could not be repaired",
		"a damaged record is kept as it is",
		"a file cannot be read from the damaged shards",
		"were removed or replaced while in use",
		"removed files of a copy were written back",
		"checkpoint cannot be used",
		"records near the end of the volume are damaged",
		"new files of a compaction cannot be used",
		"new files of a compaction are gone",
		"volume is served for reads only", // its data no longer matches its checkpoint
		"checksums of the shards cannot be used",
	}},
	{disaster, []string{
		"operator decided about copies that differ",
		"cannot merge the copies yet",
	}},
	{stateLost | restored, []string{
		"volumes taken over at an operator's request",
		"this node has left its cluster",
		"a raft connection",
		"orders refused",
		"this master has promised itself to node",
	}},
	{restored, []string{
		"decisions of the masters were lost",
	}},
}
