// Package bucket makes a bucket of any S3 look like the directory of a backup. It has only what package
// backup needs of a file system.
//
// The folder tmp/ is a local spool, and a rename out of it is an upload. All other files are objects.
//
// A request is repeated through an outage. If one fails for good, so do all later ones: whoever has
// overlooked the error cannot go on to write or remove anything. No such error looks like damage.
package bucket

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/golang-lru/simplelru"
	"golang.org/x/sync/semaphore"

	"weedd/volume/base/iolock"
	"weedd/volume/base/vfs"
)

// The folders of a backup.
const (
	runsFolder     = "runs"
	volumesFolder  = "volumes"
	metadataFolder = "names"
	tempFolder     = "tmp"
)

// parallelUploads run at a time. With the segments that are being written, they bound the spool.
const parallelUploads = 4

// Options say where a backup is.
type Options struct {
	// Name is the place as the operator has spelled it. It is the path of the backup in the FS.
	Name           string
	Endpoint       string // such as https://s3.example.com:9000
	Bucket, Prefix string
	Region         string // "" for the one that the server names
	VirtualHost    bool   // the bucket is a part of the host's name, and not of the path

	AccessKey, SecretKey, SessionToken string
	// Cluster is the id of the cluster that is to be backed up, whose own gateways then refuse. It may be "".
	Cluster string

	CA string // certificates in PEM; "" for those of the system
	// Dial connects to the server. nil is the host's network, with the proxy of the environment.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	// Spool is a directory of Local that no other user can change. Lock makes it if its parent exists.
	// A reader needs none.
	Spool string
	Local vfs.FS
	// Notice shows the operator a line. Several goroutines may call it.
	Notice func(string)
}

// FS is a backup in a bucket. Safe for concurrent use.
type FS struct {
	opts   Options
	prefix string // of the keys; "" or with a slash at its end
	local  vfs.FS
	spool  string // the folder in opts.Spool that is for this backup

	ctx     context.Context // it ends with the first failure
	cancel  context.CancelCauseFunc
	client  *client
	reader  reader
	uploads *semaphore.Weighted
	lock    atomic.Pointer[lock]

	mu    iolock.Mutex
	trees map[string]tree // by their top folders
}

// Open checks that the bucket can be listed. It writes nothing. The FS works until ctx ends. The caller must call Close.
func Open(ctx context.Context, o Options) (*FS, error) {
	client, err := newClient(o)
	if err != nil {
		return nil, err
	}
	f := &FS{opts: o, local: vfs.Private(o.Local), client: client, uploads: semaphore.NewWeighted(parallelUploads), trees: map[string]tree{}}
	if prefix := strings.Trim(o.Prefix, "/"); prefix != "" {
		f.prefix = prefix + "/"
	}
	f.spool = filepath.Join(o.Spool, fmt.Sprintf("%.8x", sha256.Sum256([]byte(client.URL().String()+f.prefix))))
	f.reader.pages, _ = simplelru.NewLRU(cachedPages, nil) // the size is valid
	f.ctx, f.cancel = context.WithCancelCause(ctx)
	f.trees["."], err = f.listTree(".")
	if err != nil {
		f.Close()
		return nil, err
	}
	client.opened = true
	if skew := client.Now().Sub(time.Now().Round(0)).Abs(); skew > 5*time.Minute {
		o.Notice(fmt.Sprintf("warning: the clocks of this host and of %s differ by %v; going by the server's", client.URL().Host, skew.Round(time.Minute)))
	}
	return f, nil
}

// Close ends all requests. A lock must have been released.
func (f *FS) Close() {
	f.cancel(os.ErrClosed)
	f.client.Close()
}

// fail makes all further requests fail, and returns the first cause.
func (f *FS) fail(err error) error {
	f.cancel(err)
	return context.Cause(f.ctx)
}

// resolve returns the name of a path within the backup, and its path in the spool if it is there.
func (f *FS) resolve(file string) (name, spooled string) {
	name, _ = filepath.Rel(f.opts.Name, file) // package backup joins all its paths to the name
	if topOf(name) == tempFolder {
		spooled = filepath.Join(f.spool, strings.TrimPrefix(name, tempFolder))
	}
	return name, spooled
}

// find returns a file, or nil for a folder. See entriesLocked for fresh.
func (f *FS) find(name string, fresh bool) (*object, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	entries, err := f.entriesLocked(path.Dir(name), fresh)
	o, found := entries[path.Base(name)]
	if err == nil && !found && name != "." {
		err = fmt.Errorf("%s: %w", name, os.ErrNotExist)
	}
	return o, err
}

// OpenFile implements vfs.FS. Only files in tmp/ can be written.
func (f *FS) OpenFile(file string, flag int) (vfs.File, error) {
	name, spooled := f.resolve(file)
	if spooled != "" {
		opened, err := f.local.OpenFile(spooled, flag)
		if err != nil {
			return nil, err
		}
		return spoolFile{opened, f}, nil
	}
	if flag != os.O_RDONLY {
		return nil, errors.ErrUnsupported
	}
	switch o, err := f.find(name, false); {
	case err != nil:
		return nil, err
	case o == nil:
		return nil, fmt.Errorf("%s is a folder", file)
	default:
		if o.uploaded != nil {
			<-o.uploaded
		}
		return o, nil
	}
}

