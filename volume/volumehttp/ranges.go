package volumehttp

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// maxRanges is how many ranges one request may ask for; more are excessive.
const maxRanges = 128

var (
	errBadRange      = errors.New("bad range")
	errUnsatisfiable = errors.New("range not satisfiable")
)

// byteRange is a part of a content.
type byteRange struct{ start, length int64 }

func (r byteRange) contentRange(size int64) string {
	b := append(make([]byte, 0, 64), "bytes "...)
	b = strconv.AppendInt(b, r.start, 10)
	b = append(b, '-')
	b = strconv.AppendInt(b, r.start+r.length-1, 10)
	b = append(b, '/')
	return string(strconv.AppendInt(b, size, 10))
}

// wantedRanges returns the ranges that r asks for, of a content of size bytes; none means
// all of it. Ranges only count for GET. They are ignored for an empty file, as proxies
// that keep files in slices send them for every file.
func wantedRanges(r *http.Request, v validators, size int64) ([]byteRange, error) {
	fields := r.Header["Range"]
	if fields == nil || size == 0 || r.Method != http.MethodGet || !v.sameSince(r.Header) {
		return nil, nil
	}
	return parseRange(strings.Join(fields, ","), size)
}

// parseRange reads a Range header. No ranges and no error mean that the whole content is
// sent: the unit is not bytes, no range is given, or there are too many, or they add up to
// more than the whole. errBadRange is for a header that cannot be read, and
// errUnsatisfiable for ranges without a byte of the content.
func parseRange(s string, size int64) ([]byteRange, error) {
	list, ok := strings.CutPrefix(s, "bytes=")
	if !ok {
		return nil, nil
	}
	var ranges []byteRange
	given, sum := 0, int64(0)
	for item := range strings.SplitSeq(list, ",") {
		if item = strings.TrimSpace(item); item == "" {
			continue
		}
		given++
		r, ok, err := parseOneRange(item, size)
		if err != nil {
			return nil, err
		}
		if ok {
			ranges = append(ranges, r)
			sum += r.length
		}
		if given > maxRanges || sum > size {
			return nil, nil
		}
	}
	if given > 0 && len(ranges) == 0 {
		return nil, errUnsatisfiable
	}
	return ranges, nil
}

// parseOneRange reads first-last, first- or -suffix, clipped to size; not ok when
// the content has no byte of it.
func parseOneRange(item string, size int64) (r byteRange, ok bool, err error) {
	first, last, dash := strings.Cut(item, "-")
	if !dash {
		return r, false, errBadRange
	}
	if first == "" {
		n, err := parseOffset(last)
		if err != nil {
			return r, false, err
		}
		n = min(n, size)
		return byteRange{size - n, n}, n > 0, nil
	}
	start, err := parseOffset(first)
	if err != nil {
		return r, false, err
	}
	end := size - 1
	if last != "" {
		if end, err = parseOffset(last); err != nil {
			return r, false, err
		}
		if end < start {
			return r, false, errBadRange
		}
		end = min(end, size-1)
	}
	return byteRange{start, end - start + 1}, start < size, nil
}

// parseOffset reads a number of digits only. One beyond 63 bits is beyond the
// end of any content, too.
func parseOffset(s string) (int64, error) {
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return 0, errBadRange
		}
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil && !errors.Is(err, strconv.ErrRange) {
		return 0, errBadRange
	}
	return n, nil // ErrRange gives the largest number
}

// inOrder sorts ranges by where they begin, and joins those that overlap. Content that is
// decompressed or fetched while it is sent then takes one pass at most.
func inOrder(ranges []byteRange) []byteRange {
	slices.SortFunc(ranges, func(a, b byteRange) int { return cmp.Compare(a.start, b.start) })
	var out []byteRange
	for _, r := range ranges {
		if last := len(out) - 1; last >= 0 && r.start < out[last].start+out[last].length {
			out[last].length = max(out[last].length, r.start+r.length-out[last].start)
			continue
		}
		out = append(out, r)
	}
	return out
}

// byteranges is a multipart/byteranges body.
type byteranges struct {
	boundary string
	ranges   []byteRange
	size     int64 // of the content
	typ      string
}

func newByteranges(ranges []byteRange, size int64, typ string) *byteranges {
	return &byteranges{boundary: rand.Text(), ranges: ranges, size: size, typ: typ}
}

// head returns what comes before range i, or after the last one. Heads are not kept, because
// each repeats the type, which the query can make long.
func (b *byteranges) head(i int) string {
	open := "--" + b.boundary
	if i > 0 {
		open = "\r\n" + open
	}
	if i == len(b.ranges) {
		return open + "--\r\n"
	}
	return open + "\r\nContent-Range: " + b.ranges[i].contentRange(b.size) + "\r\nContent-Type: " + b.typ + "\r\n\r\n"
}

func (b *byteranges) length() int64 {
	n := int64(len(b.head(len(b.ranges))))
	for i, r := range b.ranges {
		n += int64(len(b.head(i))) + r.length
	}
	return n
}

func (b *byteranges) write(w io.Writer, c *content) error {
	for i, r := range b.ranges {
		if _, err := io.WriteString(w, b.head(i)); err != nil {
			return err
		}
		if err := c.copyTo(w, r.start, r.length); err != nil {
			return err
		}
	}
	_, err := io.WriteString(w, b.head(len(b.ranges)))
	return err
}
