//go:build !race

package simulation

import (
	"errors"
	"maps"
	"path"
	"slices"

	"weedd/volume"
	"weedd/volume/vfs"
	"weedd/volume/vfs/faultfs"
)

// snapshot is what the disks of a node held at one moment.
type snapshot struct {
	node          *node
	home          *faultfs.FS
	disks, second map[volume.ID]*faultfs.FS
}

// snapshot copies the disks of a node, which may be running.
func (n *node) snapshot() snapshot {
	all := func(disks map[volume.ID]*disk) map[volume.ID]*faultfs.FS {
		copies := map[volume.ID]*faultfs.FS{}
		for _, id := range slices.Sorted(maps.Keys(disks)) {
			copies[id] = n.clone(disks[id].fs)
		}
		return copies
	}
	n.w.trace("a snapshot is taken of %s", n.id)
	return snapshot{n, n.clone(n.home), all(n.disks), all(n.second)}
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
			seen, _ := fs.Look(at)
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
	n.mishap = n.w.now
	if home {
		n.home, n.restored = s.home, true
		n.openLedger()
	}
	all := func(from map[volume.ID]*faultfs.FS) map[volume.ID]*disk {
		disks := map[volume.ID]*disk{}
		for _, id := range slices.Sorted(maps.Keys(from)) {
			d := &disk{node: n, id: id, fs: from[id], restored: true}
			d.dat = d.path(".dat")
			d.open()
			disks[id] = d
		}
		return disks
	}
	n.disks, n.second = all(s.disks), all(s.second)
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
