package salvage

import (
	"context"
	"fmt"
	"slices"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// mark is the name of the tag of a salvage's bucket, and of the metadata that has an object's id.
const mark = "weedd-salvage"

var bucketMark = metadata.Pair{Name: mark, Value: "true"}

// bucket is a Target whose bytes never leave the cluster.
type bucket struct {
	store Store
	ref   metadata.BucketRef
}

// CheckBucket refuses a bucket that exists, unless an earlier salvage has made it and it is still private.
func CheckBucket(ctx context.Context, store Store, name string) error {
	if err := metadata.CheckBucketName(name); err != nil {
		return err
	}
	_, err := findBucket(ctx, store, name)
	if s3error.CodeOf(err) == s3error.NoSuchBucket {
		return nil
	}
	return err
}

// findBucket returns the bucket of that name if it is private, and either has the tag of a salvage
// or is wholly unused.
func findBucket(ctx context.Context, store Store, name string) (*metadata.Bucket, error) {
	a, err := store.Ask(ctx, metadata.Query{Bucket: metadata.BucketRef{Name: name}, GetBucket: new(policy.GetBucketACL)})
	if err != nil {
		return nil, err
	}
	b := a.Bucket
	// A salvage that was interrupted before it set the tag leaves such a bucket.
	unused := b.Usage == metadata.Usage{} && b.Owner == "" && len(b.Grants)+len(b.Tags)+len(b.Lifecycle) == 0 && b.Policy == ""
	if b.ACL != rights.Private || b.PublicPolicy || !unused && !slices.Contains(b.Tags, bucketMark) {
		return nil, fmt.Errorf("bucket %s exists, and is not the private bucket of a salvage; choose a new name", name)
	}
	return b, nil
}

// OpenBucket creates a bucket that no key may use, or opens one that CheckBucket accepts.
func OpenBucket(ctx context.Context, store Store, name string) (Target, error) {
	_, err := store.Do(ctx, metadata.Command{Bucket: metadata.BucketRef{Name: name}, CreateBucket: new(metadata.CreateBucket)})
	if err != nil && s3error.CodeOf(err) != s3error.BucketAlreadyExists {
		return nil, err
	}
	b, err := findBucket(ctx, store, name)
	if err != nil {
		return nil, err
	}
	ref := metadata.BucketRef{Name: name, ID: b.ID}
	if len(b.Tags) == 0 {
		_, err = store.Do(ctx, metadata.Command{Bucket: ref, UpdateBucket: &metadata.UpdateBucket{Tags: &[]metadata.Pair{bucketMark}}})
	}
	return bucket{store, ref}, err
}

// Close implements Target.
func (bucket) Close() error { return nil }

func (b bucket) look(ctx context.Context, name string, o *Object) (place, error) {
	if metadata.CheckKey(name) != nil {
		return unusable, nil
	}
	a, err := b.store.Ask(ctx, metadata.Query{Bucket: b.ref, GetObject: &metadata.GetObject{Key: name, Only: new(metadata.Span)}})
	switch {
	case s3error.CodeOf(err) == s3error.NoSuchKey:
		return free, nil
	case err == nil && slices.Contains(a.Object.Meta.User, metadata.Pair{Name: mark, Value: o.ID}):
		return copied, nil
	}
	return unusable, err
}

// write has the cluster copy the blobs of o into a new object. It keeps the boundaries of parts, so
// the object has the ETag that it had.
func (b bucket) write(ctx context.Context, name string, o *Object, progress func(int64)) (err error) {
	restore := &metadata.RestoreObject{
		Object:    metadata.Object{Key: name, Size: o.Size, Modified: o.Modified, Meta: metadata.Meta{User: []metadata.Pair{{Name: mark, Value: o.ID}}}, KeyCheck: o.keyCheck()},
		Condition: metadata.Condition{IfNoneMatch: "*"},
	}
	if o.Parts > 0 {
		err = b.writeInParts(ctx, restore, o, progress)
	} else {
		restore.Content = metadata.Content{Blobs: o.contents[0].blobs, Customer: o.contents[0].customer}
		err = b.store.Copy(ctx, metadata.Command{Bucket: b.ref, RestoreObject: restore})
		progress(o.Size)
	}
	if code := s3error.CodeOf(err); code == s3error.PreconditionFailed || code == s3error.NoSuchUpload {
		return errTaken
	}
	return err
}

// writeInParts copies each part of o into a multipart upload, and completes that with restore.
func (b bucket) writeInParts(ctx context.Context, restore *metadata.RestoreObject, o *Object, progress func(int64)) error {
	key := restore.Object.Key
	if err := b.abortUploads(ctx, key); err != nil { // those of an interrupted salvage
		return err
	}
	created, err := b.store.Do(ctx, metadata.Command{Bucket: b.ref, CreateUpload: &metadata.CreateUpload{Key: key, KeyCheck: o.keyCheck()}})
	if err != nil {
		return err
	}
	defer b.abortUploads(ctx, key) // what it leaves only takes room, until the next salvage or the end of the bucket
	restore.Upload = created.UploadID
	for _, c := range o.contents {
		put := &metadata.PutPart{Upload: metadata.UploadRef{Key: key, ID: restore.Upload}, Number: c.part, Content: metadata.Content{Blobs: c.blobs, Customer: c.customer}}
		if err := b.store.Copy(ctx, metadata.Command{Bucket: b.ref, PutPart: put}); err != nil {
			return err
		}
		progress(c.size)
	}
	_, err = b.store.Do(ctx, metadata.Command{Bucket: b.ref, RestoreObject: restore})
	return err
}

// abortUploads aborts the uploads of a key that admins have begun.
func (b bucket) abortUploads(ctx context.Context, key string) error {
	a, err := b.store.Ask(ctx, metadata.Query{Bucket: b.ref, ListUploads: &metadata.ListUploads{Page: metadata.Page{Prefix: key, Limit: metadata.MaxPage}}})
	for _, u := range a.Uploads {
		if u.Key != key || u.Owner != "" {
			continue
		}
		_, err := b.store.Do(ctx, metadata.Command{Bucket: b.ref, AbortUpload: &metadata.UploadRef{Key: key, ID: u.ID}})
		if err != nil && s3error.CodeOf(err) != s3error.NoSuchUpload {
			return err
		}
	}
	return err
}
