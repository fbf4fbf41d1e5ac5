package consensus

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"weedd/volume/base/iolock"
	"weedd/volume/base/vfs"
)

// journalKey is the key in raft.db whose value is the journal's salt. Without it there is no journal. Releases
// that know no journal take the key for damage, so they never run with a part of the log.
const journalKey = "weedd journal"

// journalOptions configure a journal.
type journalOptions struct {
	fs   vfs.FS
	dir  string
	size int64 // of a new file
	// mayBegin reports whether a member without a journal may create one now.
	mayBegin func() bool
	log      *slog.Logger
}

// journal is a log that needs one sync for an append, where raft.db needs two (rule N23). It writes new entries
// to a file of a fixed size. When that is nearly full, a flush moves them to raft.db, and stores a new salt there. That
// empties the file, because only records with the present salt count. Terms and votes stay in raft.db.
type journal struct {
	db     raft.LogStore    // raft.db
	stable raft.StableStore // likewise
	opt    journalOptions

	writing iolock.Mutex // is held during each change, and guards the next fields
	file    vfs.File     // nil until the journal has begun
	salt    []byte
	end     int64 // where the next record goes
	unsure  bool  // a write has failed, so a start might read other entries from the file than recent

	mu     sync.Mutex
	recent []*raft.Log // the end of the log, which raft.db may lack; changing it needs both locks
}

// openJournal returns the log that consists of raft.db and, if that names one, of the journal in a directory.
func openJournal(db raft.LogStore, stable raft.StableStore, o journalOptions) (*journal, error) {
	salt, err := stable.Get([]byte(journalKey))
	j := &journal{db: db, stable: stable, opt: o, salt: salt}
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return j, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read raft state: %w", err)
	}
	records, err := readJournal(o.fs, o.dir, o.size, salt, func(log *raft.Log) { j.recent = append(j.recent, log) })
	if err != nil {
		return nil, err
	}
	if j.file, err = o.fs.OpenFile(j.path(), os.O_RDWR); err != nil {
		return nil, fmt.Errorf("open the journal: %w", err)
	}
	// Raft takes all that it finds for durable, but the last sync may have failed or not happened.
	if err := j.write(records); err != nil {
		return nil, errors.Join(err, j.Close())
	}
	return j, nil
}

func (j *journal) path() string { return filepath.Join(j.opt.dir, journalFile) }

// Close closes the journal's file, and leaves its entries there. It does not close raft.db.
func (j *journal) Close() error {
	j.writing.Lock()
	defer j.writing.Unlock()
	if j.file == nil {
		return nil
	}
	return j.file.Close()
}

// begin creates the file. All its bytes are written now, so that an append allocates nothing. If that fails, the
// member works without a journal until it is opened again.
func (j *journal) begin() {
	err := vfs.Write(j.opt.fs, j.path(), make([]byte, j.opt.size))
	if err == nil {
		err = j.opt.fs.SyncDir(j.opt.dir)
	}
	var file vfs.File
	if err == nil {
		file, err = j.opt.fs.OpenFile(j.path(), os.O_RDWR)
	}
	if err != nil {
		_ = j.opt.fs.Remove(j.path()) // raft.db does not name it, so it only takes space
		j.opt.mayBegin = func() bool { return false }
		j.opt.log.Warn("this master could not create its journal; until its next start, each write takes one more sync", "err", err)
		return
	}
	j.file, j.unsure = file, true // the next flush gives it a salt
}

// flush moves the recent entries to raft.db, and empties the journal. After a crash between the two steps, both have
// the same entries.
func (j *journal) flush() error {
	if len(j.recent) > 0 {
		if err := j.db.StoreLogs(j.recent); err != nil {
			return err
		}
	}
	j.unsure = true
	j.setRecent(nil)
	salt := make([]byte, saltSize)
	rand.Read(salt) // never fails: crypto/rand ends the process instead
	if err := j.stable.Set([]byte(journalKey), salt); err != nil {
		return err
	}
	j.salt, j.end, j.unsure = salt, 0, false
	return nil
}

