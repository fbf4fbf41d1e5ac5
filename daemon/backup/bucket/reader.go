package bucket

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"

	"github.com/hashicorp/golang-lru/simplelru"

	"weedd/daemon/s3/targets/s3client"
	"weedd/volume/base/iolock"
)

// Objects are read in pages. These limits count pages, unless they say otherwise.
const (
	pageSize    = 32 << 10 // bytes
	cachedPages = 24 << 20 / pageSize
	firstRange  = 128 << 10 / pageSize
	// maxSkip is the gap that is cheaper to download than to send another request.
	maxSkip = 512 << 10 / pageSize
	// shortRange is above the size of a blob of S3, and of an index, which is at the end of its segment.
	shortRange = 4 << 20 / pageSize
	// rangeGrowth is how much longer each range is than the one that it continues.
	rangeGrowth  = 8
	maxDownloads = 64
)

// object is a finished file. It is also the vfs.File that reads it.
type object struct {
	fs       *FS
	name     string // within the backup
	size     int64
	uploaded chan struct{} // closed when its upload has ended; nil if it is from a listing
}

func (o *object) Size() (int64, error)                   { return o.size, nil }
func (o *object) Close() error                           { return nil }
func (o *object) Sync() error                            { return nil }
func (o *object) DropCache(_, _ int64)                   {}
func (o *object) WriteAt([]byte, int64) (int, error)     { return 0, errors.ErrUnsupported }
func (o *object) Truncate(int64) error                   { return errors.ErrUnsupported }
func (o *object) WriteDirect([]byte, int64) (int, error) { return 0, errors.ErrUnsupported }
func (o *object) Punch(_, _ int64) error                 { return errors.ErrUnsupported }

// ReadAt returns io.EOF only at the size that the server has listed, and os.ErrNotExist only for NoSuchKey.
func (o *object) ReadAt(p []byte, off int64) (n int, err error) {
	for n < len(p) {
		at := off + int64(n)
		if at >= o.size {
			return n, io.EOF
		}
		page, err := o.fs.reader.page(pageID{o, at / pageSize}, (off+int64(len(p))-1)/pageSize)
		if s3client.HasCode(err, "NoSuchKey") {
			if o.fs.lock.Load() == nil { // a prune is at work
				o.fs.forgetListings()
			}
			return n, fmt.Errorf("%s: %w", o.name, os.ErrNotExist)
		} else if err != nil {
			return n, o.fs.fail(err)
		}
		n += copy(p[n:], page[at%pageSize:])
	}
	return n, nil
}

// Announce says that all of n bytes at off are about to be read, in any order. It sends no request yet.
func (o *object) Announce(off, n int64) {
	r := &o.fs.reader
	r.mu.Lock()
	defer r.mu.Unlock()
	id, last := pageID{o, off / pageSize}, (min(off+n, o.size)-1)/pageSize
	for id.number < last && r.pages.Contains(id) {
		id.number++
	}
	if length := last - id.number; length > maxSkip && length < shortRange {
		r.beginLocked(id, id.number, last+1).wanted = last
	}
}

type pageID struct {
	*object
	number int64
}

// reader turns many small reads into few requests. It keeps the pages that were used last, and keeps
// downloads open, so that a read which comes a little after another needs no request. Safe for concurrent use.
type reader struct {
	mu        sync.Mutex
	pages     *simplelru.LRU // from pageID to []byte
	downloads []*download    // the one used last comes last
}

// download is a range of an object, which is received as far as somebody needs it.
type download struct {
	*object
	first  int64
	wanted int64 // the last page that is known to be needed; under reader.mu

	mu        iolock.Mutex
	next, end int64         // a change needs reader.mu, too
	body      io.ReadCloser // from next on; may be nil
}

