package names

import (
	"cmp"

	"weedd/cluster/s3/s3error"
)

func putObject(w *writer, a *access, c *PutObject) (Result, error) {
	if err := cmp.Or(CheckKey(c.Key), CheckMeta(c.Meta), checkContent(w, c.Content)); err != nil {
		return Result{}, err
	}
	old := w.object(a.bucket.ID, c.Key)
	if err := c.Condition.check(c.Key, old); err != nil {
		return Result{}, err
	}
	o := objectOf(w, a.bucket, c.Key, c.Content)
	o.Modified, o.Owner, o.Meta = w.state.Now, a.who.name, c.Meta
	return w.replaceObject(a.bucket, c.Key, old, o), nil
}

// objectOf stores a content, and returns an object that consists of it.
func objectOf(w *writer, b *bucket, key string, c Content) *object {
	id := w.addContent(contentOwner{Bucket: b.name, Key: key}, c.Blobs)
	return &object{objectHead{Size: sizeOf(c.Blobs), MD5: c.MD5, Checksum: c.Checksum}, objectTail{Content: id}}
}

// check decides a condition for the present object, which is nil if there is none (rule N2).
func (c Condition) check(key string, o *object) error {
	if o == nil {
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

func updateObject(w *writer, a *access, c *UpdateObject) (Result, error) {
	if err := cmp.Or(CheckMeta(orZero(c.Meta)), CheckTags(orZero(c.Tags), MaxObjectTags), checkACL(orZero(c.ACL))); err != nil {
		return Result{}, err
	}
	o := w.object(a.bucket.ID, c.Key)
	if o == nil {
		return Result{}, a.missingObject(c.Key)
	}
	if err := cmp.Or(a.requireUpdate(c, &o.Meta), c.Condition.check(c.Key, o)); err != nil {
		return Result{}, err
	}
	if c.Meta != nil {
		if firstContent(w.reader, o) != c.IfContent {
			return Result{}, s3error.New(s3error.ConditionalRequestConflict, "The object was replaced during the copy. Try again.")
		}
		o.Meta, o.Modified, o.Owner = *c.Meta, w.state.Now, a.who.name
	}
	if c.Tags != nil {
		o.Meta.Tags = *c.Tags
	}
	if c.ACL != nil {
		o.Meta.ACL = *c.ACL
	}
	return w.putObject(a.bucket, c.Key, o), nil
}

func firstContent(r *reader, o *object) ContentID {
	if o.Upload != 0 {
		for part := range r.parts(o.Upload, 0) {
			return part.Content
		}
	}
	return o.Content
}

func deleteObjects(w *writer, a *access, deletions []Deletion) (Result, error) {
	if len(deletions) > MaxPage {
		return Result{}, s3error.New(s3error.MalformedXML, "The request deletes %d objects; the limit is %d.", len(deletions), MaxPage)
	}
	var result Result
	var change Usage
	b := a.bucket
	for i, d := range deletions {
		o := w.object(b.ID, d.Key)
		err := cmp.Or(CheckKey(d.Key), a.requireDeletion(d))
		if err == nil && o != nil {
			err = d.Condition.check(d.Key, o)
		}
		if err != nil {
			result.Refused = append(result.Refused, RefusedKey{Index: i, Code: string(s3error.CodeOf(err)), Message: err.Error()})
		} else if o != nil {
			change.add(w.discardObject(o))
			w.batch.Delete(objectKey(b.ID, d.Key))
		}
	}
	w.addUsage(b, change)
	return result, nil
}

func restoreObject(w *writer, b *bucket, c *RestoreObject) (Result, error) {
	want := c.Object
	old := w.object(b.ID, want.Key)
	err := cmp.Or(CheckKey(want.Key), CheckMeta(want.Meta), want.Checksum.checkSum(), checkName("ETag", want.ETag),
		checkName("owner", want.Owner), checkContent(w, c.Content), c.Condition.check(want.Key, old))
	if err != nil {
		return Result{}, err
	}
	o, err := restoredContents(w, b, c)
	if err != nil {
		return Result{}, err
	}
	o.Modified, o.Owner, o.Checksum, o.Meta = w.state.timeOr(want.Modified), want.Owner, want.Checksum, want.Meta
	if want.ETag != o.etag() {
		o.ETag = want.ETag
	}
	return w.replaceObject(b, want.Key, old, o), nil
}

// restoredContents returns an object of the command's content, or of all parts of its upload.
func restoredContents(w *writer, b *bucket, c *RestoreObject) (*object, error) {
	if c.Upload == "" {
		if err := checkSize(&c.Object.Size, sizeOf(c.Content.Blobs)); err != nil {
			return nil, err
		}
		return objectOf(w, b, c.Object.Key, c.Content), nil
	}
	u, err := findUpload(w.reader, b, UploadRef{Key: c.Object.Key, ID: c.Upload})
	if err != nil {
		return nil, err
	}
	if u.Parts == 0 || len(c.Content.Blobs) > 0 {
		return nil, s3error.New(s3error.InvalidRequest, "An object that is restored from an upload needs parts, and no content of its own.")
	}
	if err := checkSize(&c.Object.Size, u.Bytes); err != nil {
		return nil, err
	}
	parts := w.allParts(u.id(), u.Parts)
	handOverParts(w, b, u, parts)
	return objectOfParts(u, parts), nil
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
