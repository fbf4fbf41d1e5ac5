package chunked_test

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"weedd/volume"
	"weedd/volume/chunked"
	"weedd/volume/web"
)

// source streams chunks whose content is their file id.
type source struct {
	breakAfter int64    // bytes after which each transfer ends; 0 is never
	opened     []string // as "ID off+n"
	open       int      // pieces that are not closed
}

func (s *source) Open(c chunked.Chunk, off, n int64) (chunked.Piece, error) {
	s.opened = append(s.opened, fmt.Sprintf("%s %d+%d", c.FileID, off, n))
	if c.FileID == "lost" {
		return nil, volume.ErrCorrupt
	}
	body := io.Reader(strings.NewReader(c.FileID[off : off+n]))
	if s.breakAfter > 0 {
		body = io.LimitReader(body, s.breakAfter)
	}
	s.open++
	return chunked.NewStream(closing{body, func() { s.open-- }}, off, n), nil
}

func TestReader(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, chunks, ranges string
		breakAfter           int64
		want, opened         string
		err                  error
	}{
		{"the whole file", "abcd efgh", "0-", 0, "abcdefgh", "abcd 0+4, efgh 0+4", nil},
		{"each chunk is opened once", "abcd efgh ijkl", "0-0,2-4,6-6", 0, "acdeg", "abcd 0+4, efgh 0+3", nil},
		{"an interrupted transfer is resumed", "abcde", "0-", 2, "abcde", "abcde 0+5, abcde 2+3, abcde 4+1", nil},
		{"but not without end", "abcde", "0-", 1, "abc", "abcde 0+5, abcde 1+4, abcde 2+3", volume.ErrUnavailable},
		{"a lost chunk", "abcd lost", "2-", 0, "cd", "abcd 2+2, lost 0+4", volume.ErrCorrupt},
	} {
		var chunks []chunked.Chunk
		for id := range strings.FieldsSeq(c.chunks) {
			chunks = append(chunks, chunked.Chunk{FileID: id, Size: int64(len(id))})
		}
		s := &source{breakAfter: c.breakAfter}
		r := chunked.NewReader(s, chunks)
		ranges, err := web.ParseRanges("bytes="+c.ranges, r.Len())
		if err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		err = r.Prepare(ranges)
		for i := 0; err == nil && i < len(ranges); i++ {
			err = r.CopyTo(&got, ranges[i].Start, ranges[i].Length)
		}
		r.Close()
		if _, ofChunk := errors.AsType[*chunked.Error](err); !errors.Is(err, c.err) || ofChunk != (c.err != nil) {
			t.Errorf("%s: %v, want %v", c.name, err, c.err)
		}
		if opened := strings.Join(s.opened, ", "); got.String() != c.want || opened != c.opened || s.open != 0 {
			t.Errorf("%s: read %q from %s; %d pieces are still open", c.name, got.String(), opened, s.open)
		}
	}
}

// closing is a body that calls a function when it is closed.
type closing struct {
	io.Reader
	closed func()
}

func (c closing) Close() error {
	c.closed()
	return nil
}
