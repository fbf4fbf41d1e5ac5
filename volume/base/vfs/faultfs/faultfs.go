// Package faultfs is a file system in memory that fails on demand. It also tears writes and
// loses data, for tests of the engine and for simulations.
//
// It behaves as badly as package vfs allows. In a crash, unsynced bytes, and names whose
// directory was not synced, may be lost in any combination that the seed picks. Writes
// may be torn between sectors. After a failed sync, the data that it should have made
// durable may be gone even if a later sync succeeds. The same seed and the same calls
// give the same results.
//
// An FS is one disk, and Mounts joins several into a host. No operation waits while it holds
// a mutex, so whole daemons can run on them in a bubble of testing/synctest.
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

	"weedd/volume/base/vfs"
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
	mu       *sync.Mutex // shared with the result of Kill, as the nodes are
	now      func() time.Time
	rng      *rand.Rand
	crashed  bool
	ops      int
	delayed  uint64 // operations that have ended after a delay
	fault    func(Op) error
	hang     func(Op) <-chan struct{}
	delay    func(Op) time.Duration
	waiting  map[chan struct{}]bool // one for each operation that waits; a crash closes them
	names    map[string]*node       // what programs see
	durable  map[string]*node       // what SyncDir has made durable
	pending  []change               // of names, not durable
	locks    map[*node]bool
	open     int           // files
	refs     map[*node]int // names and open files that lead to each node
	used     int64         // bytes that the nodes in refs take
	space    vfs.Space
	sized    bool              // see SetSize
	readOnly string            // see SetReadOnly
	ballast  map[string][]byte // by path, see SetBallast
}

// node is a file or directory.
type node struct {
	dir      bool
	inode    uint64  // 0 until it is asked for
	seen     content // what programs see
	durable  content // what Sync has made durable
	pending  []write
	synced   int // how many writes came before pending
	modified time.Time

	syncFailed bool // so seen may have bytes that are neither durable nor pending
}

// change is one atomic change of names; a nil node removes the name.
type change struct {
	paths [2]string
	nodes [2]*node
	n     int // how many of paths and nodes count: 2 for a rename, else 1
}

var _ vfs.FS = (*FS)(nil)

// New returns an empty file system with 1 TiB of space.
func New(seed uint64) *FS {
	root := &node{dir: true}
	fs := &FS{
		mu: new(sync.Mutex), now: time.Now, rng: rand.New(rand.NewPCG(seed, 0)),
		names: map[string]*node{"/": root}, durable: map[string]*node{"/": root}, space: vfs.Space{All: 1 << 40, Free: 1 << 40},
	}
	return fs.boot()
}

// boot prepares fs for its first operation.
func (fs *FS) boot() *FS {
	fs.waiting, fs.locks, fs.refs, fs.used = map[chan struct{}]bool{}, map[*node]bool{}, map[*node]int{}, 0
	for _, n := range fs.names {
		fs.refLocked(n)
	}
	return fs
}

// SetNow sets the clock of modification times. The default is time.Now.
func (fs *FS) SetNow(now func() time.Time) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.now = now
}

// SetReadOnly makes everything below dir read-only, as ext4 does after errors; "" ends that.
// Kill keeps it, Crash ends it.
func (fs *FS) SetReadOnly(dir string) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.readOnly = dir
}

// SetBallast saves the memory of a large file whose bytes do not matter. A file that is created at path from now on
// takes its space as any other, but always has the beginning of data, and must not outgrow that. The results of Crash,
// Snapshot and Kill keep such files, but not the setting.
func (fs *FS) SetBallast(path string, data []byte) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.ballast = map[string][]byte{path: data}
}

func (fs *FS) readOnlyLocked(path string) bool {
	return fs.readOnly != "" && within(path, fs.readOnly)
}

