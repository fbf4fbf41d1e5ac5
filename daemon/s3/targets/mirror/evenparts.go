package mirror

import (
	"context"
	"crypto/md5"
	"errors"
	"io"
	"slices"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/feed"
	"weedd/daemon/s3/targets/s3client"
)

// evenPartSize is the size of the parts of an object that is cut anew, unless that would make too many.
const evenPartSize = 8 << 20

var errDamaged = feed.Reject(errors.New("its bytes here are not those that were written"))

// isUneven reports whether Cloudflare R2 refuses these parts. It wants one size, and only the last may be smaller.
func isUneven(parts []metadata.Part) bool {
	size, last := parts[0].Size, len(parts)-1
	return parts[last].Size > size || slices.ContainsFunc(parts[:last], func(p metadata.Part) bool { return p.Size != size })
}

// hasSmallParts reports whether S3 refuses the parts of an object as too small. Only an import brings such parts.
func hasSmallParts(o *metadata.Object) bool {
	isSmall := func(p metadata.Part) bool { return p.Size < metadata.MinPartSize }
	return o.Size > 0 && slices.ContainsFunc(o.Parts[:len(o.Parts)-1], isSmall)
}

// span is a range of the source's part at an index.
type span struct {
	index          int
	offset, length int64
}

// cutEvenly returns the spans of each new part.
func cutEvenly(o *metadata.Object) (parts [][]span) {
	size, room := max(evenPartSize, o.Size/metadata.MaxParts+1), int64(0)
	for i, old := range o.Parts {
		for offset := int64(0); offset < old.Size; {
			if room == 0 {
				parts, room = append(parts, nil), size
			}
			length := min(room, old.Size-offset)
			parts[len(parts)-1] = append(parts[len(parts)-1], span{i, offset, length})
			offset, room = offset+length, room-length
		}
	}
	return parts
}

// evenRequests returns PUTs of one size. It reads the whole object to learn their MD5s, and checks those of the old
// parts meanwhile. So the server still takes only the bytes that were written.
func (s Source) evenRequests(ctx context.Context, source metadata.Answer) (requests []s3client.Request, _ error) {
	o, oldSum := source.Object, md5.New()
	for _, spans := range cutEvenly(o) {
		sum, size := md5.New(), int64(0)
		for _, p := range spans {
			if err := s.writePart(ctx, io.MultiWriter(sum, oldSum), source, p.index, p.offset, p.length); err != nil {
				return nil, err
			}
			if old := o.Parts[p.index]; p.offset+p.length == old.Size {
				if [16]byte(oldSum.Sum(nil)) != old.MD5 {
					return nil, errDamaged
				}
				oldSum.Reset()
			}
			size += p.length
		}
		write := func(w io.Writer) error { return s.writeSpans(ctx, w, source, spans) }
		requests = append(requests, putOf(o.Key, size, [16]byte(sum.Sum(nil)), write))
	}
	return requests, nil
}

func (s Source) writeSpans(ctx context.Context, w io.Writer, source metadata.Answer, spans []span) error {
	for _, p := range spans {
		if err := s.writePart(ctx, w, source, p.index, p.offset, p.length); err != nil {
			return err
		}
	}
	return nil
}
