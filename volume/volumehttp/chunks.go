package volumehttp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/volume"
	"weedd/volume/chunked"
	"weedd/volume/needle"
	"weedd/volume/web/conditional"
	"weedd/volume/web/httpparam"
)

// headerFileStore says that a file is kept in chunks. Between nodes it also says that the
// content is a manifest.
const (
	headerFileStore = "X-File-Store"
	storeChunked    = "chunked"
	storeManifest   = "manifest"
)

const (
	chunkTries   = 3           // how often the rest of a chunk is requested after an interrupted transfer
	chunkDeletes = 64          // chunks of one file that are deleted at a time: those of one volume share syncs
	deleteAlone  = time.Minute // how long a delete of chunks that has begun goes on without its client and without progress
)

// chunkError says that a chunk of a file cannot be read. Its text names no address and may
// be shown.
type chunkError struct {
	chunk string
	err   error
}

func (e *chunkError) Error() string {
	return fmt.Sprintf("chunk %.64s of the file: %v", e.chunk, e.err)
}
func (e *chunkError) Unwrap() error { return e.err }

// assemble makes the body of x the file that it describes as a manifest, unless the manifest
// itself is wanted. A manifest that cannot be parsed is served as it is.
func (a *API) assemble(x *exchange, q url.Values) error {
	if httpparam.No(q.Get("cm")) {
		if proxied(q) {
			x.Put(headerFileStore, storeManifest)
		}
		return nil
	}
	m, err := parseManifest(x.r.Context(), &x.room, x.body)
	if m == nil {
		return err
	}
	length, err := m.Length()
	if err != nil {
		return err
	}
	x.Put(headerFileStore, storeChunked)
	chunks := &chunkReader{api: a, slot: &slot{Context: x.r.Context(), room: &x.room}, list: m.Chunks}
	x.body = content{size: length, name: m.Name, mime: m.Mime, sha256: m.SHA256, chunks: chunks}
	return nil
}

// chunkReader is content stored in chunks, which are fetched while it is sent. If parts are
// sent in order, each chunk is read once, however many parts it has.
type chunkReader struct {
	api    *API
	slot   *slot           // for the chunk that is open
	list   []chunked.Chunk // one after the other
	of     *original       // nil, unless the only chunk is the stored bytes of a long file
	wanted []byteRange     // in order; what will be asked for, as far as it is known

	index int    // of the chunk that was used last
	begin int64  // of that chunk, in the content
	piece *piece // of that chunk; nil if none is open
}

// find goes to the chunk with the byte at off.
func (c *chunkReader) find(off int64) chunked.Chunk {
	if off < c.begin {
		c.index, c.begin = 0, 0
	}
	for off >= c.begin+c.list[c.index].Size {
		c.begin += c.list[c.index].Size
		c.index++
	}
	return c.list[c.index]
}

// open makes n bytes from off on, which are in one chunk, ready to be read.
func (c *chunkReader) open(off, n int64) (err error) {
	chunk := c.find(off)
	if c.piece != nil && c.piece.has(chunk, off-c.begin, n) {
		return nil
	}
	c.close()
	end := off + n
	for _, r := range c.wanted {
		if last := r.start + r.length; r.start < c.begin+chunk.Size {
			end = max(end, min(last, c.begin+chunk.Size))
		}
	}
	c.piece, err = c.get(chunk, off-c.begin, end-off)
	return err
}

// close releases the piece that is open.
func (c *chunkReader) close() {
	if c.piece != nil {
		c.piece.close()
		c.piece = nil
	}
}

func (c *chunkReader) copyTo(w io.Writer, off, n int64) error {
	for n > 0 {
		chunk := c.find(off)
		part := min(n, c.begin+chunk.Size-off)
		if err := c.copyPart(w, off, part); err != nil {
			return err
		}
		off, n = off+part, n-part
	}
	return nil
}

