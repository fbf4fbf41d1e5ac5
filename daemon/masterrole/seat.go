package masterrole

import (
	"cmp"
	"context"

	"weedd/cluster"
	"weedd/cluster/catalog"
)

// Seat is this master's place in the catalog's group, for the metadata of S3, which follows the
// catalog's decisions and its members.
type Seat struct{ m *Role }

// SeatOf returns the seat of a role that has been started.
func SeatOf(m *Role) Seat { return Seat{m} }

// Catalog returns the newest catalog here, and a channel that is closed when there is a newer one.
func (s Seat) Catalog() (*catalog.Catalog, <-chan struct{}) { return s.m.data.Catalog() }

// CatchUp returns nil once this master knows what the leader has decided.
func (s Seat) CatchUp(ctx context.Context) error {
	_, err := decisions{s.m}.Learn(ctx)
	return err
}

// Propose has a command applied. Only the leader can do it.
func (s Seat) Propose(ctx context.Context, cmd catalog.Command) (catalog.Result, error) {
	return s.m.log.Propose(ctx, cmd)
}

// Leader returns the id and the internal address of the leader, if it was heard just now.
func (s Seat) Leader() (cluster.Node, bool) {
	hint := s.m.LeaderHint()
	return cluster.Node{ID: hint.ID, Internal: hint.Internal}, decisions{s.m}.Leads() != ""
}

// Masters lists the members of the catalog's group, with what gossip knows or this master remembers
// of each. Each has an internal and a public address; if the public one is unknown, the internal
// one stands in. A member that announces no raft id for the metadata gets the last one that it did
// announce.
func (s Seat) Masters() (masters []cluster.Node) {
	for _, mem := range s.m.group.Members() {
		n, ok := s.m.memberNode(mem.RaftID, mem.Addr)
		if !ok {
			n = s.m.seen.master(mem.RaftID)
			n.Internal = mem.Addr // this master may have been down when it moved
		}
		if n.MetadataID == "" {
			last := s.m.seen.member(mem.RaftID)
			n.MetadataID, n.Founding = last.MetadataID, last.Founding
		}
		n.Internal, n.MasterHTTP = cmp.Or(n.Internal, mem.Addr), cmp.Or(n.MasterHTTP, mem.Addr)
		masters = append(masters, n)
	}
	return masters
}

// MasterIDs returns the nodes of Masters. Unlike that, it knows those that are down also just after a start.
func (s Seat) MasterIDs() (ids []cluster.NodeID) {
	for _, mem := range s.m.group.Members() {
		n, _ := s.m.memberNode(mem.RaftID, mem.Addr)
		ids = append(ids, cmp.Or(n.ID, s.m.seen.member(mem.RaftID).ID))
	}
	return ids
}

// NoteRequest adds to the events what the admin behind ctx has done.
func (s Seat) NoteRequest(ctx context.Context, what string) { s.m.logRequest(ctx, what) }
