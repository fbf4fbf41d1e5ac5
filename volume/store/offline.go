package store

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"weedd/volume"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
	"weedd/volume/vfs"
)

// What follows works on a directory without a Store. Find, Inspect, Check and
// ReadFiles only read, and may do so while a daemon uses the directory. Fix and
// Build change files, and need LockDir first.

// Found is a volume found in a directory, known only by its file names.
type Found struct {
	ID         volume.ID
	Collection string
	Base       string   // path without a suffix
	Files      []string // names of its files
	Dirs       []string // where more of its shards may be; nil for nowhere

	shards map[int]string // paths of the shards of all its copies, by number; see Gather
}

// Path returns the path of the data file or, for a volume in SeaweedFS's shards,
// of the index.
func (f Found) Path() string {
	if !f.has(format.ExtDat) && !f.has(format.ExtLog) && f.has(format.ExtShardIndex) {
		return f.Base + format.ExtShardIndex
	}
	return f.pathOf(format.ExtDat)
}

// pathOf returns the path of one of the files. The data file of a copy of ours has another
// name while its beginning is only in shards.
func (f Found) pathOf(ext string) string {
	if ext == format.ExtDat && !f.has(format.ExtDat) && f.has(format.ExtLog) {
		ext = format.ExtLog
	}
	return f.Base + ext
}

// Size returns how many bytes there are to read of a volume.
func (f Found) Size(fs vfs.FS) (n int64) {
	for _, name := range f.Files {
		path := filepath.Join(filepath.Dir(f.Base), name)
		if path != f.pathOf(format.ExtDat) && !format.IsShard(name) {
			continue
		}
		if info, err := fs.Stat(path); err == nil {
			n += info.Size
		}
	}
	if info, err := format.ReadVif(fs, f.Base); err == nil && !f.has(format.ExtDat) && !f.has(format.ExtLog) {
		n += info.DatSize // which is read from shards
	}
	return n
}

func (f Found) has(ext string) bool { return slices.Contains(f.Files, filepath.Base(f.Base)+ext) }

// Find lists the volumes of a directory, by id.
func Find(fs vfs.FS, dir string) ([]Found, error) {
	names, err := fs.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	bases := format.VolumeNames(names)
	for _, name := range names {
		base, ok := strings.CutSuffix(name, format.ExtShardIndex)
		if ok && !slices.Contains(bases, base) {
			bases = append(bases, base)
		}
	}
	var list []Found
	for _, name := range bases {
		collection, id, ok := format.ParseBase(name)
		if !ok {
			continue
		}
		f := Found{ID: id, Collection: collection, Base: filepath.Join(dir, name)}
		for _, file := range names {
			if strings.HasPrefix(file, name+".") {
				f.Files = append(f.Files, file)
			}
		}
		list = append(list, f)
	}
	slices.SortFunc(list, func(a, b Found) int {
		if a.ID != b.ID {
			return int(int64(a.ID) - int64(b.ID))
		}
		return strings.Compare(a.Base, b.Base)
	})
	return list, nil
}

// errInUse says that a daemon runs on a directory.
var errInUse = errors.New("a running weedd uses this directory; stop it first")

// Marked reports whether a directory is, or was, used by a daemon, and returns
// the path of the file that a daemon locks.
func Marked(fs vfs.FS, dir string) (marker string, marked bool, err error) {
	marker = filepath.Join(dir, volumedir.MarkerName)
	marked, err = vfs.Exists(fs, marker)
	return marker, marked, err
}

