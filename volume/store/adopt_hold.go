package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"weedd/volume"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
	"weedd/volume/vfs"
)

// errHeld refuses deletions while a node adopts the volume.
var errHeld = fmt.Errorf("%w: the volume is being adopted", volume.ErrUnavailable)

// Hold makes a volume in shards refuse deletions from now on, also after a restart, until
// Release was called for each node that asked for it. Once Hold has returned, DeletedKeys
// lists everything that was deleted here.
func (v *Volume) Hold(by volume.NodeID) error {
	return v.setHeld(func(held []string) []string {
		if slices.Contains(held, string(by)) {
			return held
		}
		return append(held, string(by))
	})
}

// Release undoes Hold for one node, which must be sure that it has not built a volume
// from the shards. It fails if the files here are already being replaced.
func (v *Volume) Release(by volume.NodeID) error {
	if begun, err := vfs.Exists(v.opts.FS, v.base+format.ExtAdoption); err != nil || begun {
		return errors.Join(err, fmt.Errorf("%w: volume %d: its files are being replaced", volume.ErrStale, v.id))
	}
	return v.setHeld(func(held []string) []string {
		return slices.DeleteFunc(held, func(node string) bool { return node == string(by) })
	})
}

// Held reports whether v refuses deletions for now.
func (v *Volume) Held() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.alien.held) > 0
}

// setHeld changes the list of nodes that hold deletions, first on disk. No deletion can
// run meanwhile.
func (v *Volume) setHeld(change func([]string) []string) error {
	v.idxMu.Lock()
	defer v.idxMu.Unlock()
	if !v.IsErasureCoded() {
		return fmt.Errorf("%w: volume %d was not erasure-coded by SeaweedFS", volume.ErrStale, v.id)
	}
	v.mu.Lock()
	was := v.alien.held
	v.mu.Unlock()
	held := change(slices.Clone(was))
	if slices.Equal(held, was) {
		return nil
	}
	var err error
	if len(held) > 0 {
		err = vfs.Replace(v.opts.FS, v.base+format.ExtHold, []byte(strings.Join(held, "\n")+"\n"))
	} else if err = volumedir.RemoveAll(v.opts.FS, v.base+format.ExtHold); err == nil {
		err = volumedir.SyncDirOf(v.opts.FS, v.base)
	}
	if err == nil || len(held) > len(was) { // if it could not be removed the file may still be there
		v.mu.Lock()
		v.alien.held = held
		v.mu.Unlock()
	}
	if err != nil {
		return fmt.Errorf("volume %d: hold deletions: %w", v.id, err)
	}
	return nil
}

// loadHeld reads the list of nodes that hold deletions.
func (v *Volume) loadHeld() error {
	b, err := vfs.ReadFile(v.opts.FS, v.base+format.ExtHold)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	v.alien.held = strings.Fields(string(b))
	return nil
}

// markShards makes the shards at base count as files of their volume, so that they are moved
// with the others.
func (s *Store) markShards(base string) error {
	if there, err := vfs.Exists(s.opts.FS, base+format.ExtHold); err != nil || there {
		return err
	}
	return vfs.Replace(s.opts.FS, base+format.ExtHold, nil)
}

// shelveParts moves aside what v, a volume in SeaweedFS's shards, has in directories other than its
// own.
func (s *Store) shelveParts(v *Volume, reason string) (err error) {
	done := []string{v.base}
	for _, base := range slices.Concat(v.alien.places, v.alien.from) {
		if slices.Contains(done, base) {
			continue
		}
		done = append(done, base)
		err = errors.Join(err, s.shelvePart(base, reason))
	}
	return err
}

func (s *Store) shelvePart(base, reason string) error {
	i := slices.IndexFunc(s.directories(), func(d *volumedir.Dir) bool { return d.Path == filepath.Dir(base) })
	if i < 0 {
		return fmt.Errorf("%w: %s is not in a data directory of this node", volume.ErrStale, base)
	}
	d := s.directories()[i]
	if err := errors.Join(d.CheckWritable(), s.markShards(base), volumedir.SyncForeign(s.opts.FS, base)); err != nil {
		return err
	}
	folder, err := d.MakeAside(base, 0, reason)
	if err != nil {
		return err
	}
	if err := d.MarkForRemoval(base, &folder); err != nil {
		return err
	}
	s.mu.Lock()
	s.stray = slices.DeleteFunc(s.stray, func(a aside) bool { return a.base == base })
	s.mu.Unlock()
	s.noteMoved(d, folder)
	return d.FinishRemoval(base)
}
