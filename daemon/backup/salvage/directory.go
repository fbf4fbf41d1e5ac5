package salvage

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"weedd/volume"
	"weedd/volume/base/vfs"
)

// directory is a Target. No name leads out of it, not even through a link.
type directory struct {
	store Store
	root  *os.Root

	mu   sync.Mutex      // is held while a file gets its name
	used map[string]bool // the directories that lead to copies
}

// OpenDirectory creates a directory, or opens one. Only the user may read what it adds.
func OpenDirectory(store Store, dir string) (Target, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	return &directory{store: store, root: root, used: map[string]bool{"..": true}}, nil
}

// Close implements Target.
func (d *directory) Close() (err error) {
	for dir := range d.used {
		synced := vfs.OS{}.SyncDir(filepath.Join(d.root.Name(), dir))
		if !volume.IsAny(synced, syscall.EINVAL, errors.ErrUnsupported, fs.ErrPermission) { // some mounts cannot do it
			err = cmp.Or(err, synced)
		}
	}
	return errors.Join(err, d.root.Close())
}

// maxElement is the length of the longest name of a file.
const maxElement = 255

func isPossiblePath(name string) bool {
	tooLong := func(element string) bool { return len(element) > maxElement }
	return fs.ValidPath(name) && !strings.Contains(name, "\x00") && !slices.ContainsFunc(strings.Split(name, "/"), tooLong)
}

// isAboutName reports whether the file system has refused a name, so that another name may do.
func isAboutName(err error) bool {
	return volume.IsAny(err, fs.ErrExist, syscall.ENOTDIR, syscall.ENAMETOOLONG, syscall.EINVAL, syscall.EILSEQ)
}

// ErrCustomerKey says that a directory would get only the cipher text of an object.
var ErrCustomerKey = errors.New("it is encrypted with a key of its client (SSE-C); salvage into a bucket, and download it with that key")

// look takes a file for a copy of o if it has o's size, and either its time or its bytes.
func (d *directory) look(ctx context.Context, name string, o *Object) (place, error) {
	if !o.keyCheck().IsZero() {
		return unusable, ErrCustomerKey
	}
	if !isPossiblePath(name) || o.isPrefix && name == o.Name() {
		return unusable, nil
	}
	info, err := d.root.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return free, nil
	case isAboutName(err):
		return unusable, nil
	case err != nil || !info.Mode().IsRegular() || info.Size() != o.Size:
		return unusable, err
	}
	if !info.ModTime().Equal(o.Modified) { // a file system may keep no nanoseconds
		if same, err := d.hasBytes(ctx, name, o); !same {
			return unusable, err
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.noteUsedLocked(name)
	return copied, nil
}

func (d *directory) hasBytes(ctx context.Context, name string, o *Object) (bool, error) {
	f, err := d.root.Open(name)
	if err != nil {
		return false, err
	}
	defer f.Close()
	have, want := sha256.New(), sha256.New()
	if _, err := io.Copy(have, f); err != nil {
		return false, err
	}
	err = d.download(ctx, want, o, func(int64) {})
	return err == nil && bytes.Equal(have.Sum(nil), want.Sum(nil)), err
}

// write fills a file that the next salvage overwrites if this one is interrupted, and then renames it.
func (d *directory) write(ctx context.Context, name string, o *Object, progress func(int64)) error {
	unfinished := ".unfinished-" + o.ID
	f, err := d.root.OpenFile(unfinished, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer d.root.Remove(unfinished) // it is gone unless something fails
	if err := cmp.Or(d.download(ctx, f, o, progress), f.Sync(), f.Close()); err != nil {
		return err
	}
	_ = d.root.Chtimes(unfinished, o.Modified, o.Modified) // without its time, look compares its bytes
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, err := d.root.Lstat(name); err == nil {
		return errTaken
	}
	err = d.root.MkdirAll(path.Dir(name), 0o700)
	if err == nil {
		err = d.root.Rename(unfinished, name)
	}
	if isAboutName(err) {
		return errTaken
	}
	d.noteUsedLocked(name)
	return err
}

// noteUsedLocked notes the directories above name, which Close syncs.
func (d *directory) noteUsedLocked(name string) {
	for name != "." {
		name = path.Dir(name)
		d.used[name] = true
	}
}

// download writes the bytes of o.
func (d *directory) download(ctx context.Context, w io.Writer, o *Object, progress func(int64)) error {
	for _, c := range o.contents {
		if err := c.read(ctx, d.store, w, progress); err != nil {
			return err
		}
	}
	return nil
}
