package s3import

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"errors"
	"net/http"
	"strconv"

	"golang.org/x/sync/errgroup"

	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/metadata"
)

const (
	parallelParts = 8 // of one version
	// chosenPartSize is about the largest part of a version whose own parts are not known.
	chosenPartSize = 1 << 30
)

// part is a part of a version. Its number is its place, from 1.
type part struct {
	span
	checksum metadata.Checksum // that the source states
	read     sums              // of what the master has stored
}

// copyParts copies the version as an upload in parts, or goes on with an upload that was interrupted. ofETag is the MD5
// in the version's ETag, or nil, and partCount is the number of parts that the ETag states.
func (t *transfer) copyParts(ctx context.Context, ofETag *[md5.Size]byte, partCount int) error {
	answer, err := t.Source.head(ctx, http.MethodHead, &t.Object)
	if err != nil {
		return err
	}
	if err := t.takeHeader(ctx, answer.Header); err != nil {
		return err
	}
	t.Checksum = checksumOf(answer.Header)
	parts, isRecut, err := t.planParts(ctx, partCount)
	if err != nil {
		return err
	}
	if isRecut && t.Checksum.Composite { // a checksum of the parts' checksums fits only the source's parts
		t.Checksum = metadata.Checksum{}
	}
	t.PartCount = len(parts)
	u, err := fetch(ctx, func() (*admincall.ImportedUpload, error) { return t.Bucket.Upload(ctx, t.target()) })
	if err != nil {
		return err
	}
	err = t.fillAndComplete(ctx, u, parts, ofETag)
	switch {
	case kindOf(err) == Changed: // the source has another object now, so no later pass would go on with this upload
		_ = u.Abort(ctx) // if this fails, the end of the import drops the upload
	case err != nil:
	case isRecut:
		t.note(OtherParts, &t.Object, "")
	case ofETag != nil && !giveETag(parts, ofETag) && !hasOpaqueETag(answer.Header):
		t.note(OtherETag, &t.Object, "")
	}
	return err
}

// planParts returns the parts that the version has at the source. If these are not known, it cuts the version anew.
func (t *transfer) planParts(ctx context.Context, count int) (parts []part, isRecut bool, err error) {
	parts, err = t.partsAtSource(ctx, count)
	if err != nil || parts != nil {
		return parts, false, err
	}
	return chooseParts(t.Size, count), true, nil
}

// fillAndComplete stores the parts, verifies them, and completes the upload. If the parts' MD5s give ofETag, the MD5 in
// the version's ETag, their bytes are right. Otherwise it reads each part a second time, and compares.
func (t *transfer) fillAndComplete(
	ctx context.Context, u *admincall.ImportedUpload, parts []part, ofETag *[md5.Size]byte,
) error {
	bring := func(ctx context.Context, number int, p *part) error { return t.bringPart(ctx, u, number, p) }
	if err := forEachPart(ctx, parts, bring); err != nil {
		return err
	}
	if !giveETag(parts, ofETag) {
		verify := func(ctx context.Context, number int, p *part) error { return t.verifyPart(ctx, u, number, p) }
		if err := forEachPart(ctx, parts, verify); err != nil {
			return err
		}
	}
	if err := t.verifyChecksumOfParts(ctx, parts); err != nil {
		return err
	}
	u.SetChecksum(t.Checksum)
	return Repeat(ctx, func() error { return u.Complete(ctx) })
}

// bringPart stores a part, unless the upload has it from an earlier pass. Either way it sets p.read to the part's sums.
func (t *transfer) bringPart(ctx context.Context, u *admincall.ImportedUpload, number int, p *part) error {
	if stored, ok := u.Stored[number]; ok && stored.Size == p.size {
		p.read.md5 = stored.MD5
		if stored.Checksum.Algorithm == t.Checksum.Algorithm {
			p.read.checksum = stored.Checksum.Sum
		}
		t.count(Counts{CopiedBytes: p.size})
		return nil
	}
	var anyMD5 [md5.Size]byte
	err := t.writePart(ctx, u, number, p, anyMD5)
	if errors.Is(err, errChecksum) { // the read or the source's checksum is wrong, and further reads decide which
		t.count(Counts{CopiedBytes: p.size}) // verifyPart expects a part that is counted already
		return t.verifyPart(ctx, u, number, p)
	}
	return err
}

