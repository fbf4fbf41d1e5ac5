package upload

import (
	"cmp"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"strings"

	"weedd/volume"
	"weedd/volume/base/membudget"
	"weedd/volume/needle"
	"weedd/volume/web"
)

// formOverhead is how much longer than its file a form may be: boundaries, part
// headers, and small fields before the file.
const formOverhead = 1 << 20

// bodyFile is the file in a request body, with its metadata. Its content is read
// from a Reader, in one piece or in several.
type bodyFile struct {
	from         io.Reader // nil: all of it is in data
	expectedSize int64     // bytes that the content is likely to have at most; -1 when not known
	data         []byte
	name         string
	mime         string
	isGzip       bool   // the client says that it is compressed
	coding       string // other codings, which readers have to undo; see parseContentEncoding
	inForm       bool   // else the whole body is the file
	form         *form  // nil if nothing is left to be read of one

	md5         string           // as sent
	plainChecks web.DigestChecks // of the content, decompressed if the client compressed it
	sentChecks  web.DigestChecks // of the content as it was sent
}

// isPostWithoutBody reports whether r is a POST that says nothing of a body, not even that it is empty.
// Its sender has forgotten the file, and does not want to replace one with nothing.
func isPostWithoutBody(r *http.Request) bool {
	return r.ContentLength == 0 && r.Method == http.MethodPost && r.Header[headerType] == nil && r.Header[headerLength] == nil
}

// CheckLength refuses a body whose Content-Length alone says that its file is
// over limit, so that it need not be read. The error is volume.ErrTooLarge.
func CheckLength(r *http.Request, limit int64) error {
	maxBody := limit
	if web.IsForm(r) {
		maxBody += formOverhead
	}
	if r.ContentLength > maxBody {
		return tooLarge(limit)
	}
	return nil
}

func tooLarge(limit int64) error {
	return fmt.Errorf("%w: file over the limited %d bytes", volume.ErrTooLarge, limit)
}

// openFile finds the file in the body of r and reads no more than needed for that.
func openFile(r *http.Request, query url.Values, o Options) (f bodyFile, err error) {
	if isPostWithoutBody(r) {
		return f, badRequest("the request has no body; send the file as the body, or in a form")
	}
	checks, err := web.NewDigestChecks(r.Header)
	if err != nil {
		return f, err
	}
	if web.IsForm(r) {
		if f, err = openForm(r, query, o, checks); err != nil {
			return f, bodyError(err)
		}
	} else {
		f = openRaw(r, o)
		f.sentChecks = checks
	}
	f.name = needle.FitName(f.name)
	f.md5 = cmp.Or(firstValue(r.Header[headerMD5]), f.md5)
	if err := f.plainChecks.AddMD5(f.md5); err != nil {
		return f, err
	}
	f.from = f.sentChecks.Tee(f.from)
	return f, nil
}

// openRaw takes the whole body as the file.
func openRaw(r *http.Request, o Options) (f bodyFile) {
	f.mime = firstValue(r.Header[headerType])
	f.isGzip, f.coding = parseContentEncoding(firstValue(r.Header[headerEncoding]))
	f.name = cmp.Or(dispositionName(firstValue(r.Header["Content-Disposition"])), o.Name)
	if f.mime != web.OctetStream { // that is kept whatever the name, as SeaweedFS does
		f.mime = web.MediaTypeOf(f.mime, f.name, o.TypeName)
	}
	f.from, f.expectedSize = r.Body, r.ContentLength
	return f
}

// compressionType returns the type that decides whether compression is worth it. In forms, much text
// is sent as web.OctetStream, so there that counts as not known.
func (f *bodyFile) compressionType() string {
	if f.coding != "" {
		return web.OctetStream
	}
	if f.inForm && f.mime == web.OctetStream {
		return ""
	}
	return f.mime
}

// finish reads the rest of a form, and verifies the digests of the content as it was sent. The caller verifies
// those of the plain content.
func (f *bodyFile) finish() error {
	if f.form != nil {
		if err := f.form.finish(); err != nil {
			return bodyError(err)
		}
	}
	return f.sentChecks.Verify()
}

// dispositionName finds the name in a Content-Disposition, which some clients
// send without its first word.
func dispositionName(v string) string {
	if v == "" {
		return ""
	}
	_, params, err := mime.ParseMediaType(v)
	if err != nil {
		if _, params, err = mime.ParseMediaType("attachment; " + v); err != nil {
			return ""
		}
	}
	return baseName(cmp.Or(params["filename"], params["name"]))
}

// baseName cuts a path, of Windows too, to its last element.
func baseName(name string) string {
	name = name[strings.LastIndexAny(name, `/\`)+1:]
	if name == "." || name == ".." {
		return ""
	}
	return name
}

// readUpTo reads all of r into one buffer, which grows as bytes arrive and as charge allows. frame is that buffer,
// or nil if it is small. expect is how many bytes there are likely to be at most, or -1 if that is not known. More
// than limit bytes are volume.ErrTooLarge.
func readUpTo(r io.Reader, expect, limit int64, charge *membudget.UploadCharge) (buf []byte, frame *needle.Frame, err error) {
	finalSize := limit + 1 // one more, so that the end is seen without growing
	if expect >= 0 {
		finalSize = min(finalSize, expect+1)
	}
	size := max(512, min(finalSize, membudget.FirstPiece))
	if expect < 0 {
		size = 4 << 10
	}
	buf = make([]byte, 0, size)
	for {
		if have := int64(len(buf)); have == int64(cap(buf)) {
			if expect < 0 || have >= finalSize { // the length is not known
				finalSize = min(2*have, limit+1)
			}
			next, err := charge.Grow(nextBufferSize(have, finalSize), finalSize, have)
			if err != nil {
				return nil, nil, err
			}
			frame, buf = charge.Frame(buf, next)
		}
		n, err := r.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		if int64(len(buf)) > limit {
			return nil, nil, tooLarge(limit)
		}
		if frame != nil && expect >= 0 && int64(cap(buf)) >= finalSize { // the data will stay in this frame
			frame.Checksum(buf)
		}
		if err == io.EOF {
			return buf, frame, nil
		}
		if err != nil {
			return nil, nil, err
		}
	}
}

// nextBufferSize returns the size of the buffer that follows a full one of have bytes, on the way to finalSize. It
// is at most about four times have, so that a client holds little more memory than it has sent. The sizes are
// counted down from finalSize, so that only about a third of the bytes are copied.
func nextBufferSize(have, finalSize int64) int64 {
	size := finalSize
	for size/4 > have {
		size /= 4
	}
	return size
}

// bodyError turns a failure to read a body into a mistake of the client: it hung up,
// stalled, or sent a broken form.
func bodyError(err error) error {
	if err == nil || volume.IsAny(err, volume.ErrTooLarge, volume.ErrBusy, volume.ErrBadRequest, volume.ErrDigest) {
		return err
	}
	return badRequest("%v", err)
}

// cappedReader is a reader that refuses to go beyond left bytes.
type cappedReader struct {
	r           io.Reader
	left, limit int64
}

func (c *cappedReader) Read(b []byte) (int, error) {
	if c.left <= 0 {
		return 0, tooLarge(c.limit)
	}
	n, err := c.r.Read(b[:min(int64(len(b)), c.left)])
	c.left -= int64(n)
	return n, err
}

// firstValue is http.Header.Get for a header whose name is spelled canonically.
func firstValue(fields []string) string {
	if len(fields) == 0 {
		return ""
	}
	return fields[0]
}

func badRequest(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{volume.ErrBadRequest}, args...)...)
}
