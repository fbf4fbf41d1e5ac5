package upload

import (
	"io"
	"mime/multipart"
)

// maxPartHead is the most bytes of the header of a part, as of a request. Package multipart
// would keep 10 MiB in memory, for which nobody is charged.
const maxPartHead = 64 << 10

// partReader is a multipart.Reader that limits the headers of parts.
type partReader struct {
	parts *multipart.Reader
	last  *multipart.Part
	body  io.Reader
	left  int // bytes that the header may still take; -1 while none is read
}

func newPartReader(body io.Reader, boundary string) *partReader {
	p := &partReader{body: body, left: -1}
	p.parts = multipart.NewReader(p, boundary)
	return p
}

// NextPart is that of multipart.Reader.
func (p *partReader) NextPart() (_ *multipart.Part, err error) {
	if p.last != nil {
		_ = p.last.Close() // it skips the rest of the part; the next read meets an error again
	}
	p.left = maxPartHead
	p.last, err = p.parts.NextPart()
	p.left = -1
	return p.last, err
}

// Read implements io.Reader, for parts.
func (p *partReader) Read(b []byte) (int, error) {
	if p.left < 0 {
		return p.body.Read(b)
	}
	if p.left == 0 {
		return 0, badRequest("the header of a part of the form exceeds %d bytes", maxPartHead)
	}
	n, err := p.body.Read(b[:min(len(b), p.left)])
	p.left -= n
	return n, err
}
