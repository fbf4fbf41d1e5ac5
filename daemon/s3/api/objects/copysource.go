package objects

import (
	"cmp"
	"context"
	"crypto/cipher"
	"crypto/md5"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/data/checksum"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
	"weedd/volume/web"
)

const (
	sourceHeader      = "X-Amz-Copy-Source"
	sourcePrefix      = sourceHeader + "-"
	sourceRangeHeader = sourcePrefix + "Range"
)

// copySource names the version that is copied.
type copySource struct {
	bucket, key string
	version     metadata.VersionID // "" for the current one
	customerKey *customerkey.Key   // nil if the request brings none for it
}

// sourceOf returns the source that r names. The source's own bucket decides what its key means.
func (h *Handlers) sourceOf(r *s3request.Request) (copySource, error) {
	source, err := h.readCopySource(r)
	if err != nil {
		return source, err
	}
	if source.customerKey, err = r.CustomerKey(r.HTTP.Header, customerkey.OfSource); err != nil {
		return source, err
	}
	source.key, err = r.KeyIn(h.metadata, source.bucket, source.key)
	return source, err
}

// readCopySource parses the header. Clients differ on a plus: minio-js always means a plus, and s5cmd a space. For
// others it is a space, as at Amazon, except in a bucket like MinIO. There the object that exists decides.
func (h *Handlers) readCopySource(r *s3request.Request) (copySource, error) {
	text := r.Header(sourceHeader)
	withSpace, err := parseCopySource(text)
	if err != nil || !strings.Contains(text, "+") {
		return withSpace, err
	}
	withPlus, err := parseCopySource(strings.ReplaceAll(text, "+", "%2B"))
	if err != nil || strings.Contains(r.HTTP.UserAgent(), "minio-js/") {
		return withPlus, err
	}
	b, err := r.PeekAt(h.metadata, withSpace.bucket)
	if err != nil || !b.LikeMinIO {
		return withSpace, err
	}
	readings := []copySource{withPlus, withSpace}
	if mayBeS5cmd := strings.Contains(r.HTTP.UserAgent(), "aws-sdk-go/"); mayBeS5cmd {
		slices.Reverse(readings)
	}
	for _, source := range readings {
		if mayRead, err := h.mayRead(r, source); mayRead || err != nil {
			return source, err
		}
	}
	return withSpace, nil
}

// mayRead reports whether an object of a bucket like MinIO exists, and the caller may read it.
func (h *Handlers) mayRead(r *s3request.Request, source copySource) (bool, error) {
	_, err := h.metadata.Ask(r.Context(), metadata.Query{
		Caller: r.Caller, Bucket: metadata.BucketRef{Name: source.bucket},
		GetObject: &metadata.GetObject{Key: strings.TrimLeft(source.key, "/"), Version: source.version},
	})
	switch s3error.CodeOf(err) {
	case s3error.NoSuchKey, s3error.NoSuchVersion, s3error.AccessDenied:
		return false, nil
	}
	return err == nil, err
}

// parseCopySource reads [/]bucket/key[?versionId=ID]. A plus is a space, as at Amazon.
func parseCopySource(text string) (copySource, error) {
	if strings.HasPrefix(text, "arn:") {
		return copySource{}, s3error.New(s3error.NotImplemented, "weedd does not support access points. Name the source as bucket/key.")
	}
	encoded, id, hasVersion := strings.Cut(text, "?versionId=")
	path, err := url.QueryUnescape(encoded)
	bucket, key, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	if err != nil || bucket == "" || key == "" {
		return copySource{}, s3request.InvalidArgument("x-amz-copy-source", text, "must be bucket/key, encoded as in a URL")
	}
	source := copySource{bucket: bucket, key: key}
	if hasVersion {
		source.version, err = s3request.ParseVersion("x-amz-copy-source", []string{id})
	}
	return source, cmp.Or(err, metadata.CheckKey(key))
}

// askSource returns the source of a copy if the caller may do act to it, if the request has its key, and if
// the conditions on the source hold.
func (h *Handlers) askSource(r *s3request.Request, source copySource, only *metadata.Span, act policy.Action) (metadata.Answer, error) {
	answer, err := h.metadata.Ask(r.Context(), metadata.Query{
		Caller: r.Caller, Bucket: metadata.BucketRef{Name: source.bucket},
		GetObject: &metadata.GetObject{Key: source.key, Version: source.version, Blobs: true, Action: act, Only: only},
	})
	if err != nil {
		return answer, source.refusal(err)
	}
	if expected := r.Header("X-Amz-Source-Expected-Bucket-Owner"); expected != "" && expected != answer.Bucket.Owner {
		return answer, s3error.New(s3error.AccessDenied, "The source's bucket does not belong to the owner in x-amz-source-expected-bucket-owner.")
	}
	if err := checkKeyOfObject(source.customerKey, answer); err != nil {
		return answer, err
	}
	unchanged, err := checkReadConditions(r.HTTP.Header, sourcePrefix, answer.Object)
	switch { // where a download would get Not Modified, a copy fails
	case !unchanged:
		return answer, err
	case r.Header(sourcePrefix+ifNoneMatch) != "":
		return answer, conditionFailed(sourcePrefix+ifNoneMatch, answer.Object)
	}
	return answer, conditionFailed(sourcePrefix+ifModifiedSince, answer.Object)
}

