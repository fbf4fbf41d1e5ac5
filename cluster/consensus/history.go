package consensus

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Files in the directory of a member with a DiskMachine.
const (
	committedFile = "committed" // the index of a command that was committed, and its checksum
	forkFile      = "fork"      // a Fork, as JSON
)

// maxTerms is how many terms a history remembers.
const maxTerms = 256

// TermStart is where a term begins in a log.
type TermStart struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
	// Elected is the time of the term's first entry. It tells two leaders of one term apart. It is zero
	// if the log begins within the term.
	Elected time.Time `json:"elected,omitzero"`
}

// Fork says which entries of a member the leader lacks.
type Fork struct {
	From uint64 `json:"from"`
	// Raft cannot tell two leaders of one term apart, so it may have added entries of the other side.
	// The later election divides the sides in time. Since is that election if it was on this side, and
	// Until if it was on the other. Both are zero if there were no two leaders.
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
}

// has reports whether an entry is on this member's side of the fork.
func (f Fork) has(log *raft.Log) bool {
	return log.Index >= f.From && !log.AppendedAt.Before(f.Since) && (f.Until.IsZero() || log.AppendedAt.Before(f.Until))
}

// history keeps a member with a DiskMachine from dropping committed entries (rule N15). Raft rules
// that out, unless another member has gone back in time. The member then stops as damaged, so its
// directory is kept, and it rejoins as a new member. It is safe for concurrent use.
type history struct {
	machine DiskMachine
	dir     string // "" with Options.Stores, which have no files

	mu        sync.Mutex
	starts    []TermStart // of the log; the newest checkpoint has the earlier ones
	committed uint64

	// mark is committedFile, since raft forgets at a restart what was committed. It is never synced, and
	// its errors are ignored: an older index only proves less.
	mark *os.File
}

// openMark sets what is known to be committed from committedFile and the machine, and opens that file for
// later updates. last is the end of the log, beyond which the file is not believed. It is then emptied, or it
// would make a later journal seem damaged.
func (h *history) openMark(last uint64) {
	marked := readMark(h.dir)
	h.committed = max(min(marked, last), h.machine.Index())
	h.mark, _ = os.OpenFile(filepath.Join(h.dir, committedFile), os.O_WRONLY|os.O_CREATE, 0o600)
	if marked > last {
		_, _ = h.mark.Truncate(0), h.mark.Sync()
	}
}

// readMark returns the index in committedFile; 0 if it cannot be read.
func readMark(dir string) uint64 {
	b, _ := os.ReadFile(filepath.Join(dir, committedFile))
	if len(b) < 8 || !bytes.Equal(b[8:], checksum(b[:8])) {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}

// noteCommitted raises the index that is known to be committed, and writes it to committedFile for the next
// start. An error is ignored, because an older index there only proves less.
func (h *history) noteCommitted(index uint64) {
	h.mu.Lock()
	isNews := index > h.committed
	h.committed = max(h.committed, index)
	h.mu.Unlock()
	if isNews {
		b := uint64Bytes(index)
		_, _ = h.mark.WriteAt(append(b, checksum(b)...), 0)
	}
}

func (h *history) lastCommitted() uint64 {
	saved := h.machine.Newest().Index
	h.mu.Lock()
	defer h.mu.Unlock()
	return max(h.committed, saved)
}

// add notes where a term begins, if log is the first entry of one. An entry that replaces the end of the log
// first removes the terms that began there.
func (h *history) add(log *raft.Log) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for len(h.starts) > 0 && h.starts[len(h.starts)-1].Index >= log.Index {
		h.starts = h.starts[:len(h.starts)-1]
	}
	if len(h.starts) > 0 && h.starts[len(h.starts)-1].Term == log.Term {
		return
	}
	start := TermStart{Term: log.Term, Index: log.Index}
	if log.Type == raft.LogNoop {
		start.Elected = log.AppendedAt
	}
	h.starts = append(h.starts, start)
}