// StoreLog implements raft.LogStore.
func (j *journal) StoreLog(log *raft.Log) error { return j.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. Entries go straight to raft.db if they do not continue the log, or if
// they are so large that the flushes would cost more syncs than the journal saves.
func (j *journal) StoreLogs(logs []*raft.Log) error {
	j.writing.Lock()
	defer j.writing.Unlock()
	if j.file == nil && j.opt.mayBegin() {
		j.begin()
	}
	if j.file == nil {
		return j.db.StoreLogs(logs)
	}
	last, err := j.LastIndex()
	if err != nil {
		return err
	}
	r, err := newRecord(logs)
	if err != nil {
		return err
	}
	if logs[0].Index == last+1 && int64(len(r)) <= j.opt.size/8 {
		return j.append(r, logs)
	}
	if j.unsure || len(j.recent) > 0 {
		if err := j.flush(); err != nil {
			return err
		}
	}
	return j.db.StoreLogs(logs)
}

// append makes the record of logs durable.
func (j *journal) append(r record, logs []*raft.Log) error {
	if err := j.makeRoom(int64(len(r))); err != nil {
		return err
	}
	if err := j.write(r.withSalt(j.salt)); err != nil {
		return err
	}
	recent := j.recent
	for _, log := range logs {
		recent = append(recent, new(*log)) // a leader's entry is a part of its proposal, which need not stay in memory
	}
	j.setRecent(recent)
	return nil
}

// makeRoom flushes once three quarters of the file are used. The last quarter is for a disk that is too full
// for a flush: elections and deletions need entries, too.
func (j *journal) makeRoom(size int64) error {
	if !j.unsure && j.end+size <= j.opt.size/4*3 {
		return nil
	}
	err := j.flush()
	if !j.unsure && j.end+size <= j.opt.size {
		return nil
	}
	return err
}

// write durably adds records to the file.
func (j *journal) write(records []byte) error {
	j.unsure = true
	if _, err := j.file.WriteAt(records, j.end); err != nil {
		return fmt.Errorf("write the journal: %w", err)
	}
	if err := j.file.Sync(); err != nil {
		return fmt.Errorf("sync the journal: %w", err)
	}
	j.unsure = false
	j.end += int64(len(records))
	return nil
}

// DeleteRange implements raft.LogStore. It first empties the journal, if a start could bring deleted entries back from there.
func (j *journal) DeleteRange(from, to uint64) error {
	j.writing.Lock()
	defer j.writing.Unlock()
	if j.unsure || len(j.recent) > 0 && to >= j.recent[0].Index {
		if err := j.flush(); err != nil {
			return err
		}
	}
	return j.db.DeleteRange(from, to)
}

func (j *journal) setRecent(recent []*raft.Log) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.recent = recent
}

// getRecent must be called before raft.db is read, since a flush may move the entries meanwhile.
func (j *journal) getRecent() []*raft.Log {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.recent
}

// GetLog implements raft.LogStore.
func (j *journal) GetLog(index uint64, log *raft.Log) error {
	recent := j.getRecent()
	i, found := slices.BinarySearchFunc(recent, index, func(l *raft.Log, index uint64) int { return cmp.Compare(l.Index, index) })
	if !found {
		return j.db.GetLog(index, log)
	}
	*log = *recent[i]
	return nil
}

// FirstIndex implements raft.LogStore.
func (j *journal) FirstIndex() (uint64, error) {
	recent := j.getRecent()
	first, err := j.db.FirstIndex()
	if err == nil && first == 0 && len(recent) > 0 {
		return recent[0].Index, nil
	}
	return first, err
}

// LastIndex implements raft.LogStore.
func (j *journal) LastIndex() (uint64, error) {
	if recent := j.getRecent(); len(recent) > 0 {
		return recent[len(recent)-1].Index, nil
	}
	return j.db.LastIndex()
}
