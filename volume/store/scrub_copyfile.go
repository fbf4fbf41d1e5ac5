package store

import (
	"errors"
	"os"
	"slices"

	"weedd/volume/store/format"
)

// scrubCopyFile compares the copy file on disk with what is in memory, and rewrites it if it is
// damaged. Otherwise only a start reads that file, when the good contents are no longer in memory.
func (sc *Scrubber) scrubCopyFile(found func(Damage)) {
	v := sc.v
	v.checkpoints.mu.Lock()
	defer v.checkpoints.mu.Unlock()
	if v.checkWritable() != nil || v.dir.CheckWritable() != nil {
		return
	}
	if f, err := v.opts.FS.OpenFile(v.base+format.ExtCopy, os.O_RDONLY); err == nil {
		f.DropCache(0, format.SumBlock) // so that the read below reaches the disk
		_ = f.Close()                   // nothing was written
	}
	copy, epochs, err := format.ReadCopyFile(v.opts.FS, v.base, v.id)
	damaged := errors.Is(err, format.ErrCopyFileDamaged)
	if known := v.Epochs(); err == nil && copy == v.copy && len(known) > 0 {
		damaged = !slices.Contains(epochs, known[len(known)-1]) // a damaged last entry reads as an incomplete one
	}
	if !damaged {
		return
	}
	d := Damage{File: format.ExtCopy, What: format.ErrCopyFileDamaged.Error()}
	d.noteRepair(v.rewriteCopyFileLocked())
	found(d)
}
