//go:build e2e

package drill

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"syscall"
	"testing/synctest"
	"time"

	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/base/vfs/harddisk"
	"weedd/volume/store/volumedir"
)

const diskSize = 512 << 20

// reserve stands for the bytes of every disk's reserve, which would be most of a story's memory.
var reserve = bytes.Repeat([]byte{1}, 8<<20)

// A disk is a mount point for volumes, with the file system that is there now.
type disk struct {
	path string
	medium
	unmounted  bool
	sharedWith *host // whose data directory is on it too; nil for none
}

// A medium is a file system and its condition.
type medium struct {
	fs         *faultfs.FS
	capacity   int64
	size       int64          // less than capacity while another program has taken room
	failing    []faultfs.Kind // the operations that fail
	readOnly   bool
	delay      time.Duration  // of each write and sync
	hard       *harddisk.Disk // queues the writes and syncs; nil unless all disks are slow
	slowUntil  time.Time      // by then the calls have returned that began before the last delay ended
	hangs      chan struct{}  // closed when it responds again; nil if it does
	hangsSince time.Time
	littered   bool            // it has failed, so it may have files that only the next start removes
	dead       bool            // for good
	broken     map[string]bool // copies whose small files the story has damaged, by the path without extension
	removed    []string        // copies whose files it has removed, likewise
}

// replace puts a new, empty disk there.
func (d *disk) replace(seed uint64) {
	d.medium, d.unmounted = medium{fs: faultfs.New(seed), capacity: d.capacity, size: d.capacity, broken: map[string]bool{}}, false
	d.apply()
}

// apply makes the disk behave as its condition says.
func (d *disk) apply() {
	d.fs.SetSize(d.size)
	d.fs.SetBallast("/"+volumedir.ReserveName, reserve)
	d.afflict(d.fs)
	if d.sharedWith != nil {
		d.afflict(d.sharedWith.root)
	}
}

func (m *medium) afflict(fs *faultfs.FS) {
	dead, failing, delay, hangs, hard := m.dead, m.failing, m.delay, m.hangs, m.hard
	fs.SetHang(func(faultfs.Op) <-chan struct{} { return hangs })
	fs.SetFault(func(op faultfs.Op) error {
		if dead || slices.Contains(failing, op.Kind) {
			return syscall.EIO
		}
		return nil
	})
	fs.SetDelay(func(op faultfs.Op) time.Duration {
		if hard != nil && (op.Kind == faultfs.Sync || op.Kind == faultfs.SyncDir) { // it writes the data, and then the journal
			hard.Write(0, chunkSize)
			return hard.Write(0, 0)
		}
		switch op.Kind {
		case faultfs.Sync, faultfs.SyncDir: // a crash can only hit what takes time
			return max(delay, time.Millisecond)
		case faultfs.Write:
			return delay / 4
		}
		return 0
	})
	if m.readOnly {
		fs.SetReadOnly("/")
	} else {
		fs.SetReadOnly("")
	}
}

// A snapshot is all that a host stores, as a power cut would leave it.
type snapshot struct {
	root              *faultfs.FS
	disks             []*faultfs.FS
	raft, metadata    string // directories
	metadataKeptUntil time.Time
	mayHaveDamage     bool
}

func takeSnapshot(w *world, h *host, _ step) {
	if h.hasCrashImage {
		h.reap()
	}
	synctest.Wait() // no daemon is in the middle of a write to raft's directory
	s := &snapshot{root: h.root.Snapshot(0), raft: h.dataDir() + ".snapshot", metadata: h.dataDir() + ".metadata", metadataKeptUntil: h.metadataKeptUntil()}
	s.mayHaveDamage = w.chapter.has(damaged)
	for _, d := range h.disks {
		s.disks = append(s.disks, d.fs.Snapshot(0))
	}
	w.must(errors.Join(copyDir(s.raft, h.raftDir()), copyDir(s.metadata, h.metadataDir())))
	h.snapshot = s
}

// copyDir makes to a copy of from, which may be missing.
func copyDir(to, from string) error {
	if _, err := os.Stat(from); err != nil {
		return os.RemoveAll(to)
	}
	return errors.Join(os.RemoveAll(to), os.CopyFS(to, os.DirFS(from)))
}

// restoreDisk puts a disk of the snapshot in the place of the present one.
func (h *host) restoreDisk(i int) {
	d := h.disks[i]
	d.replace(0)
	d.fs = h.snapshot.disks[i].Snapshot(0)
	d.apply()
	if marked, _ := vfs.Exists(d.fs, marker); !marked { // weedd had not used it yet, so this is wipeDisk
		h.w.blame(diskTrouble)
	}
	if h.snapshot.mayHaveDamage { // also if it was repaired in an earlier chapter
		h.w.blame(damaged)
		h.w.files.latent = true
	}
}
