// Package volumedir manages one directory of volumes: its lock, its health and free space, and
// the steps that remove, move aside or replace the files of a volume so that a crash cannot
// leave half of one. It does not read volumes.
package volumedir

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/volume"
	"weedd/volume/base/vfs"
)

// Config describes a directory to store volumes in.
type Config struct {
	Path string
	Disk volume.DiskType
	Max  int // volume slots; 0: always a few more than there are volumes
	// Index is a folder in which SeaweedFS kept the indexes of this directory; "" if
	// there is none. Several directories may share one.
	Index string
	// Init allows using a directory that has no marker file, and creates the
	// directory if its parent exists. Without Init such a directory is refused:
	// it may be the mount point of a disk that is not mounted.
	Init bool
}

// MarkerName is a file in each directory that is in use. It holds the directory's id.
const MarkerName = ".weedd-disk"

// UUIDName is the same for SeaweedFS.
const UUIDName = "vol_dir.uuid"

// Options are what all directories of a node share.
type Options struct {
	FS vfs.FS
	// CheckFS is FS for the checks of a directory, which do not count for InUse. nil is FS.
	CheckFS vfs.FS
	// InUse reports whether something waits for the disk of a directory, or has written there since
	// the last call. nil is always.
	InUse   func(path string) bool
	MinFree uint64 // a directory is full with fewer free bytes besides the room for a compaction
	Log     *slog.Logger
	All     func() []*Dir // lists the directories of the node, which may share a file system
	// Demands lists what the compaction of each copy on the node asks of its disk. It may be nil.
	Demands func() []Demand
	// Headroom returns how much of a file system new files leave to others, if that is more than
	// MinFree. It may be nil.
	Headroom func(vfs.Space) uint64
}

// Dir is one data directory. Its exported fields must not change once it is shared. Its
// methods are safe for concurrent use, except for Open, Close and FindIndexes.
type Dir struct {
	Config
	Problem string              // why it is not used
	Synced  prometheus.Observer // gets the duration of each fsync of a volume; may be nil
	Writes  Writes

	opts      Options
	foreignFS vfs.FS        // see FindIndexes
	lock      io.Closer     // nil unless it is open
	id        string        // from its marker file
	turns     chan struct{} // holds a token for each caller of AwaitTurn
	longWrite chan struct{} // the same for AwaitLongWrite
	backlog   chan struct{} // and for AwaitBacklogTurn
	monitor
}

// New returns a directory that is not open yet.
func New(c Config, o Options) *Dir {
	if o.CheckFS == nil {
		o.CheckFS = o.FS
	}
	return &Dir{Config: c, opts: o, foreignFS: o.FS, turns: make(chan struct{}, maxTurns), longWrite: make(chan struct{}, 1), backlog: make(chan struct{}, 1),
		wakeup: make(chan struct{}, 1), patience: newPatience()}
}

// maxTurns is enough for a file system to combine the syncs well.
const maxTurns = 128

// AwaitTurn limits how many volumes of d write a small file at once. After a restart or a failover
// thousands may want to, and each takes a descriptor and a thread while it waits for the disk.
func (d *Dir) AwaitTurn() (done func()) {
	d.turns <- struct{}{}
	return func() { <-d.turns }
}

// AwaitLongWrite gives a hard disk one long write at a time. The others wait here, and not in the disk's queue, where each
// sync and each small read would wait behind all of them.
func (d *Dir) AwaitLongWrite() (done func()) { return d.awaitIfSlow(d.longWrite) }

// AwaitBacklogTurn lets the copies that catch up on a hard disk write in turns, so that it need not jump between them.
func (d *Dir) AwaitBacklogTurn() (done func()) { return d.awaitIfSlow(d.backlog) }

func (d *Dir) awaitIfSlow(turn chan struct{}) (done func()) {
	if !d.Writes.AreSlow() {
		return func() {}
	}
	turn <- struct{}{}
	return func() { <-turn }
}

