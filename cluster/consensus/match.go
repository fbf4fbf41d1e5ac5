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
	snapshot  logEnd // the last entry of the snapshot that raft has installed last, or has begun with
	confirmed logEnd // the term of the last leader that has had a success, and the highest index of those
}

func (m *logMatch) confirm(term, index uint64) {
	if term > m.confirmed.term || index > m.confirmed.index {
		m.confirmed = logEnd{term, index}
	}
}

// skipSnapshot takes the entries of the snapshot out of a call that contains its last one. The call then
// names no previous entry, so raft compares none. Raft would compare with the log from before the
// snapshot, and refuse every call until its next start.
func (m *logMatch) skipSnapshot(request *raft.AppendEntriesRequest) {
	last := slices.IndexFunc(request.Entries, func(l *raft.Log) bool { return m.snapshot == logEnd{l.Term, l.Index} })
	if last >= 0 || m.snapshot == (logEnd{request.PrevLogTerm, request.PrevLogEntry}) {
		request.PrevLogEntry, request.PrevLogTerm, request.Entries = 0, 0, request.Entries[last+1:]
	}
}

func (in *inbox) forwardEntries(rpc raft.RPC, request *raft.AppendEntriesRequest) {
	last := request.PrevLogEntry + uint64(len(request.Entries))
	// Raft would also commit the entries that follow the call's. They may be those of a deposed leader.
	request.LeaderCommitIndex = min(request.LeaderCommitIndex, last)
	in.match.skipSnapshot(request)
	response := in.exchange(rpc)
	if r, ok := response.Response.(*raft.AppendEntriesResponse); ok && r.Success {
		in.match.confirm(request.Term, last)
	}
	rpc.RespChan <- response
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
	if confirmed := in.match.confirmed; term == confirmed.term && entry.index <= confirmed.index {
		return true
	}
	var log raft.Log
	return in.group.stores.GetLog(entry.index, &log) == nil && log.Term == entry.term
}
