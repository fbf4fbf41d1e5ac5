package consensus

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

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
	return readLogState(CurrentDir(dir), func(*raft.Log) error { return nil })
}

// CurrentDir returns the directory that has the state of the member in dir. After damage that is
// another one, from the admission of the member until its next start.
func CurrentDir(dir string) string {
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		return filepath.Clean(dir) + newSuffix
	}
	return dir
}

// readLogState passes the intact entries to each, in order.
func readLogState(dir string, each func(*raft.Log) error) (s LogState, err error) {
	var failed error
	check := stateCheck{last: never, each: func(log *raft.Log) {
		s.LastIndex, s.term = max(s.LastIndex, log.Index), max(s.term, log.Term)
		s.HasCommands = s.HasCommands || log.Type == raft.LogCommand && len(log.Data) > 0
		if failed == nil {
			failed = each(log)
		}
	}}
	err = check.readLog(dir)
	if s.damaged = isDamage(err); err != nil && !s.damaged {
		return s, err
	}
	inFile, err := readRaftIDFile(dir)
	s.RaftID = cmp.Or(check.id, inFile)
	return s, cmp.Or(failed, err)
}

// RecoverDisk is Recover for a DiskMachine. The machine gets the entries that continue it, and the
// new log begins above them. A damaged raft.db is set aside. If RecoverDisk is interrupted, it must
// be called again before the member starts. It returns the raft id of the member.
func RecoverDisk(dir, addr string, open func(dir string) (DiskMachine, error)) (raftID string, err error) {
	if err := promoteNewDir(dir); err != nil {
		return "", fmt.Errorf("open raft directory: %w", err)
	}
	machine, err := open(dir)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, machine.Close()) }()
	log, term, err := applyWholeLog(dir, machine)
	if err != nil {
		return "", fmt.Errorf("read raft state in %s: %w", dir, err)
	}
	if machine.Index() == 0 {
		return "", fmt.Errorf("none of the raft state in %s can be read", dir)
	}
	raftID, term = cmp.Or(log.RaftID, randomID()), max(term, log.term)+1
	index := max(machine.Index(), machine.Newest().Index, log.LastIndex) + 1
	meta := checkpointMeta{Term: term, Members: []Member{{raftID, addr, true}}, MembersIndex: index}
	if err := machine.Save(newCheckpoint(index, meta)); err != nil {
		return "", err
	}
	return raftID, replaceLog(dir, raftID, term, log.damaged)
}

// RecoveredFrom returns where the log ended when RecoverDisk wrote c.
func (c Checkpoint) RecoveredFrom() (Position, error) {
	meta, err := c.snapshotMeta()
	if err != nil {
		return Position{}, err
	}
	return Position{meta.Term - 1, meta.Index - 1}, nil
}

// applyWholeLog applies the entries that continue the machine. It returns the term of the last.
func applyWholeLog(dir string, machine DiskMachine) (_ LogState, term uint64, err error) {
	c := machine.Newest()
	if c.Index > 0 {
		meta, err := c.snapshotMeta()
		if err != nil {
			return LogState{}, 0, err
		}
		term = meta.Term
	}
	last := max(c.Index, machine.Index())
	state, err := readLogState(dir, func(log *raft.Log) error {
		if log.Index != last+1 || log.Term < term { // a lower term was left over when a checkpoint arrived
			return nil
		}
		last, term = log.Index, log.Term
		if log.Type != raft.LogCommand || len(log.Data) == 0 {
			return nil
		}
		if result := machine.Apply(log.Index, log.AppendedAt, log.Data); machine.Index() < log.Index {
			return fmt.Errorf("apply entry %d: %v", log.Index, result)
		}
		return nil
	})
	return state, term, err
}

// replaceLog puts a raft.db without entries in the place of the old one.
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
	if keepOld {
		if _, err := setAside(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	if err := os.Rename(path+newSuffix, path); err != nil {
		return fmt.Errorf("write raft state: %w", err)
	}
	return writeFile(filepath.Join(dir, idFile), []byte(raftID)) // syncs the directory
}
