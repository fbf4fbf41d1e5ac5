package store

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"weedd/volume"
	"weedd/volume/store/volumedir"
)

// Remove deletes the files of one copy, by order. If the copy here has another id
// nothing is done and the error is volume.ErrStale. The error is
// volume.ErrNoVolume if there is no copy, and volume.ErrUnavailable if the disk
// does not respond: the files may then be deleted later.
func (s *Store) Remove(id volume.ID, copy volume.CopyID) (err error) {
	defer volume.Wrap(&err, "remove copy %s of volume %d", copy, id)
	return s.removeCopy(id, copy, "", nil)
}

// SetAsideCopy moves the files of one copy, served or set aside, into a folder,
// so that a new copy of the volume can be made. The folder keeps the reason for
// an operator. copy is 0 for a foreign volume, or one whose copy id is not
// known; errors are as for Remove.
func (s *Store) SetAsideCopy(id volume.ID, copy volume.CopyID, reason string) (err error) {
	defer volume.Wrap(&err, "set aside copy %s of volume %d", copy, id)
	return s.removeCopy(id, copy, cmp.Or(reason, "set aside on request"), nil)
}

// removeCopy ends a copy. If reason is empty its files are deleted. Otherwise they are moved aside,
// together with the reason and with only, the lines that describe the records which exist nowhere
// else.
func (s *Store) removeCopy(id volume.ID, copy volume.CopyID, reason string, only []string) error {
	return s.runOperation(id, func(*operation) error { return s.removeCopyNow(id, copy, reason, only) })
}

// removeCopyNow removes a copy from this node. Without a reason its files are deleted. With one they are
// moved to a new folder, along with the reason and with only, which lists the records that exist nowhere
// else. The removal mark is written first, so that a restart finishes the job. Only then is the copy taken
// out of the store and closed, and its files are moved or deleted.
func (s *Store) removeCopyNow(id volume.ID, copy volume.CopyID, reason string, only []string) error {
	keepFiles := reason != ""
	d, base, v, err := s.findCopy(id, copy, keepFiles) // v is nil if the files are not open; SeaweedFS's may only be moved
	if err != nil {
		return err
	}
	if v != nil && v.Frozen() { // its disk is read-only, so it can only be taken out of use
		return s.retire(v)
	}
	if err := d.CheckWritable(); err != nil {
		return err
	}
	var target *volumedir.AsideFolder // nil: delete the files
	if keepFiles {
		if err := s.prepareMove(v, base, copy, reason); err != nil {
			return err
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
		s.removeLocked(v)
	}
	s.aside = slices.DeleteFunc(s.aside, func(a aside) bool { return a.base == base })
	if target != nil {
		s.aside = append(s.aside, movedAside(d, *target))
	}
	s.mu.Unlock()
	if v != nil {
		err = closeFiles(v)
	}
	if !keepFiles {
		err = nil // a write that never reached the files is no reason to call their deletion failed
	}
	if ours, ok := v.(*Volume); ok {
		ours.markDropped()
	}
	err = errors.Join(err, d.FinishRemoval(base))
	if err == nil && copy != noCopy {
		d.RemoveEmptyAside(base, copy) // folders that earlier, failed attempts have left
	}
	return err
}

// prepareMove readies SeaweedFS's files at base for being moved aside, and does nothing for a copy of ours.
// v is the open volume of these files, or nil. If v is in shards, its shards in other directories are set
// aside now, for this reason, and those at base are marked so that they move with the other files. Last the
// files are synced, since SeaweedFS may have left them only in the page cache.
func (s *Store) prepareMove(v Served, base string, copy volume.CopyID, reason string) error {
	if inShards := AsForeignShards(v); inShards != nil {
		if err := errors.Join(s.setAsideOtherShards(inShards, reason), markShards(s.opts.FS, base)); err != nil {
			return err
		}
	}
	if copy == noCopy { // SeaweedFS's files have no copy id
		return volumedir.SyncForeign(s.opts.FS, base)
	}
	return nil
}

// findCopy finds the files of a copy, whether it is served, beside another or set aside where it was
// found. v is nil if the copy is not open. withForeign says whether files that are not ours count:
// they may be moved, but never deleted. The error is volume.ErrStale if only other copies of the
// volume are here.
func (s *Store) findCopy(id volume.ID, copy volume.CopyID, withForeign bool) (d *volumedir.Dir, base string, v Served, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if copy == noCopy && !withForeign {
		return nil, "", nil, fmt.Errorf("%w: foreign files cannot be removed or changed", volume.ErrBadRequest)
	}
	err = volume.ErrNoVolume
	if v := s.volumes[id]; v != nil {
		if v.CopyID() == copy {
			return v.Location().Dir, v.Location().Base, v, nil
		}
		err = fmt.Errorf("%w: the copy here is %s", volume.ErrStale, v.CopyID())
	}
	if v, _ := s.findBesideLocked(id, copy); v != nil {
		return v.Location().Dir, v.Location().Base, v, nil
	}
	for _, a := range s.aside {
		if a.id != id || a.isMoved() {
			continue
		}
		if a.copy == copy || a.copy == noCopy && withForeign { // files whose id cannot be read stand for any copy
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
