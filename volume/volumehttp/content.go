package volumehttp

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"

	"weedd/volume/chunked"
	"weedd/volume/needle"
	"weedd/volume/web"
)

// maxGunzipInMemory is how much content is decompressed into memory. Larger content is decompressed
// twice, to learn its length and to send it; otherwise a few simultaneous reads could use
// up all memory.
const maxGunzipInMemory = 1 << 20

// content is the form of a file that one response sends: its bytes as they are in
// memory or on disk, or those that a gzip stream decompresses to.
type content struct {
	data             []byte
	long             needle.Long   // if not nil, data is nil and this is the content
	stream           *gunzipStream // if not nil, data is nil and the content is what this decompresses to
	size             int64
	isGzip           bool // data or long is gzip
	mustGunzip       bool // it is decompressed before it is sent
	variesByEncoding bool // another Accept-Encoding would get another form

	chunks     *chunked.Reader // if not nil, data is nil and the content is fetched in chunks
	name       string          // of a file in chunks, as its manifest says
	mime       string          // of a file in chunks, and of an image that was edited
	sha256     []byte          // as the manifest says; nil when not known
	editSuffix string          // of an edited image: what its tag has in addition to that of the original
}

// load sets c to the bytes of n as they are stored, and notes whether they are gzip. long reads the bytes if they
// are not in memory.
func (c *content) load(n *needle.Needle, long needle.Long) error {
	c.data, c.long, c.size = n.Data, long, n.Len()
	if !n.Has(needle.FlagGzip) {
		return nil
	}
	head := n.Data
	if long != nil {
		var b bytes.Buffer
		if err := long.CopyTo(&b, 0, min(minGzipSize, c.size)); err != nil {
			return err
		}
		head = b.Bytes()
	}
	c.isGzip = hasGzipMagic(head)
	return nil
}

// chooseEncoding decides which form r wants. Compressed content is only sent as it is if the
// client accepts gzip, wants the whole file, and does not name the tag of the plain form.
func (c *content) chooseEncoding(r *http.Request, sum uint32) {
	c.variesByEncoding = c.isGzip
	if c.isGzip {
		ranged := r.Method == http.MethodGet && r.Header["Range"] != nil
		c.mustGunzip = ranged || !acceptsGzip(r.Header["Accept-Encoding"]) || web.NamesPlainTag(r.Header, sum)
	}
}

// gunzipIfCompressed decompresses c if it is compressed.
func (c *content) gunzipIfCompressed(ctx context.Context) error {
	if !c.isGzip {
		return nil
	}
	c.isGzip = false
	return c.gunzip(ctx)
}

const minGzipSize = 18 // bytes

// hasGzipMagic reports whether data begins like gzip. A writer may have said so and been wrong.
func hasGzipMagic(data []byte) bool {
	return len(data) >= minGzipSize && data[0] == 0x1f && data[1] == 0x8b
}

// gzipReaderMemory is the memory of a gzip.Reader, with that of the buffer that it is copied through.
const gzipReaderMemory = 80 << 10

// gunzipMemory returns how much memory gunzipIfCompressed needs.
func (c *content) gunzipMemory() int64 {
	switch {
	case !c.isGzip:
		return 0
	case c.long != nil:
		return gzipReaderMemory + needle.LongPiece
	}
	size, _ := c.statedPlainSize()
	return gzipReaderMemory + size
}

// statedPlainSize returns the decompressed size that the last four bytes of a gzip stream in memory state.
// fitsInMemory is false if the stream is on disk, or the size exceeds maxGunzipInMemory. The stated size is right
// only for a single stream below 4 GiB.
func (c *content) statedPlainSize() (size int64, fitsInMemory bool) {
	if c.long != nil {
		return 0, false
	}
	size = int64(binary.LittleEndian.Uint32(c.data[len(c.data)-4:]))
	if size > maxGunzipInMemory {
		return 0, false
	}
	return size, true
}

