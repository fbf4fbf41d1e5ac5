package store

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"weedd/volume/base/vfs"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
	"weedd/volume/store/reader"
	"weedd/volume/store/volumedir"
)

// dirContents is what load found in one directory.
type dirContents struct {
	volumes []opened
	moved   []volumedir.AsideFolder // by order, in an earlier run
	stray   []aside                 // shards without their index
	err     error
}

// loadDir opens the volumes of one directory, several in parallel, as most of the time
// goes into reading their indexes. It sets f.err if the directory as a whole
// cannot be used; errors of single volumes are in f.volumes.
func (s *Store) loadDir(d *volumedir.Dir) (f dirContents) {
	names, err := d.Recover()
	if err != nil {
		return dirContents{err: err}
	}
	if f.moved, err = d.ListAside(); err != nil {
		return dirContents{err: err}
	}
	for _, t := range volumedir.Tails(s.opts.FS, d.Path) {
		s.opts.cuts.add(cutTail{CutTail: t.CutTail, dir: d})
	}
	names = d.FindIndexes(names, s.opts.Dirs) // SeaweedFS may keep them in another folder
	f.stray = strayShards(d, names)           // shards without an index next to them
	names = slices.DeleteFunc(format.VolumeNames(names), func(name string) bool {
		_, _, ok := format.ParseBase(name)
		return !ok
	})
	f.volumes = make([]opened, len(names))
	var g errgroup.Group
	g.SetLimit(max(runtime.GOMAXPROCS(0), 4)) // at least 4, as they also wait for the disk
	for i, name := range names {
		g.Go(func() error {
			collection, id, _ := format.ParseBase(name)
			f.volumes[i] = openAny(volumedir.Location{Dir: d, Base: filepath.Join(d.Path, name)}, id, collection, &s.opts)
			return nil
		})
	}
	_ = g.Wait() // each error is of one volume
	for _, o := range f.volumes {
		if vfs.NoDescriptors(o.err) { // the volume is not at fault, so the directory fails instead of setting it aside
			f.err = o.err
		}
	}
	return f
}

// addContents adds what was found in d to s. The order in which volumes were opened
// does not matter. inUse says that others may already use the copies of s.
func (s *Store) addContents(d *volumedir.Dir, f dirContents, inUse bool) {
	for _, o := range f.volumes {
		s.addOpened(o, inUse)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, folder := range f.moved {
		s.aside = append(s.aside, movedAside(d, folder))
	}
	s.stray = append(s.stray, f.stray...)
}

// addOpened adds the result of opening one volume to s. A copy whose creation was never finished is
// removed. A volume that could not be opened is listed as set aside, and so is a duplicate of
// another volume. A second index of the same SeaweedFS shards is just closed.
func (s *Store) addOpened(o opened, inUse bool) {
	if errors.Is(o.err, reader.ErrUnfinished) {
		s.opts.Log.Info("removing the files of an unfinished copy", "volume", o.id, "dir", o.Dir.Path)
		o.err = volumedir.RemoveFiles(s.opts.FS, o.Base)
		if o.err == nil {
			return
		}
	}
	if o.err != nil {
		s.listUnusable(o)
		return
	}
	served, duplicate := s.admit(o.v, inUse)
	switch {
	case duplicate == nil:
	case duplicate == o.v && isPartOf(duplicate, served):
		if err := closeFiles(duplicate); err != nil {
			s.opts.Log.Warn("could not close shards that were opened twice", "volume", o.id, "err", err)
		}
	default:
		err := errors.Join(fmt.Errorf("volume %d is also at %s", o.id, served.Location().Base), closeFiles(duplicate))
		s.listUnusable(opened{Location: duplicate.Location(), id: o.id, v: duplicate, err: err})
	}
}

// listUnusable adds a volume that cannot be served to those that are set aside where they are.
func (s *Store) listUnusable(o opened) {
	path := o.Base + format.ExtDat
	if AsForeignShards(o.v) != nil || errors.As(o.err, new(foreign.ShardsError)) { // a volume in SeaweedFS's shards has no .dat
		path = o.Base + format.ExtShardIndex
	}
	s.opts.Log.Warn("volume is set aside", "volume", o.id, "path", path, "err", o.err)
	s.mu.Lock()
	defer s.mu.Unlock()
	indexWithoutShards := errors.Is(o.err, foreign.ErrBareIndex)
	s.aside = append(s.aside, aside{id: o.id, copy: o.copy, dir: o.Dir, base: o.Base, path: path, reason: o.err.Error(), bare: indexWithoutShards})
}

// admit adds v to s. It serves v if its id is free, and puts it beside the other volume if both are
// copies of ours. If either is foreign, only one can stay open: a copy of ours, or else the one that
// came first. Of the same copy on two disks, as after a clone, the later state stays, unless the other is
// in use. admit then returns the other as duplicate, for the caller to close.
func (s *Store) admit(v Served, inUse bool) (served, duplicate Served) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if twin := s.twinOfLocked(v); twin != nil {
		if inUse || !isAhead(v.(*Volume), twin) {
			return twin, v
		}
		s.removeLocked(twin)
		duplicate = twin
	}
	switch other := s.volumes[v.ID()]; {
	case other == nil:
		s.serveLocked(v)
	case v.CopyID() == noCopy:
		return other, v
	case other.CopyID() == noCopy: // ours is the one that the cluster knows
		s.serveLocked(v)
		return v, other
	default:
		s.putBesideLocked(v)
	}
	return v, duplicate
}

// twinOfLocked returns the open copy of ours that has the ids of v, or nil.
func (s *Store) twinOfLocked(v Served) *Volume {
	other := s.volumes[v.ID()]
	if other == nil || other.CopyID() != v.CopyID() {
		other, _ = s.findBesideLocked(v.ID(), v.CopyID())
	}
	twin, _ := other.(*Volume)
	return twin
}

func isAhead(v, twin *Volume) bool {
	return cmp.Or(cmp.Compare(NewestEpoch(v), NewestEpoch(twin)), cmp.Compare(v.End(), twin.End())) > 0
}

// isPartOf reports whether part is the same SeaweedFS volume in shards as whole, only opened through
// its index in another directory. whole already reads the files there.
func isPartOf(part, whole Served) bool {
	p, w := AsForeignShards(part), AsForeignShards(whole)
	return p != nil && w != nil && slices.Contains(w.ShardBases(), p.Location().Base)
}

// isReadLocked reports whether shards that have no index next to them are in use all the same, because
// their index is in another directory of this node.
func (s *Store) isReadLocked(stray aside) bool {
	v := AsForeignShards(s.volumes[stray.id])
	return v != nil && v.ReadsShardsAt(stray.base)
}

// strayShards finds shards with neither an index nor a .dat next to them.
func strayShards(d *volumedir.Dir, names []string) (stray []aside) {
	known := format.VolumeNames(names)
	for _, name := range names {
		base := strings.TrimSuffix(name, filepath.Ext(name))
		_, id, isVolume := format.ParseBase(base)
		if !format.IsShard(name) || !isVolume || slices.Contains(known, base) {
			continue
		}
		known = append(known, base) // one entry for all shards of a volume
		stray = append(stray, aside{id: id, dir: d, base: filepath.Join(d.Path, base), path: filepath.Join(d.Path, name),
			reason: "shards of an erasure-coded volume without their index: " + base + format.ExtShardIndex + " is not in any directory of this node"})
	}
	return stray
}