// page returns a page, for a read that goes on up to the page last.
func (r *reader) page(id pageID, last int64) ([]byte, error) {
	for {
		data, d := r.find(id, last)
		if d == nil {
			return data, nil
		}
		if err := r.advance(d, id.number); err != nil {
			return nil, err
		}
	}
}

// find returns a page from the cache, or else the download that will bring it.
func (r *reader) find(id pageID, last int64) ([]byte, *download) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if data, cached := r.pages.Get(id); cached {
		return data.([]byte), nil
	}
	first, length := id.number, int64(firstRange)
	for i, d := range slices.Backward(r.downloads) {
		switch {
		case d.object != id.object || id.number < d.next || id.number > d.wanted+maxSkip:
		case id.number < d.end:
			d.wanted = max(d.wanted, id.number)
			r.downloads = append(slices.Delete(r.downloads, i, i+1), d)
			return nil, d
		case rangeGrowth*(d.end-d.first) > length:
			first, length = d.end, rangeGrowth*(d.end-d.first)
		}
	}
	return nil, r.beginLocked(id, first, max(first+length, last+1))
}

// beginLocked returns a new download for the page id, of about the pages from first to end. Files that are
// no segments are read from end to end, so their download has no other end.
func (r *reader) beginLocked(id pageID, first, end int64) *download {
	pages := (id.size + pageSize - 1) / pageSize
	d := &download{object: id.object, first: first, wanted: id.number, next: first, end: id.number + 1}
	switch {
	case pages-first <= shortRange: // the search in an index jumps
		end, d.wanted = pages, pages
	case end > pages || topOf(id.name) != volumesFolder:
		end = pages
	}
	for d.end < end && !r.pages.Contains(pageID{id.object, d.end}) {
		d.end++
	}
	if len(r.downloads) >= maxDownloads {
		r.dropIdleLocked()
	}
	r.downloads = append(r.downloads, d)
	return d
}

// dropIdleLocked ends the download that was used least recently, of those that nobody reads just now.
func (r *reader) dropIdleLocked() {
	for i, d := range r.downloads {
		if d.mu.TryLock() {
			d.end = d.next
			d.hangUp()
			d.mu.Unlock()
			r.downloads = slices.Delete(r.downloads, i, i+1)
			return
		}
	}
}

// advance brings the pages of a download into the cache, up to the given one.
func (r *reader) advance(d *download, number int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.next <= number && d.next < d.end {
		data := make([]byte, min(pageSize, d.size-d.next*pageSize))
		if err := d.fs.client.retry(d.fs.ctx, func() error { return d.receive(data) }); err != nil {
			return err
		}
		r.mu.Lock()
		r.pages.Add(pageID{d.object, d.next}, data)
		d.next++
		r.mu.Unlock()
	}
	if d.next == d.end {
		d.hangUp()
	}
	return nil
}

// receive makes one attempt to read the next page. After a failure, the next one asks for the rest of the range.
func (d *download) receive(page []byte) error {
	if d.body == nil {
		from, to := d.next*pageSize, min(d.end*pageSize, d.size)-1
		header := http.Header{"Range": {fmt.Sprintf("bytes=%d-%d", from, to)}}
		resp, err := d.fs.client.Send(d.fs.ctx, s3client.Request{Method: http.MethodGet, Key: d.fs.prefix + d.name, Header: header})
		if err != nil {
			return err
		}
		d.body = resp.Body
		isWhole := from == 0 && resp.ContentLength == d.size && resp.Header.Get("ETag") != ""
		if !isWhole && resp.Header.Get("Content-Range") != fmt.Sprintf("bytes %d-%d/%d", from, to, d.size) {
			d.hangUp()
			return fmt.Errorf("it has sent other bytes of %s than were asked for", d.name)
		}
	}
	_, err := io.ReadFull(d.body, page)
	if err != nil {
		d.hangUp()
	}
	return err
}

func (d *download) hangUp() {
	if d.body != nil {
		_ = d.body.Close() // it was only read
		d.body = nil
	}
}
