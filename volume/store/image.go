package store

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"weedd/volume"
	"weedd/volume/iolock"
	"weedd/volume/needle"
)

// The image of an index, .widx, is the index as it was in memory after some row
// of .idx, so that Open need not build it from the rows again:
//
//	8 "weedindx" | 2 format, 1 | 2 zero | 4 volume id | 8 copy id | 8 super block |
//	8 committed | 8 rows | 4 sum of what is committed | 4 chunks | 4 changes |
//	8 files | 8 deleted | 8 deleted bytes | 8 highest key
//	for each chunk: 8 first | 8 step | 8 low | 4 offset | 2 n | 1 key bits | 1 offset bits | 1 size bits | 1 exact | data
//	for each change: 8 key | 8 place
//	4 CRC-32C of all before
//
// It is a cache, never synced and never needed; one that fails a check is
// ignored. The index follows from the first bytes of .dat, and the image has
// their checksum. So an image that fits the checkpoint is right, however old it
// is.
const (
	imageMagic  = "weedindx"
	imageFormat = 1
	imageHeader = 92
	imageChunk  = 34
	imageChange = 16
	imageBuffer = 256 << 10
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

// image is the content of a .widx file.
type image struct {
	super     [SuperBlockSize]byte
	committed int64 // bytes of .dat that the index covers
	rows      int64 // of .idx
	sum       uint32
	counts    counts
	chunks    []*chunk
	changes   []entry // since the chunks were made; the last of a key counts
}

// imageState tracks a volume's index image.
type imageState struct {
	saved atomic.Int64 // rows of the one on disk
	mu    iolock.Mutex // held while it is written
	due   *image       // to be written next, or nil; guarded by mu of the volume
}

// takeImage keeps the index as it is now for saveImage, if a new image is due.
// If some rows are not in .idx yet, it waits for the next time.
func (v *Volume) takeImage(closing bool) {
	v.idxMu.Lock()
	defer v.idxMu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	rows, saved := v.idxSize/rowSize, v.image.saved.Load()
	least := max(imageAfter, saved/4)
	if closing {
		least = imageAtClose
	}
	if len(v.rows) > 0 || rows-saved < least {
		return
	}
	x := v.files.Load().index
	view := x.view.Load()
	d := &image{
		super: v.super.encode(), committed: v.committed, rows: rows, sum: v.shown, counts: v.counts,
		chunks: make([]*chunk, len(view.chunks)), changes: append(x.fresh[:len(x.fresh):len(x.fresh)], view.recent.entries()...),
	}
	for i := range view.chunks {
		d.chunks[i] = view.chunks[i].Load()
	}
	v.image.due = d
}

// saveImage writes the image that is due. If the volume is closed meanwhile it
// stops, unless closing says that Close itself is the caller.
func (v *Volume) saveImage(closing bool) {
	v.image.mu.Lock()
	defer v.image.mu.Unlock()
	v.mu.Lock()
	d := v.image.due
	v.image.due = nil
	v.mu.Unlock()
	stop := func() bool { return v.closed.Load() && !closing }
	if d == nil || stop() {
		return
	}
	if err := v.writeImage(d, stop); err != nil {
		if !stop() {
			v.log.Warn("could not write the index image; the next start may take longer", "volume", v.id, "err", err)
		}
		return
	}
	v.image.saved.Store(d.rows)
}

// writeImage replaces the image on disk by d. It gives up once stop returns
// true.
func (v *Volume) writeImage(d *image, stop func() bool) error {
	if err := v.dir.present(v.opts.FS); err != nil {
		return err
	}
	tmp := v.base + extImage + ".tmp"
	f, err := v.opts.FS.OpenFile(tmp, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	err = d.encode(io.NewOffsetWriter(f, 0), v.id, v.copy, stop)
	if err = errors.Join(err, f.Close()); err == nil {
		err = v.opts.FS.Rename(tmp, v.base+extImage)
	}
	if err != nil {
		return errors.Join(err, v.opts.FS.Remove(tmp))
	}
	return nil
}

// summing computes the checksum of everything written or read through it.
type summing struct {
	w   io.Writer
	r   io.Reader
	sum uint32
}

func (s *summing) Write(p []byte) (int, error) {
	s.sum = needle.UpdateChecksum(s.sum, p)
	return s.w.Write(p)
}

func (s *summing) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	s.sum = needle.UpdateChecksum(s.sum, p[:n])
	return n, err
}

func (m *image) encode(to io.Writer, id volume.ID, copy volume.CopyID, stop func() bool) error {
	sum := &summing{w: to}
	w := bufio.NewWriterSize(sum, imageBuffer)
	be := binary.BigEndian
	b := be.AppendUint16([]byte(imageMagic), imageFormat)
	b = be.AppendUint32(append(b, 0, 0), uint32(id))
	b = append(be.AppendUint64(b, uint64(copy)), m.super[:]...)
	b = be.AppendUint64(be.AppendUint64(b, uint64(m.committed)), uint64(m.rows))
	for _, n := range []uint32{m.sum, uint32(len(m.chunks)), uint32(len(m.changes))} {
		b = be.AppendUint32(b, n)
	}
	c := &m.counts
	for _, n := range []uint64{c.files, c.deleted, uint64(c.deletedBytes), uint64(c.maxKey)} {
		b = be.AppendUint64(b, n)
	}
	_, _ = w.Write(b) // Flush returns the first error
	for _, c := range m.chunks {
		if stop() {
			return volume.ErrClosed
		}
		b = be.AppendUint64(be.AppendUint64(be.AppendUint64(b[:0], uint64(c.first)), c.step), c.low)
		b = be.AppendUint16(be.AppendUint32(b, c.offset), uint16(c.n))
		exact := byte(0)
		if c.exact {
			exact = 1
		}
		_, _ = w.Write(append(b, c.keyBits, c.offsetBits, c.sizeBits, exact))
		_, _ = w.Write(c.data[:c.length()-chunkPad])
	}
	for _, e := range m.changes {
		_, _ = w.Write(be.AppendUint64(be.AppendUint64(b[:0], uint64(e.key)), uint64(e.at)))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	_, err := to.Write(be.AppendUint32(nil, sum.sum))
	return err
}

// errNoImage says that an image does not belong to the files next to it.
var errNoImage = errors.New("index image: does not belong to these files")

// decodeImage reads an image of size bytes. fits checks the header before the
// rest is read.
func decodeImage(f io.ReaderAt, size int64, id volume.ID, copy volume.CopyID, fits func(*image) error) (*image, error) {
	if size < imageHeader+4 {
		return nil, errors.New("index image: truncated")
	}
	sum := &summing{r: io.NewSectionReader(f, 0, size-4)}
	r := bufio.NewReaderSize(sum, imageBuffer)
	m, err := decodeImageHeader(r, size, id, copy)
	if err == nil {
		err = fits(m)
	}
	if err != nil {
		return nil, err
	}
	for i := range m.chunks {
		if m.chunks[i], err = decodeChunk(r); err != nil {
			return nil, err
		}
		if i > 0 && m.chunks[i].first <= m.chunks[i-1].first {
			return nil, errors.New("index image: chunks are out of order")
		}
	}
	var b [imageChange]byte
	for i := range m.changes {
		if _, err := io.ReadFull(r, b[:]); err != nil {
			return nil, err
		}
		m.changes[i] = entry{volume.Key(binary.BigEndian.Uint64(b[:])), packedPlace(binary.BigEndian.Uint64(b[8:]))}
		if m.changes[i].at == 0 {
			return nil, errors.New("index image: a change has no location")
		}
	}
	if _, err := r.ReadByte(); err != io.EOF {
		return nil, fmt.Errorf("index image: bytes after its end (%w)", err)
	}
	if _, err := f.ReadAt(b[:4], size-4); err != nil {
		return nil, err
	}
	if binary.BigEndian.Uint32(b[:]) != sum.sum {
		return nil, errors.New("index image: fails its checksum")
	}
	return m, nil
}

func decodeImageHeader(r io.Reader, size int64, id volume.ID, copy volume.CopyID) (*image, error) {
	var b [imageHeader]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return nil, err
	}
	u32 := func(off int) uint32 { return binary.BigEndian.Uint32(b[off:]) }
	u64 := func(off int) uint64 { return binary.BigEndian.Uint64(b[off:]) }
	if string(b[:8]) != imageMagic || binary.BigEndian.Uint16(b[8:]) != imageFormat || volume.ID(u32(12)) != id || volume.CopyID(u64(16)) != copy {
		return nil, errNoImage
	}
	chunks, changes := int64(u32(52)), int64(u32(56))
	if imageHeader+chunks*imageChunk+changes*imageChange+4 > size {
		return nil, errors.New("index image: truncated")
	}
	return &image{
		super: [SuperBlockSize]byte(b[24:]), committed: int64(u64(32)), rows: int64(u64(40)), sum: u32(48),
		counts: counts{files: u64(60), deleted: u64(68), deletedBytes: int64(u64(76)), maxKey: volume.Key(u64(84))},
		chunks: make([]*chunk, chunks), changes: make([]entry, changes),
	}, nil
}

func decodeChunk(r io.Reader) (*chunk, error) {
	var b [imageChunk]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return nil, err
	}
	be := binary.BigEndian
	c := &chunk{
		first: volume.Key(be.Uint64(b[:])), step: be.Uint64(b[8:]), low: be.Uint64(b[16:]),
		offset: be.Uint32(b[24:]), n: uint32(be.Uint16(b[28:])), keyBits: b[30], offsetBits: b[31], sizeBits: b[32], exact: b[33] == 1,
	}
	if c.n < 1 || c.n > chunkMax || c.keyBits > 64 || c.offsetBits > 32 || c.sizeBits > 32 || c.exact && (c.keyBits > 62 || c.step >= 1<<62) {
		return nil, errors.New("index image: inconsistent chunk")
	}
	c.data = make([]byte, c.length())
	_, err := io.ReadFull(r, c.data[:len(c.data)-chunkPad])
	return c, err
}

