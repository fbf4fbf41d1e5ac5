package store

import (
	"context"
	"fmt"
	"io"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/reader"
)

// prefixVerifier reads the prefix of .dat and checks each MiB against its checksum.
type prefixVerifier struct {
	ctx      context.Context
	v        *Volume
	dat      *reader.Dat
	sums     format.Sums // of what is to be read
	throttle func(n int) error
	buf      []byte
	from     int64 // offset of buf

	checkRows  bool     // whether to check the rows of .idx, too
	cookieless []uint32 // if so, offsets / 8 of the records without a cookie
}

// ReadAt implements io.ReaderAt, for one reader at a time. It serves the bytes from buf, and loads and
// checks the next MiB when needed.
func (c *prefixVerifier) ReadAt(p []byte, off int64) (n int, err error) {
	for n < len(p) {
		at := off + int64(n)
		if at >= c.sums.End {
			return n, io.EOF
		}
		if at < c.from || at >= c.from+int64(len(c.buf)) {
			if err := c.load(format.BlockStart(at)); err != nil {
				return n, err
			}
		}
		n += copy(p[n:], c.buf[at-c.from:])
	}
	return n, nil
}

// Prefetch implements vfs.Prefetcher.
func (c *prefixVerifier) Prefetch(off, n int64) { c.dat.Prefetch(off, n) }

// load reads the MiB at from into buf, and checks it against its recorded sum. If it comes from shards
// and is wrong, it is read once more, without the blocks that fail their checksums.
func (c *prefixVerifier) load(from int64) error {
	if c.buf == nil {
		c.buf = make([]byte, min(format.SumBlock, c.sums.End))
	}
	c.buf, c.from = c.buf[:0], from // stays empty after an error
	buf := c.buf[:min(format.SumBlock, c.sums.End-from)]
	if err := c.ctx.Err(); err != nil {
		return err
	}
	if c.throttle != nil {
		if err := c.throttle(len(buf)); err != nil {
			return err
		}
	}
	_, err := c.dat.ReadAt(buf, from)
	if err == nil && !c.sums.Matches(buf, from) && c.dat.InShards(from) {
		_, err = c.dat.ReadChecked(buf, from)
	}
	if err != nil {
		return fmt.Errorf("read %d bytes at %d: %w", len(buf), from, err)
	}
	if !c.sums.Matches(buf, from) {
		return &volume.CorruptError{Volume: c.v.id, Offset: from, Reason: "the MiB that starts there differs from what was written"}
	}
	c.buf = buf
	if c.checkRows {
		return c.compareRows()
	}
	return nil
}

// compareRows compares the records that begin in buf with their rows in .idx, and notes which
// have no cookie.
func (c *prefixVerifier) compareRows() error {
	n, last, err := c.v.idx.rowsBelow(c.from)
	if err != nil {
		return err
	}
	pos, rows := int64(format.SuperBlockSize), rowReader{v: c.v, off: n * format.RowSize}
	if n > 0 {
		pos = last.End(needle.V3)
	}
	for pos < c.from+int64(len(c.buf)) {
		row, err := rows.next(pos)
		if err != nil {
			return err
		}
		h := c.buf[pos-c.from:]
		if len(h) < needle.HeaderSize { // the header reaches into the next MiB
			h = make([]byte, needle.HeaderSize)
			if _, err := c.dat.ReadAt(h, pos); err != nil {
				return err
			}
		}
		header := needle.ParseHeader(h)
		if header.Key != row.Key || header.Size != row.BodySize() {
			return &volume.CorruptError{Volume: c.v.id, Offset: pos, Reason: "its row in the index is wrong"}
		}
		if header.Cookie == 0 {
			c.cookieless = append(c.cookieless, uint32(pos/format.RowUnit)) // in the unit of offsets in .idx
		}
		pos = row.End(needle.V3)
	}
	return nil
}

// readBack reads what was written to f back from the disk and compares it with the checksums.
// from is where a MiB begins; end is, too, or is the end of everything.
func (c *prefixVerifier) readBack(f vfs.File, from, end int64) error {
	f.DropCache(from, end-from)
	for ; from < end; from += format.SumBlock {
		buf := c.buf[:min(format.SumBlock, end-from)]
		if _, err := f.ReadAt(buf, from); err != nil {
			return fmt.Errorf("read back %d bytes at %d: %w", len(buf), from, err)
		}
		if !c.sums.Matches(buf, from) {
			return fmt.Errorf("%w: the bytes read back at %d differ from what was written", volume.ErrCorrupt, from)
		}
	}
	return nil
}
