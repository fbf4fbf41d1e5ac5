package store

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
	"weedd/volume/vfs"
)

// A disk may be read-only when it is opened, as ext4 leaves it after errors. Its copies are
// then *frozen*: they are opened like failed ones, so they are read, and can record no epoch.
// Unlike a failure this is noted nowhere, and ends when the disk can be written again.

// Frozen reports whether the copy's disk was read-only when it was opened.
func (v *Volume) Frozen() bool { return v.frozen }

// openOrFreeze opens .dat or .idx. If the disk is read-only it freezes v, and opens the file
// for reading.
func (v *Volume) openOrFreeze(ext string, flag int) (vfs.File, error) {
	f, err := v.opts.FS.OpenFile(v.base+ext, flag)
	if !volumedir.IsReadOnly(err) {
		return f, err
	}
	v.frozen = true
	if v.setFailed(syscall.EROFS) {
		v.trusted.Committed = 0 // no more than its files say
	}
	v.dir.FenceReadOnly()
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

// retire takes a frozen copy out of use in place of removing it. Its files stay. It is found
// again when the disk can be written, or at the next start.
func (s *Store) retire(v *Volume) error {
	s.mu.Lock()
	s.leaveLocked(v)
	s.retired = append(s.retired, v)
	s.mu.Unlock()
	return v.closeFiles()
}

// Thawed lists the frozen copies whose disks can be written again.
func (s *Store) Thawed() []*Volume {
	all := s.all()
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(append(all, s.retired...), func(v *Volume) bool { return !v.frozen || v.dir.CheckFence() != nil })
}

// Reopen opens a copy that Thawed lists anew, and puts the result in its place. After an
// error nothing has changed.
func (s *Store) Reopen(v *Volume) (*Volume, error) {
	if !slices.Contains(s.Thawed(), v) {
		return nil, fmt.Errorf("reopen volume %d: %w", v.id, volume.ErrStale)
	}
	return s.replaceFailed(v)
}

// replaceFailed opens the files of v, which accepts no writes, and puts the result in its place.
func (s *Store) replaceFailed(v *Volume) (*Volume, error) {
	fresh, err := openVolume(v.dir, v.base, v.id, v.spec.Collection, &s.opts)
	if err != nil {
		return nil, fmt.Errorf("reopen volume %d: %w", v.id, err)
	}
	s.mu.Lock()
	switch i := slices.Index(s.beside, v); {
	case s.closed:
		s.mu.Unlock()
		return nil, errors.Join(volume.ErrClosed, fresh.closeFiles())
	case i >= 0:
		s.beside[i] = fresh
	case s.volumes[v.id] == v || s.volumes[v.id] == nil:
		s.volumes[v.id] = fresh
	default:
		s.addBesideLocked(fresh)
	}
	retired := slices.Index(s.retired, v)
	if retired >= 0 {
		s.retired = slices.Delete(s.retired, retired, retired+1)
	}
	s.mu.Unlock()
	if retired < 0 {
		_ = v.closeFiles() // they were only read
	}
	return fresh, nil
}

// TakeFrom appends about most bytes of from, a copy of the same volume on this node that
// accepts no writes, and gives v its epochs. When v durably has all that is durable in from,
// it ends from for good (rule R5) and reports true: from can never get a record that v lacks.
// After volume.ErrNoSpace or ErrUnavailable the call may be repeated.
func (v *Volume) TakeFrom(from *Volume, most int64) (done bool, err error) {
	if err := v.sameStart(from); err != nil {
		return false, err
	}
	if !slices.Equal(v.Epochs(), from.Epochs()) {
		if err := v.SetEpochs(from.Epochs()); err != nil {
			return false, err
		}
	}
	if err := v.appendFrom(from, v.End()+most); err != nil {
		return false, err
	}
	if err := errors.Join(v.sameStart(from), v.Checkpoint()); err != nil {
		return false, err
	}
	if v.Publish(from.Committed()); v.End() < from.Durable() {
		return false, nil
	}
	return true, v.opts.Ledger.MarkFailed(from.id, from.copy, from.trust())
}

// sameStart returns an error unless the records of v are the first ones of from.
func (v *Volume) sameStart(from *Volume) error {
	end := v.End()
	if end == format.SuperBlockSize {
		return nil
	}
	mine, err := v.Checksum(end)
	if err != nil {
		return err
	}
	theirs, err := from.Checksum(end)
	if err == nil && mine != theirs {
		err = fmt.Errorf("volume %d: copies %s and %s differ in their first %d bytes", v.id, v.copy, from.copy, end)
	}
	return err
}

// appendFrom appends the durable records of from that follow those of v and begin before upto.
func (v *Volume) appendFrom(from *Volume, upto int64) error {
	w := &format.Walker{F: from.dat(), Version: needle.V3, Size: from.Durable(), Pos: v.End()}
	var batch []byte
	for upto = min(upto, w.Size); w.Pos < upto; {
		rec, err := w.Next()
		if err != nil {
			return fmt.Errorf("volume %d at offset %d: %w", v.id, w.Pos, err)
		}
		if batch = append(batch, rec...); len(batch) < format.WalkBuffer && w.Pos < upto {
			continue
		}
		if err := v.Room(int64(len(batch))); err != nil {
			return err
		}
		if err := v.Append(batch); err != nil {
			return err
		}
		batch = batch[:0]
	}
	return nil
}
