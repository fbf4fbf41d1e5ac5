package store

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"

	"weedd/volume"
	"weedd/volume/erasure"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/vfs"
)

// data is the .dat of a copy of ours, whose beginning may be in shards.
type data struct {
	vfs.File
	head *atomic.Pointer[kept] // has nil while the file is whole; shared by all handles of the file
}

func newData(f vfs.File) *data { return &data{f, new(atomic.Pointer[kept])} }

// ReadAt reads from the file, and from shards what the file no longer has.
func (d *data) ReadAt(p []byte, off int64) (int, error) { return d.read(p, off, false) }

// ReadChecked is ReadAt for bytes that turned out to be bad: it checks shards against
// their checksums first.
func (d *data) ReadChecked(p []byte, off int64) (int, error) { return d.read(p, off, true) }

func (d *data) read(p []byte, off int64, check bool) (int, error) {
	for {
		k := d.head.Load()
		n, err := 0, error(nil)
		if k != nil && off < k.End() {
			front := p[:min(int64(len(p)), k.End()-off)]
			if n, err = k.readPrefix(front, off, check); err != nil || n == len(p) {
				if d.head.Load() == k {
					return n, err
				}
				continue
			}
		}
		more, err := d.File.ReadAt(p[n:], off+int64(n))
		if d.head.Load() == k { // else the bytes may have been shed or restored meanwhile
			return n + more, err
		}
	}
}

// readPrefix reads from the beginning of .dat through the shards.
func (k *kept) readPrefix(p []byte, off int64, check bool) (int, error) {
	if check {
		return k.WithRemote().Checked().ReadAt(p, off)
	}
	if k.File.ReadHere(p, off) {
		return len(p), nil
	}
	return k.WithRemote().ReadAt(p, off)
}

// WithRemote returns the beginning of .dat as a file, which asks other nodes for
// shards that are not here.
func (k *kept) WithRemote() *erasure.File {
	if k.v.opts.Far == nil {
		return k.File
	}
	return k.File.With(context.Background(), k.v.opts.Far(k.v.id))
}

// Rewrap wraps another handle of the same file.
func (d *data) Rewrap(f vfs.File) *data { return &data{f, d.head} }

// InShards reports whether the byte at off is only in shards.
func (d *data) InShards(off int64) bool {
	k := d.head.Load()
	return k != nil && off < k.End()
}

// near returns the sums on which to call cut(f, end) instead of s, so that no shards are
// read if end is past what they have.
func near(s format.Sums, f vfs.File, end int64) format.Sums {
	d, ok := f.(*data)
	if !ok {
		return s
	}
	from := s.End
	if end < from {
		from = end / format.SumBlock * format.SumBlock
	}
	if k := d.head.Load(); k != nil && from < k.End() && k.End() <= end && end != s.End {
		return k.Checkpoint.Sums
	}
	return s
}

// checked reads the beginning of .dat and checks each MiB against its checksum.
type checked struct {
	ctx  context.Context
	v    *Volume
	dat  *data
	sums format.Sums // of what is to be read
	pace func(n int) error
	buf  []byte
	from int64 // offset of buf

	rows bool     // whether to check the rows of .idx, too
	bare []uint32 // if so, offsets / 8 of the records without a cookie
}

// ReadAt implements io.ReaderAt, for one reader at a time.
func (c *checked) ReadAt(p []byte, off int64) (n int, err error) {
	for n < len(p) {
		at := off + int64(n)
		if at >= c.sums.End {
			return n, io.EOF
		}
		if at < c.from || at >= c.from+int64(len(c.buf)) {
			if err := c.load(at / format.SumBlock * format.SumBlock); err != nil {
				return n, err
			}
		}
		n += copy(p[n:], c.buf[at-c.from:])
	}
	return n, nil
}

// load reads the MiB at from.
func (c *checked) load(from int64) error {
	if c.buf == nil {
		c.buf = make([]byte, min(format.SumBlock, c.sums.End))
	}
	c.buf, c.from = c.buf[:0], from
	buf := c.buf[:min(format.SumBlock, c.sums.End-from)]
	if err := c.ctx.Err(); err != nil {
		return err
	}
	if c.pace != nil {
		if err := c.pace(len(buf)); err != nil {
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
	if c.rows {
		return c.look()
	}
	return nil
}

// look compares the records that begin in buf with their rows in .idx, and notes which
// have no cookie.
func (c *checked) look() error {
	n, last, err := c.v.rowsBelow(c.from)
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
		if len(h) < needle.HeaderSize {
			h = make([]byte, needle.HeaderSize)
			if _, err := c.dat.ReadAt(h, pos); err != nil {
				return err
			}
		}
		header := needle.ParseHeader(h)
		if header.Key != row.Key || header.Size != max(row.Size, 0) {
			return &volume.CorruptError{Volume: c.v.id, Offset: pos, Reason: "its row in the index is wrong"}
		}
		if header.Cookie == 0 {
			c.bare = append(c.bare, uint32(pos/format.RowUnit))
		}
		pos = row.End(needle.V3)
	}
	return nil
}

// readBack reads what was written to f back from the disk and compares it with the checksums.
// from is where a MiB begins; end is, too, or is the end of everything.
func (c *checked) readBack(f vfs.File, from, end int64) error {
	f.Forget(from, end-from)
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

// shardsOf returns the shards in which the record of r lies; nil if it is in .dat.
func (v *Volume) shardsOf(r Row) *erasure.File {
	f := r.in
	if f == nil {
		f = v.files.Load()
	}
	switch f := f.Dat.(type) {
	case *erasure.File:
		return f
	case *data:
		if k := f.head.Load(); k != nil && r.Offset < k.End() {
			return k.WithRemote()
		}
	}
	return nil
}

// reread reads len(p) bytes of f's .dat, as ReadFull does.
type reread = func(f *files, p []byte, off int64) error

// rereads lists the ways to read a record again, after its bytes turned out to be bad.
// shards is nil if the record is in .dat. The first way uses only blocks that pass their
// checksums. There may be too few of those, so each of the others does without one shard.
// The caller checks every result against the record's checksum.
func (v *Volume) rereads(shards *erasure.File) []reread {
	if shards == nil {
		return []reread{v.ReadChecked}
	}
	from := func(shards *erasure.File, without ...int) reread {
		return func(_ *files, p []byte, off int64) error {
			_, err := shards.ReadWithout(p, off, without...)
			return err
		}
	}
	ways := []reread{from(shards.Checked())}
	data, parity := shards.Counts()
	for shard := range data + parity {
		ways = append(ways, from(shards, shard))
	}
	return ways
}

// readAround reads a record from f again, after its bytes turned out to be bad, as
// err says. Some shard must be bad, and the others may do without it.
func (v *Volume) readAround(f *erasure.File, n *needle.Needle, buf []byte, r Row, err error) error {
	for _, read := range v.rereads(f) {
		if read(r.in, buf, r.Offset) == nil && v.decodeRecord(n, buf, r) == nil {
			return nil
		}
	}
	return err
}
