package metarole

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/consensus"
)

// maxLag is how far a member may be behind when it gets its vote.
const maxLag = time.Second

// membershipTimeout bounds one change of the members.
const membershipTimeout = 5 * time.Second

// plan is what makes the members of the metadata equal to those of the catalog. Its parts are carried
// out in this order.
type plan struct {
	remove  []consensus.Member // their master has left the catalog, or has lost its metadata
	join    []consensus.Member // new ones, and those with a new address
	promote []consensus.Member
	whole   bool // nothing is left to do, and every master votes
}

// planMembers returns the changes that make the members of a founding equal to the catalog's masters. The argument
// nodes has all nodes that gossip shows. A member is removed only if it belongs to no master and does not run.
func planMembers(founding uint64, members []consensus.Member, masters, nodes []cluster.Node) (p plan) {
	runs := func(raftID string) bool {
		return slices.ContainsFunc(nodes, func(n cluster.Node) bool { return n.Alive && metadataID(n, founding) == raftID })
	}
	masters = slices.Clone(masters)
	for i, n := range masters {
		if !runs(n.MetadataID) && !slices.ContainsFunc(members, func(m consensus.Member) bool { return m.RaftID == n.MetadataID }) {
			masters[i].MetadataID = "" // gossip only remembers this raft id; the master may have had another since
		}
	}
	for _, m := range members {
		// A member that runs stays even if the catalog lacks its master, which is then about to rejoin the catalog's group.
		if !runs(m.RaftID) && !slices.ContainsFunc(masters, func(n cluster.Node) bool { return isMember(n, founding, m) }) {
			p.remove = append(p.remove, m)
		}
	}
	p.whole = len(p.remove) == 0
	for _, n := range masters {
		want := consensus.Member{RaftID: metadataID(n, founding), Addr: n.Internal}
		i := slices.IndexFunc(members, func(m consensus.Member) bool { return isMember(n, founding, m) })
		p.whole = p.whole && i >= 0 && members[i].Voter && members[i].Addr == want.Addr
		switch {
		case n.Alive && want.RaftID == "" && i < 0:
			p.remove = nil // this master is starting, and may turn out to be a member in p.remove at a new address
		case !n.Alive || want.RaftID == "":
			continue // it can neither join nor get a vote until it runs its member
		case i < 0 || members[i].Addr != want.Addr:
			p.join = append(p.join, want)
		case !members[i].Voter:
			p.promote = append(p.promote, want)
		}
	}
	return p
}

// metadataID returns the raft id that a node announces for a founding; "" for none.
func metadataID(n cluster.Node, founding uint64) string {
	if n.Founding != founding {
		return ""
	}
	return n.MetadataID
}

// isMember reports whether n is the master of m. One whose raft id is not known is
// recognised by its address.
func isMember(n cluster.Node, founding uint64, m consensus.Member) bool {
	if id := metadataID(n, founding); id != "" {
		return id == m.RaftID
	}
	return n.Internal == m.Addr
}

// findMember returns the master of m, or the zero value. Gossip also remembers the masters that were
// at its address before, so the raft id counts first, and then who is alive.
func findMember(nodes []cluster.Node, founding uint64, m consensus.Member) (found cluster.Node) {
	for _, n := range nodes {
		switch {
		case n.Roles&cluster.RoleMaster == 0 || !isMember(n, founding, m):
		case metadataID(n, founding) != "":
			return n
		case m.Addr != "" && !found.Alive:
			found = n
		}
	}
	return found
}

// roster changes the members of the metadata while this master is its leader.
type roster struct {
	founding uint64
	group    *consensus.Group
	catalog  Catalog
	gossip   Gossip
	log      *slog.Logger
}

// update carries out the next steps that make the members equal to the catalog's masters: it removes,
// adds and promotes members. It reports whether every master now votes, and no other member is left.
func (r roster) update(ctx context.Context) (whole bool) {
	masters := r.catalog.Masters()
	if _, led := r.catalog.Leader(); !led || len(masters) == 0 {
		return false // the list of masters may be out of date
	}
	nodes, _ := r.gossip.Watch()
	p := planMembers(r.founding, r.group.Members(), masters, nodes)
	ctx, cancel := context.WithTimeout(ctx, membershipTimeout)
	defer cancel()
	for _, m := range p.remove {
		if m.RaftID == r.group.RaftID() {
			continue
		}
		err := r.group.Remove(ctx, m.RaftID)
		r.logChange("a master is no member of the metadata any more", m, err)
		if err != nil {
			return false
		}
	}
	for _, m := range p.join {
		err := r.group.Join(ctx, m)
		r.logChange("a master has become a member of the metadata, or has a new address", m, err)
		if err == nil {
			p.promote = append(p.promote, m)
		}
	}
	for _, m := range p.promote {
		if promoted, err := r.group.Promote(ctx, m, maxLag); promoted || err != nil {
			r.logChange("a master has become a voting member of the metadata", m, err)
		}
	}
	return planMembers(r.founding, r.group.Members(), masters, nodes).whole
}

// logChange logs the outcome of a change of the members. A failure is logged only for debugging: it is
// tried again soon, and the state of the metadata shows a member that stays out.
func (r roster) logChange(what string, m consensus.Member, err error) {
	if err != nil {
		r.log.Debug("the members of the metadata could not be changed yet", "peer", m.Addr, "err", err)
		return
	}
	r.log.Info(what, "peer", m.Addr)
}
