package consensus

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
)

// LogState is what the directory of a member says about its log.
type LogState struct {
	RaftID      string // "" if it is lost
	LastIndex   uint64 // of the last entry that can be read
	HasCommands bool   // the empty ones of the watchdog do not count

	term    uint64 // the highest of any entry
	damaged bool
}

// InspectLog reads the log in dir, as far as it is intact. It changes nothing. The member must not
// be running.
func InspectLog(dir string) (LogState, error) {
	return readLogState(CurrentDir(dir), never, func(*raft.Log) error { return nil })
}

// CurrentDir returns the directory that has the state of the member in dir. After damage that is
// another one, from the admission of the member until its next start.
func CurrentDir(dir string) string {
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		return filepath.Clean(dir) + newSuffix
	}
	return dir
}

// readLogState reads the log in dir, and passes its intact entries to each, in order, until each fails. Damage
// is no error: it is noted in the result, and the rest is read. The log need not have the entries up to covered.
func readLogState(dir string, covered uint64, each func(*raft.Log) error) (s LogState, err error) {
	var eachErr error
	check := stateCheck{last: never} // so no entry counts as missing
	check.each = func(log *raft.Log) {
		s.LastIndex = max(s.LastIndex, log.Index)
		s.term = max(s.term, log.Term)
		s.HasCommands = s.HasCommands || isCommand(log)
		if eachErr == nil {
			eachErr = each(log)
		}
	}
	err = check.readLog(dir)
	s.damaged = isDamage(err) || err == nil && readMark(dir) > max(covered, s.LastIndex)
	if s.damaged { // raft.db may have lost the journal's salt, or gone back to an earlier one
		check.salt = nil
		err = check.readJournal(dir)
	}
	if err != nil && !isDamage(err) {
		return s, err
	}
	inFile, err := readRaftIDFile(dir)
	s.RaftID = cmp.Or(check.id, inFile)
	return s, cmp.Or(eachErr, err)
}

// RecoverDisk makes the member in dir, which has a DiskMachine, the only one of its group, as Recover does for
// a Machine. It applies the rest of the log up to its first gap, saves a checkpoint in a new term, and begins an
// empty log above it. A damaged log is set aside. If RecoverDisk is interrupted, it must be called again
// before the member starts. It returns the raft id of the member.
func RecoverDisk(dir, addr string, open func(dir string) (DiskMachine, error)) (raftID string, err error) {
	if err := promoteNewDir(dir); err != nil {
		return "", fmt.Errorf("open raft directory: %w", err)
	}
	machine, err := open(dir)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, machine.Close()) }()
	apply := func(entry *raft.Log, beforeGap bool) error {
		if !beforeGap || !isCommand(entry) {
			return nil
		}
		result := machine.Apply(entry.Index, entry.AppendedAt, entry.Data)
		if machine.Index() < entry.Index { // the machine has failed, and result says why
			return fmt.Errorf("apply entry %d: %v", entry.Index, result)
		}
		return nil
	}
	oldLog, appliedTerm, err := splitLog(dir, machine.Newest(), machine.Index(), apply)
	if err != nil {
		return "", fmt.Errorf("read raft state in %s: %w", dir, err)
	}
	if machine.Index() == 0 {
		return "", fmt.Errorf("none of the raft state in %s can be read", dir)
	}
	raftID = cmp.Or(oldLog.RaftID, randomID())
	// The checkpoint comes after everything in the old log, even the entries that were not applied.
	term := max(appliedTerm, oldLog.term) + 1
	index := max(machine.Index(), machine.Newest().Index, oldLog.LastIndex) + 1
	meta := checkpointMeta{Term: term, Members: []Member{{RaftID: raftID, Addr: addr, Voter: true}}, MembersIndex: index}
	if err := machine.Save(newCheckpoint(index, meta)); err != nil {
		return "", err
	}
	return raftID, replaceLog(dir, raftID, term, oldLog.damaged)
}

// RecoveredFrom returns where the log ended when RecoverDisk wrote c.
func (c Checkpoint) RecoveredFrom() (Position, error) {
	meta, err := c.snapshotMeta()
	if err != nil {
		return Position{}, err
	}
	return Position{meta.Term - 1, meta.Index - 1}, nil
}

