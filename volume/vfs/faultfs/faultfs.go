// Package faultfs is a file system in memory that fails, tears writes and loses
// data on demand, for tests of the engine and for simulations.
//
// It behaves as badly as package vfs allows. In a crash, unsynced bytes, and names whose
// directory was not synced, may be lost in any combination that the seed picks. Writes
// may be torn between sectors. After a failed sync, the data that it should have made
// durable may be gone even if a later sync succeeds. The same seed and the same calls
// give the same results.
package faultfs

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"weedd/volume/vfs"
)

// ErrCrashed is returned by every call on a file system after its Crash.
var ErrCrashed = errors.New("faultfs: the machine has crashed")

// ErrInjected is the error of an operation that FailAt makes fail.
var ErrInjected = errors.New("faultfs: injected failure")

// Kind names an operation.
type Kind string

// The operations that a fault may hit.
const (
	Open     Kind = "open"
	Rename   Kind = "rename"
	Remove   Kind = "remove"
	Mkdir    Kind = "mkdir"
	ReadDir  Kind = "readdir"
	SyncDir  Kind = "syncdir"
	Stat     Kind = "stat"
	Space    Kind = "space"
	Lock     Kind = "lock"
	Read     Kind = "read"
	Write    Kind = "write"
	Truncate Kind = "truncate"
	Punch    Kind = "punch"
	Sync     Kind = "sync"
	Size     Kind = "size"
)

// Op is an operation that is about to happen. N is its number, counted from 0 since the
// file system was created.
type Op struct {
	N    int
	Kind Kind
	Path string
}

// FS is the file system. Its root directory is "/". Safe for concurrent use.
type FS struct {
	mu       sync.Mutex
	now      func() time.Time
	rng      *rand.Rand
	crashed  bool
	ops      int
	fault    func(Op) error
	hang     func(Op) <-chan struct{}
	names    map[string]*node // what programs see
	durable  map[string]*node // what SyncDir has made durable
	pending  []change         // of names, not durable
	locks    map[string]bool
	space    vfs.Space
	readOnly string // see SetReadOnly
}

// node is a file or directory.
type node struct {
	dir      bool
	data     []byte // what programs see
	durable  []byte // what Sync has made durable
	pending  []write
	modified time.Time
}

// write is a write, a punched hole or (with cut) a truncation that is not durable yet.
type write struct {
	off  int64
	data []byte
	cut  bool
}

// change is one atomic change of names; a nil node removes the name.
type change struct {
	paths [2]string
	nodes [2]*node
	n     int
}

var _ vfs.FS = (*FS)(nil)

// New returns an empty file system with 1 TiB of space.
func New(seed uint64) *FS {
	root := map[string]*node{"/": {dir: true}}
	return &FS{
		now: time.Now, rng: rand.New(rand.NewPCG(seed, 0)), names: root, durable: map[string]*node{"/": root["/"]},
		locks: map[string]bool{}, space: vfs.Space{All: 1 << 40, Free: 1 << 40},
	}
}

// SetNow sets the clock of modification times. The default is time.Now.
func (fs *FS) SetNow(now func() time.Time) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.now = now
}

// SetSpace sets the result of Space.
func (fs *FS) SetSpace(s vfs.Space) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.space = s
}

// SetReadOnly makes everything in dir read-only, as ext4 does after errors; "" ends that.
func (fs *FS) SetReadOnly(dir string) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.readOnly = dir
}

func (fs *FS) readOnlyLocked(path string) bool {
	return fs.readOnly != "" && (path == fs.readOnly || filepath.Dir(path) == fs.readOnly)
}

// SetFault makes f decide, for each operation to come, whether it fails. A write
// that fails leaves part of its bytes. A sync that fails may lose what it was to
// make durable. If it fails with ErrCrashed, as when the process dies in it, it
// counts as not done. f must not call the file system; nil ends it.
func (fs *FS) SetFault(f func(Op) error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.fault = f
}

// SetHang makes f decide, for each operation to come, whether it hangs: until the
// channel that f returns is closed, or not at all if that is nil. f must not call
// the file system. A nil f ends it for operations to come.
func (fs *FS) SetHang(f func(Op) <-chan struct{}) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.hang = f
}

