package s3import

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strings"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/objects"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/bulk/bulkhttp"
)

// Writers wait during the finish, so only so many samples of a bucket are read, and of a large one only its end.
const (
	maxSamples     = 64
	maxSampleBytes = 32 << 20
)

// shape is what may make a store treat a version differently from others.
type shape struct {
	algorithm                                       string
	headers                                         int
	isComposite, hasParts, isSealed, isOld, isEmpty bool
	hasOddKey, hasUserMetadata                      bool
}

// samples has the smallest version of each shape.
type samples map[shape]metadata.Object

func (s samples) offer(o *metadata.Object) {
	if o.DeleteMarker || o.NeedsCustomerKey() { // no master may get a customer key
		return
	}
	shape := shapeOf(o)
	if shape.isOld && o.SourceID == "" { // the source finds an old version only by its id
		return
	}
	other, isKnown := s[shape]
	isSmaller := isKnown && o.Size < other.Size
	isNewAndFits := !isKnown && len(s) < maxSamples
	if isSmaller || isNewAndFits {
		s[shape] = *o
	}
}

func shapeOf(o *metadata.Object) shape {
	return shape{
		algorithm:       o.Checksum.Algorithm,
		headers:         len(o.Meta.Headers),
		isComposite:     o.Checksum.Composite,
		hasParts:        o.PartCount > 0,
		isSealed:        o.Sealed,
		isOld:           !o.Replaced.IsZero(),
		isEmpty:         o.Size == 0,
		hasOddKey:       signature.EscapePath(o.Key) != o.Key,
		hasUserMetadata: len(o.Meta.User) > 0,
	}
}

func (s samples) sorted() []metadata.Object {
	return slices.SortedFunc(maps.Values(s), func(a, b metadata.Object) int { return compareOrder(&a, &b) })
}

// checkSamples downloads the samples from both sides, and compares what a client gets.
func (c *comparison) checkSamples(ctx context.Context, chosen samples) Check {
	check, compared := Check{Name: "samples", Bucket: c.bucket.Name}, 0
	for _, o := range chosen.sorted() {
		difference, err := fetch(ctx, func() (string, error) { return c.compareSample(ctx, &o) })
		switch kind := kindOf(err); {
		case kind == Changed, kind == Archived, kind == CustomerKey: // the listings report such a version
			continue
		case errors.Is(err, bulkhttp.ErrUpgrade):
			check.Outcome, check.Detail = NotRun, "it needs a master with weedd 0.6.0"
			return check
		case err != nil:
			check.End(fmt.Errorf("cut short at %q: %v", o.Key, err))
			return check
		case difference != "":
			check.Differ("%s/%s: %s", c.bucket.Name, o.Key, difference)
		}
		compared++
	}
	check.Detail = "the bytes, checksums and headers of " + volume.Count(compared, "version")
	check.End(nil)
	if compared == 0 {
		check.Outcome = NotRun
		check.Detail = "the bucket is empty, has only objects with SSE-C, or its samples have changed at the source"
	}
	return check
}

// compareSample downloads a version from both sides, of a large one only the end. It returns how they differ, or "".
func (c *comparison) compareSample(ctx context.Context, o *metadata.Object) (string, error) {
	start := max(0, o.Size-maxSampleBytes)
	fromSource, err := c.source.read(ctx, o, span{start, o.Size - start})
	if err != nil {
		return "", err
	}
	defer fromSource.Body.Close()
	theirs, ours := newSummer(""), newSummer(o.Checksum.Algorithm)
	if _, err := io.Copy(theirs, fromSource); err != nil {
		return "", err
	}
	ourHeader, err := c.bucket.Download(ctx, ours, o, start)
	if err != nil {
		return "", err
	}
	ourChecksum := checksumOf(ourHeader)
	isVerifiedByClients := ourChecksum.Sum != nil && !ourChecksum.Composite
	switch {
	case ours.sums().md5 != theirs.sums().md5:
		return "its bytes differ", nil
	case isVerifiedByClients && !bytes.Equal(ourChecksum.Sum, ours.sums().checksum):
		return "weedd's " + ourChecksum.Algorithm + " does not fit its bytes, so clients refuse it", nil
	case unquoted(ourHeader.Get("Etag")) != o.ETag:
		return "its ETag differs", nil
	}
	return c.compareHeaders(ourHeader, fromSource.Header), nil
}

// compareHeaders names the first header of a version that weedd returns differently from the source, or returns "".
// It skips the headers that a pass reports as dropped or recoded, and those that the source sends with every answer.
func (c *comparison) compareHeaders(ours, theirs http.Header) string {
	for _, name := range slices.Sorted(maps.Keys(theirs)) {
		got, want := strings.Join(ours[name], ","), strings.Join(theirs[name], ",")
		isOfServer := c.source.usual[name] != nil && name != "Content-Type"
		if !objects.IsMetaHeader(name) || isOfServer || want == "" || isRecoded(name, want) {
			continue
		}
		if got != want && got != mime.BEncoding.Encode("UTF-8", want) { // weedd encodes a value that is not ASCII
			return "its header " + name + " differs"
		}
	}
	return ""
}
