package restore

import (
	"context"
	"slices"

	"weedd/daemon/backup"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// uploadMark is the metadata of the uploads that restores make. Their objects get the backup's instead.
var uploadMark = metadata.Pair{Name: "weedd-restore", Value: "unfinished"}

// restoreUpload is the multipart upload by which an object keeps the boundaries of its parts.
type restoreUpload struct {
	store  metadata.Store
	bucket metadata.BucketRef
	object *backup.Object
}

// open returns an upload that an interrupted restore has left, with the contents of its parts by
// number, or else a new one.
func (u restoreUpload) open(ctx context.Context) (id string, stored map[int]metadata.ContentID, err error) {
	left, err := u.list(ctx)
	if err != nil {
		return "", nil, err
	}
	for _, ref := range left {
		stored, err = u.storedParts(ctx, ref)
		if err != nil || stored != nil {
			return ref.ID, stored, err
		}
	}
	create := &metadata.CreateUpload{Key: u.object.Key, Meta: metadata.Meta{User: []metadata.Pair{uploadMark}}, KeyCheck: u.object.KeyCheck}
	result, err := u.store.Do(ctx, metadata.Command{Bucket: u.bucket, CreateUpload: create})
	return result.UploadID, nil, err
}

// list returns the open uploads that restores have begun for the key. They have no owner, because
// an admin made them, and carry uploadMark.
func (u restoreUpload) list(ctx context.Context) (refs []metadata.UploadRef, err error) {
	key := u.object.Key
	answer, err := u.store.Ask(ctx, metadata.Query{Bucket: u.bucket, ListUploads: &metadata.ListUploads{Page: metadata.Page{Prefix: key, Limit: metadata.MaxPage}}})
	for _, listed := range answer.Uploads {
		if listed.Key != key || listed.Owner != "" {
			continue
		}
		ref := metadata.UploadRef{Key: key, ID: listed.ID}
		switch whole, err := u.store.Ask(ctx, metadata.Query{Bucket: u.bucket, GetUpload: &ref}); {
		case s3error.CodeOf(err) == s3error.NoSuchUpload:
		case err != nil:
			return nil, err
		case slices.Contains(whole.Upload.Meta.User, uploadMark):
			refs = append(refs, ref)
		}
	}
	return refs, err
}

// storedParts returns the contents of an upload's parts, and nil if the upload or one of them is not of the object.
func (u restoreUpload) storedParts(ctx context.Context, ref metadata.UploadRef) (map[int]metadata.ContentID, error) {
	stored, wanted := map[int]metadata.ContentID{}, u.object.Parts
	for page := (metadata.ListParts{Upload: ref, Limit: metadata.MaxPage}); ; {
		answer, err := u.store.Ask(ctx, metadata.Query{Bucket: u.bucket, ListParts: &page})
		if err != nil || answer.Upload.KeyCheck != u.object.KeyCheck {
			return nil, err
		}
		for _, p := range answer.Parts {
			for len(wanted) > 0 && wanted[0].Number < p.Number {
				wanted = wanted[1:]
			}
			if len(wanted) == 0 || !isSamePart(wanted[0], p) {
				return nil, nil
			}
			stored[p.Number], page.After = p.Content, p.Number
		}
		if !answer.More {
			return stored, nil
		}
	}
}

func isSamePart(a, b metadata.Part) bool {
	return a.Number == b.Number && a.Size == b.Size && a.MD5 == b.MD5 && a.Checksum.Algorithm == b.Checksum.Algorithm
}

// abortAll aborts the uploads that restores have left for the key.
func (u restoreUpload) abortAll(ctx context.Context) error {
	left, err := u.list(ctx)
	for _, ref := range left {
		if _, err := u.store.Do(ctx, metadata.Command{Bucket: u.bucket, AbortUpload: &ref}); err != nil && s3error.CodeOf(err) != s3error.NoSuchUpload {
			return err
		}
	}
	return err
}
