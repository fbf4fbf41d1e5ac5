package metadata

import (
	"cmp"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
)

// putObject stores a content as the latest version of its key. It checks the request, its condition and the quota first.
func putObject(w *writer, a *access, c *PutObject) (Result, error) {
	b, now := a.bucket, w.state.Now
	if err := cmp.Or(CheckKey(c.Key), CheckMeta(c.Meta), c.Meta.Lock.checkNew(b, now), checkContent(w, c.Content)); err != nil {
		return Result{}, err
	}
	s := w.stack(b, c.Key)
	if err := cmp.Or(a.requireConditionOn(c.Key, c.Condition, s.latest), c.Condition.check(c.Key, s.latest)); err != nil {
		return Result{}, err
	}
	if err := s.makeRoom(a, Usage{Objects: 1, Bytes: sizeOf(c.Content.Blobs)}); err != nil {
		return Result{}, err
	}
	head := s.newVersion(objectHead{Modified: now, Owner: a.ownerOfNew(), Checksum: c.Content.Checksum})
	o := objectOf(w, b, c.Key, head, c.Content)
	o.Meta = c.Meta
	o.Meta.Lock = b.Lock.withDefault(c.Meta.Lock, now)
	w.announce(b, w.via.creation(), c.Key, o)
	return s.add(o), nil
}

// objectOf stores a content, and returns a version that consists of it.
func objectOf(w *writer, b *bucket, key string, head objectHead, c Content) *object {
	head.Size, head.SealedBytes, head.MD5 = sizeOf(c.Blobs), sealedSizeOf(c.Blobs), c.MD5
	head.Customer = c.Customer
	o := &object{head, objectTail{Content: w.addContent(ownerOfVersion(b, key, head), c.Blobs)}}
	if len(c.Blobs) <= maxInlineBlobs { // with this copy, a download need not read the row of the content
		o.Blobs = c.Blobs
	}
	return o
}

// ownerOfVersion returns the owner of the one content of a version.
func ownerOfVersion(b *bucket, key string, head objectHead) contentOwner {
	owner := contentOwner{Bucket: b.name, Key: key}
	if head.HasID { // the null version is found without its rank
		owner.Version = head.Rank
	}
	return owner
}

// check decides a condition for a version, which is nil if there is none (rule N2).
func (c Condition) check(key string, o *object) error {
	if o.present() == nil {
		if c.IfMatch != "" {
			return noSuchKey(key)
		}
		return nil
	}
	matches := func(etag string) bool { return etag == "*" || etag == o.etag() }
	var failed string
	switch {
	case c.IfMatch != "" && !matches(c.IfMatch):
		failed = "If-Match"
	case c.IfNoneMatch != "" && matches(c.IfNoneMatch):
		failed = "If-None-Match"
	case c.Size != nil && *c.Size != o.Size:
		failed = "x-amz-if-match-size"
	case c.Modified != nil && c.Modified.Unix() != o.Modified.Unix():
		failed = "x-amz-if-match-last-modified-time"
	default:
		return nil
	}
	return s3error.New(s3error.PreconditionFailed, "The condition %s does not hold for the object.", failed).With("Condition", failed)
}

func noSuchKey(key string) error {
	return s3error.New(s3error.NoSuchKey, "The key %.1024q does not exist.", key)
}

// updateObject changes the metadata, tags, ACL or lock of a version in place, after checking the request, the caller's
// rights and the condition. c.Meta is set only when an object is copied onto itself. Such a copy also renews the time
// and the owner, and is refused if the object was replaced, or its bucket got versioning, meanwhile.
func updateObject(w *writer, a *access, c *UpdateObject) (Result, error) {
	if err := cmp.Or(CheckMeta(orZero(c.Meta)), s3rules.CheckTags(orZero(c.Tags), s3rules.MaxObjectTags), checkACL(orZero(c.ACL))); err != nil {
		return Result{}, err
	}
	s := w.stack(a.bucket, c.Key)
	o, err := s.version(c.Version)
	switch {
	case o == nil: // the version id is malformed, which err says, or there is no such version
		return Result{}, cmp.Or(err, missingVersion(a, c.Key, c.Version, nil))
	case o.Marker:
		return Result{}, missingVersion(a, c.Key, o.versionID(), o)
	}
	if err := cmp.Or(a.requireUpdate(c, &o.Meta), c.Condition.check(c.Key, o)); err != nil {
		return Result{}, err
	}
	lock, err := updatedLock(o.Meta.Lock, a.bucket, c, w.state.Now, c.BypassGovernance && a.mayBypassGovernance(c.Key))
	if err := cmp.Or(err, orZero(c.Meta).Lock.checkIn(a.bucket)); err != nil {
		return Result{}, err
	}
	if c.Meta != nil {
		if a.bucket.Versioning != Unversioned {
			return Result{}, s3error.New(s3error.ConditionalRequestConflict, "The bucket got versioning during the copy. Try again.")
		}
		if firstContent(w.reader, o) != c.IfContent {
			return Result{}, s3error.New(s3error.ConditionalRequestConflict, "The object was replaced during the copy. Try again.")
		}
		if w.state.Trash.IsOn() { // or this copy would hide the object from a rewind, and from the brake
			o.Written = o.written()
		}
		o.Meta, o.Modified, o.Owner = *c.Meta, w.state.Now, a.ownerOfNew()
	}
	if c.Tags != nil {
		o.Meta.Tags = *c.Tags
	}
	if c.ACL != nil {
		o.Meta.ACL = *c.ACL
	}
	o.Meta.Lock = lock // last, so that c.Meta cannot replace the lock
	w.announceUpdate(a.bucket, c, o)
	return s.rewrite(o), nil
}

