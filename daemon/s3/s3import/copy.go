package s3import

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"

	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
)

// longTransfer is the size from which fewer transfers run at a time, since each takes buffers of a master.
const longTransfer = 4 << 20

// isSame reports whether weedd's version is the listed one, leaving aside its tags and lock.
func (s *Source) isSame(stored, listed *metadata.Object) bool {
	return compareOrder(stored, listed) == 0 && stored.DeleteMarker == listed.DeleteMarker &&
		s.hasETag(stored, listed.ETag) && stored.Size == listed.Size && stored.Modified.Equal(listed.Modified)
}

// bring makes weedd's copy of a listed version equal to that version. stored is the copy that weedd has now, or nil.
func (r *run) bring(ctx context.Context, v *version, stored *metadata.Object) (err error) {
	// Refuse before any bytes are read.
	if stored != nil && r.Bucket.Import.AddsOnly && !r.Source.isSame(stored, &v.Object) {
		return s3error.New(s3error.ImportAddsOnly, "The source has replaced it.")
	}
	t := &transfer{run: r, version: v, condition: conditionOn(v, stored)}
	if v.DeleteMarker {
		effect := Counts{Copied: 1}
		if stored != nil && !stored.DeleteMarker {
			effect.Removed, effect.RemovedBytes = 1, stored.Size
		}
		return r.change(ctx, effect, func() error {
			_, err := r.Bucket.Write(ctx, t.target(), metadata.Content{}, nil)
			return err
		})
	}
	t.isDescribed, err = r.describe(ctx, v)
	if err != nil {
		return err
	}
	switch {
	case stored == nil:
		err = t.copy(ctx)
	case !r.Source.isSame(stored, &v.Object):
		err = t.replace(ctx, *stored)
	case t.isDescribed && !haveSameDetails(stored.Meta, v.Meta):
		updated := v.Object
		updated.ETag = stored.ETag // with a customer key, weedd may keep another ETag than the source; see disguised
		err = r.change(ctx, Counts{Updated: 1}, func() error { return r.Bucket.Update(ctx, updated) })
	}
	if err == nil {
		r.noteDetails(v)
	}
	return err
}

// replace copies the version over a stored one. The metadata refuses to replace a locked version, so the stored one is
// unlocked first. That case arises for a null version whose place in the history has changed.
func (t *transfer) replace(ctx context.Context, stored metadata.Object) error {
	if stored.Meta.Lock == (metadata.Lock{}) {
		return t.copy(ctx)
	}
	update := func(to metadata.Object) error {
		return t.change(ctx, Counts{}, func() error { return t.Bucket.Update(ctx, to) })
	}
	unlocked := stored
	unlocked.Meta.Lock = metadata.Lock{}
	if err := update(unlocked); err != nil {
		return err
	}
	copyErr := t.copy(ctx) // the new copy gets the source's lock
	if copyErr == nil {
		return nil
	}
	relockErr := update(stored) // the stored version may now stay for good
	return cmp.Or(relockErr, copyErr)
}

// conditionOn returns the condition for writing v: that weedd still has stored, which may be nil. So a slow request or
// a second run cannot bring older bytes back. A version with an id needs no condition, since its bytes never change.
func conditionOn(v *version, stored *metadata.Object) metadata.Condition {
	switch {
	case hasID(&v.Object):
		return metadata.Condition{}
	case stored == nil || stored.DeleteMarker:
		return metadata.Condition{IfNoneMatch: "*"}
	}
	return metadata.Condition{IfMatch: stored.ETag, Modified: &stored.Modified}
}

// change makes a call that changes the store, unless the pass only counts. It counts the effect if that succeeds.
func (r *run) change(ctx context.Context, effect Counts, call func() error) error {
	if !r.CountOnly {
		r.checkpoint()
		if err := Repeat(ctx, call); err != nil {
			return err
		}
	}
	r.count(effect)
	return nil
}

// transfer is the copying of one version or delete marker.
type transfer struct {
	*run
	*version
	condition    metadata.Condition
	isDescribed  bool // its tags are known
	lostChecksum bool
	customerKey  *customerkey.Key // nil unless the source needs one for it
}

func (t *transfer) target() admincall.ImportedVersion {
	return admincall.ImportedVersion{Object: t.Object, Condition: t.condition}
}

func (t *transfer) copy(ctx context.Context) error {
	t.checkpoint()
	md5InETag, partCount := parseETag(t.ETag)
	header, err := t.findKey(ctx)
	switch {
	case err != nil:
	case t.CountOnly:
		t.count(Counts{CopiedBytes: t.Size})
	case t.customerKey != nil:
		err = t.copyEncrypted(ctx, header)
	case partCount > 0 || t.Size > metadata.MaxPutSize:
		err = t.copyParts(ctx, md5InETag, partCount)
	default:
		err = t.copyWhole(ctx, md5InETag)
	}
	if err != nil {
		return err
	}
	t.count(Counts{Copied: 1})
	if t.lostChecksum {
		t.note(OtherChecksum, &t.Object, "")
	}
	if t.otherHeaders != "" {
		t.note(OtherHeaders, &t.Object, t.otherHeaders)
	}
	return nil
}

