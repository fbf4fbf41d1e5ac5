package masterrole

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/pace"
)

// disksInterval is how often a master on another host asks for the disks of a host with the key disks.
const disksInterval = 2 * time.Second

// viewDisks returns cluster.View.Disks.
func (m *Role) viewDisks() *cluster.HostDisks {
	if m.opts.HostDisks == nil {
		return m.remoteDisks.Load()
	}
	disks := m.opts.HostDisks()
	disks.AcceptsOneCopy = !m.live.Load().RequireTwoCopies
	return &disks
}

// successor returns the node that has succeeded id; "" for none. The labels of a host's disks know that even if this master
// has never met the old node, or was down when the new one came.
func (m *Role) successor(id volume.NodeID) volume.NodeID {
	if host := m.viewDisks(); host != nil {
		for _, d := range host.Disks {
			if d.Replaces == id && id != "" {
				return d.Node
			}
		}
	}
	return m.seen.successor(id)
}

// learnDisks keeps remoteDisks up to date until ctx ends. Each time it asks a random node of the host with the disks, since one may hang.
func (m *Role) learnDisks(ctx context.Context) {
	for m.opts.HostDisks == nil {
		members, changed := m.mesh.Watch()
		onDisks := slices.DeleteFunc(slices.Clone(members), func(n cluster.Node) bool { return !n.Alive || !n.OnDisk })
		var again <-chan time.Time
		if len(onDisks) == 0 {
			m.remoteDisks.Store(nil)
		} else {
			limited, cancel := context.WithTimeout(ctx, disksInterval)
			if disks, err := m.askDisks(limited, onDisks[rand.N(len(onDisks))]); err == nil {
				m.remoteDisks.Store(&disks)
			}
			cancel()
			again = pace.AfterTick(disksInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-again:
		}
	}
}

// isFormerDisk reports whether a node ran on a disk that was replaced or removed. Nothing about it is an event any more.
func (m *Role) isFormerDisk(v cluster.View, id cluster.NodeID) bool {
	n, _ := m.mesh.Node(id)
	return n.OnDisk && v.Disks != nil && !v.Disks.Has(id)
}

// diskQuorumProblems is quorumProblems for a cluster that is the disks of one host. A disk that was replaced keeps its
// vote until a leader gives that to the new one.
func diskQuorumProblems(v cluster.View) []cluster.ViewProblem {
	voters := slices.DeleteFunc(slices.Clone(v.Masters), func(m cluster.ViewMaster) bool { return !m.Voter })
	left := slices.DeleteFunc(v.Disks.MastersWithState(), func(d cluster.HostDisk) bool {
		mayBeOnIt := func(m cluster.ViewMaster) bool { return m.ID == d.Node || m.ID == "" }
		return !slices.ContainsFunc(voters, mayBeOnIt)
	})
	return v.Disks.ProblemsWithoutLeader(left, len(voters))
}

// blankDiskProblems is diskQuorumProblems for a master without raft state, which knows no votes.
func blankDiskProblems(v cluster.View) []cluster.ViewProblem {
	return v.Disks.ProblemsWithoutLeader(v.Disks.MastersWithState(), v.Disks.MetadataCopies())
}

// damagedDiskProblems is blankDiskProblems for a master whose state is damaged. It never advises a takeover, since a recovery may still read that state.
func damagedDiskProblems(v cluster.View) []cluster.ViewProblem {
	if v.IsOnlyDisks() && len(v.Disks.MastersWithState()) > 0 {
		return blankDiskProblems(v)
	}
	return v.Disks.FaultProblems()
}

// mayHaveState reports whether a disk has a master that is not known to be blank.
func mayHaveState(d cluster.HostDisk) bool { return d.Master && !d.BlankMaster || d.CanReturn }

// diskHangs reports whether node is that of a disk of this host which hangs.
func (m *Role) diskHangs(node cluster.NodeID) bool {
	hangs := func(d cluster.HostDisk) bool { return d.Node == node && d.State == cluster.DiskHanging }
	return m.opts.HostDisks != nil && slices.ContainsFunc(m.opts.HostDisks().Disks, hangs)
}