// FailAt makes the i-th operation from now fail with ErrInjected, i = 0 being
// the next one.
func (fs *FS) FailAt(i int) {
	at := fs.Ops() + i
	fs.SetFault(func(op Op) error {
		if op.N == at {
			return fmt.Errorf("%w: %s %s", ErrInjected, op.Kind, op.Path)
		}
		return nil
	})
}

// Ops returns how many operations there have been.
func (fs *FS) Ops() int {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.ops
}

// Crash cuts the power. It returns the file system as the machine finds it when
// it comes up again, and makes every later call on fs and its files fail. With
// seed 0, everything that was not durable is lost; with any other, some of it
// may survive.
func (fs *FS) Crash(seed uint64) *FS {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.crashed = true
	rng := rand.New(rand.NewPCG(seed, 1))
	names := fs.durable
	if seed != 0 { // changes of names reach the disk in order, as in a journal
		for _, c := range fs.pending[:rng.IntN(len(fs.pending)+1)] {
			c.apply(names)
		}
	}
	up := New(seed)
	up.now, up.space = fs.now, fs.space
	made := map[*node]*node{}
	for _, path := range sortedKeys(names) { // sorted, so that the random draws are the same each time
		n := names[path]
		if made[n] == nil {
			data := n.afterCrash(seed, rng)
			made[n] = &node{dir: n.dir, data: data, durable: slices.Clone(data), modified: n.modified}
		}
		up.names[path], up.durable[path] = made[n], made[n]
	}
	return up
}

// Kill ends the process but not the machine. It returns the file system as the
// next process finds it: with everything that was written, synced or not, and
// without locks. Every later call on fs and its files fails.
func (fs *FS) Kill() *FS {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.crashed = true
	return &FS{
		now: fs.now, rng: fs.rng, names: fs.names, durable: fs.durable, pending: fs.pending,
		locks: map[string]bool{}, space: fs.space,
	}
}

// Look returns what programs see of a file, and how much of it, from its
// beginning, survives any crash. durable is nil if the name may change in a
// crash; both are nil if there is no such file. Look is for checks: it does not
// count as an operation, so no fault hits it. The bytes must not be changed, and
// are valid until the next operation.
func (fs *FS) Look(path string) (seen, durable []byte) { return fs.LookPast(path, 0) }

// LookPast is Look for a file whose bytes below from do not matter: changes of these do
// not count.
func (fs *FS) LookPast(path string, from int64) (seen, durable []byte) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	n := fs.names[path]
	if n == nil {
		return nil, nil
	}
	if fs.durable[path] != n {
		return n.data, nil
	}
	sure := int64(len(n.durable))
	for _, w := range n.pending {
		if w.cut || w.off+int64(len(w.data)) > from {
			sure = min(sure, w.off)
		}
	}
	return n.data, n.durable[:sure]
}

func (n *node) afterCrash(seed uint64, rng *rand.Rand) []byte {
	data := slices.Clone(n.durable)
	if seed == 0 {
		return data
	}
	for _, w := range n.pending {
		data = w.tear(data, rng)
	}
	return data
}

// tear applies w to data completely, in part or not at all.
func (w write) tear(data []byte, rng *rand.Rand) []byte {
	switch rng.IntN(4) {
	case 0:
		return data
	case 1: // the beginning only
		if !w.cut {
			w.data = w.data[:rng.IntN(len(w.data)+1)]
		}
	case 2: // the length, but not all of the bytes: a hole
		if !w.cut && len(w.data) > 0 {
			w.data = slices.Clone(w.data)
			from := rng.IntN(len(w.data))
			to := from + rng.IntN(len(w.data)-from) + 1
			clear(w.data[w.border(from):w.border(to+sector-1)])
		}
	}
	return w.apply(data)
}

// sector is the unit that a disk writes completely or not at all. Real sectors
// have 512 bytes or more. Files in tests are small and should meet borders
// often.
const sector = 8

