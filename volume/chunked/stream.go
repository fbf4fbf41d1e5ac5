package chunked

import (
	"fmt"
	"io"

	"weedd/volume"
)

// stream is a piece on its way from another node. It can only be read in order.
type stream struct {
	body   io.ReadCloser
	off, n int64 // the range of the chunk that is left to read
}

// NewStream returns the piece that is the body of another node's response: n bytes of a chunk
// from off on. Closing the piece closes body.
func NewStream(body io.ReadCloser, off, n int64) Piece {
	return &stream{body: body, off: off, n: n}
}

func (s *stream) Has(off, n int64) bool { return off >= s.off && off+n <= s.off+s.n }

func (s *stream) CopyTo(w io.Writer, off, n int64) error {
	_, err := io.CopyN(io.Discard, s, off-s.off)
	if err == nil {
		_, err = io.CopyN(w, s, n)
	}
	if err != nil {
		return fmt.Errorf("%w: the transfer from another node was interrupted: %v", volume.ErrUnavailable, err)
	}
	return nil
}

func (s *stream) Read(b []byte) (int, error) {
	n, err := s.body.Read(b)
	s.off, s.n = s.off+int64(n), s.n-int64(n)
	return n, err
}

func (s *stream) Close() { s.body.Close() }
