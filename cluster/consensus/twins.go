package consensus

import (
	"slices"

	"github.com/hashicorp/raft"
)

// A member that went back in time can elect a second leader of one term. Raft takes the entries of the two for equal,
// and only their times tell such twins apart. With a DiskMachine, the history finds them.

// withPreviousTime returns a call that also says when its previous entry was appended, since a member may have none of
// the call's own entries. The time is in the field Leader, which raft ignores if the header has an address.
func (g *Group) withPreviousTime(request raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	var previous raft.Log
	if g.disk == nil && g.stores.GetLog(request.PrevLogEntry, &previous) == nil && previous.Term == request.PrevLogTerm {
		request.Leader, _ = previous.AppendedAt.UTC().MarshalBinary() // only a time zone could fail it
	}
	return &request
}

// findTwin reports whether this member has a twin of an entry that a call has or follows. It returns the index from which
// this member's entries are the other leader's.
func (in *inbox) findTwin(request *raft.AppendEntriesRequest) (from uint64, found bool) {
	g := in.group
	if g.disk != nil || request.Term < g.raft.CurrentTerm() {
		return 0, false
	}
	entries := request.Entries
	previous := &raft.Log{Index: request.PrevLogEntry, Term: request.PrevLogTerm}
	if previous.AppendedAt.UnmarshalBinary(request.Leader) == nil { // an older release sends its address
		entries = slices.Concat([]*raft.Log{previous}, entries)
	}
	for _, sent := range entries {
		var own raft.Log
		if sent.Index > g.raft.LastIndex() {
			break
		}
		if g.stores.GetLog(sent.Index, &own) == nil && own.Term == sent.Term && !own.AppendedAt.Equal(sent.AppendedAt) {
			return g.startOfTerm(own), true
		}
	}
	return 0, false
}

// startOfTerm returns the index at which the term of an entry begins in the log. It does not go back into the snapshot.
func (g *Group) startOfTerm(entry raft.Log) uint64 {
	_, snapshot := g.ends()
	start := entry.Index
	var before raft.Log
	for start-1 > snapshot.Index && g.stores.GetLog(start-1, &before) == nil && before.Term == entry.Term {
		start--
	}
	return start
}

//lint:file-ignore SA1019 raft has deprecated the field Leader, so it can carry a time