// splitLog calls each with the intact entries in dir that come after the checkpoint c and after the index
// applied. beforeGap says that no entry is missing before this one, so that a recovery can use it. splitLog
// returns the term of the last such entry, or else that of the checkpoint.
func splitLog(dir string, c Checkpoint, applied uint64, each func(log *raft.Log, beforeGap bool) error) (_ LogState, term uint64, err error) {
	if c.exists() {
		meta, err := c.snapshotMeta()
		if err != nil {
			return LogState{}, 0, err
		}
		term = meta.Term
	}
	last := max(c.Index, applied)
	state, err := readLogState(dir, last, func(log *raft.Log) error {
		if log.Index <= last || log.Term < term { // a lower term was left over when a checkpoint arrived
			return nil
		}
		beforeGap := log.Index == last+1
		if beforeGap {
			last, term = log.Index, log.Term
		}
		return each(log, beforeGap)
	})
	return state, term, err
}

// Remains is what RecoverDisk would make of a member.
type Remains struct {
	Usable     bool   // it keeps at least one command
	Kept       uint64 // the index of the last entry that it keeps
	Last       uint64 // the index of the last entry that the member is known to have had
	Unreadable uint64 // so many of the entries between the two
	LogDamaged bool   // the member may have had entries after Last
	Term       uint64 // of the last entry that can be read
}

// After reports whether r keeps later changes than the remains of another member of the group. The terms decide first, as in
// an election, unless damage has cut one of them short.
func (r Remains) After(other Remains) bool {
	if r.Kept < r.Last || other.Kept < other.Last || r.LogDamaged || other.LogDamaged {
		return r.Kept > other.Kept
	}
	return Position{r.Term, r.Kept}.After(Position{other.Term, other.Kept})
}

// FindRemains works out what RecoverDisk would keep of the member in dir, and changes nothing. c and applied
// are the newest checkpoint and the index of the machine, as far as they are intact. It calls dropped with
// each command that can be read, but would not be kept.
func FindRemains(dir string, c Checkpoint, applied uint64, dropped func(at time.Time, command []byte)) (Remains, error) {
	r := Remains{Usable: applied > 0, Kept: max(c.Index, applied)}
	var readableAfterGap uint64
	state, term, err := splitLog(dir, c, applied, func(log *raft.Log, beforeGap bool) error {
		if beforeGap {
			r.Kept = log.Index
			r.Usable = r.Usable || isCommand(log)
			return nil
		}
		readableAfterGap++
		if isCommand(log) {
			dropped(log.AppendedAt, log.Data)
		}
		return nil
	})
	r.Last = max(r.Kept, state.LastIndex, readMark(dir)) // the mark is an index that was committed
	r.Term = max(term, state.term)
	r.Unreadable = r.Last - r.Kept - readableAfterGap
	logIsLost := state.LastIndex == 0 && !c.exists() // only a checkpoint explains an empty log
	r.LogDamaged = state.damaged || logIsLost
	return r, err
}

// replaceLog puts a raft.db without entries in the place of the old log. With keepOld, the files of that
// are set aside instead of removed.
func replaceLog(dir, raftID string, term uint64, keepOld bool) error {
	path := filepath.Join(dir, "raft.db")
	if err := os.RemoveAll(path + newSuffix); err != nil {
		return fmt.Errorf("write raft state: %w", err)
	}
	bolt, err := openBolt(path + newSuffix)
	if err != nil {
		return err
	}
	if err := errors.Join(bolt.Set([]byte(idKey), []byte(raftID)), bolt.SetUint64(termKey, term), bolt.Close()); err != nil {
		return fmt.Errorf("write raft state: %w", err)
	}
	for _, name := range []string{committedFile, journalFile} {
		if err := retire(filepath.Join(dir, name), keepOld); err != nil {
			return err
		}
	}
	if keepOld {
		if err := retire(path, keepOld); err != nil {
			return err
		}
	}
	if err := os.Rename(path+newSuffix, path); err != nil {
		return fmt.Errorf("write raft state: %w", err)
	}
	return writeFile(filepath.Join(dir, idFile), []byte(raftID)) // syncs the directory
}

// retire removes a file, if it is there. With keep it sets the file aside instead.
func retire(path string, keep bool) error {
	if !keep {
		return os.RemoveAll(path)
	}
	if _, err := setAside(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