// gunzip makes c the decompressed form of its data. Small content is decompressed into memory. Larger content is
// only measured here, and decompressed again when it is sent. Data that does not decompress stays as it is, since
// its writer said gzip and was wrong. An error is that of ctx, or of reading the data.
func (c *content) gunzip(ctx context.Context) error {
	if size, fitsInMemory := c.statedPlainSize(); fitsInMemory {
		if plain, ok := gunzipExactly(c.data, size); ok {
			c.data, c.size = plain, size
			return nil
		}
	}
	u := c.newGunzipStream(ctx)
	size, err := u.countPlainBytes()
	if err == nil {
		c.data, c.long, c.stream, c.size = nil, nil, u, size
	}
	return cmp.Or(u.onDisk.err, ctx.Err())
}

func (c *content) newGunzipStream(ctx context.Context) *gunzipStream {
	return &gunzipStream{ctx: ctx, inMemory: c.data, onDisk: longReader{long: c.long}}
}

// gunzipExactly decompresses data. It reports false if that does not come to exactly size
// bytes.
func gunzipExactly(compressed []byte, size int64) ([]byte, bool) {
	zr, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return nil, false
	}
	plain := make([]byte, size)
	if _, err := io.ReadFull(zr, plain); err != nil {
		return nil, false
	}
	var more [1]byte
	n, err := zr.Read(more[:])
	return plain, n == 0 && err == io.EOF
}

// gunzipStream sends parts of what a gzip stream decompresses to. Parts in order take one pass
// over the stream; going back to an earlier part starts another pass.
type gunzipStream struct {
	ctx      context.Context // ends it, as no write fails while bytes are only skipped
	inMemory []byte          // the stream, if it is in memory
	onDisk   longReader      // or else
	zr       *gzip.Reader    // nil before the first part
	pos      int64           // of zr, in plain bytes
}

// Read returns the plain bytes from pos on.
func (u *gunzipStream) Read(b []byte) (int, error) {
	if err := u.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := u.zr.Read(b)
	u.pos += int64(n)
	return n, err
}

func (u *gunzipStream) restart() (err error) {
	from := io.Reader(&u.onDisk)
	if u.onDisk.long == nil {
		from = bytes.NewReader(u.inMemory)
	}
	u.pos, u.onDisk.off = 0, 0
	u.onDisk.piece.Reset()
	u.zr, err = gzip.NewReader(from)
	return err
}

// longReader reads a long file in order, with one piece of it in memory.
type longReader struct {
	long  needle.Long
	off   int64        // of the next piece
	piece bytes.Buffer // what is left of the present one
	err   error        // of long
}

func (p *longReader) Read(b []byte) (int, error) {
	if n := min(needle.LongPiece, p.long.Len()-p.off); p.piece.Len() == 0 && n > 0 && p.err == nil { // fetch the next piece
		p.piece.Reset()
		p.err = p.long.CopyTo(&p.piece, p.off, n)
		p.off += n
	}
	if p.err != nil {
		return 0, p.err
	}
	return p.piece.Read(b)
}

// countPlainBytes decompresses everything, only to count it.
func (u *gunzipStream) countPlainBytes() (int64, error) {
	if err := u.restart(); err != nil {
		return 0, err
	}
	return io.Copy(io.Discard, u)
}

func (u *gunzipStream) copyTo(w io.Writer, off, n int64) error {
	if u.zr == nil || off < u.pos {
		if err := u.restart(); err != nil {
			return err
		}
	}
	if _, err := io.CopyN(io.Discard, u, off-u.pos); err != nil {
		return err
	}
	_, err := io.CopyN(w, u, n)
	return err
}

// readAll returns the whole content in memory.
func (c *content) readAll() ([]byte, error) {
	if c.data != nil {
		return c.data, nil
	}
	b := bytes.NewBuffer(make([]byte, 0, c.size))
	err := c.copyTo(struct{ io.Writer }{b}, 0, c.size) // its ReadFrom would grow it
	return b.Bytes(), err
}

// copyTo sends n bytes from off on.
func (c *content) copyTo(w io.Writer, off, n int64) error {
	if c.chunks != nil {
		return c.chunks.CopyTo(w, off, n)
	}
	if c.stream != nil {
		return c.stream.copyTo(w, off, n)
	}
	if c.long != nil {
		return c.long.CopyTo(w, off, n)
	}
	_, err := w.Write(c.data[off : off+n])
	return err
}

