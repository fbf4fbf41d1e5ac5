package store

import (
	"errors"
	"io"
	"os"
	"sync/atomic"

	"weedd/volume/base/iolock"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
)

// An image is written when the volume is closed with at least imageAtClose new rows;
// fewer are entered faster than an image is read. Before that Flush writes one, after
// a checkpoint, once there are imageAfter new rows and a quarter more than in the
// last image. So images cost up to 80 bytes of writing a row, usually less than 40,
// and an Open after a crash has that many rows to enter.
const (
	imageAtClose = 256
	imageAfter   = 1 << 18
)

// imageWriter writes the image of one copy's index, from which the next Open loads it.
type imageWriter struct {
	*env
	v *Volume

	mu        iolock.Mutex // held while an image is written
	savedRows atomic.Int64 // rows in the image on disk
	due       *index.Image // to be written next, or nil; guarded by v.mu
}

// capture takes an image of the index as it is now, for save to write, if enough rows were added since
// the last image. With closing, fewer rows are enough. An image must end with the last row of .idx, so
// none is taken while rows are unflushed.
func (im *imageWriter) capture(closing bool) {
	v := im.v
	v.idx.mu.Lock()
	defer v.idx.mu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	rows, saved := v.idx.size/format.RowSize, im.savedRows.Load()
	least := max(imageAfter, saved/4) // a large index is saved less often, since each image writes all of it
	if closing {
		least = imageAtClose
	}
	if len(v.unflushedRows) > 0 || rows-saved < least {
		return
	}
	m := v.files.Load().Index.Image()
	m.Super, m.Rows, m.Counts = v.super.Encode(), rows, v.counts
	m.Committed, m.Sum = v.committed, v.committedSum
	im.due = m
}

// save writes the image that capture has taken, if there is one. It stops if the volume is closed
// meanwhile, unless closing says that Close itself is the caller. An error is only logged, as the
// image is a cache.
func (im *imageWriter) save(closing bool) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.v.mu.Lock()
	d := im.due
	im.due = nil
	im.v.mu.Unlock()
	stop := func() bool { return im.v.closed.Load() && !closing }
	if d == nil || stop() {
		return
	}
	if err := im.write(d, stop); err != nil {
		if !stop() {
			im.log.Warn("could not write the index image; the next start may take longer", "volume", im.id, "err", err)
		}
		return
	}
	im.savedRows.Store(d.Rows)
}

// write replaces the image on disk by d. It gives up once stop returns
// true.
func (im *imageWriter) write(d *index.Image, stop func() bool) error {
	if err := im.dir.CheckPresent(); err != nil {
		return err
	}
	tmp := im.base + format.ExtImage + ".tmp"
	err := vfs.Use(im.opts.FS, tmp, vfs.Anew, func(f vfs.File) error { return d.Encode(io.NewOffsetWriter(f, 0), im.id, im.copy, stop) })
	if err == nil {
		err = im.opts.FS.Rename(tmp, im.base+format.ExtImage)
	}
	if err != nil {
		return errors.Join(err, im.opts.FS.Remove(tmp))
	}
	return nil
}

// loadImage takes the index from its image, so that recovery can skip the rows that the image covers.
// An image that is missing or damaged, or that checkImage refuses, is ignored.
func (r *recovery) loadImage() error {
	v := r.v
	f, err := v.opts.FS.OpenFile(v.base+format.ExtImage, os.O_RDONLY)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	m, err := index.DecodeImage(f, size, v.id, v.copy, r.checkImage)
	if err = errors.Join(err, f.Close()); err != nil {
		v.log.Info("ignoring the index image", "volume", v.id, "err", err)
		return nil
	}
	r.index, v.counts = m.BuildIndex(), m.Counts
	r.pos, r.rows = m.Committed, m.Rows
	v.image.savedRows.Store(m.Rows)
	return nil
}

// checkImage checks that the image m was made of these files. Its last row must be in .idx, and its
// checksum must be that of the same first bytes of .dat. These bytes determine the index.
func (r *recovery) checkImage(m *index.Image) error {
	super := r.v.super.Encode()
	withinCheckpoint := format.SuperBlockSize <= m.Committed && m.Committed <= r.ckpt.Committed && 1 <= m.Rows && m.Rows <= r.ckpt.Rows
	if m.Super != super || !withinCheckpoint {
		return index.ErrImageMismatch
	}
	d := r.v.dat()
	if d.InShards(m.Committed) {
		return index.ErrImageMismatch // checking it would mean reading from shards
	}
	s, err := d.SumsUpTo(r.ckpt.Sums, m.Committed)
	if err != nil {
		return err
	}
	var b [format.RowSize]byte
	if _, err := r.v.idx.file.ReadAt(b[:], (m.Rows-1)*format.RowSize); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if s.Last != m.Sum || format.DecodeRow(b[:]).End(needle.V3) != m.Committed {
		return index.ErrImageMismatch
	}
	return nil
}