// giveETag reports whether the MD5 of the parts' MD5s is ofETag, the one in the version's ETag, which may be nil.
func giveETag(parts []part, ofETag *[md5.Size]byte) bool {
	return ofETag != nil && digestOfParts(parts) == *ofETag
}

// partsAtSource returns the parts that the version has at the source, or nil if the source does not tell them, or if
// they do not add up to the version, as when their numbers have gaps.
func (t *transfer) partsAtSource(ctx context.Context, count int) (parts []part, _ error) {
	var start int64
	method := http.MethodHead
	for len(parts) < count {
		resp, err := t.Source.head(ctx, method, &t.Object, "partNumber", strconv.Itoa(len(parts)+1))
		switch {
		case refusalOf(err).Code != "" && !isTransient(err): // refused for good
			return nil, nil
		case err != nil:
			return nil, err
		case method == http.MethodHead && count > 1 && resp.ContentLength == t.Size:
			// SeaweedFS heeds the number only for GET. So ask for the same part again, and for the rest, by GET.
			method = http.MethodGet
			continue
		case resp.ContentLength < 0 || resp.ContentLength > min(metadata.MaxPutSize, t.Size-start):
			return nil, nil
		}
		p := part{span: span{start, resp.ContentLength}}
		sum := checksumOf(resp.Header)
		fitsVersion := t.Checksum.Algorithm == "" || sum.Algorithm == t.Checksum.Algorithm
		if !sum.Composite && fitsVersion {
			p.checksum = sum
		}
		parts = append(parts, p)
		start += p.size
	}
	if start != t.Size {
		return nil, nil
	}
	return parts, nil
}

// chooseParts cuts a version into count parts, or into more or fewer if they would be too large or too small. All but
// the last have the same size. An empty version gets one empty part.
func chooseParts(size int64, count int) (parts []part) {
	wantedParts := max(int64(count), divideRoundingUp(size, chosenPartSize))
	partSize := max(metadata.MinPartSize, divideRoundingUp(size, wantedParts))
	for start := int64(0); start < size || len(parts) == 0; start += partSize {
		parts = append(parts, part{span: span{start, min(partSize, size-start)}})
	}
	return parts
}

func divideRoundingUp(n, by int64) int64 { return (n + by - 1) / by }

func forEachPart(ctx context.Context, parts []part, do func(ctx context.Context, number int, p *part) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelParts)
	for i := range parts {
		group.Go(func() error { return do(ctx, i+1, &parts[i]) })
	}
	return group.Wait()
}

// writePart copies a part from the source into the upload, and sets p.read to its sums. The master refuses the part
// unless it has the MD5 want. A zero want admits any.
func (t *transfer) writePart(
	ctx context.Context, u *admincall.ImportedUpload, number int, p *part, want [md5.Size]byte,
) error {
	return t.send(ctx, p.span, func(d *download) (err error) {
		if err := d.expect(t.algorithmOf(p), p.checksum.Sum); err != nil {
			return err
		}
		p.read.md5, err = u.WritePart(ctx, number, p.size, metadata.Content{MD5: want, Checksum: p.checksum}, d)
		if err == nil && d.hash != nil {
			p.read.checksum = d.hash.Sum(nil)
		}
		return err
	})
}

// verifyPart reads a part from the source a second time, and compares that with p.read. If the two reads differ, it
// stores the part anew, from a third read that must agree with the second.
func (t *transfer) verifyPart(ctx context.Context, u *admincall.ImportedUpload, number int, p *part) error {
	second, err := t.Source.digest(ctx, &t.Object, p.span, t.algorithmOf(p))
	if err != nil {
		return err
	}
	if second.md5 == p.read.md5 {
		return nil
	}
	if !bytes.Equal(second.checksum, p.checksum.Sum) { // the stated checksum is wrong, and would fail the third read
		p.checksum = metadata.Checksum{}
	}
	t.count(Counts{CopiedBytes: -p.size}) // writePart counts these bytes again
	return t.writePart(ctx, u, number, p, second.md5)
}

func (t *transfer) algorithmOf(p *part) string {
	return cmp.Or(t.Checksum.Algorithm, p.checksum.Algorithm)
}

func digestOfParts(parts []part) [md5.Size]byte {
	var sums []byte
	for _, p := range parts {
		sums = append(sums, p.read.md5[:]...)
	}
	return md5.Sum(sums)
}
