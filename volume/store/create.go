package store

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
	"weedd/volume/vfs"
)

// Create durably creates an empty copy of a volume. Among the directories of the right
// disk type it picks the one with the most free space per volume. It fails with
// volume.ErrExists if any file of that volume is here, served or set aside (rule R6),
// with volume.ErrNoSpace if no directory has a slot and free space, and with
// volume.ErrUnavailable if the disk does not answer. Nothing is created then.
func (s *Store) Create(id volume.ID, spec volume.Spec, copy volume.CopyID) (*Volume, error) {
	return s.make(id, spec, copy, false)
}

func (s *Store) make(id volume.ID, spec volume.Spec, copy volume.CopyID, beside bool) (*Volume, error) {
	var v *Volume
	err := s.order(id, func(o *order) (err error) {
		v, err = s.createWith(o, id, spec, copy, beside, func(_ *volumedir.Dir, base string) error { return s.writeNew(base, id, spec, copy) })
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("create volume %d: %w", id, err)
	}
	return v, nil
}

// createWith makes a copy whose files are made by write, at base. With beside it uses
// another directory than that of the copy that is there.
func (s *Store) createWith(o *order, id volume.ID, spec volume.Spec, copy volume.CopyID, beside bool, write func(d *volumedir.Dir, base string) error) (*Volume, error) {
	if _, err := volume.ParseCollection(spec.Collection); err != nil {
		return nil, err
	}
	if id == 0 || copy == 0 {
		return nil, fmt.Errorf("%w: neither volume nor copy id may be 0", volume.ErrBadRequest)
	}
	d, err := s.choose(o, func() (*volumedir.Dir, error) {
		if beside {
			return s.otherDir(id, spec.Disk)
		}
		return s.roomiest(spec.Disk)
	})
	if err != nil {
		return nil, err
	}
	base := filepath.Join(d.Path, format.BaseName(id, spec.Collection))
	if err := s.absent(id, base, beside); err != nil {
		return nil, err
	}
	if err := d.CheckPresent(); err != nil {
		return nil, err
	}
	if err := write(d, base); err != nil {
		return nil, errors.Join(err, volumedir.RemoveFiles(s.opts.FS, base))
	}
	v, err := openAny(volumedir.Location{Dir: d, Base: base}, id, spec.Collection, &s.opts).ours()
	if err != nil {
		return nil, errors.Join(err, volumedir.RemoveFiles(s.opts.FS, base))
	}
	s.mu.Lock()
	closed := s.closed || s.volumes[id] != nil && !beside
	switch o.made = !closed && !o.given; {
	case o.made && s.volumes[id] != nil:
		s.putBesideLocked(v)
	case o.made:
		s.volumes[id] = v
	}
	s.mu.Unlock()
	switch {
	case o.made:
		return v, nil
	case closed:
		return nil, errors.Join(volume.ErrClosed, v.closeFiles())
	}
	s.opts.Log.Warn("removing a copy whose creation finished too late", "volume", id, "copy", copy, "dir", d.Path)
	return nil, errors.Join(errLate, v.closeFiles(), volumedir.RemoveFiles(s.opts.FS, base))
}

// choose picks the directory in which o makes files.
func (s *Store) choose(o *order, pick func() (*volumedir.Dir, error)) (*volumedir.Dir, error) {
	s.place.Lock()
	defer s.place.Unlock()
	d, err := pick()
	s.mu.Lock()
	defer s.mu.Unlock()
	o.at = d
	return d, err
}

// roomiest picks the directory for a new volume: the one with the most free
// bytes a volume, the new one included. By free bytes alone two directories of
// one file system would differ only by noise, and of two equal disks one would
// get every volume that is made before the first file is written.
func (s *Store) roomiest(disk volume.DiskType) (*volumedir.Dir, error) {
	s.mu.Lock()
	avoid := s.avoided
	s.mu.Unlock()
	best, most, known := -1, uint64(0), false
	for i, r := range s.Disks() {
		known = known || r.Disk == disk
		share := r.FreeB / uint64(r.Used+1)
		if r.Disk == disk && r.Fenced == "" && r.Used < r.Max && !slices.Contains(avoid, r.Dir) && (best < 0 || share > most) {
			best, most = i, share
		}
	}
	switch {
	case best >= 0:
		return s.directories()[best], nil
	case !known:
		return nil, fmt.Errorf("%w: no directory of disk type %q", volume.ErrNoSpace, disk)
	}
	return nil, fmt.Errorf("%w: every directory of disk type %q is full, out of slots, being drained or not in use", volume.ErrNoSpace, disk)
}

// Avoid sets the directories that get no new volumes from now on. Volumes that
// are already there stay.
func (s *Store) Avoid(dirs []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.avoided = slices.Clone(dirs)
}

// absent checks that there is no file at base and, unless the new copy goes beside another
// one, nothing of the volume in the store. It does not look into other directories again,
// as one of them may hang.
func (s *Store) absent(id volume.ID, base string, beside bool) error {
	s.mu.Lock()
	path := ""
	if v := s.volumes[id]; v != nil && !beside {
		path = v.Location().Base + format.ExtDat
	}
	for _, a := range s.aside {
		if a.id == id && !beside {
			path = a.path
		}
	}
	s.mu.Unlock()
	if path != "" {
		return fmt.Errorf("%w: %s", volume.ErrExists, path)
	}
	for _, ext := range []string{format.ExtCopy, format.ExtDat, format.ExtLog, format.ExtIdx, format.ExtVif, format.ExtShardMark, format.ExtShardIndex} {
		if there, err := vfs.Exists(s.opts.FS, base+ext); err != nil || there {
			return errors.Join(err, fmt.Errorf("%w: %s", volume.ErrExists, base+ext))
		}
	}
	return nil
}

// writeNew makes the files of a new copy. The copy file comes first and the
// checkpoint last: a copy file without a checkpoint belongs to a copy that was
// never finished.
func (s *Store) writeNew(base string, id volume.ID, spec volume.Spec, copy volume.CopyID) error {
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

// Remove deletes the files of one copy, by order. If the copy here has another id
// nothing is done and the error is volume.ErrStale. The error is
// volume.ErrNoVolume if there is no copy, and volume.ErrUnavailable if the disk
// does not answer: the files may then be deleted later.
func (s *Store) Remove(id volume.ID, copy volume.CopyID) error {
	if err := s.doom(id, copy, "", nil); err != nil {
		return fmt.Errorf("remove copy %s of volume %d: %w", copy, id, err)
	}
	return nil
}

// SetAsideCopy moves the files of one copy, served or set aside, into a folder,
// so that a new copy of the volume can be made. The folder keeps the reason for
// an operator. copy is 0 for a foreign volume, or one whose copy id is not
// known; errors are as for Remove.
func (s *Store) SetAsideCopy(id volume.ID, copy volume.CopyID, reason string) error {
	if reason == "" {
		reason = "set aside on request"
	}
	if err := s.doom(id, copy, reason, nil); err != nil {
		return fmt.Errorf("set aside copy %s of volume %d: %w", copy, id, err)
	}
	return nil
}

// doom ends a copy: its files are removed or, if there is a reason, moved
// aside. only lists what exists nowhere else.
func (s *Store) doom(id volume.ID, copy volume.CopyID, reason string, only []string) error {
	return s.order(id, func(*order) error { return s.doomNow(id, copy, reason, only) })
}

func (s *Store) doomNow(id volume.ID, copy volume.CopyID, reason string, only []string) error {
	d, base, v, err := s.find(id, copy, reason != "")
	if v != nil && v.Frozen() {
		return s.retire(v)
	}
	if err == nil {
		err = d.CheckWritable()
	}
	if err != nil {
		return err
	}
	var target *volumedir.AsideFolder
	if reason != "" {
		if coded := AsForeignShards(v); coded != nil {
			if err := errors.Join(s.setAsideOtherShards(coded, reason), markShards(s.opts.FS, base)); err != nil {
				return err
			}
		}
		if copy == 0 {
			if err := volumedir.SyncForeign(s.opts.FS, base); err != nil {
				return err
			}
		}
		folder, err := d.MakeAside(base, copy, reason, only...)
		if err != nil {
			return err
		}
		target = &folder
	}
	if err := d.MarkForRemoval(base, target); err != nil {
		return err
	}
	s.mu.Lock()
	if v != nil {
		s.leaveLocked(v)
	}
	s.aside = slices.DeleteFunc(s.aside, func(a aside) bool { return a.base == base })
	if target != nil {
		s.aside = append(s.aside, movedAside(d, *target))
	}
	s.mu.Unlock()
	if v != nil {
		err = closeFiles(v)
	}
	if err = errors.Join(err, d.FinishRemoval(base)); err == nil && copy != 0 {
		d.RemoveEmptyAside(base, copy)
	}
	return err
}

// find looks for a copy among those served and those set aside. withForeign says
// whether files that are not ours count: they may be moved, but never deleted.
func (s *Store) find(id volume.ID, copy volume.CopyID, withForeign bool) (d *volumedir.Dir, base string, v Served, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if copy == 0 && !withForeign {
		return nil, "", nil, fmt.Errorf("%w: foreign files cannot be removed or changed", volume.ErrBadRequest)
	}
	err = volume.ErrNoVolume
	if v := s.volumes[id]; v != nil {
		if v.CopyID() == copy {
			return v.Location().Dir, v.Location().Base, v, nil
		}
		err = fmt.Errorf("%w: the copy here is %s", volume.ErrStale, v.CopyID())
	}
	if v, _ := s.besideLocked(id, copy); v != nil {
		return v.Location().Dir, v.Location().Base, v, nil
	}
	for _, a := range s.aside {
		if a.id != id || a.id == 0 {
			continue
		}
		if a.copy == copy || a.copy == 0 && withForeign {
			return a.dir, a.base, nil, nil
		}
		err = fmt.Errorf("%w: the copy here is %s", volume.ErrStale, a.copy)
	}
	return nil, "", nil, err
}

// noteMoved adds a folder of d to the list of what was moved aside.
func (s *Store) noteMoved(d *volumedir.Dir, folder volumedir.AsideFolder) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.aside = append(s.aside, movedAside(d, folder))
}
