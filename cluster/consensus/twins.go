package consensus

import (
	"slices"

	"github.com/hashicorp/raft"
)

// A member whose disk was rolled back forgets its vote, and can elect a second leader of one term. The two leaders then
// append different entries with the same index and term, called twins. Raft takes them for equal, so this file tells them
// apart by the times at which they were appended. A group with a DiskMachine compares the members' histories instead.

// withPreviousTime adds to a call the time at which the entry before its own was appended. That may be the only one that the
// receiver can compare. The time is in the field Leader, which raft ignores if the header has an address.
func (g *Group) withPreviousTime(request raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	var previous raft.Log
	if g.disk == nil && g.stores.GetLog(request.PrevLogEntry, &previous) == nil && previous.Term == request.PrevLogTerm {
		request.Leader, _ = previous.AppendedAt.UTC().MarshalBinary() // only a time zone could fail it
	}
	return &request
}

// findTwin reports whether this member has a twin of one of a call's entries, or of the entry before them. It returns
// the index from which this member's entries come from the other leader of that term.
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