// copyPart sends n bytes from off on, which are in one chunk. If the transfer is
// interrupted, another node is asked for the rest.
func (c *chunkReader) copyPart(w io.Writer, off, n int64) error {
	to := &counted{w: w}
	for try := 1; ; try++ {
		at, left := off+to.n, n-to.n
		if err := c.open(at, left); err != nil {
			return err
		}
		err := c.piece.copyTo(to, at-c.begin, left)
		if err == nil {
			return nil
		}
		c.close()
		if to.err != nil {
			return to.err
		}
		if try == chunkTries {
			return err
		}
	}
}

// counted counts the bytes written, and keeps the error of writing: that tells a failure
// of the client from one of the source.
type counted struct {
	w   io.Writer
	n   int64
	err error
}

func (c *counted) Write(b []byte) (n int, err error) {
	n, err = c.w.Write(b)
	c.n += int64(n)
	c.err = err
	return n, err
}

// piece is a part of a chunk, here or on its way from another node.
type piece struct {
	chunk  chunked.Chunk
	of     *original // see chunkReader
	off, n int64     // the range of the chunk that is left to read from resp
	needle *needle.Needle
	body   content // of needle
	resp   *http.Response
	cancel context.CancelFunc // ends resp
}

func (p *piece) close() {
	if p.needle != nil {
		p.needle.Release()
		return
	}
	p.resp.Body.Close()
	p.cancel()
}

// has reports whether n bytes of a chunk from off on can be read from p.
func (p *piece) has(chunk chunked.Chunk, off, n int64) bool {
	return p.chunk == chunk && (p.needle != nil || off >= p.off && off+n <= p.off+p.n)
}