// refusal returns the error for a source that cannot be read, with the source's names. It drops the details about
// a delete marker, because they would become headers, which a client takes to describe the target.
func (s copySource) refusal(err error) error {
	switch code := s3error.CodeOf(err); code {
	case s3error.MethodNotAllowed:
		return s3error.New(s3error.InvalidRequest, "The source of a copy must not be a delete marker.")
	case s3error.NoSuchBucket, s3error.NoSuchKey, s3error.NoSuchVersion:
		return s3request.Subject{Bucket: s.bucket, Key: s.key, Version: s.version}.InUsualWords(s3error.New(code, "%v", err))
	}
	return err
}

// setSourceVersion names the version that a copy reads.
func setSourceVersion(header http.Header, source *metadata.Object) {
	if source.Version != "" {
		header.Set(sourcePrefix+"Version-Id", string(source.Version))
	}
}

// parseSourceRange returns the bytes to copy, or nil for all. Unlike a Range, the header must have
// both ends.
func parseSourceRange(text string) (*metadata.Span, error) {
	if text == "" {
		return nil, nil
	}
	ends, isBytes := strings.CutPrefix(text, "bytes=")
	firstText, lastText, _ := strings.Cut(ends, "-")
	first, firstErr := strconv.ParseUint(firstText, 10, 62) // with 62 bits, no sum of these overflows
	last, lastErr := strconv.ParseUint(lastText, 10, 62)
	if !isBytes || firstErr != nil || lastErr != nil || first > last {
		return nil, s3request.InvalidArgument("x-amz-copy-source-range", text, "must have the form bytes=first-last")
	}
	return &metadata.Span{Start: int64(first), Length: int64(last-first) + 1}, nil
}

// rangeToCopy returns the bytes that span selects in a source of this size, or all for nil. It refuses
// a range that ends beyond the source, or that is too long for one request.
func rangeToCopy(span *metadata.Span, size int64) (web.Range, error) {
	want := web.Range{Length: size}
	if span != nil {
		want = web.Range{Start: span.Start, Length: span.Length}
	}
	switch end := want.Start + want.Length; {
	case end > size:
		return want, s3error.New(s3error.InvalidRange, "The range ends at byte %d, but the source has only %d bytes.", end-1, size)
	case want.Length > metadata.MaxPutSize:
		return want, s3error.New(s3error.InvalidRequest, "One request may copy at most %d bytes (5 GiB). Copy a larger object in parts.", int64(metadata.MaxPutSize))
	}
	return want, nil
}

// copying says which bytes storeCopy copies. Without keys it copies them as they are stored, even if they are encrypted.
type copying struct {
	source    metadata.Answer
	want      web.Range
	algorithm checksum.Algorithm // of the copy, unless that is encrypted with a client's key

	sourceKey *customerkey.Key // decrypts the source; may be nil
	stream    cipher.Stream    // encrypts the copy; may be nil
}

// recoding returns a writer for the stored bytes of the source, which writes those of the copy to w.
func (c copying) recoding(w io.Writer) io.Writer {
	if c.stream != nil {
		w = cipherWriter{c.stream, w}
	}
	return decrypting(w, c.sourceKey, c.source, c.want.Start)
}

// storeCopy reads a range of the source and stores it as new blobs, since no two contents may share
// one (rule N5). It computes the MD5 and the checksum on the way. If the range is one whole part, the
// bytes that it reads must have the MD5 that was stored for it.
func (h *Handlers) storeCopy(ctx context.Context, origin blobs.Origin, c copying) (metadata.Content, error) {
	from, to := io.Pipe()
	etagHash, checksumHash := md5.New(), c.algorithm.New()
	out, sourceHash := io.MultiWriter(to, etagHash, checksumHash), etagHash
	if c.sourceKey != nil || c.stream != nil {
		sourceHash = md5.New()
		out = io.MultiWriter(sourceHash, c.recoding(out))
	}
	readCtx, stopReading := context.WithCancel(ctx)
	var reading sync.WaitGroup
	reading.Go(func() { to.CloseWithError(h.newReader(c.source).copyTo(readCtx, out, c.want)) })
	stored, err := h.blobs.Write(ctx, origin, from, c.want.Length)
	stopReading()
	from.Close()
	reading.Wait()
	if err != nil {
		return metadata.Content{}, err
	}
	if parts, read := c.source.Object.Parts, [16]byte(sourceHash.Sum(nil)); len(parts) == 1 && c.want.Length == parts[0].Size && read != parts[0].MD5 {
		h.blobs.Discard(stored)
		return metadata.Content{}, fmt.Errorf("copy object %q: its bytes have the MD5 %x, but were stored with %x", c.source.Object.Key, read, parts[0].MD5)
	}
	content := metadata.Content{Blobs: stored, MD5: [16]byte(etagHash.Sum(nil)), Customer: origin.Customer}
	if origin.Customer.IsZero() {
		content.Checksum = metadata.Checksum{Algorithm: string(c.algorithm), Sum: checksumHash.Sum(nil)}
	}
	return content, nil
}
