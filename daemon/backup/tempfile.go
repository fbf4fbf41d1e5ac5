package backup

import (
	"sync"

	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
)

// blockSize is the unit of checksums, reads and writes.
const blockSize = format.SumBlock

var blocks = sync.Pool{New: func() any { return new([blockSize]byte) }}

// tempFile is a file that is being written. It is written in whole blocks, for which vfs starts
// the writeback at once.
type tempFile struct {
	fs      vfs.FS
	path    string   // "" once it is published or removed
	f       vfs.File // nil once it is closed
	written int64
	block   *[blockSize]byte
	buf     []byte // the part of block that follows what is written

	encryption *encryption // nil for a plain file
}

func (t *tempFile) write(p []byte) error {
	if t.encryption == nil {
		return t.store(p)
	}
	t.encryption.size += int64(len(p))
	_, err := t.encryption.stream.Write(p)
	return err
}

// store appends p as it is.
func (t *tempFile) store(p []byte) error {
	for len(p) > 0 {
		n := min(len(p), blockSize-len(t.buf))
		t.buf = append(t.buf, p[:n]...)
		p = p[n:]
		if len(t.buf) == blockSize {
			if err := t.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *tempFile) flush() error {
	if _, err := t.f.WriteAt(t.buf, t.written); err != nil {
		return writeError(err)
	}
	t.written += int64(len(t.buf))
	t.buf = t.buf[:0]
	return nil
}

// flushAll ends the content, and writes what is left of it.
func (t *tempFile) flushAll() error {
	if t.encryption != nil {
		if err := t.encryption.stream.Close(); err != nil {
			return err
		}
	}
	return t.flush()
}

func (t *tempFile) truncate(size int64) error {
	if t.encryption != nil {
		return t.truncateEncrypted(size)
	}
	if size >= t.written {
		t.buf = t.buf[:size-t.written]
		return nil
	}
	t.written, t.buf = size, t.buf[:0]
	return writeError(t.f.Truncate(size))
}

// finish syncs and closes the file. Its pages leave the cache, since nobody reads them soon.
func (t *tempFile) finish() error {
	if err := t.flushAll(); err != nil {
		return err
	}
	if err := t.f.Sync(); err != nil {
		return writeError(err)
	}
	t.f.DropCache(0, t.written)
	f := t.f
	t.f = nil
	return writeError(f.Close())
}

// discard ends the use of t, and removes the file unless it was published. The next session
// removes one that stays.
func (t *tempFile) discard() {
	if t.f != nil {
		_ = t.f.Close()
	}
	if t.path != "" {
		_ = t.fs.Remove(t.path)
	}
	if t.block != nil {
		blocks.Put(t.block)
	}
	*t = tempFile{}
}
