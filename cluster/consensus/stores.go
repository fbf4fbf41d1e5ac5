package consensus

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"weedd/volume/base/progress"
)

// guardedStores wraps the stores of a member, so that it survives a disk that fails writes, most often
// a full one. Raft ends the process when it cannot write the term. But a term alone promises
// nothing. Only votes and stored entries do, and the term is written before each of these. Until
// that succeeds the member follows, and neither votes nor stores entries.
//
// bbolt maps its file into memory. If the disk cannot read a page, the result is an error here,
// and not the end of the process.
type guardedStores struct {
	raft.LogStore
	raft.StableStore
	snapshots raft.SnapshotStore
	logs      *logSink
	writeTime prometheus.Observer // of writes of entries
	ownDisks  *progress.Yardstick // likewise; may be nil
	// truncating is called before the entries from an index on make way for the leader's. May be nil.
	truncating func(from uint64)
	// storing is called before the entries up to an index are written. May be nil.
	storing func(last uint64)

	voteTerm uint64 // of the vote that raft's main loop is writing

	saving chan struct{} // has one element while the term is written; not a mutex, because that may take long

	mu           sync.Mutex
	unsavedTerm  uint64               // not written yet; 0 for none
	truncated    map[uint64]*raft.Log // deleted to be replaced by entries that could not be written: raft continues as if these were still there
	failed       error                // error of the last write; nil if it succeeded
	storingSince time.Time            // when the current write of entries began; zero for none
	quickWriteAt time.Time            // when the last write of entries began that ended within quickWrite
}

func newGuardedStores(s *Stores, logs *logSink, took prometheus.Observer) *guardedStores {
	return &guardedStores{
		LogStore: s.Logs, StableStore: s.Stable, snapshots: s.Snapshots, logs: logs, writeTime: took,
		saving: make(chan struct{}, 1), truncated: map[uint64]*raft.Log{},
	}
}

// These are raft's keys in the StableStore.
var (
	termKey      = []byte("CurrentTerm")
	voteTermKey  = []byte("LastVoteTerm")
	candidateKey = []byte("LastVoteCand")
)

func recoverFaults(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("use raft.db: %v", v)
		}
	}()
	return f()
}

// write runs f, which writes to the stores. A term that could not be written earlier is written first, and f
// does not run if that fails. It remembers the outcome, and logs when writes begin to fail or work again.
func (m *guardedStores) write(f func() error) error {
	err := m.saveTerm()
	if err == nil {
		err = recoverFaults(f)
	}
	m.mu.Lock()
	was := m.failed
	m.failed = err
	m.mu.Unlock()
	switch {
	case was == nil && err != nil:
		m.logs.write(slog.LevelWarn, "this master cannot write its raft state: it stays a follower and does not vote until writes succeed", "err", err)
	case was != nil && err == nil:
		m.logs.write(slog.LevelInfo, "this master can write its raft state again")
	}
	return err
}

// saveTerm writes the term that could not be written earlier, if there is one.
func (m *guardedStores) saveTerm() error {
	m.saving <- struct{}{}
	defer func() { <-m.saving }()
	m.mu.Lock()
	term := m.unsavedTerm
	m.mu.Unlock()
	if term == 0 {
		return nil
	}
	if err := recoverFaults(func() error { return m.StableStore.SetUint64(termKey, term) }); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.unsavedTerm == term { // else a later term has come meanwhile
		m.unsavedTerm = 0
	}
	return nil
}

// SetUint64 implements raft.StableStore. Two keys are special. The term of a vote is only remembered, and Set
// writes it after the candidate. A failure to write the current term is not reported, because raft would end
// the process; the term is written before anything that depends on it.
func (m *guardedStores) SetUint64(key []byte, value uint64) error {
	if string(key) == string(voteTermKey) {
		m.voteTerm = value // Set follows at once, and writes it
		return nil
	}
	if string(key) != string(termKey) {
		return m.write(func() error { return m.StableStore.SetUint64(key, value) })
	}
	if have, err := m.StableStore.GetUint64(key); err == nil && have == value {
		return nil // as at each start
	}
	m.mu.Lock()
	m.unsavedTerm = value
	m.mu.Unlock()
	_ = m.write(func() error { return nil }) // every write saves unsavedTerm first, so the next one tries again
	return nil
}

// Set implements raft.StableStore. It writes the candidate of a vote before its term. In raft's order,
// a failure between the two would give the new term's vote to the last candidate, whatever its log
// lacks. In this order the new candidate has the vote of a term that is over.
func (m *guardedStores) Set(key, value []byte) error {
	return m.write(func() error {
		err := m.StableStore.Set(key, value)
		if err != nil || string(key) != string(candidateKey) {
			return err
		}
		return m.StableStore.SetUint64(voteTermKey, m.voteTerm)
	})
}

