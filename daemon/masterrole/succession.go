package masterrole

import (
	"cmp"
	"context"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/consensus"
	"weedd/cluster/gossip"
	"weedd/volume"
)

// This file decides which node is the successor of another: the same host with an empty data
// directory (rule R28). Each master decides that once, when it first meets a node.

// rivalTimeout is how long a node that seems to run besides its successor has to answer.
const rivalTimeout = time.Second

// noteSuccession marks the node that a newcomer succeeds, if there is one. A newcomer that is
// returning has joined the cluster while this master was down, so this master cannot know whom it
// succeeded then. The node that fits is only marked as displaced.
func noteSuccession(nodes []seenNode, newcomer cluster.Node) {
	switch i := predecessor(nodes, newcomer); {
	case i < 0:
	case newcomer.Returning:
		nodes[i].Displaced = true
	default:
		nodes[i].Successor = newcomer.ID
	}
}

// withOwnPredecessor marks the node that this one has succeeded. If a host was wiped within seconds, gossip still shows
// its old node, and a new master meets that only after itself. Two nodes cannot run at one address, so it is the older one.
func withOwnPredecessor(nodes []seenNode, self cluster.Node) []seenNode {
	own := indexOf(nodes, self.ID)
	if own < 0 || self.Returning {
		return nodes
	}
	nodes[own].Successor = ""
	for i, n := range nodes {
		if i != own && n.Internal == self.Internal && (n.Name == "" || n.Name == self.Name) {
			nodes[i].Successor = self.ID
		}
	}
	return nodes
}

// possibleSuccessor returns the known member that would have succeeded a newcomer, had this master met the two in the
// other order; "" for none. Gossip shows a wiped host's old node for some seconds, and may bring its new one first.
func possibleSuccessor(known []seenNode, members []cluster.Node, newcomer seenNode) volume.NodeID {
	for _, m := range members {
		isKnown := indexOf(known, m.ID) >= 0
		if !isKnown || !runsWithNewID(m) || predecessor([]seenNode{newcomer}, m) < 0 {
			continue
		}
		hasPredecessor := slices.ContainsFunc(known, func(n seenNode) bool { return n.Successor == m.ID })
		if !hasPredecessor {
			return m.ID
		}
	}
	return ""
}

func runsWithNewID(n cluster.Node) bool { return n.Alive && !n.Returning }

// settleOrder finds out whether a node that has a possibleSuccessor is the older of the two. It is if only the other one
// responds. The result is false while neither does.
func (s *seenNodes) settleOrder(n cluster.Node, members []cluster.Node, responds func(cluster.Node) bool) (isSettled bool) {
	nodes := *s.nodes.Load()
	own := indexOf(nodes, n.ID)
	if own < 0 || nodes[own].mayPrecede == "" {
		return true
	}
	other := slices.IndexFunc(members, func(m cluster.Node) bool { return m.ID == nodes[own].mayPrecede })
	switch {
	case other < 0 || !runsWithNewID(members[other]) || responds(n):
		s.noteOrder(n.ID, "")
	case responds(members[other]):
		s.endSuccession(members[other].ID)
		s.noteOrder(n.ID, members[other].ID)
	default:
		return false
	}
	return true
}

// noteOrder records the result of settleOrder. The successor is "" if the node is not the older one.
func (s *seenNodes) noteOrder(id, successor volume.NodeID) {
	s.change(func(nodes []seenNode) []seenNode {
		if i := indexOf(nodes, id); i >= 0 {
			nodes[i].mayPrecede = ""
			nodes[i].Successor = cmp.Or(nodes[i].Successor, successor)
		}
		return nodes
	})
}

// predecessor returns the index of the node with a newcomer's name, or else of the one without a name
// that had its address; -1 for none. If several fit equally well, nobody knows which was wiped.
func predecessor(nodes []seenNode, newcomer cluster.Node) int {
	var byName, byAddress, byOldRecord []int
	for i, n := range nodes {
		switch {
		case n.Successor != "" || n.Displaced:
		case n.Name != "" && n.Name == newcomer.Name:
			byName = append(byName, i)
		case n.Name != "" || !n.hasAddressOf(newcomer):
		case n.Internal == "": // older builds have not recorded successors
			byOldRecord = append(byOldRecord, i)
		default:
			byAddress = append(byAddress, i)
		}
	}
	for _, fitting := range [][]int{byName, byAddress, byOldRecord} {
		if len(fitting) > 1 {
			return -1
		}
		if len(fitting) == 1 {
			return fitting[0]
		}
	}
	return -1
}

func (n seenNode) hasAddressOf(other cluster.Node) bool {
	switch {
	case n.Volume != "" && n.Volume == other.VolumeHTTP:
		return true
	case n.Internal == "": // an older build has recorded it
		return n.Master != "" && n.Master == other.MasterHTTP
	}
	return n.Internal == other.Internal
}

// successor returns the last node of those that have succeeded id, one after another; "" for none.
func (s *seenNodes) successor(id volume.NodeID) (last volume.NodeID) {
	nodes := *s.nodes.Load()
	for range nodes { // a damaged file may have a circle
		i := indexOf(nodes, id)
		if i < 0 || nodes[i].Successor == "" {
			break
		}
		last = nodes[i].Successor
		id = last
	}
	return last
}

// replaces reports whether a master that is no member takes the seat of mem. It does if it has had
// that seat with another raft directory, or has succeeded the node that had it.
func (s *seenNodes) replaces(n cluster.Node, mem consensus.Member) bool {
	owner := s.find(func(o seenNode) bool { return o.RaftID == mem.RaftID || slices.Contains(o.FormerRaftIDs, mem.RaftID) })
	if owner.ID == "" { // nothing is known of it but its address
		return !n.Returning && n.Name == "" && n.Internal == mem.Addr
	}
	return owner.ID == n.ID || s.successor(owner.ID) == n.ID
}

// watchRivals looks for nodes that run although they have a successor, until ctx ends. Such a node
// has come back, or the successor is its clone, so the succession is ended. The node must answer a
// ping, since gossip notices a death only after seconds. For the same reason it settles the order of nodes.
func (s *seenNodes) watchRivals(ctx context.Context, mesh *gossip.Mesh) {
	ping := func(n cluster.Node) bool { return responds(ctx, mesh, n) }
	for {
		members, changed := mesh.Watch()
		s.learn(mesh)
		var again <-chan time.Time
		for _, n := range members {
			if !s.settleOrder(n, members, ping) {
				again = time.After(rivalTimeout)
			}
			if !n.Alive || s.successor(n.ID) == "" {
				continue
			}
			if ping(n) {
				s.endSuccession(n.ID)
			} else {
				again = time.After(rivalTimeout)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-again:
		}
	}
}

func responds(ctx context.Context, mesh *gossip.Mesh, n cluster.Node) bool {
	ctx, cancel := context.WithTimeout(ctx, rivalTimeout)
	defer cancel()
	return mesh.Ping(ctx, n) == nil
}

func (s *seenNodes) endSuccession(id volume.NodeID) {
	s.change(func(nodes []seenNode) []seenNode {
		if i := indexOf(nodes, id); i >= 0 {
			nodes[i].Successor = ""
		}
		return nodes
	})
}
