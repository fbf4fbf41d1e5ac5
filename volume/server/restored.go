package server

import (
	"context"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/replica"
	"weedd/volume/store"
)

// comparedWithin is how long after the start of the process readers wait for a copy to be
// compared with the others.
const comparedWithin = 5 * time.Second

// awaitComparison holds a reader while the copy here may have been restored from a snapshot,
// with files that were deleted since (rule R25). If no other copy can tell in time, the reader
// is served: that is better than nothing.
func (s *Server) awaitComparison(ctx context.Context, r *replica.Replica, id volume.ID) {
	if r.Compared() || time.Since(s.began) > comparedWithin {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, s.began.Add(comparedWithin))
	defer cancel()
	for wait := holdFirst; s.mayLearnMore(r, id) && s.pause(ctx, id, &wait); {
	}
}

// mayLearnMore reports whether another copy may be about to show that r is outdated. Before
// the leader has spoken, the entry may be as old as the copy, and gossip may not know who is up.
func (s *Server) mayLearnMore(r *replica.Replica, id volume.ID) bool {
	if r.Compared() || s.copy(id) != r {
		return false
	}
	select {
	case <-s.told:
		return r.Standing() != replica.Behind && slices.ContainsFunc(r.Entry().InSync, func(h volume.Holder) bool {
			return h.Node != s.opts.Node && s.opts.Peers.Alive(h.Node)
		})
	default:
		return s.patient.Err() == nil && r.Report().Spec.Placement.Copies() > 1
	}
}

// contests reports whether the copy v, which is to be dropped and differs from the copies of e,
// may prove that these went back in time (rule R25). It stays then, and the leader lets it join
// again, so that the primary compares the two. A volume in shards has no place for it, and
// a copy that has only shards of the beginning cannot join whole ones.
func (s *Server) contests(e volume.Entry, v *store.Volume) bool {
	r := s.copy(e.Volume)
	if _, _, another := e.Holder(s.opts.Node); another || r == nil || r.Self().Copy != v.CopyID() || e.Coding != nil {
		return false
	}
	if st := v.Coding(); st.End != 0 && !st.Whole {
		return false
	}
	ours := s.opts.Ledger.Ordered(e.Volume, v.CopyID()) // else it may be of another cluster
	return ours && generation(v) == e.Generation && !newestEpoch(v).Overruled(e.Epoch) && r.Contest()
}