// Stat implements vfs.FS. It knows no times of objects.
func (f *FS) Stat(file string) (vfs.Info, error) {
	name, spooled := f.resolve(file)
	if spooled != "" {
		return f.local.Stat(spooled)
	}
	o, err := f.find(name, true)
	if o == nil {
		return vfs.Info{Dir: err == nil}, err
	}
	return vfs.Info{Size: o.size}, nil
}

// ReadDir implements vfs.FS. A folder that does not exist is empty.
func (f *FS) ReadDir(folder string) ([]string, error) {
	name, spooled := f.resolve(folder)
	if spooled != "" {
		return f.local.ReadDir(spooled)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	entries, err := f.entriesLocked(name, true)
	return slices.Sorted(maps.Keys(entries)), err
}

// Mkdir implements vfs.FS. A bucket needs no folders, and Lock makes the spool.
func (f *FS) Mkdir(string) error { return nil }

// Space implements vfs.FS. It describes the spool.
func (f *FS) Space(string) (vfs.Space, error) { return f.local.Space(f.spool) }

var errNotLocked = errors.New("the bucket is not locked")

// Remove implements vfs.FS. It needs the lock, except in tmp/.
func (f *FS) Remove(file string) error {
	name, spooled := f.resolve(file)
	if spooled != "" {
		return f.local.Remove(spooled)
	}
	lock := f.lock.Load()
	if lock == nil {
		return errNotLocked
	}
	if o, err := f.find(name, false); o == nil {
		return err
	}
	if err := f.client.remove(f.ctx, f.prefix+name, lock); err != nil {
		return f.fail(err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.trees[topOf(path.Dir(name))][path.Dir(name)], path.Base(name))
	return nil
}

// Rename implements vfs.FS. It uploads a file of tmp/, and needs the lock. For a segment it returns once the
// upload has begun, so that the next one is read meanwhile. SyncDir waits for these.
func (f *FS) Rename(from, to string) error {
	_, spooled := f.resolve(from)
	name, _ := f.resolve(to)
	lock := f.lock.Load()
	if lock == nil {
		return errNotLocked
	}
	if topOf(name) == runsFolder {
		f.awaitUploads()
		if err := f.checkNothingVanished(); err != nil {
			return f.fail(err)
		}
	}
	info, err := f.local.Stat(spooled)
	if err != nil {
		return f.fail(f.spoolError(err))
	}
	if f.uploads.Acquire(f.ctx, 1) != nil {
		return context.Cause(f.ctx)
	}
	o := &object{fs: f, name: name, size: info.Size, uploaded: make(chan struct{})}
	f.note(o)
	go func() {
		defer f.uploads.Release(1)
		defer close(o.uploaded)
		if err := f.upload(spooled, o, lock); err != nil {
			f.cancel(err)
		}
	}()
	if topOf(name) != volumesFolder {
		<-o.uploaded
	}
	return context.Cause(f.ctx)
}

// note adds a new file to the listings.
func (f *FS) note(o *object) {
	f.mu.Lock()
	defer f.mu.Unlock()
	folder := path.Dir(o.name)
	if _, err := f.entriesLocked(folder, false); err == nil { // else the FS has failed
		f.trees[topOf(folder)].add(o.name, o)
	}
}

// upload stores a file of the spool as o, and removes it.
func (f *FS) upload(spooled string, o *object, under *lock) error {
	defer f.local.Remove(spooled) // if it stays, the next session removes it
	file, err := f.local.OpenFile(spooled, os.O_RDONLY)
	if err != nil {
		return f.spoolError(err)
	}
	defer file.Close()
	_, err = f.client.put(f.ctx, f.prefix+o.name, io.NewSectionReader(file, 0, o.size), under)
	if isFull(err) {
		return fmt.Errorf("%w: %v", ErrFull, err)
	}
	return err
}

func (f *FS) awaitUploads() {
	_ = f.uploads.Acquire(context.Background(), parallelUploads) // they end with f.ctx
	f.uploads.Release(parallelUploads)
}

// SyncDir implements vfs.FS. It waits for all uploads, and returns nil only if no request has failed.
func (f *FS) SyncDir(string) error {
	f.awaitUploads()
	return context.Cause(f.ctx)
}

// spoolError hides the identity of err, so that a full spool is not reported as a full bucket.
func (f *FS) spoolError(err error) error {
	return fmt.Errorf("its spool in %s, which needs up to 1.1 GiB, has failed: %v", f.opts.Spool, err)
}

// spoolFile is a file in tmp/. It is uploaded from the page cache, and is worth nothing after a crash.
type spoolFile struct {
	vfs.File
	fs *FS
}

func (s spoolFile) Sync() error          { return nil }
func (s spoolFile) DropCache(_, _ int64) {}

// WriteAt writes in short pieces, because vfs would send a long one to the disk at once.
func (s spoolFile) WriteAt(p []byte, off int64) (n int, _ error) {
	for piece := range slices.Chunk(p, 512<<10) {
		if _, err := s.File.WriteAt(piece, off+int64(n)); err != nil {
			return n, s.fs.spoolError(err)
		}
		n += len(piece)
	}
	return n, nil
}
