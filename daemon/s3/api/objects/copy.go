package objects

import (
	"cmp"
	"encoding/hex"
	"net/http"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/checksum"
	"weedd/daemon/s3/metadata"
)

// selfCopyAttempts bounds how often a copy onto itself starts again because the object was replaced.
const selfCopyAttempts = 3

// Copy answers CopyObject. A copy of an object onto itself starts again if that object was replaced meanwhile.
func (h *Handlers) Copy(w http.ResponseWriter, r *s3request.Request) error {
	request, err := h.parseCopy(r)
	if err != nil {
		return err
	}
	response := &slowResponse{w: w, r: r}
	for attempt := 1; ; attempt++ {
		object, err := h.copyObject(r, response, request)
		if err == nil {
			return sendCopyResult(response, object)
		}
		if !request.ontoItself || attempt == selfCopyAttempts || s3error.CodeOf(err) != s3error.ConditionalRequestConflict {
			return response.fail(err)
		}
	}
}

// sendCopyResult ends the response to a copy. If the headers were sent while the copy ran, the id of
// the new version goes into a trailer and into the document instead.
func sendCopyResult(response *slowResponse, object *metadata.Object) error {
	d := s3request.NewDocument("CopyObjectResult").Time("LastModified", object.Modified).ETag(object.ETag)
	header := response.w.Header()
	setNewVersion(header, object)
	if response.begun {
		d.Optional("VersionId", header.Get(s3request.VersionHeader))
	}
	return response.send(addObjectChecksum(d, object))
}

// copyRequest is what a client asks of a copy.
type copyRequest struct {
	putRequest
	source                   copySource
	replaceMeta, replaceTags bool
	ontoItself               bool // the source is a version of the target
	changes                  bool // more than tags, ACL and lock, which allows a copy onto itself
}

// parseCopy reads the headers of CopyObject: those of an ordinary upload, the source, and whether the user metadata and the
// tags are replaced or copied.
func (h *Handlers) parseCopy(r *s3request.Request) (c copyRequest, err error) {
	header := r.HTTP.Header
	if header[sourceRangeHeader] != nil {
		return c, s3request.UnsupportedHeader(sourceRangeHeader)
	}
	var putErr, sourceErr, metaErr, tagsErr error
	c.putRequest, putErr = parsePut(r.Key, header)
	c.source, sourceErr = h.sourceOf(r)
	c.replaceMeta, metaErr = parseDirective(header, "x-amz-metadata-directive")
	c.replaceTags, tagsErr = parseDirective(header, "x-amz-tagging-directive")
	if err := cmp.Or(putErr, sourceErr, metaErr, tagsErr); err != nil {
		return c, err
	}
	c.ontoItself = c.source.bucket == r.Bucket && c.source.key == r.Key
	c.changes = c.replaceMeta || cmp.Or(string(c.algorithm), header.Get(storageClassHeader), header.Get(redirectHeader), s3request.EncryptionAskedBy(header)) != ""
	return c, nil
}

// hasCustomerKey reports whether the source or the copy is encrypted with a client's key. Then the bytes are encrypted anew.
func (c copyRequest) hasCustomerKey() bool {
	return c.source.customerKey != nil || c.customerKey != nil
}

// checkEffect refuses a copy onto itself that neither changes the object nor brings a version back.
func (c copyRequest) checkEffect(target *metadata.Bucket) error {
	bringsBack := c.source.version != "" && target.Versioning != metadata.Unversioned
	if c.ontoItself && !c.changes && !c.hasCustomerKey() && !bringsBack {
		return s3error.New(s3error.InvalidRequest, "A copy of an object onto itself must change something. Send x-amz-metadata-directive: REPLACE.")
	}
	return nil
}

func parseDirective(header http.Header, name string) (replace bool, err error) {
	directive := header.Get(name)
	if directive != "" && directive != "COPY" && directive != "REPLACE" {
		return false, s3request.InvalidArgument(name, directive, "must be COPY or REPLACE")
	}
	return directive == "REPLACE", nil
}

// meta returns the Meta of the copy. An ACL, a lock or a redirect is never copied.
func (c copyRequest) meta(source metadata.Meta) metadata.Meta {
	meta := c.Meta
	if !c.replaceMeta {
		meta.Headers, meta.User = withRedirectOf(source.Headers, c.Meta.Headers), source.User
	}
	if !c.replaceTags {
		meta.Tags = source.Tags
	}
	return meta
}

