package store

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// Adopt turns a foreign volume into a copy of ours; see foreign.Volume.PrepareAdoption. Reads go
// on meanwhile, and the foreign volume is closed at the end. Adopt may take long: until ctx ends,
// and for as long as the disk hangs. Only one call may run at a time for each volume.
//
// It prepares the new files before it begins the operation that keeps others away from the volume. So it
// then checks that the same files are still served.
func (s *Store) Adopt(ctx context.Context, id volume.ID, a foreign.Adoption) (_ *Volume, err error) {
	defer volume.Wrap(&err, "adopt volume %d", id)
	served, err := s.Served(id)
	if err != nil {
		return nil, err
	}
	v, ok := served.(*foreign.Volume)
	if !ok {
		return nil, fmt.Errorf("%w: volume %d is already a weedd copy", volume.ErrExists, id)
	}
	prepared, err := v.PrepareAdoption(ctx, a, s.opts.Ledger, func(f volumedir.AsideFolder) { s.noteMoved(v.Location().Dir, f) })
	if err != nil {
		return nil, err
	}
	o, err := s.beginOperation(id)
	if err != nil {
		return nil, err
	}
	defer s.endOperation(id, o)
	if now, err := s.Served(id); err != nil || now != served {
		return nil, fmt.Errorf("%w: its files were moved meanwhile", volume.ErrStale)
	}
	if err := prepared.Commit(); err != nil {
		return nil, err
	}
	fresh, err := s.serveAdopted(v)
	if err != nil {
		return nil, err
	}
	if err := s.setAsideOtherShards(v, foreign.AdoptedReason); err != nil {
		s.opts.Log.Warn("could not set aside shards in other directories; they stay where they are", "volume", id, "err", err)
	}
	return fresh, nil
}

// serveAdopted opens the files that took the place of those of v, serves them instead, and closes v.
// If they cannot be opened, the volume is listed as set aside.
func (s *Store) serveAdopted(v *foreign.Volume) (*Volume, error) {
	id, at := v.ID(), v.Location()
	o := openAny(at, id, v.Spec().Collection, &s.opts)
	fresh, err := o.ours()
	s.mu.Lock()
	if err != nil {
		s.unserveLocked(id)
		s.aside = append(s.aside, aside{id: id, copy: o.copy, dir: at.Dir, base: at.Base, path: at.Base + format.ExtDat, reason: err.Error()})
		s.mu.Unlock()
		return nil, errors.Join(err, v.Close())
	}
	if s.closed {
		s.mu.Unlock()
		return nil, errors.Join(volume.ErrClosed, fresh.closeFiles())
	}
	s.serveLocked(fresh)
	s.mu.Unlock()
	return fresh, v.Close()
}

// SetAsideLeftover moves aside SeaweedFS's files once their volume no longer needs them. The
// rows in only are those that the volume lacks; they are listed in a file in the folder.
func (s *Store) SetAsideLeftover(id volume.ID, reason string, only []foreign.SurveyRow) (err error) {
	defer volume.Wrap(&err, "set aside SeaweedFS's files of volume %d", id)
	served, err := s.Served(id)
	if err != nil {
		return err
	}
	v, ok := served.(*foreign.Volume)
	if !ok {
		return fmt.Errorf("%w: the volume is not foreign", volume.ErrStale)
	}
	lines := make([]string, 0, len(only))
	for _, r := range only {
		lines = append(lines, v.Describe(r))
	}
	return s.removeCopy(id, noCopy, reason, lines)
}

// markShards creates an empty hold file at base, unless there is one. volumedir.FilesOf then counts
// the shards there as files of their volume, so that they are moved with the others.
func markShards(fs vfs.FS, base string) error {
	if there, err := vfs.Exists(fs, base+format.ExtHold); err != nil || there {
		return err
	}
	return vfs.Replace(fs, base+format.ExtHold, nil)
}

// setAsideOtherShards moves aside what v, a volume in SeaweedFS's shards, has in directories
// other than its own. After a crash just before it, those shards stay where they are, and are
// listed as set aside.
func (s *Store) setAsideOtherShards(v *foreign.Volume, reason string) (err error) {
	done := []string{v.Location().Base}
	for _, base := range v.ShardBases() {
		if slices.Contains(done, base) {
			continue
		}
		done = append(done, base)
		err = errors.Join(err, s.setAsideShardsAt(base, reason))
	}
	return err
}

// setAsideShardsAt moves SeaweedFS's index or shards at base into a folder for files that are set aside.
// It first marks the shards, so that they count as files of their volume, and syncs them. Once the
// removal mark is written, a restart finishes the move.
func (s *Store) setAsideShardsAt(base, reason string) error {
	i := slices.IndexFunc(s.directories(), func(d *volumedir.Dir) bool { return d.Path == filepath.Dir(base) })
	if i < 0 {
		return fmt.Errorf("%w: %s is not in a data directory of this node", volume.ErrStale, base)
	}
	d := s.directories()[i]
	if err := errors.Join(d.CheckWritable(), markShards(s.opts.FS, base), volumedir.SyncForeign(s.opts.FS, base)); err != nil {
		return err
	}
	folder, err := d.MakeAside(base, noCopy, reason)
	if err != nil {
		return err
	}
	if err := d.MarkForRemoval(base, &folder); err != nil {
		return err
	}
	s.mu.Lock()
	s.stray = slices.DeleteFunc(s.stray, func(a aside) bool { return a.base == base }) // they are listed as moved instead
	s.mu.Unlock()
	s.noteMoved(d, folder)
	return d.FinishRemoval(base)
}
