package consensus

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"weedd/volume/base/vfs"
)

// damagedError says which part of a member's state is certainly damaged. A disk that returns
// errors does not count as damage, because the data may become readable again.
type damagedError struct{ what string }

func (e *damagedError) Error() string { return e.what }

func (e *damagedError) Is(target error) bool { return target == ErrDamaged }

// ErrDamaged is matched by the errors that say that data is lost.
var ErrDamaged = errors.New("damaged")

func damaged(format string, args ...any) error { return &damagedError{fmt.Sprintf(format, args...)} }

func isDamage(err error) bool { return errors.Is(err, ErrDamaged) }

// errInUse means that the directory is locked; it may or may not be intact.
var errInUse = errors.New("another process has it open")

// newSuffix marks the directory that a member uses while a damaged one has its place.
const newSuffix = ".new"

// setAside moves a damaged raft directory away. Nothing is deleted.
func setAside(dir string) (aside string, err error) {
	aside = fmt.Sprintf("%s.damaged-%s", dir, time.Now().UTC().Format("20060102T150405.000"))
	if err := errors.Join(os.Rename(dir, aside), syncDir(filepath.Dir(dir))); err != nil {
		return "", fmt.Errorf("set damaged raft state aside: %w", err)
	}
	return aside, nil
}

// promoteNewDir finishes the replacement of a damaged directory: if dir has been set aside, it renames the
// member's new directory to dir. Otherwise it does nothing.
func promoteNewDir(dir string) error {
	_, err := os.Stat(dir)
	_, newErr := os.Stat(dir + newSuffix)
	if !errors.Is(err, os.ErrNotExist) || newErr != nil {
		return nil
	}
	return errors.Join(os.Rename(dir+newSuffix, dir), syncDir(filepath.Dir(dir)))
}

// checkState checks that the durable state of a member is there and intact. The directory of a
// node that was never a member counts as intact. The error is a *damagedError if something is
// lost.
func checkState(dir string) error {
	index, err := checkSnapshots(dir)
	if err != nil {
		return err
	}
	return (&stateCheck{last: index}).readLog(dir)
}

// readLog reads the whole log in dir, and returns an error that matches ErrDamaged if something is lost.
func (m *stateCheck) readLog(dir string) error {
	err := m.readDatabase(dir)
	if unreadable := err != nil && !isDamage(err); unreadable || m.salt == nil {
		return err
	}
	return cmp.Or(err, m.readJournal(dir))
}

// readJournal reads the entries that follow those of raft.db. The journal alone cannot tell a torn last record
// from a damaged one. But the record was whole if committedFile names one of its entries (rule N23).
func (m *stateCheck) readJournal(dir string) error {
	inDatabase := m.lastEntry // a crash during a flush leaves entries in both
	_, err := readJournal(vfs.OS{}, dir, journalSize, m.salt, func(log *raft.Log) {
		if log.Index > inDatabase {
			m.add(log)
		}
	})
	if err := cmp.Or(err, m.damage); err != nil {
		return err
	}
	if committed := readMark(dir); committed > m.last {
		return damaged("the journal: entries %d to %d are missing", m.last+1, committed)
	}
	return nil
}

// readDatabase reads the raft id and all of raft.db in dir. A directory with neither, and without a snapshot, is
// intact: its node was never a member.
func (m *stateCheck) readDatabase(dir string) error {
	idInFile, err := readRaftIDFile(dir) // raft.db has the id too, and m.visit puts that into m.id
	if err != nil {
		return err
	}
	file, err := openPages(dir)
	switch {
	case errors.Is(err, os.ErrNotExist) && idInFile == "" && m.last == 0: // last is 0 without a snapshot
		return nil
	case errors.Is(err, os.ErrNotExist):
		return damaged("raft.db is missing or empty")
	case err != nil:
		return err
	}
	defer file.Close()
	if err := errors.Join(file.read(m.visit), m.damage); err != nil {
		return err
	}
	switch {
	case m.id == "" && idInFile != "" && m.empty():
		return damaged("raft.db is not this member's original file: it has no raft id, entries or votes")
	case m.id == "" && idInFile == "" && !m.empty():
		return damaged("this member's raft id is lost")
	}
	return nil
}

// stateCheck collects what raft.db and the journal contain.
type stateCheck struct {
	last      uint64 // no entry is missing up to this index; at first, the end of the newest snapshot
	lastEntry uint64 // the index of the newest entry that was read
	salt      []byte // of the journal; nil without one
	entries   bool
	hasVoted  bool // or seen a term
	id        string
	damage    error
	each      func(*raft.Log) // is called with each entry; may be nil
}

func (m *stateCheck) empty() bool { return !m.entries && !m.hasVoted }

