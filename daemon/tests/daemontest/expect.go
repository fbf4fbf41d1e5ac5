package daemontest

// These lists have the warnings and errors that a kind of fault explains, at any node. They are
// arguments for Cluster.Expect.
var (
	// unreachable is declared by Kill and Isolate: calls to the node fail, and so does work that
	// needs it.
	unreachable = []string{
		"a master does not answer",
		"raft: failed to contact quorum of nodes",
		"raft: failed to decode incoming command",
		"raft: failed to flush response",
		"this master is the leader but has been unable to commit",
		"a master could not be admitted yet",
		"cannot settle volumes",
		"cannot delete volumes",
		"could not create a volume",
		"response interrupted",
		"cannot hand over a volume yet",
		"not all volumes could be handed over",
		"leadership of the masters could not be handed over",
		"cannot drop a copy yet",
		"compaction abandoned",
		"volume not compacted",
		"erasure coding step failed",
	}
	// MajorityStopped is for planned stops that leave the masters without a majority.
	MajorityStopped = []string{
		"raft: failed to contact quorum of nodes",
		"cannot settle volumes",
		"cannot hand over a volume yet",
		"not all volumes could be handed over",
		"leadership of the masters could not be handed over",
	}
	// RaftStateLost is for a master that returns without its raft state.
	RaftStateLost = []string{"a raft connection meant for another member was refused"}
	// CopyDiffers is for a copy with data that the other copies lack.
	CopyDiffers = []string{
		"a copy differs and will be rebuilt",
		"copies differ from the primary's and will be rebuilt",
		"cannot drop a copy yet",
		"copy set aside",
	}
	// RecordDamaged is for wrong bytes in a volume.
	RecordDamaged = []string{
		"cannot read a file from this copy",
		"cannot compute the checksum",
		"damage was repaired",
		"damage could not be repaired",
		"a damaged record is kept as it is",
	}
	// DiskGone is for a directory that vanishes, or is empty at a start.
	DiskGone = []string{
		"data directory is fenced",
		"data directory is not used",
		"copy is missing on this node",
		"could not create a volume",
		"cannot drop a copy yet",
		"an old copy stays on a disk that cannot be used",
	}
)

// Expect declares warnings and errors that a fault of the test explains; see testkit.Log.Expect.
func (c *Cluster) Expect(texts ...string) (end func()) { return c.log.Expect(texts...) }
