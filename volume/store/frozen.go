package store

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store/volumedir"
)

// A disk may be read-only when it is opened, as ext4 leaves it after errors. Its copies are
// then *frozen*: they are opened like failed ones, so they are read, and can record no epoch.
// Unlike a failure this is noted nowhere, and ends when the disk can be written again.

// Frozen reports whether the copy's disk was read-only when it was opened.
func (v *Volume) Frozen() bool { return v.frozen }

// openOrFreeze opens .dat or .idx. If the disk is read-only it opens the file for reading, and freezes
// v: the copy counts as failed, but only in memory. A missing file that should have been created then
// reads as empty.
func (v *Volume) openOrFreeze(ext string, flag int) (vfs.File, error) {
	f, err := v.opts.FS.OpenFile(v.base+ext, flag)
	if !volumedir.IsReadOnly(err) {
		return f, err
	}
	v.frozen = true
	if v.setFailed(syscall.EROFS) {
		v.trusted.Committed = 0 // recovery publishes only what the checkpoint and .idx show
	}
	v.dir.FenceReadOnly() // the whole directory takes no writes
	f, err = v.opts.FS.OpenFile(v.base+ext, os.O_RDONLY)
	if errors.Is(err, os.ErrNotExist) && flag&os.O_CREATE != 0 {
		return noFile{}, nil
	}
	return f, err
}

// noFile stands for an empty file that cannot be created. Nothing writes to a frozen copy.
type noFile struct{ vfs.File }

func (noFile) ReadAt([]byte, int64) (int, error) { return 0, io.EOF }
func (noFile) Size() (int64, error)              { return 0, nil }
func (noFile) Close() error                      { return nil }

// retire takes a frozen copy out of use, because its files cannot be removed from a read-only disk.
// The copy is found again when the disk can be written, or at the next start.
func (s *Store) retire(v Served) error {
	s.mu.Lock()
	s.removeLocked(v)
	s.retired = append(s.retired, v)
	s.mu.Unlock()
	return closeFiles(v)
}

// Thawed lists the frozen copies whose disks can be written again.
func (s *Store) Thawed() []Served {
	all := s.allOpen()
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(append(all, s.retired...), func(v Served) bool { return !v.Frozen() || v.Location().Dir.CheckFence() != nil })
}

// Reopen opens a copy that Thawed lists once more, now for writing, and puts the result in its place.
// After an error nothing has changed.
func (s *Store) Reopen(v Served) (Served, error) {
	if !slices.Contains(s.Thawed(), v) {
		return nil, fmt.Errorf("reopen volume %d: %w", v.ID(), volume.ErrStale)
	}
	return s.replaceFailed(v, &s.opts)
}

// replaceFailed opens the files of v, which accepts no writes, a second time, and closes v. The new volume takes
// v's place in the store: as the copy that is served, or as one beside it. If v is retired, which means that it
// waits for its removal from a read-only disk, it is closed already and has no place.
func (s *Store) replaceFailed(v Served, opts *Options) (Served, error) {
	o := openAny(v.Location(), v.ID(), v.Spec().Collection, opts)
	if o.err != nil {
		return nil, fmt.Errorf("reopen volume %d: %w", v.ID(), o.err)
	}
	fresh := o.v
	s.mu.Lock()
	switch i := slices.Index(s.beside, v); {
	case s.closed:
		s.mu.Unlock()
		return nil, errors.Join(volume.ErrClosed, closeFiles(fresh))
	case i >= 0:
		s.beside[i] = fresh
	case s.volumes[v.ID()] == v || s.volumes[v.ID()] == nil:
		s.serveLocked(fresh)
	default: // v is retired, and another copy is served
		s.addBesideLocked(fresh)
	}
	retired := slices.Index(s.retired, v)
	if retired >= 0 {
		s.retired = slices.Delete(s.retired, retired, retired+1)
	}
	s.mu.Unlock()
	if retired < 0 {
		_ = closeFiles(v) // they were only read
	}
	return fresh, nil
}