// border returns the last border between two sectors up to at, an index into the
// bytes of w, or the beginning or end of those bytes.
func (w write) border(at int) int {
	return min(max(at-int((w.off+int64(at))%sector), 0), len(w.data))
}

func (w write) apply(data []byte) []byte {
	end := w.off + int64(len(w.data))
	if w.cut && end < int64(len(data)) {
		return data[:end]
	}
	if gap := w.off - int64(len(data)); gap > 0 {
		data = append(data, make([]byte, gap)...)
	}
	n := copy(data[w.off:], w.data)
	return append(data, w.data[n:]...)
}

func (c change) apply(names map[string]*node) {
	for i := range c.n {
		if c.nodes[i] == nil {
			delete(names, c.paths[i])
		} else {
			names[c.paths[i]] = c.nodes[i]
		}
	}
}

func sortedKeys(m map[string]*node) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// startLocked starts an operation.
func (fs *FS) startLocked(kind Kind, path string) error {
	if fs.crashed {
		return ErrCrashed
	}
	op := Op{N: fs.ops, Kind: kind, Path: path}
	fs.ops++
	if fs.hang != nil {
		if wait := fs.hang(op); wait != nil {
			fs.mu.Unlock()
			<-wait
			fs.mu.Lock()
			if fs.crashed {
				return ErrCrashed
			}
		}
	}
	if fs.readOnlyLocked(path) && slices.Contains([]Kind{Rename, Remove, Mkdir, SyncDir, Write, Truncate, Punch, Sync}, kind) {
		return pathError(kind, path, syscall.EROFS)
	}
	if fs.fault != nil {
		return fs.fault(op)
	}
	return nil
}

func (fs *FS) changeLocked(c change) {
	c.apply(fs.names)
	fs.pending = append(fs.pending, c)
}

func pathError(op Kind, path string, err error) error {
	return &os.PathError{Op: string(op), Path: path, Err: err}
}

// OpenFile opens a file. It supports O_CREATE, O_EXCL and O_TRUNC.
func (fs *FS) OpenFile(path string, flag int) (vfs.File, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	path = filepath.Clean(path)
	if err := fs.startLocked(Open, path); err != nil {
		return nil, err
	}
	n := fs.names[path]
	switch {
	case flag != os.O_RDONLY && fs.readOnlyLocked(path):
		return nil, pathError(Open, path, syscall.EROFS)
	case n != nil && n.dir:
		return nil, pathError(Open, path, errors.New("is a directory"))
	case n != nil && flag&os.O_CREATE != 0 && flag&os.O_EXCL != 0:
		return nil, pathError(Open, path, os.ErrExist)
	case n == nil && flag&os.O_CREATE == 0:
		return nil, pathError(Open, path, os.ErrNotExist)
	case n == nil:
		if p := fs.names[filepath.Dir(path)]; p == nil || !p.dir {
			return nil, pathError(Open, path, os.ErrNotExist)
		}
		n = &node{modified: fs.now()}
		fs.changeLocked(change{paths: [2]string{path}, nodes: [2]*node{n}, n: 1})
	}
	if flag&os.O_TRUNC != 0 {
		n.writeLocked(write{cut: true}, fs.now())
	}
	return &file{fs: fs, node: n, path: path, writable: flag&(os.O_RDWR|os.O_WRONLY) != 0}, nil
}

// Rename moves a file. Directories cannot be moved.
func (fs *FS) Rename(oldpath, newpath string) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	oldpath, newpath = filepath.Clean(oldpath), filepath.Clean(newpath)
	if err := fs.startLocked(Rename, oldpath); err != nil {
		return err
	}
	n, parent := fs.names[oldpath], fs.names[filepath.Dir(newpath)]
	if n == nil || parent == nil {
		return pathError(Rename, oldpath, os.ErrNotExist)
	}
	if n.dir {
		return pathError(Rename, oldpath, errors.New("is a directory"))
	}
	fs.changeLocked(change{paths: [2]string{oldpath, newpath}, nodes: [2]*node{nil, n}, n: 2})
	return nil
}