// terms returns where the latest terms begin, up to the index upTo. It takes those up to the newest checkpoint
// from there, and the rest from the log.
func (h *history) terms(upTo uint64) []TermStart {
	c := h.machine.Newest()
	terms := c.terms()
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.starts {
		if s.Index > c.Index && s.Index <= upTo {
			terms = append(terms, s)
		}
	}
	return terms[max(len(terms)-maxTerms, 0):]
}

// terms returns the terms up to c. A checkpoint of an older release, or of a recovery, has only its own.
func (c Checkpoint) terms() []TermStart {
	var meta checkpointMeta
	if json.Unmarshal(c.Meta, &meta) != nil {
		return nil
	}
	if len(meta.Terms) == 0 {
		return []TermStart{{Term: meta.Term, Index: c.Index}}
	}
	return meta.Terms
}

// termAt returns the term of the entry at an index, if the terms reach back so far.
func termAt(terms []TermStart, index uint64) (term uint64, known bool) {
	for _, s := range slices.Backward(terms) {
		if s.Index <= index {
			return s.Term, true
		}
	}
	return 0, false
}

// findFork compares where terms begin in this member's log (own) and in the leader's, and returns the first index at
// which the logs differ. There are two signs of a fork. An index up to upTo, which both logs must share, has
// different terms. Or one term has two times of election, so it had two leaders. Raft may then have mixed the
// entries of both, and the time of the later election tells them apart: the result's Since or Until bounds this
// member's side.
func findFork(own, leaders []TermStart, upTo uint64) (fork Fork, found bool) {
	fork.From = never // above every index: no fork found yet
	for _, s := range slices.Concat(own, leaders) {
		ownTerm, ownKnown := termAt(own, s.Index)
		leaderTerm, leaderKnown := termAt(leaders, s.Index)
		if ownKnown && leaderKnown && ownTerm != leaderTerm && s.Index <= upTo {
			fork.From = min(fork.From, s.Index)
		}
	}
	for _, a := range own {
		for _, b := range leaders {
			wonTwice := a.Term == b.Term && !a.Elected.IsZero() && !b.Elected.IsZero() && !a.Elected.Equal(b.Elected)
			if !wonTwice {
				continue
			}
			switch from := min(a.Index, b.Index); {
			case from > fork.From: // the logs have forked earlier
			case a.Elected.After(b.Elected): // this member's side had the later election
				fork = Fork{From: from, Since: a.Elected}
			default: // the leader's side had it
				fork = Fork{From: from, Until: b.Elected}
			}
		}
	}
	return fork, fork.From != never
}

// compare stops the member if the leader's log differs from its own up to an index.
func (h *history) compare(leaders []TermStart, upTo uint64) error {
	if fork, found := findFork(h.terms(never), leaders, upTo); found {
		return h.stop(fork)
	}
	return nil
}

// checkSent stops the member if a checkpoint that the leader sends contradicts what is committed here. It
// serves as Checkpoint.Check.
func (h *history) checkSent(sent Checkpoint) error {
	return h.compare(sent.terms(), min(h.lastCommitted(), sent.Index))
}

// stop records a fork, and stops the machine. If the record cannot be written, the member does not
// count as damaged, and finds the fork again when it is reopened.
func (h *history) stop(fork Fork) error {
	err := damaged("the leader lacks this master's entries from %d on: another master was probably restored from a snapshot", fork.From)
	recorded, found := readFork(h.dir)
	isEarliest := !found || fork.From < recorded.From
	if h.dir != "" && isEarliest { // the stores of tests have no directory
		text, _ := json.Marshal(fork) // never fails for this type
		if failed := writeFile(filepath.Join(h.dir, forkFile), text); failed != nil {
			err = fmt.Errorf("%v: %w", err, failed)
		}
	}
	h.machine.Stop(err)
	return err
}

