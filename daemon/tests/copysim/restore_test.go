package copysim

import (
	"errors"
	"maps"
	"path"
	"slices"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
)

// snapshot is what the disks of a node held at one moment.
type snapshot struct {
	node  *node
	home  *faultfs.FS
	disks map[volume.ID]*faultfs.FS
}

// snapshot copies the disks of a node, which may be running.
func (n *node) snapshot() snapshot {
	n.w.trace("a snapshot is taken of %s", n.id)
	s := snapshot{n, n.clone(n.home), map[volume.ID]*faultfs.FS{}}
	for _, id := range slices.Sorted(maps.Keys(n.disks)) {
		s.disks[id] = n.clone(n.disks[id].fs)
	}
	return s
}

// clone returns a file system that durably has what is visible in fs.
func (n *node) clone(fs *faultfs.FS) *faultfs.FS {
	fs.SetFault(nil)
	defer fs.SetFault(n.fault)
	to := faultfs.New(n.w.rng.Uint64())
	to.SetNow(n.now)
	var walk func(dir string) error
	walk = func(dir string) error {
		names, err := fs.ReadDir(dir)
		for _, name := range names {
			at := path.Join(dir, name)
			if info, _ := fs.Stat(at); info.Dir {
				err = errors.Join(err, to.Mkdir(at), walk(at))
				continue
			}
			seen, _ := fs.Peek(at)
			err = errors.Join(err, vfs.Write(to, at, slices.Clone(seen)))
		}
		return errors.Join(err, to.SyncDir(dir))
	}
	if err := walk("/"); err != nil {
		n.w.fail("snapshot of %s: %v", n.id, err)
	}
	return to
}

// restore stops the node and puts the snapshot in place of its volumes, and with home also in
// place of its data directory.
func (s snapshot) restore(home bool) {
	n := s.node
	if n.up {
		n.powerCut()
	}
	n.w.trace("%s is RESTORED, with its data directory: %v", n.id, home)
	n.w.restores++
	if home {
		n.home, n.restored = s.home, true
		n.openLedger()
	}
	n.disks = map[volume.ID]*disk{}
	for _, id := range slices.Sorted(maps.Keys(s.disks)) {
		n.disks[id] = &disk{node: n, id: id, fs: s.disks[id], restored: true}
		n.disks[id].open()
	}
}

// blackout cuts the power of all nodes.
func (w *world) blackout() {
	for _, n := range w.nodes {
		if n.up {
			n.powerCut()
		}
	}
}

func (w *world) reviveAll() {
	for _, n := range w.nodes {
		n.revive()
	}
}
