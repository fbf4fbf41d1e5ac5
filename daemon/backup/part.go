package backup

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"slices"

	"weedd/volume"
	"weedd/volume/base/vfs"
)

// Limits of one Log.
const (
	maxOpenFiles    = 8
	maxRebuiltBytes = 8 << 20 // of indexes that exist only in memory
)

// segmentFiles reads the segment files of one volume, and keeps a few of them open.
type segmentFiles struct {
	dir     *Dir
	volume  volume.ID
	open    []openSegment // the one used last comes last
	rebuilt int           // bytes
}

type openSegment struct {
	name segment
	vfs.File
}

// get returns the open file of a segment. At maxOpenFiles it closes the one that was used least
// recently.
func (c *segmentFiles) get(s segment) (vfs.File, error) {
	if i := slices.IndexFunc(c.open, func(o openSegment) bool { return o.name == s }); i >= 0 {
		o := c.open[i]
		c.open = append(slices.Delete(c.open, i, i+1), o)
		return o.File, nil
	}
	f, err := c.dir.openFile(s.file())
	if err != nil {
		return nil, err
	}
	if len(c.open) == maxOpenFiles {
		_ = c.open[0].Close() // it was only read
		c.open = slices.Delete(c.open, 0, 1)
	}
	c.open = append(c.open, openSegment{s, f})
	return f, nil
}

func (c *segmentFiles) close() {
	for _, o := range c.open {
		_ = o.Close() // it was only read
	}
	c.open = nil
}

// segmentReader reads one file from an offset on.
type segmentReader struct {
	files *segmentFiles
	name  segment
	base  int64
}

func (r segmentReader) ReadAt(p []byte, off int64) (int, error) {
	f, err := r.files.get(r.name)
	if err != nil {
		return 0, err
	}
	return f.ReadAt(p, r.base+off)
}

// part reads one span of a log from whichever of its twins is intact. A gap has no twins.
type part struct {
	Span
	files *segmentFiles
	twins []segment

	index    *index
	verified bool  // all rows of index were read, or there are none to be had
	lost     error // why some of the records are unknown; index is then nil, or has the first of them
}

// eachTwin calls try with one twin after another, until it returns something other than ErrDamaged.
// If all twins are damaged, it returns the first one's error. For a gap it returns gapError.
func (p *part) eachTwin(try func(segmentReader) error) (first error) {
	for _, twin := range p.twins {
		err := try(segmentReader{files: p.files, name: twin})
		if !errors.Is(err, ErrDamaged) {
			return err
		}
		first = cmp.Or(first, err)
	}
	if first == nil {
		return gapError(p.files.volume, p.Span)
	}
	return first
}

// announcer is a file for which each jump costs a request, unless it is told what will be read.
type announcer interface{ Announce(off, n int64) }

// announce says that a whole record will be read: its head, its tail, and then the data between them.
func (p *part) announce(r row) {
	if len(p.twins) == 0 {
		return
	}
	f, _ := p.files.get(p.twins[0]) // the read gets the error
	if f, ok := f.(announcer); ok {
		f.Announce(int64(r.offset), r.length())
	}
}

func gapError(id volume.ID, gap Span) error {
	return damaged(volumeFolder(id), "lacks the segments for the bytes from %d to %d", gap.From.End, gap.To.End)
}

func (r segmentReader) openIndex() (*index, error) {
	r.base = r.name.length()
	return openIndex(r, r.name)
}

// loadIndex sets p.index from the first twin whose index is intact. With verify it reads all rows
// to be sure of that. If no twin has one, it rebuilds the index from the records, and sets p.lost
// unless that covers the whole part. Damage is therefore no error here.
func (p *part) loadIndex(verify bool) error {
	if p.verified || p.index != nil && !verify {
		return nil
	}
	p.index = nil
	err := p.eachTwin(func(r segmentReader) error {
		x, err := r.openIndex()
		if err == nil && verify {
			err = x.verifyRows()
		}
		if err == nil {
			p.index, p.verified = x, verify
		}
		return err
	})
	if !errors.Is(err, ErrDamaged) {
		return err
	}
	x, failed := p.rebuildIndex(maxRebuiltBytes - p.files.rebuilt)
	if failed != nil {
		return failed
	}
	p.index, p.verified = x, true
	if x != nil {
		p.files.rebuilt += int(x.pageOffset(x.pages()))
	}
	if x == nil || x.Span != p.Span {
		p.lost = err
	}
	return nil
}

