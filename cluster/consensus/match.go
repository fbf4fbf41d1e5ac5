package consensus

import (
	"io"
	"slices"

	"github.com/hashicorp/raft"
)

// logMatch is what the inbox knows about where this member's log equals the leader's. Raft looks only at
// the entries, and a snapshot leaves those behind. One goroutine uses it: the one that passes on entries
// and snapshots.
type logMatch struct {
	snapshot  logEnd // the last entry of this member's newest snapshot; one of its own counts from the next refusal on
	confirmed logEnd // the term of the last leader, and the highest index up to which its log is known to equal this one
}

// confirm notes that this member's log equals that of the leader of term up to index, unless more is known
// already.
func (m *logMatch) confirm(term, index uint64) {
	if term > m.confirmed.term || term == m.confirmed.term && index > m.confirmed.index {
		m.confirmed = logEnd{term, index}
	}
}

func (m *logMatch) isConfirmed(term, index uint64) bool {
	return term == m.confirmed.term && index <= m.confirmed.index
}

// skipSnapshot rewrites a call whose entries reach back into this member's snapshot. Raft would look for those
// entries in its log, which has them no longer or has others, and would refuse the call. Once the leader has
// shown that it has the snapshot's last entry, they are removed from the call. The call then names no previous
// entry, so raft compares none.
func (m *logMatch) skipSnapshot(request *raft.AppendEntriesRequest) {
	endsSnapshot := func(l *raft.Log) bool { return m.snapshot == logEnd{l.Term, l.Index} }
	if m.snapshot == previousEntry(request) || slices.ContainsFunc(request.Entries, endsSnapshot) {
		m.confirm(request.Term, m.snapshot.index)
	}
	if request.PrevLogEntry > m.snapshot.index || !m.isConfirmed(request.Term, m.snapshot.index) {
		return
	}
	skipped := min(m.snapshot.index-request.PrevLogEntry, uint64(len(request.Entries)))
	request.Entries = request.Entries[skipped:]
	request.PrevLogEntry, request.PrevLogTerm = 0, 0
}

func previousEntry(request *raft.AppendEntriesRequest) logEnd {
	return logEnd{request.PrevLogTerm, request.PrevLogEntry}
}

// forwardEntries passes a call with entries on to raft, and learns from the response how far the two logs
// match. It first corrects the call where raft would misjudge it. It ends this member instead if the call
// shows that the logs have forked.
func (in *inbox) forwardEntries(rpc raft.RPC, request *raft.AppendEntriesRequest) {
	if from, found := in.findTwin(request); found {
		in.group.leaveFork(from)
		rpc.Respond(nil, raft.ErrRaftShutdown)
		return
	}
	previous := previousEntry(request)
	last := previous.index + uint64(len(request.Entries))
	// Raft would also commit the entries that follow the call's. They may be those of a deposed leader.
	request.LeaderCommitIndex = min(request.LeaderCommitIndex, last)
	in.match.skipSnapshot(request)
	response := in.exchange(rpc)
	if r, ok := response.Response.(*raft.AppendEntriesResponse); ok && r.Success {
		in.match.confirm(request.Term, last)
	} else {
		in.noteRefusal(request.Term, previous)
	}
	rpc.RespChan <- response
}

// noteRefusal learns what it can from a call that raft has refused, so that skipSnapshot can mend a later one.
// Otherwise the leader would go back by one entry with each refusal, whatever the cause, and at last send its
// snapshot. previous is the entry that the call was to follow.
func (in *inbox) noteRefusal(term uint64, previous logEnd) {
	if _, own := in.group.ends(); own.Index > in.match.snapshot.index {
		in.match.snapshot = logEnd{own.Term, own.Index}
	}
	if in.hasEntry(term, previous) {
		in.match.confirm(term, previous.index)
	}
}

// forwardSnapshot passes on a snapshot, unless this member has its last entry. Raft would take the Machine
// back to it. Such a snapshot has arrived late, or follows a response that was lost.
func (in *inbox) forwardSnapshot(rpc raft.RPC, request *raft.InstallSnapshotRequest) {
	g, end := in.group, logEnd{request.LastLogTerm, request.LastLogIndex}
	if request.Term >= g.raft.CurrentTerm() && in.hasEntry(request.Term, end) {
		_, err := io.Copy(io.Discard, rpc.Reader)
		rpc.Respond(&raft.InstallSnapshotResponse{RPCHeader: g.rpcHeader(), Term: request.Term, Success: true}, err)
		return
	}
	response := in.exchange(rpc)
	if r, ok := response.Response.(*raft.InstallSnapshotResponse); ok && r.Success {
		in.match.snapshot = end
		in.match.confirm(request.Term, end.index)
	}
	rpc.RespChan <- response
}

// hasEntry reports whether this member has an entry of the leader of a term, in its log or in a snapshot.
func (in *inbox) hasEntry(term uint64, entry logEnd) bool {
	if entry == in.match.snapshot || in.match.isConfirmed(term, entry.index) {
		return true
	}
	var log raft.Log
	return in.group.stores.GetLog(entry.index, &log) == nil && log.Term == entry.term
}
