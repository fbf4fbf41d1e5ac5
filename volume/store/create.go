package store

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// Create durably creates an empty copy of a volume. Among the directories of the right
// disk type it picks the one with the most free space per volume. It fails with
// volume.ErrExists if any file of that volume is here, served or set aside (rule R6),
// with volume.ErrNoSpace if no directory has a slot and free space, and with
// volume.ErrUnavailable if the disk does not respond. Nothing is created then.
func (s *Store) Create(id volume.ID, spec volume.Spec, copy volume.CopyID) (*Volume, error) {
	return s.createEmpty(id, spec, copy, false)
}

// createEmpty does the work of Create and, with beside, of CreateBeside.
func (s *Store) createEmpty(id volume.ID, spec volume.Spec, copy volume.CopyID, beside bool) (*Volume, error) {
	var v *Volume
	err := s.runOperation(id, func(o *operation) (err error) {
		v, err = s.createWith(o, id, spec, copy, beside, func(_ *volumedir.Dir, base string) error { return s.writeEmptyCopy(base, id, spec, copy) })
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("create volume %d: %w", id, err)
	}
	return v, nil
}

// createWith creates a copy as part of the operation o. It chooses a directory, has write make the
// files there, opens them and adds the copy to the store. With beside, the copy goes to another
// directory than the one that the volume has already. After an error in write or in opening, the files
// are removed.
func (s *Store) createWith(o *operation, id volume.ID, spec volume.Spec, copy volume.CopyID, beside bool, write func(d *volumedir.Dir, base string) error) (*Volume, error) {
	if _, err := volume.ParseCollection(spec.Collection); err != nil {
		return nil, err
	}
	if id == 0 || copy == 0 {
		return nil, fmt.Errorf("%w: neither volume nor copy id may be 0", volume.ErrBadRequest)
	}
	d, err := s.chooseDir(o, func() (*volumedir.Dir, error) {
		if beside {
			return s.dirForMove(id, spec.Disk)
		}
		return s.dirWithMostSpace(id, spec.Disk)
	})
	if err != nil {
		return nil, err
	}
	base := filepath.Join(d.Path, format.BaseName(id, spec.Collection))
	if err := s.checkUnknown(id); err != nil && !beside {
		return nil, err
	}
	if err := s.makeWay(d, base); err != nil {
		return nil, err
	}
	if err := write(d, base); err != nil {
		return nil, errors.Join(err, s.undoCreation(base))
	}
	v, err := openAny(volumedir.Location{Dir: d, Base: base}, id, spec.Collection, &s.opts).ours()
	if err != nil {
		return nil, errors.Join(err, s.undoCreation(base))
	}
	if err := s.admitCreated(o, v, beside); err != nil {
		return nil, err
	}
	return v, nil
}

// admitCreated adds v, which o has just created, to the store. It closes v instead if the store was
// closed, or has got another copy of the volume, meanwhile. If the caller of o has stopped waiting,
// it also removes the files, because that caller has reported a failure.
func (s *Store) admitCreated(o *operation, v *Volume, beside bool) error {
	s.mu.Lock()
	hasOther := s.volumes[v.id] != nil
	refused := s.closed || hasOther && !beside
	o.admitted = !refused && !o.abandoned
	switch {
	case o.admitted && hasOther:
		s.putBesideLocked(v)
	case o.admitted:
		s.serveLocked(v)
	}
	s.mu.Unlock()
	switch {
	case o.admitted:
		return nil
	case refused:
		return errors.Join(volume.ErrClosed, v.closeFiles())
	}
	s.opts.Log.Warn("removing a copy whose creation finished too late", "volume", v.id, "copy", v.copy, "dir", v.dir.Path)
	return errors.Join(errAbandoned, v.closeFiles(), s.undoCreation(v.base))
}

// undoCreation removes the files that a creation has left at base. If the disk does not allow that, the next
// creation there tries again.
func (s *Store) undoCreation(base string) error {
	err := volumedir.RemoveFiles(s.opts.FS, base)
	if err != nil {
		s.leftOver.Store(base, true)
	}
	return err
}

// chooseDir calls pick, and notes the result as the directory of o. Only one call runs at a time, so
// each pick sees the slots that earlier ones have taken.
func (s *Store) chooseDir(o *operation, pick func() (*volumedir.Dir, error)) (*volumedir.Dir, error) {
	s.chooseMu.Lock()
	defer s.chooseMu.Unlock()
	d, err := pick()
	s.mu.Lock()
	defer s.mu.Unlock()
	o.dir = d
	return d, err
}

// dirWithMostSpace picks the directory for a new volume. A directory with room for the volume's expected
// length comes first. Then the one wins that has the most free bytes for each of its volumes, the new
// one included. Free bytes alone would not do: of two equal disks, one would get every volume that is
// created before the first file is written. A full directory is the last resort, since it may have
// filled after the leader chose this node.
func (s *Store) dirWithMostSpace(id volume.ID, disk volume.DiskType) (*volumedir.Dir, error) {
	s.mu.Lock()
	avoid, need, promised := s.avoided, uint64(s.expected[id]), s.promisedLocked()
	s.mu.Unlock()
	best, bestScore := -1, uint64(0)
	hasDiskType := false
	for i, r := range s.Disks() {
		hasDiskType = hasDiskType || r.Disk == disk
		free := r.FreeB - min(promised[r.Dir], r.FreeB) // less what restores are about to write
		score := free / uint64(r.Used+1)
		if need > 0 && free >= need+s.opts.MinFree {
			score |= 1 << 63 // outweighs any number of free bytes
		}
		if r.Full {
			score = 0
		}
		// Fenced says why nothing new is put there. If it is only full, it will do while it has the room for deletions.
		isUsable := r.Fenced == "" || r.Full && r.FreeB >= s.opts.MinFree/8
		isCandidate := r.Disk == disk && isUsable && r.Used < r.Max && !slices.Contains(avoid, r.Dir)
		if isCandidate && (best < 0 || score > bestScore) {
			best, bestScore = i, score
		}
	}
	switch {
	case best >= 0:
		return s.directories()[best], nil
	case !hasDiskType:
		return nil, fmt.Errorf("%w: no directory of disk type %q", volume.ErrNoSpace, disk)
	}
	return nil, fmt.Errorf("%w: every directory of disk type %q is full, out of slots, being drained or not in use", volume.ErrNoSpace, disk)
}

// ExpectLength says how long the log of a volume is about to become, as in a restore; 0 for not known.
// A restore creates all volumes before it fills any, so free space alone would mislead Create.
func (s *Store) ExpectLength(id volume.ID, length int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.expected == nil {
		s.expected = map[volume.ID]int64{}
	}
	s.expected[id] = length
	if length <= 0 {
		delete(s.expected, id)
	}
}

// promisedLocked returns, for each directory, how many of the bytes announced by ExpectLength have yet
// to arrive.
func (s *Store) promisedLocked() map[string]uint64 {
	promised := map[string]uint64{}
	for id, length := range s.expected {
		if v := s.volumes[id]; v != nil {
			promised[v.Dir()] += uint64(max(length-v.End(), 0))
		} else if o := s.operations[id]; o != nil && o.dir != nil { // the volume is being created there
			promised[o.dir.Path] += uint64(length)
		}
	}
	return promised
}

// AvoidDirs sets the directories that get no new volumes from now on. Volumes that
// are already there stay.
func (s *Store) AvoidDirs(dirs []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.avoided = slices.Clone(dirs)
}

// checkUnknown returns volume.ErrExists if the store knows the volume, served or set aside.
func (s *Store) checkUnknown(id volume.ID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.aside, func(a aside) bool { return a.id == id }); i >= 0 {
		return fmt.Errorf("%w: %s", volume.ErrExists, s.aside[i].path)
	}
	if v := s.volumes[id]; v != nil {
		return fmt.Errorf("%w: %s", volume.ErrExists, v.Location().Base+format.ExtDat)
	}
	return nil
}