// probeWritable returns nil if the stores accept writes. If the last write has failed, it tries another: it
// writes the term back unchanged.
func (m *guardedStores) probeWritable() error {
	if m.lastWriteError() == nil {
		return nil
	}
	return m.write(func() error {
		term, err := m.StableStore.GetUint64(termKey)
		if err != nil {
			return err
		}
		return m.StableStore.SetUint64(termKey, term)
	})
}

func (m *guardedStores) lastWriteError() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.failed
}

// diskFull reports whether the last write failed because the disk was full.
func (m *guardedStores) diskFull() bool {
	err := m.lastWriteError()
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// StoreLog implements raft.LogStore.
func (m *guardedStores) StoreLog(log *raft.Log) error { return m.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. Raft may believe that truncated entries before logs are still there (see
// DeleteRange), so it writes those back together with logs.
func (m *guardedStores) StoreLogs(logs []*raft.Log) error {
	if m.storing != nil {
		m.storing(logs[len(logs)-1].Index)
	}
	began := time.Now()
	m.mu.Lock()
	m.storingSince = began
	var all []*raft.Log
	for i := logs[0].Index - 1; m.truncated[i] != nil; i-- {
		all = append([]*raft.Log{m.truncated[i]}, all...)
	}
	m.mu.Unlock()
	err := m.write(func() error { return m.LogStore.StoreLogs(append(all, logs...)) })
	m.writeTime.Observe(time.Since(began).Seconds())
	m.ownDisks.Note(began)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.storingSince = time.Time{}
	if err == nil {
		clear(m.truncated)
	}
	if err == nil && time.Since(began) < quickWrite {
		m.quickWriteAt = began
	}
	return err
}

// quickWrite is the time in which even a hard disk syncs a write, unless it is overloaded.
const quickWrite = 100 * time.Millisecond

// wroteQuicklySince reports whether the disk has shown after t that it is not slow.
func (m *guardedStores) wroteQuicklySince(t time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.quickWriteAt.After(t)
}

// writePendingFor returns how long the current write of entries has taken; 0 if there is none.
func (m *guardedStores) writePendingFor() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.storingSince.IsZero() {
		return 0
	}
	return time.Since(m.storingSince)
}

// GetLog implements raft.LogStore. It also finds the deleted entries that DeleteRange keeps in memory.
func (m *guardedStores) GetLog(index uint64, log *raft.Log) error {
	err := recoverFaults(func() error { return m.LogStore.GetLog(index, log) })
	if errors.Is(err, raft.ErrLogNotFound) {
		m.mu.Lock()
		defer m.mu.Unlock()
		if l := m.truncated[index]; l != nil {
			*log = *l
			return nil
		}
	}
	return err
}

// DeleteRange implements raft.LogStore. Raft calls it for two purposes. It deletes old entries that a snapshot has
// made obsolete; these are simply removed. And it deletes the end of the log to put the leader's entries there. If
// those then cannot be written, raft assumes that the old ones are still there, and would refuse all new entries
// until the next start. So in that case truncate keeps the deleted entries in memory.
func (m *guardedStores) DeleteRange(from, to uint64) error {
	first, err := m.FirstIndex()
	if err != nil {
		return err
	}
	last, err := m.LastIndex()
	if err != nil {
		return err
	}
	if onlyTheEnd := from > first && to >= last; onlyTheEnd {
		return m.truncate(from, to)
	}
	if wholeLog := to >= last; wholeLog { // either purpose is possible
		snapshot, err := snapshotEnd(m.snapshots)
		if err != nil {
			return err
		}
		if from > snapshot.index { // no snapshot has these entries, so they are to be replaced
			return m.truncate(from, to)
		}
	}
	// A snapshot makes the entries obsolete, so they go from memory, too.
	m.mu.Lock()
	maps.DeleteFunc(m.truncated, func(index uint64, _ *raft.Log) bool { return index <= to })
	m.mu.Unlock()
	if last == 0 { // none is on the disk
		return nil
	}
	return m.write(func() error { return m.LogStore.DeleteRange(from, to) })
}

// truncate deletes entries at the end of the log, which raft is about to replace. It keeps them in memory: if their
// replacements cannot be written, raft goes on as if the old ones were still there.
func (m *guardedStores) truncate(from, to uint64) error {
	if m.truncating != nil {
		m.truncating(from)
	}
	lost := map[uint64]*raft.Log{}
	for i := from; i <= to; i++ {
		l := new(raft.Log)
		if m.GetLog(i, l) == nil {
			lost[i] = l
		}
	}
	err := m.write(func() error { return m.LogStore.DeleteRange(from, to) })
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.Copy(m.truncated, lost)
	return err
}

// FirstIndex implements raft.LogStore.
func (m *guardedStores) FirstIndex() (index uint64, err error) {
	err = recoverFaults(func() (err error) { index, err = m.LogStore.FirstIndex(); return err })
	return index, err
}

// LastIndex implements raft.LogStore.
func (m *guardedStores) LastIndex() (index uint64, err error) {
	err = recoverFaults(func() (err error) { index, err = m.LogStore.LastIndex(); return err })
	return index, err
}
