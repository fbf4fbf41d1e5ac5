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
	"weedd/volume/web/byterange"
	"weedd/volume/web/conditional"
)

// unpackLimit is how much content is decompressed into memory. Larger content is decompressed
// twice, to learn its length and to send it; otherwise a few simultaneous reads could use
// up all memory.
const unpackLimit = 1 << 20

// content is the form of a file that one response sends: its bytes as they are in
// memory or on disk, or those that a gzip stream decompresses to.
type content struct {
	data   []byte
	long   needle.Long // if not nil, data is nil and this is the content
	packed *unpacker   // if not nil, data is nil and the content is what this decompresses to
	size   int64
	coded  bool // data or long is gzip
	plain  bool // it is decompressed before it is sent
	varies bool // another Accept-Encoding would get another form

	chunks *chunked.Reader // if not nil, data is nil and the content is fetched in chunks
	name   string          // of a file in chunks, as its manifest says
	mime   string          // of a file in chunks, and of an image that was edited
	sha256 []byte          // as the manifest says; nil when not known
	edited string          // of an edited image: what its tag has in addition to that of the original
}

// load makes c the stored bytes of n. long reads them if they are not in memory.
func (c *content) load(n *needle.Needle, long needle.Long) error {
	c.data, c.long, c.size = n.Data, long, n.Len()
	if !n.Has(needle.FlagGzip) {
		return nil
	}
	head := n.Data
	if long != nil {
		var b bytes.Buffer
		if err := long.CopyTo(&b, 0, min(shortestGzip, c.size)); err != nil {
			return err
		}
		head = b.Bytes()
	}
	c.coded = isGzip(head)
	return nil
}

// choose decides which form r wants. Compressed content is only sent as it is if the
// client accepts gzip, wants the whole file, and does not name the tag of the plain form.
func (c *content) choose(r *http.Request, sum uint32) {
	if c.varies = c.coded; c.coded {
		ranged := r.Method == http.MethodGet && r.Header["Range"] != nil
		c.plain = ranged || !acceptsGzip(r.Header["Accept-Encoding"]) || conditional.NamesPlainTag(r.Header, sum)
	}
}

// settle decompresses content that must be sent uncompressed. It is called when it is
// certain that the content will be sent.
func (c *content) settle(ctx context.Context) error {
	if c.plain {
		return c.decode(ctx)
	}
	return nil
}

// decode decompresses c if it is compressed.
func (c *content) decode(ctx context.Context) error {
	if !c.coded {
		return nil
	}
	c.coded = false
	return c.unpack(ctx)
}

const shortestGzip = 18 // bytes

// isGzip reports whether data begins like gzip. A writer may have said so and been wrong.
func isGzip(data []byte) bool {
	return len(data) >= shortestGzip && data[0] == 0x1f && data[1] == 0x8b
}

// inflater is the memory of a gzip.Reader, with that of the buffer that it is copied through.
const inflater = 80 << 10

// unpackMemory returns how much memory decode takes.
func (c *content) unpackMemory() int64 {
	switch {
	case !c.coded:
		return 0
	case c.long != nil:
		return inflater + needle.LongPiece
	}
	size, _ := c.promised()
	return inflater + size
}

// promised returns the plain size that the end of the stream states, if so much is
// decompressed into memory. It is right for a single stream below 4 GiB.
func (c *content) promised() (size int64, short bool) {
	if c.long != nil {
		return 0, false
	}
	if size = int64(binary.LittleEndian.Uint32(c.data[len(c.data)-4:])); size > unpackLimit {
		return 0, false
	}
	return size, true
}

// unpack makes c the decompressed form of its data. Data that does not decompress stays as
// it is: its writer said gzip and was wrong. An error is that of ctx, or of reading the data.
func (c *content) unpack(ctx context.Context) error {
	if size, short := c.promised(); short {
		if plain, ok := unpackExactly(c.data, size); ok {
			c.data, c.size = plain, size
			return nil
		}
	}
	u := c.unpacker(ctx)
	size, err := u.length()
	if err == nil {
		c.data, c.long, c.packed, c.size = nil, nil, u, size
	}
	return cmp.Or(u.pulled.err, ctx.Err())
}

func (c *content) unpacker(ctx context.Context) *unpacker {
	return &unpacker{ctx: ctx, packed: c.data, pulled: pulled{long: c.long}}
}