// makeWay readies base in d for a new copy. It finishes a removal that an error of the disk has interrupted: its
// files would be in the way, and its mark would have the next start remove the new copy. It returns
// volume.ErrExists if any other file of a volume is there. It does not read the other directories, as one may hang.
func (s *Store) makeWay(d *volumedir.Dir, base string) error {
	if err := d.CheckPresent(); err != nil {
		return err
	}
	if _, isLeftOver := s.leftOver.LoadAndDelete(base); isLeftOver {
		if err := s.undoCreation(base); err != nil {
			return err
		}
	}
	isMarked, err := vfs.Exists(s.opts.FS, base+format.ExtRemoval)
	if isMarked {
		err = d.FinishRemoval(base)
	}
	if err != nil {
		return err
	}
	for _, ext := range []string{format.ExtCopy, format.ExtDat, format.ExtLog, format.ExtIdx, format.ExtVif, format.ExtShardMark, format.ExtShardIndex} {
		if there, err := vfs.Exists(s.opts.FS, base+ext); err != nil || there {
			return errors.Join(err, fmt.Errorf("%w: %s", volume.ErrExists, base+ext))
		}
	}
	return nil
}

// writeEmptyCopy makes the files of a new copy. The copy file comes first and the
// checkpoint last: a copy file without a checkpoint belongs to a copy that was
// never finished.
func (s *Store) writeEmptyCopy(base string, id volume.ID, spec volume.Spec, copy volume.CopyID) error {
	fs := s.opts.FS
	if err := vfs.Replace(fs, base+format.ExtCopy, format.EncodeCopyFile(id, copy, nil)); err != nil {
		return err
	}
	super := format.SuperBlock{Version: needle.V3, Placement: spec.Placement, TTL: spec.TTL}.Encode()
	if err := vfs.Write(fs, base+format.ExtDat, super[:]); err != nil {
		return err
	}
	if err := vfs.Write(fs, base+format.ExtIdx, nil); err != nil {
		return err
	}
	if err := vfs.Replace(fs, base+format.ExtVif, format.NewVif(spec.TTL, s.opts.Now())); err != nil {
		return err
	}
	c := format.Checkpoint{
		Volume: id, Copy: copy, Super: super, Durable: format.SuperBlockSize, Committed: format.SuperBlockSize,
		Sums: format.Sums{}.Extend(super[:]),
	}
	return vfs.Replace(fs, base+format.ExtCheckpoint, c.Encode())
}