// Pulse returns the pulse of the directory's disk.
func (d *Dir) Pulse() *vfs.Pulse { return d.patience.pulse }

// FS returns the file system of the directory.
func (d *Dir) FS() vfs.FS { return d.opts.FS }

// CheckFS returns the file system for regular checks, see Options.
func (d *Dir) CheckFS() vfs.FS { return d.opts.CheckFS }

// Open locks the directory and checks that it is one of ours.
func (d *Dir) Open() error {
	fs := d.opts.FS
	defer d.Pulse().Feel(d.opts.CheckFS, d.Path) // once the directory exists
	marker := filepath.Join(d.Path, MarkerName)
	marked, err := vfs.Exists(fs, marker)
	if err != nil {
		return fmt.Errorf("data directory %s: %w", d.Path, err)
	}
	if !marked && !d.Init {
		return fmt.Errorf("data directory %s has no marker file %s: is its disk mounted? To use the directory as it is, create that file", d.Path, MarkerName)
	}
	if !marked {
		if err := MakeDir(fs, d.Path); err != nil {
			return fmt.Errorf("data directory %s: %w", d.Path, err)
		}
	}
	if d.lock, err = fs.Lock(marker); err != nil {
		if errors.Is(err, vfs.ErrLocked) {
			err = fmt.Errorf("%w: another weedd is using it", err)
		}
		return fmt.Errorf("data directory %s: %w", d.Path, err)
	}
	if err := d.writeID(marker); err != nil {
		err = errors.Join(err, d.lock.Close())
		d.lock = nil
		return fmt.Errorf("data directory %s: %w", d.Path, err)
	}
	return nil
}

// writeID makes sure that SeaweedFS's id file and our marker both have an id, and sets d.id to that of
// the marker. A file without one gets the id of SeaweedFS's file, or a new one. The marker is written
// in place, because the lock is on that very file. On a read-only disk only the marker must have its
// id already.
func (d *Dir) writeID(marker string) error {
	fs, id := d.opts.FS, newUUID()
	for _, path := range []string{filepath.Join(d.Path, UUIDName), marker} {
		b, err := vfs.ReadFile(fs, path)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if len(b) == len(id) { // it has an id
			id = string(b)
			continue
		}
		err = vfs.Write(fs, path, []byte(id))
		tolerated := path != marker && IsReadOnly(err)
		if err != nil && !tolerated {
			return err
		}
	}
	d.id = id
	if err := fs.SyncDir(d.Path); !IsReadOnly(err) {
		return err
	}
	return nil
}

// newUUID makes a random UUID, version 4.
func newUUID() string {
	var b [16]byte
	rand.Read(b[:]) // never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// Close releases the lock of the directory. Closing one that is not open is fine.
func (d *Dir) Close() error {
	if d.lock == nil {
		return nil
	}
	lock := d.lock
	d.lock = nil
	return lock.Close()
}

// CheckPresent returns volume.ErrUnavailable if what is at the path of d is not d:
// its disk is no longer mounted, or another one is. It is called before a file
// is created by name, which might otherwise end up in the bare directory below.
func (d *Dir) CheckPresent() error {
	id, err := vfs.ReadFile(d.opts.CheckFS, filepath.Join(d.Path, MarkerName))
	switch {
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("%w: %s has no marker file %s any more: is its disk mounted?", volume.ErrUnavailable, d.Path, MarkerName)
	case err != nil:
		return fmt.Errorf("%w: marker file of %s: %w", volume.ErrUnavailable, d.Path, err)
	case string(id) != d.id:
		return fmt.Errorf("%w: another disk is at %s: its marker file says %.40q and should say %s", volume.ErrUnavailable, d.Path, id, d.id)
	}
	return nil
}

// CheckWritable returns nil if files may be created in d by name.
func (d *Dir) CheckWritable() error {
	if err := d.CheckFence(); err != nil {
		return err
	}
	return d.CheckPresent()
}
