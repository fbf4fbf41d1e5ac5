package store

import (
	"cmp"
	"fmt"
	"slices"

	"weedd/volume"
	"weedd/volume/store/volumedir"
)

// While a volume moves from one directory to another, two copies of it are in the store; a
// disk that comes back may bring one more. Volume returns the one that is served; the
// others are called beside. Package server decides what becomes of them.

// CreateBeside is Create for a volume of which a copy is already here. The new copy goes to a
// directory that has no files of the volume, on another file system if there is one, and is
// not served yet.
func (s *Store) CreateBeside(id volume.ID, spec volume.Spec, copy volume.CopyID) (*Volume, error) {
	return s.make(id, spec, copy, true)
}

// Beside lists the copies that are not served because another one of their volume is; by
// volume.
func (s *Store) Beside() []*Volume {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.beside)
}

// Serve makes Volume return a copy that was beside another one; the two change places. It
// returns false if that copy is not here.
func (s *Store) Serve(id volume.ID, copy volume.CopyID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	v, i := s.besideLocked(id, copy)
	if v == nil {
		return false
	}
	s.beside[i], s.volumes[id] = s.volumes[id], v
	return true
}

func (s *Store) besideLocked(id volume.ID, copy volume.CopyID) (*Volume, int) {
	i := slices.IndexFunc(s.beside, func(v *Volume) bool { return v.id == id && v.copy == copy })
	if i < 0 {
		return nil, i
	}
	return s.beside[i], i
}

// putBesideLocked adds a copy of a volume that already has one which is served. Until
// package server says which of them counts, the one that knows the newest epoch is served.
func (s *Store) putBesideLocked(v *Volume) {
	if other := s.volumes[v.id]; newestOf(v) > newestOf(other) {
		s.volumes[v.id], v = v, other
	}
	s.addBesideLocked(v)
}

func (s *Store) addBesideLocked(v *Volume) {
	s.beside = append(s.beside, v)
	slices.SortStableFunc(s.beside, func(a, b *Volume) int { return cmp.Compare(a.id, b.id) })
}

func newestOf(v *Volume) volume.Epoch {
	if list := v.Epochs(); len(list) > 0 {
		return list[len(list)-1].Epoch
	}
	return 0
}

// leaveLocked removes a copy from the store. If another one is beside it, that one
// is served from then on.
func (s *Store) leaveLocked(v *Volume) {
	if s.volumes[v.id] != v {
		s.beside = slices.DeleteFunc(s.beside, func(other *Volume) bool { return other == v })
		return
	}
	delete(s.volumes, v.id)
	if i := slices.IndexFunc(s.beside, func(other *Volume) bool { return other.id == v.id }); i >= 0 {
		s.volumes[v.id] = s.beside[i]
		s.beside = slices.Delete(s.beside, i, i+1)
	}
}

// all lists every volume that is open.
func (s *Store) all() []*Volume { return append(s.Volumes(), s.Beside()...) }

// homes lists the directories with files of a volume.
func (s *Store) homes(id volume.ID) (dirs []*volumedir.Dir) {
	for _, v := range s.all() {
		if v.id == id {
			dirs = append(dirs, v.dir)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.aside {
		if a.id == id {
			dirs = append(dirs, a.dir)
		}
	}
	return dirs
}

// otherDir picks the directory that a volume moves to, among those without files of it: one
// on another file system if possible, then the one with the largest share of free bytes.
func (s *Store) otherDir(id volume.ID, disk volume.DiskType) (*volumedir.Dir, error) {
	homes := s.homes(id)
	s.mu.Lock()
	avoid := s.avoided
	s.mu.Unlock()
	reports, dirs := s.Disks(), s.directories()
	var devices []string
	for i, d := range dirs {
		if slices.Contains(homes, d) && reports[i].Device != "" {
			devices = append(devices, reports[i].Device)
		}
	}
	best, most := -1, 0.0
	for i, r := range reports {
		if r.Disk != disk || r.Fenced != "" || r.Used >= r.Max || slices.Contains(avoid, r.Dir) || slices.Contains(homes, dirs[i]) {
			continue
		}
		share := float64(r.FreeB) / float64(max(r.AllB, 1))
		if !slices.Contains(devices, r.Device) {
			share += 2 // no share is above 1
		}
		if best < 0 || share > most {
			best, most = i, share
		}
	}
	if best < 0 {
		return nil, fmt.Errorf("%w: no other directory of disk type %q has free space", volume.ErrNoSpace, disk)
	}
	return dirs[best], nil
}
