package store

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/volume/vfs"
)

const (
	MarkerName = ".weedd-disk"  // in each directory that is in use; holds its id
	uuidName   = "vol_dir.uuid" // the same for SeaweedFS
	asideName  = "aside"        // directory of copies that were set aside by order
	reasonName = "reason"       // in each folder below aside
)

// dataDir is one data directory.
type dataDir struct {
	Dir
	lock    io.Closer           // nil if it could not be taken
	id      string              // from its marker file
	problem string              // why it is not used
	late    *starting           // set together with problem if the disk has not answered since Open
	foreign *Options            // for volumes of SeaweedFS, see findApart; set when the directory is read
	synced  prometheus.Observer // gets the duration of each fsync of a volume; nil without a Store
	watched
}

// openDir locks a directory and checks that it is one of ours. The dataDir that it
// returns is never nil.
func openDir(fs vfs.FS, spec Dir) (*dataDir, error) {
	d := &dataDir{Dir: spec, watched: watched{sooner: make(chan struct{}, 1)}}
	marker := filepath.Join(spec.Path, MarkerName)
	marked, err := vfs.Exists(fs, marker)
	if err != nil {
		return d, fmt.Errorf("data directory %s: %w", spec.Path, err)
	}
	if !marked && !spec.Init {
		return d, fmt.Errorf("data directory %s has no marker file %s: is its disk mounted? To use the directory as it is, create that file", spec.Path, MarkerName)
	}
	if !marked {
		if err := makeDir(fs, spec.Path); err != nil {
			return d, fmt.Errorf("data directory %s: %w", spec.Path, err)
		}
	}
	if d.lock, err = fs.Lock(marker); err != nil {
		if errors.Is(err, vfs.ErrLocked) {
			err = fmt.Errorf("%w: another weedd is using it", err)
		}
		return d, fmt.Errorf("data directory %s: %w", spec.Path, err)
	}
	if err := d.fill(fs, marker); err != nil {
		err = errors.Join(err, d.lock.Close())
		d.lock = nil
		return d, fmt.Errorf("data directory %s: %w", spec.Path, err)
	}
	return d, nil
}

// makeDir creates a directory unless it exists; its parent must exist.
func makeDir(fs vfs.FS, path string) error {
	err := fs.Mkdir(path)
	there := errors.Is(err, os.ErrExist)
	if err != nil && !there {
		return err
	}
	err = fs.SyncDir(filepath.Dir(path))
	if there && errors.Is(err, os.ErrPermission) { // somebody else made it
		return nil
	}
	return err
}

// fill writes the directory's id into its two small files where it is missing.
// The marker is written in place, because the lock is on that very file.
func (d *dataDir) fill(fs vfs.FS, marker string) error {
	id := newUUID()
	for _, path := range []string{filepath.Join(d.Path, uuidName), marker} {
		b, err := vfs.ReadFile(fs, path)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if len(b) == len(id) {
			id = string(b)
			continue
		}
		if err := vfs.Write(fs, path, []byte(id)); err != nil && (path == marker || !readOnlyDisk(err)) {
			return err
		}
	}
	d.id = id
	if err := fs.SyncDir(d.Path); !readOnlyDisk(err) {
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

func syncDirOf(fs vfs.FS, path string) error { return fs.SyncDir(filepath.Dir(path)) }
