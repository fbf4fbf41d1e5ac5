package backup

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"syscall"

	"weedd/volume"
	"weedd/volume/base/vfs"
)

// Session is a backup directory whose lock this process holds. Safe for concurrent use, with at
// most one Writer for each volume.
type Session struct {
	*Dir
	flock  io.Closer // nil on a file system without locks
	lease  *lease    // nil after Close
	limits limits

	fileMode os.FileMode // that new files get; 0 if it is not known

	mu       sync.Mutex
	number   uint64          // of the next run
	added    int64           // bytes of segments since the last run
	unsynced map[string]bool // folders with new names
	writing  bool            // the file tmp/writing exists
	stored   stored          // the files that Inspect has listed, and those written since
}

// writingFile exists while names may not be durable. It tells the next session so, which may
// build on the segments of a killed one.
const writingFile = "writing"

// Create locks a backup directory for a run. It makes one if path is empty, or if only its last
// element is missing. A new one is encrypted with the first of keys, if there is any; otherwise they are
// as for Open.
func Create(fs vfs.FS, path string, keys ...*Key) (*Session, error) {
	d := newDir(fs, path)
	switch err := d.fs.Mkdir(d.path); {
	case errors.Is(err, os.ErrNotExist):
		return nil, fmt.Errorf("%w: %s does not exist; is its disk mounted?", ErrWrite, filepath.Dir(d.path))
	case err != nil && !errors.Is(err, os.ErrExist):
		return nil, writeError(err)
	}
	_, err := Open(fs, path, keys...)
	if errors.Is(err, errNotBackup) {
		err = d.checkEmpty()
	}
	if err == nil {
		err = d.checkOwner()
	}
	if err != nil {
		return nil, err
	}
	s, err := d.Lock()
	if err != nil {
		return nil, err
	}
	if err := s.prepare(keys); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Lock locks the directory for a prune, and removes temporary files. It needs no free space.
// A run needs Create. Both may wait for LeaseTimeout, if the session before has died elsewhere.
func (d *Dir) Lock() (*Session, error) {
	if f, err := d.fs.OpenFile(d.join(lockFile), os.O_RDWR|os.O_CREATE); err == nil {
		_ = f.Close() // it was only opened to give it its mode
	}
	s := &Session{Dir: d, limits: defaultLimits, unsynced: map[string]bool{}, stored: stored{Sizes: map[string]int64{}}}
	switch flock, err := d.fs.Lock(d.join(lockFile)); {
	case err == nil:
		s.flock = flock
	case errors.Is(err, vfs.ErrLocked):
		return nil, d.lockedError()
	case !volume.IsAny(err, syscall.ENOLCK, syscall.EINVAL, errors.ErrUnsupported): // without locks, the lease is enough
		return nil, writeError(err)
	}
	err := s.makeTempFolder()
	if err == nil || isUnwritable(err) {
		s.lease, err = d.takeLease(s.flock != nil)
	}
	if err == nil {
		err = s.resume()
	}
	if err != nil {
		return nil, errors.Join(err, s.unlock())
	}
	return s, nil
}

func (d *Dir) lockedError() error {
	return fmt.Errorf("%w %s; try again when it has ended", errLocked, d.path)
}

// makeTempFolder makes the first folder of a new directory.
func (s *Session) makeTempFolder() error {
	if there, err := vfs.Exists(s.fs, s.join(tempFolder)); there || err != nil {
		return writeError(err)
	}
	if err := s.syncFolder("."); err != nil { // until there is a marker, the lock file says that the folders are ours
		return err
	}
	return s.mkdir(tempFolder)
}

func (s *Session) unlock() error {
	if s.lease != nil {
		s.lease.release()
		s.lease = nil
	}
	if s.flock == nil {
		return nil
	}
	return s.flock.Close()
}

var tempName = regexp.MustCompile(`^[0-9a-f]{16}\.tmp$`)

// resume cleans up after the session before, which may have been killed, and finds the number of
// the next run. It removes the temporary files before it lists the runs: a session that has only
// stood still can then commit no further run. If that session was writing, all folders are synced
// again, since their names may not be durable.
func (s *Session) resume() error {
	names, err := s.list(tempFolder)
	if err != nil {
		return err
	}
	for _, name := range names {
		if file := filepath.Join(tempFolder, name); tempName.MatchString(name) && file != LeaseFile {
			if err := s.fs.Remove(s.join(file)); err != nil && !isGone(err) {
				return writeError(err)
			}
		}
	}
	runs, err := s.runNames()
	if err != nil {
		return err
	}
	s.number = 1
	if len(runs) > 0 {
		s.number = runs[len(runs)-1].Number + 1
	}
	s.writing = slices.Contains(names, writingFile)
	if !s.writing {
		return nil
	}
	ids, err := s.volumeIDs()
	for _, id := range ids {
		s.unsynced[volumeFolder(id)] = true
	}
	s.unsynced[volumesFolder], s.unsynced[runsFolder], s.unsynced[metadataFolder] = true, true, true
	return err
}

// prepare makes the folders and the marker. It selects the key under the lock, since another session may
// have begun the backup meanwhile.
func (s *Session) prepare(keys []*Key) error {
	keyID, err := s.readMarker()
	marked := err == nil
	if marked {
		s.key, err = s.keyWithID(keyID, keys)
	} else if errors.Is(err, ErrDamaged) {
		s.key, err = s.keyOfFiles(keys)
	}
	if err != nil {
		return err
	}
	if err := s.makeTempFolder(); err != nil { // Lock does without it on a full disk
		return err
	}
	for _, folder := range []string{runsFolder, volumesFolder} {
		if err := s.mkdir(folder); err != nil {
			return err
		}
	}
	f, err := s.fs.OpenFile(s.join(tempFolder, writingFile), os.O_RDWR|os.O_CREATE)
	if err != nil {
		return writeError(err)
	}
	s.fileMode = modeOf(f)
	_ = f.Close() // nothing was written
	s.writing = true
	s.unsynced["."], s.unsynced[".."] = true, true
	if marked {
		return nil
	}
	return s.writeMarker()
}

func (s *Session) mkdir(folder string) error {
	switch err := s.fs.Mkdir(s.join(folder)); {
	case err == nil:
		s.noteUnsynced(filepath.Dir(folder))
	case !errors.Is(err, os.ErrExist):
		return writeError(err)
	}
	return nil
}

func (s *Session) noteUnsynced(folder string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsynced[folder] = true
}

// syncFolders makes all new names durable.
func (s *Session) syncFolders() error {
	s.mu.Lock()
	folders := slices.Sorted(maps.Keys(s.unsynced))
	clear(s.unsynced)
	s.mu.Unlock()
	for i, folder := range folders {
		if err := s.syncFolder(folder); err != nil {
			for _, left := range folders[i:] {
				s.noteUnsynced(left)
			}
			return err
		}
	}
	return nil
}

// syncFolder makes the names in a folder durable. It ignores the failures that leave nothing to be
// done.
func (s *Session) syncFolder(folder string) error {
	err := s.fs.SyncDir(s.join(folder))
	switch {
	case errors.Is(err, os.ErrNotExist): // a prune has removed it
	case volume.IsAny(err, syscall.EINVAL, syscall.ENOTSUP): // some network file systems have no such call
	case folder == ".." && volume.IsAny(err, os.ErrPermission, syscall.EROFS): // then somebody else has made the directory
	default:
		return writeError(err)
	}
	return nil
}

// Close makes the segments durable that no run names yet, and releases the lock. All Writers must
// be closed. A second call does nothing.
func (s *Session) Close() error {
	if s.lease == nil {
		return nil
	}
	err := s.syncFolders()
	if err == nil && s.writing && s.lease.confirm() == nil {
		_ = s.fs.Remove(s.join(tempFolder, writingFile)) // if it stays, the next session syncs more
	}
	return errors.Join(err, s.unlock())
}

func writeError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrWrite, err)
}