// Remove removes a file or an empty directory.
func (fs *FS) Remove(path string) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	path = filepath.Clean(path)
	if err := fs.startLocked(Remove, path); err != nil {
		return err
	}
	n := fs.names[path]
	if n == nil {
		return pathError(Remove, path, os.ErrNotExist)
	}
	if n.dir && len(fs.childrenLocked(path)) > 0 {
		return pathError(Remove, path, errors.New("directory not empty"))
	}
	fs.changeLocked(change{paths: [2]string{path}, n: 1})
	return nil
}

// Mkdir makes a directory.
func (fs *FS) Mkdir(path string) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	path = filepath.Clean(path)
	if err := fs.startLocked(Mkdir, path); err != nil {
		return err
	}
	if fs.names[path] != nil {
		return pathError(Mkdir, path, os.ErrExist)
	}
	if p := fs.names[filepath.Dir(path)]; p == nil || !p.dir {
		return pathError(Mkdir, path, os.ErrNotExist)
	}
	fs.changeLocked(change{paths: [2]string{path}, nodes: [2]*node{{dir: true, modified: fs.now()}}, n: 1})
	return nil
}

func (fs *FS) childrenLocked(path string) []string {
	prefix := strings.TrimSuffix(path, "/") + "/"
	var names []string
	for p := range fs.names {
		if name, ok := strings.CutPrefix(p, prefix); ok && name != "" && !strings.Contains(name, "/") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// ReadDir lists the names in a directory, sorted.
func (fs *FS) ReadDir(path string) ([]string, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	path = filepath.Clean(path)
	if err := fs.startLocked(ReadDir, path); err != nil {
		return nil, err
	}
	if n := fs.names[path]; n == nil || !n.dir {
		return nil, pathError(ReadDir, path, os.ErrNotExist)
	}
	return fs.childrenLocked(path), nil
}

// SyncDir makes the names in a directory durable.
func (fs *FS) SyncDir(path string) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	path = filepath.Clean(path)
	if err := fs.startLocked(SyncDir, path); err != nil {
		return err
	}
	if n := fs.names[path]; n == nil || !n.dir {
		return pathError(SyncDir, path, os.ErrNotExist)
	}
	kept := fs.pending[:0]
	for _, c := range fs.pending {
		in := false
		for _, p := range c.paths[:c.n] {
			in = in || filepath.Dir(p) == path
		}
		if in {
			c.apply(fs.durable)
		} else {
			kept = append(kept, c)
		}
	}
	fs.pending = kept
	return nil
}

// Stat describes a file or directory.
func (fs *FS) Stat(path string) (vfs.Info, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	path = filepath.Clean(path)
	if err := fs.startLocked(Stat, path); err != nil {
		return vfs.Info{}, err
	}
	n := fs.names[path]
	if n == nil {
		return vfs.Info{}, pathError(Stat, path, os.ErrNotExist)
	}
	return vfs.Info{Size: int64(len(n.data)), Modified: n.modified, Dir: n.dir}, nil
}

// Space returns what SetSpace was given.
func (fs *FS) Space(path string) (vfs.Space, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if err := fs.startLocked(Space, path); err != nil {
		return vfs.Space{}, err
	}
	return fs.space, nil
}

// Lock takes a lock; a crash frees it.
func (fs *FS) Lock(path string) (io.Closer, error) {
	f, err := fs.OpenFile(path, os.O_RDWR|os.O_CREATE)
	if errors.Is(err, syscall.EROFS) {
		f, err = fs.OpenFile(path, os.O_RDONLY)
	}
	if err != nil {
		return nil, err
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	path = filepath.Clean(path)
	if err := fs.startLocked(Lock, path); err != nil {
		return nil, err
	}
	if fs.locks[path] {
		return nil, pathError(Lock, path, vfs.ErrLocked)
	}
	fs.locks[path] = true
	return &lock{fs: fs, path: path, file: f}, nil
}

type lock struct {
	fs   *FS
	path string
	file vfs.File
}

func (l *lock) Close() error {
	l.fs.mu.Lock()
	delete(l.fs.locks, l.path)
	l.fs.mu.Unlock()
	return l.file.Close()
}
