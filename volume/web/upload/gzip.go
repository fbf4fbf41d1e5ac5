package upload

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strings"
	"sync"

	"weedd/volume"
	"weedd/volume/base/membudget"
	"weedd/volume/needle"
)

// parseContentEncoding reads Content-Encoding. This server decompresses gzip for clients that do not
// accept it. Any other coding is kept with the file, and readers have to undo it. A value
// that is not a coding, such as a character set, is ignored.
func parseContentEncoding(field string) (gzip bool, other string) {
	var list []string
	for c := range strings.SplitSeq(strings.ToLower(field), ",") {
		c = strings.TrimSpace(c)
		switch c {
		case "", "identity":
		case "gzip", "x-gzip":
			list = append(list, "gzip")
		case "br", "zstd", "deflate", "compress":
			list = append(list, c)
		default:
			return false, ""
		}
	}
	if len(list) == 1 && list[0] == "gzip" {
		return true, ""
	}
	return false, strings.Join(list, ", ")
}

// IsCoding reports whether a file may be kept with value as its Content-Encoding.
func IsCoding(value string) bool {
	_, other := parseContentEncoding(value)
	return other != "" && other == value
}

// gzipWriters keeps gzip writers, of some 800 KB each, between uploads.
var gzipWriters = sync.Pool{New: func() any {
	zw, err := gzip.NewWriterLevel(nil, gzip.BestSpeed)
	if err != nil {
		panic(err) // the level is a constant that gzip knows
	}
	return zw
}}

// compressionSlots limits compression to one writer for each processor: more would only take
// memory.
var compressionSlots = make(chan struct{}, runtime.GOMAXPROCS(0))

// compress gzips the data of n if its type is worth it, or if it looks like text and has no
// type. It leaves n as it is unless the result is shorter than nine tenths of the data. The result
// overwrites the data, so that the upload holds no more than it was charged for.
func compress(n *needle.Needle, mime string, charge *membudget.UploadCharge) {
	maxSize := len(n.Data) * 9 / 10
	if maxSize < 24 { // no gzip stream of anything is shorter
		return
	}
	if mime == "" {
		mime = http.DetectContentType(n.Data)
	}
	if !isCompressible(mime) {
		return
	}
	done, err := charge.Borrow(int64(maxSize))
	if err != nil {
		return // the upload has ended
	}
	defer done()
	compressionSlots <- struct{}{}
	defer func() { <-compressionSlots }()
	out := &boundedBuffer{left: maxSize}
	defer out.release()
	zw := gzipWriters.Get().(*gzip.Writer)
	defer gzipWriters.Put(zw)
	zw.Reset(out)
	if _, err := zw.Write(n.Data); err != nil {
		return
	}
	if err := zw.Close(); err != nil {
		return
	}
	n.Data = n.Data[:0]
	for _, piece := range out.pieces {
		n.Data = append(n.Data, piece.Data...)
	}
	n.Flags |= needle.FlagGzip
}

// isCompressible reports whether content of a type is worth compressing: text in one
// form or another, and plain sound. Pictures, JSON and archives are not compressed,
// as in SeaweedFS.
func isCompressible(mime string) bool {
	mime, _, _ = strings.Cut(mime, ";")
	mime = strings.TrimSpace(mime)
	if strings.HasPrefix(mime, "text/") {
		return true
	}
	if sub, ok := strings.CutPrefix(mime, "application/"); ok {
		return strings.HasSuffix(sub, "xml") || strings.HasSuffix(sub, "script")
	}
	switch mime {
	case "audio/wav", "audio/wave", "audio/x-wav", "audio/x-pn-wav":
		return true
	}
	return false
}

var errFull = errors.New("buffer is full")

// boundedBuffer is a writer that fails at a limit, so that compressing what does not shrink ends
// early. It takes memory piece by piece, because most results stay far below the limit.
type boundedBuffer struct {
	left   int
	pieces []*needle.Needle // only for their buffers, which are pooled
	last   *needle.Needle
}

func (b *boundedBuffer) Write(p []byte) (int, error) {
	if len(p) >= b.left {
		return 0, errFull
	}
	for rest := p; len(rest) > 0; {
		if b.last == nil || len(b.last.Data) == cap(b.last.Data) {
			n, buf := needle.Get(min(b.left, needle.LongPiece))
			n.Data = buf[:0]
			b.last, b.pieces = n, append(b.pieces, n)
		}
		n := min(len(rest), cap(b.last.Data)-len(b.last.Data))
		b.last.Data = append(b.last.Data, rest[:n]...)
		rest, b.left = rest[n:], b.left-n
	}
	return len(p), nil
}

func (b *boundedBuffer) release() {
	for _, n := range b.pieces {
		n.Release()
	}
}

// maxExpansion is how many times its length a content may decompress to, beyond the first
// MiB. Without a limit a few MiB could fill a disk.
const maxExpansion = 100

// gunzipReader decompresses a gzip stream. If the output exceeds maxExpansion, the error is
// volume.ErrTooLarge.
type gunzipReader struct {
	zr         *gzip.Reader
	compressed countingReader
	plain      int64
}

func newGunzipReader(from io.Reader) (io.Reader, error) {
	u := &gunzipReader{compressed: countingReader{from: from}}
	var err error
	u.zr, err = gzip.NewReader(&u.compressed)
	return u, err
}

func (u *gunzipReader) Read(b []byte) (int, error) {
	n, err := u.zr.Read(b)
	u.plain += int64(n)
	if u.plain > 1<<20+maxExpansion*u.compressed.n {
		return n, fmt.Errorf("%w: the content decompresses to more than %d times its length; send it uncompressed", volume.ErrTooLarge, maxExpansion)
	}
	return n, err
}

type countingReader struct {
	from io.Reader
	n    int64
}

func (c *countingReader) Read(b []byte) (int, error) {
	n, err := c.from.Read(b)
	c.n += int64(n)
	return n, err
}