// unpackExactly decompresses data. It reports false if that does not come to exactly size
// bytes.
func unpackExactly(packed []byte, size int64) ([]byte, bool) {
	zr, err := gzip.NewReader(bytes.NewReader(packed))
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

// unpacker sends parts of what a gzip stream decompresses to. Parts in order take one pass
// over the stream; going back to an earlier part starts another pass.
type unpacker struct {
	ctx    context.Context // ends it, as no write fails while bytes are only skipped
	packed []byte          // the stream, if it is in memory
	pulled pulled          // or else
	zr     *gzip.Reader    // nil before the first part
	pos    int64           // of zr, in plain bytes
}

// Read returns the plain bytes from pos on.
func (u *unpacker) Read(b []byte) (int, error) {
	if err := u.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := u.zr.Read(b)
	u.pos += int64(n)
	return n, err
}

func (u *unpacker) restart() (err error) {
	from := io.Reader(&u.pulled)
	if u.pulled.long == nil {
		from = bytes.NewReader(u.packed)
	}
	u.pos, u.pulled.off = 0, 0
	u.pulled.piece.Reset()
	u.zr, err = gzip.NewReader(from)
	return err
}

// pulled reads a long file in order, with one piece of it in memory.
type pulled struct {
	long  needle.Long
	off   int64        // of the next piece
	piece bytes.Buffer // what is left of the present one
	err   error        // of long
}

// Read implements io.Reader.
func (p *pulled) Read(b []byte) (int, error) {
	if n := min(needle.LongPiece, p.long.Len()-p.off); p.piece.Len() == 0 && n > 0 && p.err == nil {
		p.piece.Reset()
		p.err = p.long.CopyTo(&p.piece, p.off, n)
		p.off += n
	}
	if p.err != nil {
		return 0, p.err
	}
	return p.piece.Read(b)
}

// length decompresses everything, only to count it.
func (u *unpacker) length() (int64, error) {
	if err := u.restart(); err != nil {
		return 0, err
	}
	return io.Copy(io.Discard, u)
}

func (u *unpacker) copyTo(w io.Writer, off, n int64) error {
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

// all returns the whole content in memory.
func (c *content) all() ([]byte, error) {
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
	if c.packed != nil {
		return c.packed.copyTo(w, off, n)
	}
	if c.long != nil {
		return c.long.CopyTo(w, off, n)
	}
	_, err := w.Write(c.data[off : off+n])
	return err
}

// beginning returns the bytes that the type is guessed from.
func (c *content) beginning() []byte {
	const most = 512
	if c.data != nil && !c.coded {
		return c.data[:min(most, len(c.data))]
	}
	var b bytes.Buffer // after an error, what there is will do for a guess
	if c.coded {
		_ = c.unpacker(context.Background()).copyTo(&b, 0, most)
	} else {
		_ = c.copyTo(&b, 0, min(most, c.size))
	}
	return b.Bytes()
}

// acceptsGzip reads Accept-Encoding: gzip, or * without gzip, with a q above 0.
func acceptsGzip(fields []string) bool {
	any := false
	for _, field := range fields {
		for item := range strings.SplitSeq(field, ",") {
			coding, params, _ := strings.Cut(item, ";")
			coding = strings.TrimSpace(coding)
			switch {
			case strings.EqualFold(coding, "gzip") || strings.EqualFold(coding, "x-gzip"):
				return quality(params) > 0
			case coding == "*":
				any = quality(params) > 0
			}
		}
	}
	return any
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

// send answers with all of the content, or with ranges of it. An error means that a chunk
// cannot be read, before or after the response has begun.
func (a *API) send(x *exchange, c *content, ranges []byterange.Range) error {
	if c.packed != nil || c.chunks != nil {
		ranges = byterange.SortAndMerge(ranges)
	}
	if err := c.openFirst(x.r.Method, ranges); err != nil {
		return err
	}
	p := x.plan(c, ranges)
	var digits [20]byte
	x.Put("Content-Length", x.Text(strconv.AppendInt(digits[:0], p.length, 10)))
	x.digests(c, func(w io.Writer) error { return p.write(w, c) }, p.length == c.size && p.parts == nil)
	x.WriteHeader(p.status)
	if x.r.Method == http.MethodHead {
		return nil
	}
	// A write that fails means that the client went away: nobody is left to
	// tell, and http.Server closes a connection whose answer came out short.
	err := p.write(x, c)
	if _, lost := errors.AsType[*chunked.Error](err); lost {
		return err
	}
	return nil
}

// openFirst opens the first chunk that is wanted, so that an error can still be answered.
// HEAD does that, too, so that it answers as GET would.
func (c *content) openFirst(method string, ranges []byterange.Range) error {
	if c.chunks == nil || c.size == 0 {
		return nil
	}
	if ranges == nil {
		ranges = []byterange.Range{{Length: c.size}}
	}
	if method == http.MethodHead {
		ranges = []byterange.Range{{Start: ranges[0].Start, Length: 1}}
	}
	return c.chunks.Prepare(ranges)
}

// part is the portion of the content to send: several ranges, or length bytes from off.
type part struct {
	status      int
	off, length int64
	parts       *byterange.Multipart
}

// plan chooses the part, and sets the headers that say so.
func (x *exchange) plan(c *content, ranges []byterange.Range) part {
	switch len(ranges) {
	case 0:
		return part{http.StatusOK, 0, c.size, nil}
	case 1:
		x.Put("Content-Range", ranges[0].ContentRange(c.size))
		return part{http.StatusPartialContent, ranges[0].Start, ranges[0].Length, nil}
	}
	parts := byterange.NewMultipart(ranges, c.size, x.Header().Get("Content-Type"))
	x.Put("Content-Type", parts.ContentType())
	return part{http.StatusPartialContent, 0, parts.Len(), parts}
}

func (p part) write(w io.Writer, c *content) error {
	if p.parts != nil {
		return p.parts.Write(w, c.copyTo)
	}
	return c.copyTo(w, p.off, p.length)
}