// firstBytes returns the bytes that the type is guessed from.
func (c *content) firstBytes() []byte {
	const most = 512
	if c.data != nil && !c.isGzip {
		return c.data[:min(most, len(c.data))]
	}
	var b bytes.Buffer // after an error, what there is will do for a guess
	if c.isGzip {
		_ = c.newGunzipStream(context.Background()).copyTo(&b, 0, most)
	} else {
		_ = c.copyTo(&b, 0, min(most, c.size))
	}
	return b.Bytes()
}

// acceptsGzip reports whether the header Accept-Encoding allows gzip: by name or else by *, with a q above 0.
func acceptsGzip(fields []string) bool {
	wildcard := false
	for _, field := range fields {
		for item := range strings.SplitSeq(field, ",") {
			coding, params, _ := strings.Cut(item, ";")
			coding = strings.TrimSpace(coding)
			switch {
			case strings.EqualFold(coding, "gzip") || strings.EqualFold(coding, "x-gzip"):
				return quality(params) > 0
			case coding == "*":
				wildcard = quality(params) > 0
			}
		}
	}
	return wildcard
}

// quality reads the q of a list item, 1 if there is none, 0 if it makes no sense.
func quality(params string) float64 {
	for p := range strings.SplitSeq(params, ";") {
		name, value, _ := strings.Cut(strings.TrimSpace(p), "=")
		if strings.EqualFold(name, "q") {
			q, err := strconv.ParseFloat(value, 64)
			if err != nil || q > 1 {
				return 0
			}
			return q
		}
	}
	return 1
}

// sendContent answers with all of the content, or with ranges of it. An error means that a chunk
// cannot be read, before or after the response has begun.
func (a *API) sendContent(x *exchange, c *content, ranges []web.Range) error {
	if c.stream != nil || c.chunks != nil {
		ranges = web.MergeRanges(ranges)
	}
	if err := c.openFirstChunk(x.r.Method, ranges); err != nil {
		return err
	}
	p := x.selectRanges(c, ranges)
	var digits [20]byte
	x.Put("Content-Length", x.Text(strconv.AppendInt(digits[:0], p.length, 10)))
	x.putDigests(c, func(w io.Writer) error { return p.write(w, c) }, p.length == c.size && p.multipart == nil)
	x.WriteHeader(p.status)
	if x.r.Method == http.MethodHead {
		return nil
	}
	// A write that fails means that the client went away: nobody is left to
	// tell, and http.Server closes a connection whose response came out short.
	err := p.write(x, c)
	if _, lost := errors.AsType[*chunked.Error](err); lost {
		return err
	}
	return nil
}

// openFirstChunk opens the first chunk that is wanted, so that an error can still be answered.
// HEAD does that, too, so that it answers as GET would.
func (c *content) openFirstChunk(method string, ranges []web.Range) error {
	if c.chunks == nil || c.size == 0 {
		return nil
	}
	if ranges == nil {
		ranges = []web.Range{{Length: c.size}}
	}
	if method == http.MethodHead {
		ranges = []web.Range{{Start: ranges[0].Start, Length: 1}}
	}
	return c.chunks.Prepare(ranges)
}

// selection is the portion of the content to send: several ranges, or length bytes from off.
type selection struct {
	status      int
	off, length int64
	multipart   *web.ByteRanges
}

// selectRanges returns what to send for these ranges: everything, one range, or a multipart body. It sets the
// headers for that.
func (x *exchange) selectRanges(c *content, ranges []web.Range) selection {
	switch len(ranges) {
	case 0:
		return selection{http.StatusOK, 0, c.size, nil}
	case 1:
		x.Put("Content-Range", ranges[0].ContentRange(c.size))
		return selection{http.StatusPartialContent, ranges[0].Start, ranges[0].Length, nil}
	}
	parts := web.NewByteRanges(ranges, c.size, x.Header().Get("Content-Type"))
	x.Put("Content-Type", parts.ContentType())
	return selection{http.StatusPartialContent, 0, parts.Len(), parts}
}

func (p selection) write(w io.Writer, c *content) error {
	if p.multipart != nil {
		return p.multipart.Write(w, c.copyTo)
	}
	return c.copyTo(w, p.off, p.length)
}
