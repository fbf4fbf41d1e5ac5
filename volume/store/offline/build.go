package offline

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
	"weedd/volume/store/volumedir"
)

// Builder makes a new volume in the format of SeaweedFS, in a directory that no
// daemon uses. Its methods must be called by one goroutine. Close ends the
// work, and removes what was made unless Finish has succeeded.
type Builder struct {
	fs       vfs.FS
	base     string
	dat, idx vfs.Output
	index    *index.Index
	record   []byte // the one that was added last
	last     uint64
	vif      []byte
	done     bool
}

// Build begins a volume. The error is volume.ErrExists if the directory has any
// file of a volume with that id.
func Build(fs vfs.FS, dir string, id volume.ID, spec volume.Spec, now time.Time) (*Builder, error) {
	if _, err := volume.ParseCollection(spec.Collection); err != nil {
		return nil, err
	}
	there, err := Find(fs, dir)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(there, func(f Found) bool { return f.ID == id }); i >= 0 {
		return nil, fmt.Errorf("%w: %s", volume.ErrExists, there[i].Base)
	}
	b := &Builder{fs: fs, base: filepath.Join(dir, format.BaseName(id, spec.Collection)), index: index.New(0), vif: format.NewVif(spec.TTL, now)}
	for _, ext := range []string{format.ExtVif, format.ExtDat + ".tmp", format.ExtIdx + ".tmp"} {
		if there, err := vfs.Exists(fs, b.base+ext); err != nil || there {
			return nil, errors.Join(err, fmt.Errorf("%w: %s", volume.ErrExists, b.base+ext))
		}
	}
	if b.dat.File, err = fs.OpenFile(b.base+format.ExtDat+".tmp", os.O_RDWR|os.O_CREATE|os.O_EXCL); err != nil {
		return nil, err
	}
	if b.idx.File, err = fs.OpenFile(b.base+format.ExtIdx+".tmp", os.O_RDWR|os.O_CREATE|os.O_EXCL); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	super := format.SuperBlock{Version: needle.V3, Placement: spec.Placement, TTL: spec.TTL}.Encode()
	return b, b.dat.Append(super[:]) // only into its buffer
}

// Path returns the path of the data file, once the volume is finished.
func (b *Builder) Path() string { return b.base + format.ExtDat }

// Has reports whether a key was added.
func (b *Builder) Has(key volume.Key) bool { return b.index.Get(key) != index.NoPlace }

// Add appends a record. A key may be added only once, except for a tombstone
// after it. An append time of 0 is replaced by one after the last.
func (b *Builder) Add(n *needle.Needle) error {
	if b.Has(n.Key) && !n.Tombstone {
		return fmt.Errorf("%w: key %x was already added", volume.ErrExists, uint64(n.Key))
	}
	at := b.dat.Size
	if at > format.MaxOffset-format.TombstoneReserve { // the last bytes are kept for deletions
		return fmt.Errorf("%w: the volume is full at %d bytes", volume.ErrNoSpace, at)
	}
	n.AppendedAt = cmp.Or(n.AppendedAt, b.last+1)
	var err error
	if b.record, err = needle.Append(b.record[:0], n); err != nil {
		return err
	}
	b.last = max(b.last, n.AppendedAt)
	row := format.RowOf(n, at, int32(n.BodySize(needle.V3)))
	b.index.Apply(row)
	return errors.Join(b.dat.Append(b.record), b.idx.Append(row.Append(nil)))
}

// Finish makes the volume durable and gives the files their names. .dat comes
// first: alone it is a volume whose index can be made from it.
func (b *Builder) Finish() error {
	if err := errors.Join(b.dat.Sync(), b.idx.Sync()); err != nil {
		return err
	}
	for _, ext := range []string{format.ExtDat, format.ExtIdx} {
		if err := b.fs.Rename(b.base+ext+".tmp", b.base+ext); err != nil {
			return err
		}
	}
	if err := vfs.Replace(b.fs, b.base+format.ExtVif, b.vif); err != nil { // syncs the directory as well
		return err
	}
	b.done = true
	return nil
}

// Close closes the files. Unless Finish has succeeded it removes them, under their temporary and their
// final names. Closing twice is fine.
func (b *Builder) Close() error {
	return errors.Join(b.closeFile(&b.dat, format.ExtDat), b.closeFile(&b.idx, format.ExtIdx))
}

func (b *Builder) closeFile(o *vfs.Output, ext string) error {
	if o.File == nil {
		return nil
	}
	err := o.Close()
	o.File = nil
	if b.done {
		return err
	}
	return errors.Join(err, volumedir.RemoveAll(b.fs, b.base+ext+".tmp"), volumedir.RemoveAll(b.fs, b.base+ext))
}