// visit checks one key of raft.db, and notes entries that are damaged or missing, the raft id,
// and whether the member has voted.
func (m *stateCheck) visit(bucket string, key, value []byte) error {
	if bucket == "logs" {
		log, err := decodeEntry(key, value)
		if err == nil {
			m.add(&log)
		} else if m.damage == nil { // the first damage is kept
			m.damage = damaged("raft.db: entry %x: %v", key, err)
		}
		m.entries = true
		return nil
	}
	switch string(key) {
	case "CurrentTerm", "LastVoteTerm", "LastVoteCand":
		m.hasVoted = true
	case idKey:
		m.id = string(value)
	case journalKey:
		m.salt = bytes.Clone(value)
	default:
		m.damage = damaged("raft.db: unexpected key %q in bucket %q", key, bucket)
	}
	return nil
}

// add takes the next intact entry. Entries that a snapshot covers may be missing: after a snapshot from the
// leader, raft continues behind it and keeps the entries that it had before.
func (m *stateCheck) add(log *raft.Log) {
	if m.damage == nil && log.Index > m.last+1 {
		m.damage = damaged("the raft log: entries %d to %d are missing", m.last+1, log.Index-1)
	}
	if m.each != nil {
		m.each(log)
	}
	m.last, m.lastEntry = max(m.last, log.Index), log.Index
}

// decodeEntry decodes an entry as raft.db stores it, and checks it against its key and, if it has one, its checksum.
func decodeEntry(key, value []byte) (log raft.Log, err error) {
	if err := codec.NewDecoderBytes(value, msgpack).Decode(&log); err != nil {
		return log, err
	}
	if len(key) != 8 || binary.BigEndian.Uint64(key) != log.Index {
		return log, fmt.Errorf("its index is %d, which does not match its key", log.Index)
	}
	if log.Extensions != nil && !bytes.Equal(log.Extensions, checksum(log.Data)) {
		return log, errors.New("its checksum is wrong")
	}
	return log, nil
}

// checksum is stored in the log with each command.
func checksum(command []byte) []byte {
	return binary.BigEndian.AppendUint32(nil, crc32.Checksum(command, crc32.MakeTable(crc32.Castagnoli)))
}

// pagesFile is a raft.db that nobody writes to while it is open.
type pagesFile struct {
	vfs.LockedFile
	size int64
}

// openPages opens raft.db for reading, with a shared lock. An empty file counts as missing. The error
// matches errInUse if a running member has the file.
func openPages(dir string) (*pagesFile, error) {
	f, err := os.Open(filepath.Join(dir, "raft.db"))
	if err != nil {
		return nil, fmt.Errorf("read raft state: %w", err)
	}
	fail := func(err error) (*pagesFile, error) {
		return nil, errors.Join(fmt.Errorf("read %s: %w", f.Name(), err), f.Close())
	}
	info, err := f.Stat()
	if err != nil {
		return fail(err)
	}
	if info.Size() == 0 {
		return fail(os.ErrNotExist)
	}
	switch err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB); { // as bbolt locks it; Close unlocks
	case errors.Is(err, unix.EWOULDBLOCK):
		return fail(errInUse)
	case err != nil:
		return fail(err)
	}
	return &pagesFile{vfs.LockedFile{File: f}, info.Size()}, nil
}

func (f *pagesFile) read(each func(bucket string, key, value []byte) error) error {
	return readPages(f, f.size, each)
}

// checkSnapshots reads the newest snapshot and returns the index where it ends, 0 for none.
func checkSnapshots(dir string) (index uint64, err error) {
	names, err := fs.Glob(os.DirFS(dir), "snapshots/*-*-*[0-9]") // unfinished ones end in .tmp
	if err != nil || len(names) == 0 {
		return 0, err
	}
	store, list, err := listSnapshots(dir)
	if err != nil {
		return 0, err
	}
	if len(list) < min(len(names), 2) { // the list has the newest two, and omits what cannot be read
		return 0, damaged("of %d snapshots, only %d can be read", len(names), len(list))
	}
	return list[0].Index, readSnapshot(store, list[0].ID)
}

func listSnapshots(dir string) (raft.SnapshotStore, []*raft.SnapshotMeta, error) {
	store, err := raft.NewFileSnapshotStoreWithLogger(dir, 2, hclog.NewNullLogger())
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshots in %s: %w", dir, err)
	}
	list, err := store.List()
	if err != nil {
		return nil, nil, fmt.Errorf("list snapshots in %s: %w", dir, err)
	}
	return store, list, nil
}

// readSnapshot reads a whole snapshot to check it. An error of the disk is returned as it is, because it may
// pass. Any other failure, a missing file included, counts as damage.
func readSnapshot(store raft.SnapshotStore, id string) error {
	_, content, err := store.Open(id) // compares the checksum
	if err == nil {
		_, err = io.Copy(io.Discard, content)
		err = errors.Join(err, content.Close())
	}
	if errno := unix.Errno(0); errors.As(err, &errno) && errno != unix.ENOENT {
		return fmt.Errorf("read snapshot %s: %w", id, err)
	}
	if err != nil {
		return damaged("snapshot %s: %v", id, err)
	}
	return nil
}