func random64() uint64 {
	var b [8]byte
	rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])
}

// publish makes the bytes of t durable and gives it its name. The name is durable after syncFolders.
func (s *Session) publish(t *tempFile, file string) error {
	if err := t.finish(); err != nil {
		return err
	}
	if err := s.lease.confirm(); err != nil {
		return err
	}
	s.noteUnsynced(filepath.Dir(file))
	if err := s.fs.Rename(t.path, s.join(file)); err != nil {
		return writeError(err)
	}
	t.path = ""
	return nil
}

// publishPart publishes a segment or a file of metadata, and counts it.
func (s *Session) publishPart(t *tempFile, file string) error {
	if err := s.publish(t, file); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.added += t.written
	s.stored.add(file, t.written)
	return nil
}

// newTemp begins a run, a file of metadata or a segment.
func (s *Session) newTemp() (*tempFile, error) {
	t, err := s.newPlainTemp()
	if err != nil || s.key == nil {
		return t, err
	}
	if err := t.encrypt(s.key); err != nil {
		t.discard()
		return nil, err
	}
	return t, nil
}

func (s *Session) newPlainTemp() (*tempFile, error) {
	path := s.join(tempFolder, fmt.Sprintf("%016x.tmp", random64()))
	f, err := s.fs.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return nil, writeError(err)
	}
	block := blocks.Get().(*[blockSize]byte)
	return &tempFile{fs: s.fs, path: path, f: f, block: block, buf: block[:0]}, nil
}