// parseETag returns the MD5 that an ETag seems to have, or nil, and its number of parts, or 0.
func parseETag(etag string) (sum *[md5.Size]byte, parts int) {
	digits, suffix, _ := strings.Cut(etag, "-")
	if b, err := hex.DecodeString(digits); err == nil && len(b) == md5.Size {
		sum = (*[md5.Size]byte)(b)
	}
	if n, err := strconv.Atoi(suffix); err == nil && n > 0 && n <= metadata.MaxParts {
		parts = n
	}
	return sum, parts
}

// hasOpaqueETag reports whether an answer is about a version whose ETag only looks like an MD5.
func hasOpaqueETag(header http.Header) bool {
	return strings.HasPrefix(header.Get("X-Amz-Server-Side-Encryption"), "aws:kms")
}

// errOpaque ends the first attempt of copyWhole before any bytes are sent.
var errOpaque = errors.New("the ETag is no MD5")

// copyWhole copies the version in one piece. It first relies on the checksum and the MD5 that the source states, which
// needs one read. If the ETag is no MD5, or the bytes do not have those sums, it measures the sums itself, which needs
// two reads. md5InETag is nil if the ETag does not even look like an MD5.
func (t *transfer) copyWhole(ctx context.Context, md5InETag *[md5.Size]byte) error {
	err := t.copyWithStatedSums(ctx, md5InETag)
	if err == errOpaque {
		_, err := t.copyWithMeasuredSums(ctx)
		return err
	}
	areStatedSumsWrong := errors.Is(err, errChecksum) || s3error.CodeOf(err) == s3error.BadDigest
	if !areStatedSumsWrong {
		return err
	}
	measured, err := t.copyWithMeasuredSums(ctx)
	if err == nil && measured.md5 != *md5InETag { // a nil md5InETag has led to errOpaque above
		t.note(OtherETag, &t.Object, "")
	}
	return err
}

// copyWithStatedSums copies the version with one read, and checks it against the checksum and the MD5 that the source
// states. If the ETag is known to be no MD5 of the bytes, it copies nothing and returns errOpaque.
func (t *transfer) copyWithStatedSums(ctx context.Context, md5InETag *[md5.Size]byte) error {
	return t.send(ctx, span{size: t.Size}, func(d *download) error {
		t.Checksum = checksumOf(d.Header)
		// A checksum of parts does not fit a version in one piece, but MinIO keeps it when it copies parts into one.
		if t.Checksum.Composite {
			t.dropChecksum()
		}
		if md5InETag == nil || hasOpaqueETag(d.Header) {
			return errOpaque
		}
		if err := d.expect(t.Checksum.Algorithm, t.Checksum.Sum); err != nil {
			return err
		}
		return t.writeWhole(ctx, md5InETag, d)
	})
}

// copyWithMeasuredSums reads the version once to learn its sums, which it returns, and again to store it.
func (t *transfer) copyWithMeasuredSums(ctx context.Context) (sums, error) {
	whole := span{size: t.Size}
	measured, err := t.Source.digest(ctx, &t.Object, whole, t.Checksum.Algorithm)
	if err != nil {
		return measured, err
	}
	if !bytes.Equal(measured.checksum, t.Checksum.Sum) {
		t.dropChecksum()
	}
	return measured, t.send(ctx, whole, func(d *download) error { return t.writeWhole(ctx, &measured.md5, d) })
}

// writeWhole stores a download as the version. The master refuses it unless its bytes have the MD5 sum.
func (t *transfer) writeWhole(ctx context.Context, sum *[md5.Size]byte, d *download) error {
	if err := t.takeHeader(ctx, d.Header); err != nil {
		return err
	}
	_, err := t.Bucket.Write(ctx, t.target(), metadata.Content{MD5: *sum}, d)
	return err
}

// takeHeader sets the version's headers, user metadata, tags and lock from the source's answer about the whole version.
func (t *transfer) takeHeader(ctx context.Context, header http.Header) (err error) {
	tags := t.Meta.Tags
	if count := header.Get("X-Amz-Tagging-Count"); !t.isDescribed && count != "" && count != "0" {
		if tags, err = t.readTags(ctx, t.version); err != nil {
			return err
		}
	}
	return t.setMeta(t.version, header, tags)
}

// send downloads a span of the version, and hands it to write. It begins anew after a transient failure of either side.
func (t *transfer) send(ctx context.Context, of span, write func(*download) error) error {
	if of.size >= longTransfer {
		if err := t.long.Acquire(ctx, 1); err != nil {
			return err
		}
		defer t.long.Release(1)
	}
	return Repeat(ctx, func() error {
		d, err := t.Source.read(ctx, &t.Object, of)
		if err != nil {
			return err
		}
		defer d.Body.Close()
		// If the read needed another customer key than findKey has found, the source has replaced the object since.
		if d.Request != nil && !t.isItsKey(t.Source.keyOf(d.Response)) { // an empty part needs no request
			return errChanged
		}
		var sent atomic.Int64
		d.moved = func(n int64) {
			sent.Add(n)
			t.count(Counts{CopiedBytes: n})
		}
		if err = write(d); err != nil {
			t.count(Counts{CopiedBytes: -sent.Load()})
		}
		return err
	})
}
