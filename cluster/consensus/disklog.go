package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"weedd/volume/base/pace"
)

// Limits of the log of a DiskMachine. Options has those in entries.
const (
	checkpointBytes = 32 << 20  // this much after the newest checkpoint makes another due, so a start replays about as much
	trailingBytes   = 64 << 20  // kept for members that were down for a short time
	catchUpBytes    = 512 << 20 // kept for a member that answers, and is behind
	deleteAtOnce    = 4096      // entries; new ones wait meanwhile
)

// diskLog is the log of a DiskMachine. It bounds the log in bytes as well as in entries, and
// deletes entries only up to a durable checkpoint (rule N9).
type diskLog struct {
	raft.LogStore
	machine             DiskMachine
	threshold, trailing uint64        // entries; see Options
	grown               chan struct{} // has an element if entries were stored

	mu    sync.Mutex
	sizes logSizes
}

func newDiskLog(logs raft.LogStore, machine DiskMachine, sizes logSizes, threshold, trailing uint64) *diskLog {
	return &diskLog{LogStore: logs, machine: machine, sizes: sizes, threshold: threshold, trailing: trailing, grown: make(chan struct{}, 1)}
}

// StoreLog implements raft.LogStore.
func (l *diskLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. It counts the bytes of the entries, and wakes saveCheckpoints.
func (l *diskLog) StoreLogs(logs []*raft.Log) error {
	if err := l.LogStore.StoreLogs(logs); err != nil {
		return err
	}
	l.mu.Lock()
	for _, log := range logs {
		l.sizes.add(log)
	}
	l.mu.Unlock()
	pace.Wake(l.grown)
	return nil
}

// GetLog implements raft.LogStore. Raft ends the process if it cannot read a committed entry. So
// after such an error GetLog stops the machine, and ends the calling goroutine (rule N11). Raft
// holds no lock here, and can still be shut down.
func (l *diskLog) GetLog(index uint64, log *raft.Log) error {
	err := l.LogStore.GetLog(index, log)
	if errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	if err == nil && log.Extensions != nil && !bytes.Equal(log.Extensions, checksum(log.Data)) {
		err = damaged("its checksum is wrong")
	}
	if err != nil {
		l.machine.Stop(fmt.Errorf("read entry %d of the raft log: %w", index, err))
		runtime.Goexit()
	}
	return nil
}

// catchExit runs f in a goroutine of its own, and returns its error. If diskLog.GetLog ends that goroutine,
// the error says that the log cannot be read.
func catchExit(f func() error) error {
	err := errors.New("its log cannot be read")
	done := make(chan struct{})
	go func() {
		defer close(done)
		err = f()
	}()
	<-done
	return err
}

func (l *diskLog) checkpointDue() bool {
	saved := l.machine.Newest().Index
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sizes.last >= saved+l.threshold || l.sizes.oldestWithin(checkpointBytes) > saved+1
}

// trim deletes the entries that are in the newest checkpoint, and that no member is likely to need. It keeps
// a tail for members that were down for a short time. It keeps more, up to catchUpBytes, for the slowest
// member that answers, whose log ends at slowest. Without those entries, that member would need the next
// checkpoint as soon as it has installed one.
func (l *diskLog) trim(slowest uint64) error {
	saved := l.machine.Newest().Index
	l.mu.Lock()
	tail := max(l.sizes.oldestWithin(trailingBytes), l.sizes.last-min(l.sizes.last, l.trailing))
	neededBySlowest := max(slowest, l.sizes.oldestWithin(catchUpBytes))
	l.mu.Unlock()
	return l.deleteBefore(min(tail, neededBySlowest, saved))
}

// dropStaleEntries deletes the entries that this member had before the leader replaced its state by a checkpoint, since
// some may never have been committed. There can be many, so those on the disk go in small steps first.
func (l *diskLog) dropStaleEntries() error {
	checkpoints := checkpointStore{machine: l.machine}
	last, err := lastStaleIndex(l.LogStore, checkpoints)
	if err != nil {
		return err
	}
	if err := l.deleteBefore(last + 1); err != nil {
		return err
	}
	return dropStaleEntries(l.LogStore, checkpoints) // those that the store keeps in memory
}

// deleteBefore deletes the entries below the index keep. It does so in steps, because new entries wait for
// each.
func (l *diskLog) deleteBefore(keep uint64) error {
	for {
		first, err := l.FirstIndex()
		if err != nil {
			return err
		}
		if first == 0 || first >= keep {
			break
		}
		if err := l.DeleteRange(first, min(first+deleteAtOnce, keep)-1); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sizes.forgetBefore(keep)
	return nil
}

// logSizes knows roughly how many bytes of the log follow each entry.
type logSizes struct {
	last  uint64     // the index of the newest entry
	total int64      // of all entries added
	marks []sizeMark // by index; markEvery apart
}

// sizeMark is logSizes.total before the entry at index.
type sizeMark struct {
	index uint64
	total int64
}

const (
	markEvery     = 256 << 10
	entryOverhead = 128 // about what raft.db needs for an empty entry
)

// add counts the bytes of an entry. Every markEvery bytes it sets a mark: an index, with the total before it.
// If the entry replaces the end of the log, the marks there are removed first, and the total goes back with them.
func (s *logSizes) add(log *raft.Log) {
	for last := len(s.marks) - 1; last >= 0 && s.marks[last].index >= log.Index; last-- {
		s.total = s.marks[last].total
		s.marks = s.marks[:last]
	}
	if len(s.marks) == 0 || s.total-s.marks[len(s.marks)-1].total >= markEvery {
		s.marks = append(s.marks, sizeMark{index: log.Index, total: s.total})
	}
	s.last = log.Index
	s.total += int64(len(log.Data)) + entryOverhead
}

// oldestWithin returns the index from which the log has no more than limit bytes; 0 if the whole
// log has no more.
func (s *logSizes) oldestWithin(limit int64) uint64 {
	switch i := slices.IndexFunc(s.marks, func(m sizeMark) bool { return s.total-m.total <= limit }); {
	case i == 0 || len(s.marks) == 0:
		return 0
	case i < 0: // even the entries since the last mark have more
		return s.last + 1
	default:
		return s.marks[i].index
	}
}

// forgetBefore drops the marks that only count deleted entries.
func (s *logSizes) forgetBefore(index uint64) {
	for len(s.marks) > 1 && s.marks[1].index <= index {
		s.marks = s.marks[1:]
	}
}