func readFork(dir string) (fork Fork, found bool) {
	text, _ := os.ReadFile(filepath.Join(dir, forkFile))
	found = json.Unmarshal(text, &fork) == nil
	return fork, found
}

// ReadFork passes the commands that the leader lacks to each, if the member in dir has stopped for that
// reason. The member must not be running.
func ReadFork(dir string, each func(at time.Time, command []byte)) error {
	dir = CurrentDir(dir)
	fork, found := readFork(dir)
	if !found {
		return nil
	}
	_, err := readLogState(dir, never, func(log *raft.Log) error {
		if isCommand(log) && fork.has(log) {
			each(log.AppendedAt, log.Data)
		}
		return nil
	})
	return err
}

// ForgetFork keeps ReadFork from passing the same commands again.
func ForgetFork(dir string) error {
	if err := os.Remove(filepath.Join(CurrentDir(dir), forkFile)); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// isCommand reports whether an entry changes the machine. The empty ones of the watchdog do not.
func isCommand(log *raft.Log) bool { return log.Type == raft.LogCommand && len(log.Data) > 0 }

// historyLog is raft's view of the log of a DiskMachine.
type historyLog struct {
	raft.LogStore
	group   *Group
	history *history
}

// StoreLog implements raft.LogStore.
func (l historyLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. It notes in the history where terms begin, and that the last command is
// committed if storing it here has made a majority.
func (l historyLog) StoreLogs(logs []*raft.Log) error {
	if err := l.LogStore.StoreLogs(logs); err != nil {
		return err
	}
	var lastCommand *raft.Log
	for _, log := range logs {
		l.history.add(log)
		if isCommand(log) {
			lastCommand = log
		}
	}
	if lastCommand != nil && l.isOnMajority(logs) {
		l.history.noteCommitted(lastCommand.Index)
	}
	return nil
}

// isOnMajority reports whether the entries are committed now that this member has stored them. A leader stores
// its entries before it sends them, so among three voters the leader and one follower are a majority. The
// follower then need not wait for the leader to say so, which it would never hear if it stopped now. This
// holds only for entries of the present term that do not change the members.
func (l historyLog) isOnMajority(logs []*raft.Log) bool {
	g := l.group
	<-g.started
	_, leader, _ := g.Leader()
	changesMembers := slices.ContainsFunc(logs, func(log *raft.Log) bool { return log.Type == raft.LogConfiguration })
	if changesMembers || logs[len(logs)-1].Term != g.raft.CurrentTerm() {
		return false
	}
	voters, holders := 0, 0
	for _, m := range g.Members() {
		if m.Voter {
			voters++
		}
		if m.Voter && (m.RaftID == g.raftID || m.RaftID == leader) {
			holders++
		}
	}
	return holders > voters/2
}

// DeleteRange implements raft.LogStore. Raft calls it only to make way for the leader's entries,
// because the diskLog trims itself.
func (l historyLog) DeleteRange(from, to uint64) error {
	<-l.group.started
	if from <= max(l.history.lastCommitted(), l.group.raft.AppliedIndex()) {
		return l.history.stop(Fork{From: from})
	}
	return l.LogStore.DeleteRange(from, to)
}

// Terms returns the latest terms in the log of a member with a DiskMachine.
func (g *Group) Terms() []TermStart { return g.disk.history.terms(never) }

// CompareTerms stops a member with a DiskMachine if the leader's Terms show that the two logs have
// forked. Raft takes entries of the same index and term for equal, so it misses some forks. The result
// is false if those Terms are too old to tell.
func (g *Group) CompareTerms(leaders []TermStart) (compared bool) {
	committed := g.disk.history.lastCommitted() // first: only a leader of the present term must have them all
	if len(leaders) == 0 || leaders[len(leaders)-1].Term < g.raft.CurrentTerm() {
		return false
	}
	_ = g.disk.history.compare(leaders, committed) // the machine has the error
	return true
}