// index builds an index from m.
func (m *image) index() *index {
	v := &indexView{recent: newTable(0), firsts: make([]volume.Key, len(m.chunks)), chunks: make([]atomic.Pointer[chunk], len(m.chunks))}
	for i, c := range m.chunks {
		v.firsts[i] = c.first
		v.chunks[i].Store(c)
	}
	x := &index{}
	x.view.Store(v)
	for _, e := range m.changes {
		x.set(e.key, e.at)
	}
	return x
}

// loadImage takes the index from its image, if that fits the checkpoint and the
// row of .idx with which it ends.
func (r *recovery) loadImage() error {
	v := r.v
	f, err := v.opts.FS.OpenFile(v.base+extImage, os.O_RDONLY)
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
	m, err := decodeImage(f, size, v.id, v.copy, r.imageFits)
	if err = errors.Join(err, f.Close()); err != nil {
		v.log.Info("ignoring the index image", "volume", v.id, "err", err)
		return nil
	}
	r.index, v.counts = m.index(), m.counts
	r.pos, r.rows = m.committed, m.rows
	v.image.saved.Store(m.rows)
	return nil
}

// imageFits checks that m describes these files. The checkpoint has the
// checksum of the first bytes of .dat, and these bytes determine the index.
func (r *recovery) imageFits(m *image) error {
	super := r.v.super.encode()
	if m.super != super || m.committed < SuperBlockSize || m.committed > r.ckpt.committed || m.rows < 1 || m.rows > r.ckpt.rows {
		return errNoImage
	}
	d := r.v.dat().(*data)
	if d.inShards(m.committed) {
		return errNoImage // checking it would mean reading from shards
	}
	s, err := r.ckpt.sums.near(d, m.committed).cut(d, m.committed)
	if err != nil {
		return err
	}
	var b [rowSize]byte
	if _, err := r.v.idx.ReadAt(b[:], (m.rows-1)*rowSize); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if s.last != m.sum || decodeRow(b[:]).end(needle.V3) != m.committed {
		return errNoImage
	}
	return nil
}