// rebuildIndex makes an index in memory by scanning the records of the twins. If a twin is intact,
// the index has the span of the part. Otherwise it is the longest that a twin gives before its
// first bad record. It returns nil if there is no twin, or if each index would take more than
// maxBytes.
func (p *part) rebuildIndex(maxBytes int) (best *index, err error) {
	for _, twin := range p.twins {
		var x indexBuilder
		if err := scanSegment(&x, segmentReader{files: p.files, name: twin}); err != nil {
			return nil, err
		}
		var b bytes.Buffer
		_ = x.encode(twin.volume, func(p []byte) error { b.Write(p); return nil })
		got := x.span()
		isBetter := best == nil || got == p.Span || got.length() > best.length()
		if b.Len() > maxBytes || !isBetter {
			continue
		}
		name := twin
		name.Span = got
		best, err = openIndex(bytes.NewReader(b.Bytes()), name)
		if err != nil || got == p.Span {
			return best, err
		}
	}
	return best, nil
}

// scanSegment adds the records of a file to x, up to the first damage.
func scanSegment(x *indexBuilder, r segmentReader) error {
	buf := blocks.Get().(*[blockSize]byte)
	defer blocks.Put(buf)
	x.reset(r.name.From)
	s := scanner{start: r.name.From.End}
	for at := int64(0); at < r.name.length(); at += blockSize {
		n, err := r.ReadAt(buf[:min(blockSize, r.name.length()-at)], at)
		if err != nil && !errors.Is(readError("", err), ErrDamaged) {
			return err
		}
		if _, full, bad := x.add(buf[:n], &s, limits{bytes: maxSegment, rows: maxRows}); full || bad != nil || err != nil {
			break
		}
	}
	return nil
}

// find returns the row of a key. If the search meets a damaged page, it searches again in an index
// that is verified or rebuilt. If it finds nothing and p.lost is set, the key may be among the lost
// records.
func (p *part) find(key volume.Key) (r row, found bool, err error) {
	for _, verify := range []bool{false, true} {
		err = p.loadIndex(verify)
		if err != nil || p.index == nil {
			break
		}
		r, found, err = p.index.find(key)
		if !errors.Is(err, ErrDamaged) {
			break
		}
	}
	return r, found, err
}

// readSums returns the checksums of the blocks, as index.readSums does. If they are damaged in all
// twins, it computes them from a twin whose data is intact.
func (p *part) readSums() (sums []uint32, err error) {
	err = p.eachTwin(func(r segmentReader) error {
		x, err := r.openIndex()
		if err == nil {
			sums, err = x.readSums()
		}
		return err
	})
	if !errors.Is(err, ErrDamaged) {
		return sums, err
	}
	if x, failed := p.rebuildIndex(maxRebuiltBytes); failed != nil {
		return nil, failed
	} else if x != nil && x.Span == p.Span {
		return x.readSums()
	}
	return nil, err
}

// copyTo writes the bytes between two offsets of the part to w. Each block is checked before it is
// written, and may come from another twin.
func (p *part) copyTo(w io.Writer, from, to int64) error {
	sums, err := p.readSums()
	if err != nil {
		return err
	}
	buf := blocks.Get().(*[blockSize]byte)
	defer blocks.Put(buf)
	for at := from / blockSize * blockSize; at < to; at += blockSize {
		var block []byte
		err := p.eachTwin(func(r segmentReader) (err error) {
			block, err = readBlock(r, r.name, int(at/blockSize), sums, buf[:])
			return err
		})
		if err != nil {
			return err
		}
		if _, err := w.Write(block[max(from-at, 0):min(to-at, int64(len(block)))]); err != nil {
			return err
		}
	}
	return nil
}

// dropCache takes the part's files out of the page cache, after they were read from end to end.
func (p *part) dropCache() {
	for _, o := range p.files.open {
		if o.name.Span == p.Span {
			o.DropCache(0, 0)
		}
	}
}