// copyTo sends n bytes from off on. If they come from another node, they can only be read
// in order.
func (p *piece) copyTo(w io.Writer, off, n int64) error {
	if p.needle != nil {
		if err := p.body.copyTo(w, off, n); err != nil {
			return &chunkError{p.chunk.FileID, err}
		}
		return nil
	}
	from := readerFunc(func(b []byte) (int, error) {
		n, err := p.resp.Body.Read(b)
		p.off, p.n = p.off+int64(n), p.n-int64(n)
		return n, err
	})
	_, err := io.CopyN(io.Discard, from, off-p.off)
	if err == nil {
		_, err = io.CopyN(w, from, n)
	}
	if err != nil {
		return &chunkError{p.chunk.FileID, fmt.Errorf("%w: the transfer from another node was interrupted: %v", volume.ErrUnavailable, err)}
	}
	return nil
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// get opens n bytes of a chunk from off on. Errors are *chunkError.
func (c *chunkReader) get(chunk chunked.Chunk, off, n int64) (*piece, error) {
	for try := 1; ; try++ {
		p := &piece{chunk: chunk, of: c.of, off: off, n: n}
		err := c.api.fill(c.slot, p)
		switch {
		case err == nil:
			return p, nil
		case try < chunkTries && volume.IsAny(err, volume.ErrStale, volume.ErrClosed): // it moved while it was measured
			continue
		case volume.IsAny(err, volume.ErrNotFound, volume.ErrCookie, volume.ErrNoVolume, volume.ErrBadRequest):
			err = errMissing
		}
		return nil, &chunkError{chunk.FileID, err}
	}
}

func (a *API) fill(s *slot, p *piece) error {
	id, err := volume.ParseFileID(p.chunk.FileID)
	if err != nil {
		return err
	}
	// That is enough for most chunks, so a response that has begun rarely waits.
	if err := s.Reserve(s, needle.LongPiece); err != nil {
		return err
	}
	n, err := a.blobs.Get(s, id, false)
	var e *volume.ElsewhereError
	if errors.As(err, &e) {
		var ctx context.Context
		ctx, p.cancel = context.WithCancel(s)
		n, p.resp, err = a.fromHolders(ctx, id, false, e, p.request(ctx, id))
		if err != nil || n != nil {
			p.cancel()
		}
	}
	if err != nil {
		return err
	}
	if n != nil {
		err = p.here(s, n)
	} else {
		err = p.there()
	}
	if err != nil {
		p.close()
	}
	return err
}

// request asks another node for the piece.
func (p *piece) request(ctx context.Context, id volume.FileID) func(host string) (*http.Request, error) {
	return func(host string) (*http.Request, error) {
		req, err := askStored(ctx, http.MethodGet, host, id)
		if err != nil {
			return nil, err
		}
		if p.whole() {
			req.Header["Accept-Encoding"] = encodingGzip
			return req, nil
		}
		req.Header["Range"] = []string{"bytes=" + strconv.FormatInt(p.off, 10) + "-" + strconv.FormatInt(p.off+p.n-1, 10)}
		return req, nil
	}
}

// askStored makes a request to another node for a file, or for its manifest if it is in chunks.
func askStored(ctx context.Context, method, host string, id volume.FileID) (*http.Request, error) {
	return http.NewRequestWithContext(ctx, method, "http://"+host+"/"+id.String()+"?cm=false&proxied=true", nil)
}

// whole reports whether another node has to send all of the chunk: there are no ranges of
// compressed bytes.
func (p *piece) whole() bool { return p.of != nil && p.of.packed }

var errNested = fmt.Errorf("%w: it is itself a chunk manifest", volume.ErrCorrupt)

func (p *piece) here(s *slot, n *needle.Needle) error {
	p.needle = n
	if err := p.body.load(n, n.Long); err != nil {
		return err
	}
	if p.of == nil {
		if err := s.Reserve(s, n.Memory()+p.body.unpackMemory()); err != nil {
			return err
		}
		if err := p.body.decode(s); err != nil {
			return err
		}
	}
	return p.check(p.body.size, n.Has(needle.FlagManifest), quotedTag(n.Checksum))
}

func (p *piece) there() error {
	h := p.resp.Header
	switch status := p.resp.StatusCode; {
	case status == http.StatusOK && p.whole():
		p.off, p.n = 0, p.resp.ContentLength
		return p.check(p.n, false, strings.Replace(h.Get("Etag"), packedTag, "", 1))
	case status == http.StatusPartialContent:
		size, err := strconv.ParseInt(after(h.Get("Content-Range"), '/'), 10, 64)
		if err != nil {
			return fmt.Errorf("%w: another node did not report its length: %v", volume.ErrUnavailable, err)
		}
		return p.check(size, h.Get(headerFileStore) != "", h.Get("Etag"))
	case status == http.StatusNotFound:
		return volume.ErrNotFound
	}
	return fmt.Errorf("%w: status %d", volume.ErrCorrupt, p.resp.StatusCode)
}

func after(s string, c byte) string {
	for i := range len(s) {
		if s[i] == c {
			return s[i+1:]
		}
	}
	return ""
}

func quotedTag(sum uint32) string { return `"` + conditional.ETag(sum) + `"` }

func (p *piece) check(size int64, nested bool, tag string) error {
	if p.of == nil && nested {
		return errNested
	}
	if p.of != nil && p.of.tag != tag {
		return errReplaced
	}
	if size != p.chunk.Size {
		return fmt.Errorf("%w: it has %d bytes, but the manifest says %d", volume.ErrCorrupt, size, p.chunk.Size)
	}
	return nil
}

// deleteChunks deletes the chunks of a file. It skips those that do not exist, and those
// whose id is invalid or has a wrong cookie.
func (a *API) deleteChunks(ctx context.Context, m *chunked.Manifest, modified uint64) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(chunkDeletes)
	for _, chunk := range m.Chunks {
		id, err := volume.ParseFileID(chunk.FileID)
		if err != nil {
			continue
		}
		g.Go(func() error {
			_, err := a.blobs.Delete(ctx, id, modified)
			if err != nil && !volume.IsAny(err, volume.ErrNotFound, volume.ErrNoVolume, volume.ErrCookie) {
				return &chunkError{chunk.FileID, err}
			}
			return nil
		})
	}
	return g.Wait()
}
