package faultfs

import (
	"cmp"
	"errors"
	"io"
	"os"
	"slices"
	"syscall"

	"weedd/volume/base/vfs"
)

// file is an open file.
type file struct {
	fs       *FS
	node     *node
	path     string
	writable bool
	closed   bool // guarded by fs.mu
	locked   bool // guarded by fs.mu
}

// startLocked starts an operation on f.
func (f *file) startLocked(kind Kind) error {
	if f.closed {
		return pathError(kind, f.path, os.ErrClosed)
	}
	if !f.writable && (kind == Write || kind == Truncate || kind == Punch) {
		return pathError(kind, f.path, os.ErrPermission)
	}
	return f.fs.startLocked(kind, f.path)
}

func (f *file) ReadAt(p []byte, off int64) (int, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if err := f.startLocked(Read); err != nil {
		return 0, err
	}
	if off >= int64(len(f.node.seen.data)) {
		return 0, io.EOF
	}
	n := copy(p, f.node.seen.data[off:])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// refused reports whether an operation that failed with err has not reached the disk.
func (f *file) refused(err error) bool {
	return err != nil && (f.closed || f.fs.crashed || !f.writable || f.fs.readOnlyLocked(f.path))
}

// WriteDirect is WriteAt: a disk may hold such bytes in its own cache.
func (f *file) WriteDirect(p []byte, off int64) (int, error) { return f.WriteAt(p, off) }

// WriteAt stores half of p if a fault hits it, and only what fits if the disk is full.
func (f *file) WriteAt(p []byte, off int64) (int, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	err := f.startLocked(Write)
	if f.refused(err) {
		return 0, err
	}
	if err != nil {
		p = p[:len(p)/2]
	}
	if n := f.fs.fitsLocked(f.node, off, len(p)); n < len(p) {
		p, err = p[:n], cmp.Or(err, pathError(Write, f.path, syscall.ENOSPC))
		if n == 0 {
			return 0, err
		}
	}
	w := write{off: off}
	if ballast := f.node.seen.ballast; ballast != nil {
		w.data = ballast[:len(p)]
	} else {
		w.data = slices.Clone(p)
	}
	f.fs.writeLocked(f.node, w)
	return len(p), err
}

func (f *file) Truncate(size int64) error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if err := f.startLocked(Truncate); err != nil {
		return err
	}
	f.fs.writeLocked(f.node, write{off: size, truncates: true})
	return nil
}

// Punch leaves zeros; if it fails, in part of the range.
func (f *file) Punch(off, n int64) error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	err := f.startLocked(Punch)
	if f.refused(err) {
		return err
	}
	if err != nil {
		n /= 2
	}
	n = min(n, int64(len(f.node.seen.data))-off)
	if n > 0 {
		f.fs.writeLocked(f.node, write{off: off, data: make([]byte, n), hole: true})
	}
	return err
}

// DropCache reveals what a failed sync has lost. The length of the file stays, so bytes that the disk lacks become zeros.
func (f *file) DropCache(off, n int64) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	seen := f.node.seen.data
	end := min(off+n, int64(len(seen)))
	if f.fs.crashed || !f.node.syncFailed || f.node.seen.ballast != nil || off >= end {
		return
	}
	disk := f.node.durable.clone()
	for _, w := range f.node.pending { // dirty pages stay
		disk.apply(w)
	}
	disk.apply(write{off: end, truncates: true})
	copy(seen[off:end], disk.data[off:])
}

// writeLocked makes w visible in n. It is not durable before a Sync.
func (fs *FS) writeLocked(n *node, w write) {
	before := n.seen.allocated()
	n.seen.apply(w)
	if fs.refs[n] > 0 { // its file may have been closed while the write waited
		fs.used += n.seen.allocated() - before
	}
	n.pending = append(n.pending, w)
	n.modified = fs.now()
}

// Sync makes the pending writes durable. On a disk with delays it covers none that come
// while it waits.
func (f *file) Sync() error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	n := f.node
	writes, slow := n.synced+len(n.pending), f.fs.delay != nil
	err := f.startLocked(Sync)
	if errors.Is(err, os.ErrClosed) || errors.Is(err, ErrCrashed) {
		return err
	}
	covered := len(n.pending)
	if slow {
		covered = max(writes-n.synced, 0)
	}
	// After a failure the kernel regards the pages as clean: the next sync
	// succeeds without having written them. So their fate is decided now.
	for _, w := range n.pending[:covered] {
		if err == nil {
			n.durable.apply(w)
		} else {
			n.durable.tear(w, f.fs.rng)
		}
	}
	n.pending = slices.Delete(n.pending, 0, covered)
	n.synced += covered
	n.syncFailed = n.syncFailed || err != nil
	return err
}

func (f *file) lock() error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if err := f.startLocked(Lock); err != nil {
		return err
	}
	if f.fs.locks[f.node] {
		return pathError(Lock, f.path, vfs.ErrLocked)
	}
	f.fs.locks[f.node], f.locked = true, true
	return nil
}

func (f *file) Size() (int64, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if err := f.startLocked(Size); err != nil {
		return 0, err
	}
	return int64(len(f.node.seen.data)), nil
}

func (f *file) Close() error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.closed {
		return pathError("close", f.path, os.ErrClosed)
	}
	f.closed = true
	if f.locked {
		delete(f.fs.locks, f.node)
	}
	f.fs.open--
	f.fs.unrefLocked(f.node)
	return nil
}