// firstContent returns the content of an object, or of its first part. It differs once the object has been replaced.
func firstContent(r *reader, o *object) ContentID {
	if o.isMultipart() {
		for part := range r.parts(o.Upload, 0) {
			return part.Content
		}
	}
	return o.Content
}

// deleteObjects deletes each key of c on its own. A key that is refused is listed in the result, and
// does not stop the others.
func deleteObjects(w *writer, a *access, c *DeleteObjects) (Result, error) {
	if len(c.Objects) > MaxPage {
		return Result{}, s3error.New(s3error.MalformedXML, "The request deletes %d objects; the limit is %d.", len(c.Objects), MaxPage)
	}
	var result Result
	var change Usage
	for i, d := range c.Objects {
		s := w.stack(a.bucket, d.Key)
		deleted, err := deleteObject(s, a, d, c.BypassGovernance && a.mayBypassGovernance(d.Key))
		s.announceDeletion(Removed, RemovedByMarker)
		change.add(s.save())
		if err != nil {
			result.Refused = append(result.Refused, RefusedKey{Index: i, Code: string(s3error.CodeOf(err)), Message: err.Error()})
		} else if a.bucket.Versioning != Unversioned {
			deleted.Index = i
			result.Deleted = append(result.Deleted, deleted)
		}
	}
	w.addUsage(a.bucket, change)
	return result, nil
}

// deleteObject checks the rights and the condition of the deletion d, and carries it out on s, the versions of its key.
// With a version id it removes that version. Without one it deletes the current object, which in a bucket with
// versioning adds a delete marker. The result is valid only if the error is nil.
func deleteObject(s *stack, a *access, d Deletion, bypassGovernance bool) (Deleted, error) {
	if err := cmp.Or(CheckKey(d.Key), a.requireDeletion(d), checkReachable(a.bucket, d.Key)); err != nil {
		return Deleted{}, err
	}
	o, err := s.version(d.Version) // nil if there is no such version
	if err != nil {
		return Deleted{}, err
	}
	if err := cmp.Or(a.requireConditionOn(d.Key, d.Condition, o), d.Condition.checkDeletion(d.Key, o)); err != nil {
		return Deleted{}, err
	}
	switch {
	case o == nil && d.Condition.IfMatch != "" && !a.Who.Unrevised:
		// Of two deletions with the same If-Match, the second must fail. Releases before RevisedVersion let it
		// succeed, and their commands in the log must keep that result.
		return Deleted{}, noSuchKey(d.Key)
	case d.Version != currentVersion:
		return Deleted{Version: d.Version, DeleteMarker: o != nil && o.Marker}, s.remove(o, bypassGovernance)
	case o == nil && d.Condition.needsObject(): // the condition is about an object that is gone, so no marker is added
		return Deleted{}, nil
	}
	marker, err := s.deleteCurrent(a.Who.Name)
	return Deleted{Version: orZero(marker).Version, DeleteMarker: marker != nil}, err
}

func (c Condition) needsObject() bool { return c.IfMatch != "" || c.Size != nil || c.Modified != nil }

// checkDeletion decides the condition of a deletion. A delete marker fails every condition that needs
// an object. A missing version passes here, and deleteObject decides what becomes of it.
func (c Condition) checkDeletion(key string, o *object) error {
	switch {
	case o == nil:
		return nil
	case o.Marker && c.needsObject():
		return s3error.New(s3error.PreconditionFailed, "The condition does not hold for a delete marker.")
	}
	return c.check(key, o)
}

// checkSize refuses an object that is too large, or not as large as its writer expects.
func checkSize(expected *int64, size int64) error {
	switch {
	case size > MaxObjectSize:
		return s3error.New(s3error.EntityTooLarge, "The object has %d bytes; the limit is %d.", size, int64(MaxObjectSize))
	case expected != nil && *expected != size:
		return s3error.New(s3error.InvalidRequest, "The object has %d bytes, but the request says %d.", size, *expected)
	}
	return nil
}