// LockDir makes sure that no daemon uses a directory until the result is closed.
// A directory that never was a daemon's has no file to lock. None is made, as
// the directory would then be taken for a daemon's.
func LockDir(fs vfs.FS, dir string) (io.Closer, error) {
	marker, marked, err := Marked(fs, dir)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	if !marked {
		return noLock{}, nil
	}
	lock, err := fs.Lock(marker)
	if errors.Is(err, vfs.ErrLocked) {
		err = errInUse
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	return lock, nil
}

type noLock struct{}

func (noLock) Close() error { return nil }

// lookFS shows a volume as a daemon would find it at its next start, and refuses
// every change. If the commit of a compaction was decided and not finished, it
// shows the new files in place of the old ones.
type lookFS struct {
	vfs.FS
	names map[string]string
}

var errLookOnly = errors.New("the volume is open for reading only")

func look(fs vfs.FS, f Found) lookFS {
	l := lookFS{fs, map[string]string{}}
	for i, path := range f.shards {
		l.names[f.Base+format.ShardExt(i)] = path
	}
	if f.has(format.ExtCommit) {
		for _, m := range [][2]string{{format.ExtNewDat, format.ExtDat}, {format.ExtNewIdx, format.ExtIdx}} {
			if f.has(m[0]) {
				l.names[f.Base+m[1]] = f.Base + m[0]
			}
		}
	}
	return l
}

func (l lookFS) at(path string) string {
	if to, ok := l.names[path]; ok {
		return to
	}
	return path
}

// OpenFile opens for reading.
func (l lookFS) OpenFile(path string, flag int) (vfs.File, error) {
	if flag != os.O_RDONLY {
		return nil, fmt.Errorf("open %s: %w", path, errLookOnly)
	}
	return l.FS.OpenFile(l.at(path), flag)
}

// Stat describes the file that stands for path.
func (l lookFS) Stat(path string) (vfs.Info, error) { return l.FS.Stat(l.at(path)) }

// Rename is refused, as are the other changes.
func (l lookFS) Rename(string, string) error    { return errLookOnly }
func (l lookFS) Remove(string) error            { return errLookOnly }
func (l lookFS) Mkdir(string) error             { return errLookOnly }
func (l lookFS) SyncDir(string) error           { return errLookOnly }
func (l lookFS) Lock(string) (io.Closer, error) { return nil, errLookOnly }

// openLook opens the files of a volume for reading, whether they are ours or
// SeaweedFS's. If it succeeds the caller must call closeFiles.
func openLook(fs vfs.FS, f Found) (*Volume, error) {
	v := newLook(fs, f)
	ext, coded, err := format.ExtDat, false, error(nil)
	if f.has(format.ExtShardMark) && f.has(format.ExtCopy) {
		ext, err = v.lookShardsOf(f)
	} else {
		coded, err = isCoded(v.opts.FS, f.Base)
	}
	switch {
	case err != nil:
	case coded:
		err = v.loadShards()
	default:
		err = v.openFiles(ext) // with copy 0: for reading only
	}
	if err == nil {
		return v, nil
	}
	return nil, errors.Join(err, v.closeFiles())
}

func newLook(fs vfs.FS, f Found) *Volume {
	o := &Options{FS: look(fs, f), Now: time.Now}
	for _, d := range f.Dirs {
		o.Dirs = append(o.Dirs, Dir{Path: d})
	}
	return &Volume{
		id: f.ID, dir: &volumedir.Dir{}, base: f.Base, log: slog.New(slog.DiscardHandler), newest: map[volume.Key]format.Row{},
		opts: o, spec: volume.Spec{Collection: f.Collection},
	}
}

// openForeignLook is openLook, but also reads the index, and then closes the
// files.
func openForeignLook(fs vfs.FS, f Found) (*Volume, error) {
	v, err := openLook(fs, f)
	if err != nil {
		return nil, err
	}
	switch {
	case !v.isWhole():
		err = v.lookRows()
	case !v.IsErasureCoded():
		err = v.loadIndex()
	}
	return v, errors.Join(err, v.closeFiles())
}

// readCopyFile reads the copy file, which volumes of SeaweedFS do not have.
func readCopyFile(fs vfs.FS, f Found) (volume.CopyID, []volume.EpochStart, error) {
	b, err := vfs.ReadFile(fs, f.Base+format.ExtCopy)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil, nil
	}
	if err != nil {
		return 0, nil, err
	}
	return format.DecodeCopyFile(b, f.ID)
}

// Inspect reports on a volume by its index and the small files, without reading
// its data. A volume that could not be served is reported as failed, with the
// reason. Copy is 0 for a volume of SeaweedFS. Inspect changes nothing.
func Inspect(fs vfs.FS, f Found) volume.CopyReport {
	r := volume.CopyReport{Volume: f.ID, Spec: volume.Spec{Collection: f.Collection}, State: volume.CopyHealthy}
	copy, epochs, err := readCopyFile(fs, f)
	r.Copy = copy
	if info, e := look(fs, f).Stat(f.pathOf(format.ExtDat)); e == nil {
		r.Size, r.Modified = info.Size, info.Modified
	}
	var v *Volume
	if err == nil {
		v, err = openForeignLook(fs, f)
	}
	if err == nil {
		v.copy, v.epochs = copy, epochs
		v.believe()
		if n := len(v.epochs); n > 0 {
			r.Epoch, r.Generation = v.epochs[n-1].Epoch, v.epochs[n-1].Generation
		}
		r.Spec, r.Version = v.spec, int(v.super.Version)
		s := v.Stats()
		r.Files, r.Deleted, r.DeletedB, r.MaxKey, r.Committed, r.Revision = s.Files, s.Deleted, s.DeletedB, s.MaxKey, s.Size, s.Revision
		if v.IsErasureCoded() {
			r.Size, r.Modified, r.Shards = v.end, v.modified, v.Shards()
		} else if c := v.Coding(); c.End != 0 {
			r.Shards = volume.Shards{Here: c.Here, Lost: c.Keep &^ c.Here, Data: c.Data, Parity: c.Parity, Length: c.Length, End: c.End}
		}
	}
	if f.has(format.ExtRemoval) {
		r.Reason = "is being removed or set aside; the daemon finishes that when it starts"
	}
	if err != nil {
		r.State, r.Reason = volume.CopyFailed, err.Error()
	}
	return r
}