// keepsBytes reports whether the copy can change the object's row in place, without copying its bytes.
// That holds for a copy onto itself that needs neither a new checksum nor another key, in a bucket without
// versioning. A new version would need blobs of its own (rule N5).
func (c copyRequest) keepsBytes(target *metadata.Bucket, source metadata.Answer) bool {
	if !c.ontoItself || c.hasCustomerKey() || source.Bucket.Versioning != metadata.Unversioned {
		return false
	}
	sum := source.Object.Checksum
	keepsChecksum := c.algorithm == "" || string(c.algorithm) == sum.Algorithm && !sum.Composite
	// An object that is too large to be copied keeps its key, rather than have user metadata that cannot change.
	mayKeepKey := source.Object.Size > metadata.MaxPutSize && (source.Object.Sealed || s3request.EncryptionAskedBy(c.header) == "")
	return keepsChecksum && (mayKeepKey || !needsSealing(target, source))
}

// copyObject makes one attempt at a copy, and returns the new object. Where a copy onto itself can keep its bytes, only
// its Meta is updated, provided that the object was not replaced meanwhile. Otherwise the bytes are stored as new
// blobs, while the response is kept alive.
func (h *Handlers) copyObject(r *s3request.Request, response *slowResponse, c copyRequest) (*metadata.Object, error) {
	target, err := h.bucketFor(r, &c.putRequest)
	if err != nil {
		return nil, err
	}
	if err := c.checkEffect(target); err != nil {
		return nil, err
	}
	act := policy.GetObjectTagging // to copy the tags; askSource checks GetObject in any case
	if c.replaceTags {
		act = policy.GetObject
	}
	var allBytes *metadata.Span // nil selects the whole source
	source, err := h.askSource(r, c.source, allBytes, act)
	if err != nil {
		return nil, err
	}
	setSourceVersion(response.w.Header(), source.Object)
	put := c.putRequest
	put.Meta, put.via = c.meta(source.Object.Meta), metadata.ViaCopy
	if c.keepsBytes(target, source) {
		update := metadata.UpdateObject{Key: put.Key, Meta: &put.Meta, IfContent: source.Object.Parts[0].Content, Condition: put.Condition}
		result, err := h.do(r, exactBucket(target), metadata.Command{UpdateObject: &update})
		if err == nil {
			setEncryption(response.w.Header(), target, result.Object, nil)
		}
		return result.Object, err
	}
	whole, err := rangeToCopy(allBytes, source.Object.Size)
	if err != nil {
		return nil, err
	}
	if err := h.checkRoom(r, target, metadata.Room{Key: put.Key, Size: source.Object.Size}); err != nil {
		return nil, err
	}
	job := copying{source: source, want: whole, sourceKey: c.source.customerKey}
	job.algorithm = cmp.Or(c.algorithm, checksum.Algorithm(source.Object.Checksum.Algorithm), defaultAlgorithm)
	if target.Versioning == metadata.VersioningEnabled {
		response.lateHeader = s3request.VersionHeader // the version's id is known only after the copy, when the response may have begun
	}
	promiseEncryption(response.w.Header(), target, c.customerKey)
	var content metadata.Content
	origin := originIn(target, put.Key)
	origin.Customer, job.stream = c.customerKey.NewPart(c.customerKey.NewCheck())
	response.keepAlive(func() { content, err = h.storeCopy(r.Context(), origin, job) })
	if err != nil {
		return nil, err
	}
	result, err := h.commit(r, target, origin, content, put.command)
	return result.Object, err
}

// CopyPart answers UploadPartCopy.
func (h *Handlers) CopyPart(w http.ResponseWriter, r *s3request.Request) error {
	from, sourceErr := h.sourceOf(r)
	span, rangeErr := parseSourceRange(r.Header(sourceRangeHeader))
	if err := cmp.Or(sourceErr, rangeErr); err != nil {
		return err
	}
	target, err := h.askPartTarget(r)
	if err != nil {
		return err
	}
	source, err := h.askSource(r, from, span, policy.GetObject)
	if err != nil {
		return err
	}
	want, err := rangeToCopy(span, source.Object.Size)
	if err != nil {
		return err
	}
	if err := h.checkRoom(r, target.bucket, target.room(want.Length)); err != nil {
		return err
	}
	setSourceVersion(w.Header(), source.Object)
	promiseEncryption(w.Header(), target.bucket, target.customerKey)
	var content metadata.Content
	response := &slowResponse{w: w, r: r}
	origin, stream := target.newPart()
	job := copying{source: source, want: want, algorithm: cmp.Or(target.algorithm, defaultAlgorithm), sourceKey: from.customerKey, stream: stream}
	response.keepAlive(func() { content, err = h.storeCopy(r.Context(), origin, job) })
	if err == nil {
		_, err = h.commit(r, target.bucket, origin, content, target.command)
	}
	if err != nil {
		return response.fail(err)
	}
	d := s3request.NewDocument("CopyPartResult").Time("LastModified", r.Now()).ETag(hex.EncodeToString(content.MD5[:]))
	return response.send(addChecksum(d, content.Checksum, 0))
}