// within reports whether path is dir or below it. Both must be clean.
func within(path, dir string) bool {
	rest, ok := strings.CutPrefix(path, dir)
	return ok && (rest == "" || rest[0] == '/' || dir == "/")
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

// Peek returns what programs see of a file, and how much of it, from its
// beginning, survives any crash. durable is nil if the name may change in a
// crash; both are nil if there is no such file. Peek is for checks: it does not
// count as an operation, so no fault hits it. The bytes must not be changed, and
// are valid until the next operation.
func (fs *FS) Peek(path string) (seen, durable []byte) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	n := fs.names[path]
	if n == nil {
		return nil, nil
	}
	if fs.durable[path] != n {
		return n.seen.data, nil
	}
	sure := int64(len(n.durable.data))
	for _, w := range n.pending {
		sure = min(sure, w.off)
	}
	return n.seen.data, n.durable.data[:sure]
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

// startLocked counts an operation and lets it hang or take its time. It returns the error with which the
// operation fails: that of a crash, of a read-only disk, or of the fault.
func (fs *FS) startLocked(kind Kind, path string) error {
	if fs.crashed {
		return ErrCrashed
	}
	op := Op{N: fs.ops, Kind: kind, Path: path}
	fs.ops++
	fs.waitLocked(op)
	if fs.crashed {
		return ErrCrashed
	}
	changes := slices.Contains([]Kind{Rename, Remove, SyncDir, Write, Truncate, Punch, Sync}, kind) || kind == Mkdir && fs.names[path] == nil
	if changes && fs.readOnlyLocked(path) {
		return pathError(kind, path, syscall.EROFS)
	}
	if fs.fault != nil {
		return fs.fault(op)
	}
	return nil
}

// changeLocked makes a change of names visible. It is not durable before a SyncDir.
func (fs *FS) changeLocked(c change) {
	for _, n := range c.nodes[:c.n] {
		fs.refLocked(n)
	}
	for _, path := range slices.Compact(slices.Clone(c.paths[:c.n])) {
		fs.unrefLocked(fs.names[path])
		if parent := fs.names[filepath.Dir(path)]; parent != nil {
			parent.modified = fs.now()
		}
	}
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
	case flag != os.O_RDONLY && (n != nil || flag&os.O_CREATE != 0) && fs.readOnlyLocked(path):
		return nil, pathError(Open, path, syscall.EROFS)
	case n != nil && n.dir:
		return nil, pathError(Open, path, syscall.EISDIR)
	case n != nil && flag&os.O_CREATE != 0 && flag&os.O_EXCL != 0:
		return nil, pathError(Open, path, os.ErrExist)
	case n == nil && flag&os.O_CREATE == 0:
		return nil, pathError(Open, path, os.ErrNotExist)
	case n == nil:
		if p := fs.names[filepath.Dir(path)]; p == nil || !p.dir {
			return nil, pathError(Open, path, os.ErrNotExist)
		}
		empty := content{ballast: fs.ballast[path]}
		n = &node{seen: empty, durable: empty, modified: fs.now()}
		fs.changeLocked(change{paths: [2]string{path}, nodes: [2]*node{n}, n: 1})
	}
	if flag&os.O_TRUNC != 0 {
		fs.writeLocked(n, write{truncates: true})
	}
	fs.open++
	fs.refLocked(n)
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
	if there := fs.names[newpath]; n.dir || there != nil && there.dir {
		return pathError(Rename, oldpath, syscall.EISDIR)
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
		return pathError(Remove, path, syscall.ENOTEMPTY)
	}
	if n.dir { // no crash brings a file back without its directory
		fs.syncDirLocked(path)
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
	fs.syncDirLocked(path)
	return nil
}

// syncDirLocked makes durable the pending changes that touch a name in the directory path.
func (fs *FS) syncDirLocked(path string) {
	kept := fs.pending[:0]
	for _, c := range fs.pending {
		if slices.ContainsFunc(c.paths[:c.n], func(p string) bool { return filepath.Dir(p) == path }) {
			c.apply(fs.durable)
		} else {
			kept = append(kept, c)
		}
	}
	fs.pending = kept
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
	return vfs.Info{Size: int64(len(n.seen.data)), Modified: n.modified, Dir: n.dir}, nil
}

// Lock takes a lock; a crash frees it. Like flock, it locks the file and not its name.
func (fs *FS) Lock(path string) (io.Closer, error) {
	opened, err := fs.OpenFile(path, os.O_RDWR|os.O_CREATE)
	if errors.Is(err, syscall.EROFS) {
		if there, e := fs.OpenFile(path, os.O_RDONLY); e == nil {
			opened, err = there, nil
		}
	}
	if err != nil {
		return nil, err
	}
	f := opened.(*file)
	if err := f.lock(); err != nil {
		_ = f.Close() // it is open
		return nil, err
	}
	return f, nil
}

// OpenFiles returns how many files are open. A lock counts as one.
func (fs *FS) OpenFiles() int {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.open
}
