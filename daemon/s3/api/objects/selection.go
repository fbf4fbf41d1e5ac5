package objects

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"unicode"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume/web"
)

// selector is the bytes that a read asks for: a part, a range, or all.
type selector struct {
	header     http.Header
	partNumber int // 0 for none
}

// selection is the bytes of an object that a response has.
type selection struct {
	web.Range
	partial  bool
	checksum metadata.Checksum // of exactly these bytes, if one is known
}

func (s selection) status() int {
	if s.partial {
		return http.StatusPartialContent
	}
	return http.StatusOK
}

// parseRange returns the range that the header asks for in an object of this size, or nil for the
// whole object. As at Amazon, a header is ignored if it cannot be read, or has several ranges or a
// space. The tail of an empty object is the whole object.
func (s selector) parseRange(size int64) (_ *web.Range, satisfiable bool) {
	text := strings.Join(s.header["Range"], ",")
	if strings.Contains(text, ",") || strings.ContainsFunc(text, unicode.IsSpace) {
		return nil, true
	}
	if size == 0 && s.asksForTail() {
		_, satisfiable = s.parseRange(1) // a tail of no bytes still fails
		return nil, satisfiable
	}
	ranges, err := web.ParseRanges(text, size)
	if len(ranges) == 0 {
		return nil, !errors.Is(err, web.ErrUnsatisfiable)
	}
	return &ranges[0], true
}

// asksForPart reports whether the request has the parameter partNumber.
func (s selector) asksForPart() bool { return s.partNumber != 0 }

// asksForTail reports whether the range counts from the end, as in "bytes=-10".
func (s selector) asksForTail() bool {
	return strings.HasPrefix(s.header.Get("Range"), "bytes=-")
}

// span returns which parts to ask the metadata for, before the object's size is known; nil means all.
// Without it, each range of a large download would fetch the rows of thousands of parts. A request
// without bytes, which is a HEAD, needs at most the one part that it names.
func (s selector) span(withBytes bool) *metadata.Span {
	if s.asksForPart() || !withBytes {
		return &metadata.Span{Place: s.partNumber}
	}
	want, _ := s.parseRange(metadata.MaxObjectSize) // as if the object had the largest size
	switch {
	case want == nil || s.header["If-Range"] != nil: // If-Range may turn the range into the whole object
		return nil
	case s.asksForTail():
		return &metadata.Span{Start: -want.Length, Length: want.Length}
	}
	return &metadata.Span{Start: want.Start, Length: want.Length}
}

// selectFrom returns which bytes of the object the response has: the part, the range, or all. The
// answer must be to a query with s.span.
func (s selector) selectFrom(answer metadata.Answer) (selection, error) {
	if s.asksForPart() {
		return selectPart(answer, s.partNumber)
	}
	object := answer.Object
	whole := selection{Length: object.Size, checksum: object.Checksum.For(object.PartCount)}
	switch want, satisfiable := s.parseRange(object.Size); {
	case want == nil && satisfiable, !validatorsOf(object).AllowsRange(s.header):
		return whole, nil
	case !satisfiable:
		return selection{}, s3error.New(s3error.InvalidRange, "The range has none of the object's %d bytes.", object.Size).
			With("RangeRequested", s.header.Get("Range")).With("ActualObjectSize", strconv.FormatInt(object.Size, 10))
	case *want == whole.Range: // it is answered as a range, but keeps the object's checksum
		whole.partial = true
		return whole, nil
	default:
		return selection{Range: *want, partial: true}, nil
	}
}

// selectPart returns the bytes of the part that the metadata has returned for a part number. Parts are counted
// by their place, so that a client can fetch 1 to x-amz-mp-parts-count even if the upload has skipped numbers.
func selectPart(answer metadata.Answer, number int) (selection, error) {
	object := answer.Object
	if count := max(object.PartCount, 1); number > count {
		return selection{}, s3error.New(s3error.InvalidPartNumber, "The object has no part %d. Its last part is %d.", number, count).
			With("PartNumberRequested", strconv.Itoa(number)).With("ActualPartCount", strconv.Itoa(count))
	}
	part := object.Parts[0]
	return selection{Start: answer.Skipped, Length: part.Size, partial: object.Size > 0, checksum: part.Checksum.For(object.PartCount)}, nil
}
