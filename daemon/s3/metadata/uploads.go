package metadata

import (
	"cmp"

	"weedd/daemon/s3/api/s3error"
)

// upload is an open upload's row with its key.
type upload struct {
	row []byte
	uploadRow
}

func (u *upload) id() uploadID { return uploadID(lastID(u.row)) }

func (u *upload) public() Upload {
	return Upload{Key: keyOfUpload(u.row), ID: u.id().String(), Started: u.Started, Owner: u.Owner, Meta: u.Meta, Checksum: u.Checksum, KeyCheck: u.KeyCheck}
}

func findUpload(r *reader, b *bucket, ref UploadRef) (*upload, error) {
	key := uploadKey(b.ID, ref.Key, parseUploadID(ref.ID))
	row, found := get[uploadRow](r, key)
	if !found {
		return nil, s3error.New(s3error.NoSuchUpload, "The upload %.64q does not exist. It may have been completed or aborted.", ref.ID)
	}
	return &upload{key, row}, nil
}

// createUpload begins a multipart upload, and returns its id. It stores the metadata that the object will get, and the
// kind of checksum that its parts need.
func createUpload(w *writer, a *access, c *CreateUpload) (Result, error) {
	if err := cmp.Or(CheckKey(c.Key), CheckMeta(c.Meta), c.Meta.Lock.checkNew(a.bucket, w.state.Now), c.Checksum.checkKind(), checkGrowth(a, Usage{Uploads: 1})); err != nil {
		return Result{}, err
	}
	if err := checkNoChecksum(c.KeyCheck, c.Checksum); err != nil {
		return Result{}, err
	}
	kind := Checksum{Algorithm: c.Checksum.Algorithm, Composite: c.Checksum.Composite && c.Checksum.Algorithm != ""}
	return w.openUpload(a.bucket, c.Key, uploadRow{Started: w.state.Now, Owner: a.ownerOfNew(), Meta: c.Meta, Checksum: kind, Condition: c.Condition, KeyCheck: c.KeyCheck}), nil
}

func (w *writer) openUpload(b *bucket, key string, row uploadRow) Result {
	id := uploadID(w.newID())
	put(w, uploadKey(b.ID, key, id), row)
	w.addUsage(b, Usage{Uploads: 1})
	return Result{UploadID: id.String()}
}

// putPart stores a part of an open upload. A part of the same number is replaced, and becomes garbage.
func putPart(w *writer, a *access, c *PutPart) error {
	b := a.bucket
	if c.Number < 1 || c.Number > MaxParts {
		return s3error.New(s3error.InvalidArgument, "The part number %d is not between 1 and %d.", c.Number, MaxParts)
	}
	u, err := findUpload(w.reader, b, c.Upload)
	if err != nil {
		return err
	}
	if err := cmp.Or(checkContent(w, c.Content), checkCustomerKey(c.Content.Customer.Check, u.KeyCheck)); err != nil {
		return err
	}
	if want := u.Checksum.Algorithm; want != "" && c.Content.Checksum.Algorithm != want {
		return s3error.New(s3error.InvalidRequest, "The upload was created with the checksum %s, so each part needs one.", want)
	}
	key, size := partKey(u.id(), c.Number), sizeOf(c.Content.Blobs)
	old, replaces := get[Part](w.reader, key)
	if err := checkGrowth(a, Usage{Bytes: size - old.Size}); err != nil {
		return err
	}
	if replaces {
		w.discardContent(old.Content, old.Size, w.state.Now)
	} else {
		u.Parts++
	}
	id := w.addContent(contentOwner{Bucket: b.name, Key: c.Upload.Key, Upload: u.id(), Part: c.Number}, c.Content.Blobs)
	sealed := sealedSizeOf(c.Content.Blobs) > 0
	put(w, key, Part{Number: c.Number, Content: id, Size: size, MD5: c.Content.MD5, Checksum: c.Content.Checksum, Modified: w.state.Now,
		Sealed: sealed, Customer: c.Content.Customer})
	u.Bytes += size - old.Size
	put(w, u.row, u.uploadRow)
	w.addUsage(b, Usage{Bytes: size - old.Size})
	return nil
}

func abortUpload(w *writer, b *bucket, ref UploadRef) error {
	u, err := findUpload(w.reader, b, ref)
	if err != nil {
		return err
	}
	discardUpload(w, b, u)
	return nil
}

func discardUpload(w *writer, b *bucket, u *upload) {
	w.discardParts(u.id(), u.Parts, u.Bytes, w.state.Now)
	closeUpload(w, b, u)
}

// handOverParts closes an upload whose parts become an object.
func handOverParts(w *writer, b *bucket, u *upload, parts []Part) {
	put(w, idKey(runTable, u.id()), runsOf(parts))
	closeUpload(w, b, u)
}

// closeUpload removes an upload whose parts have another owner now.
func closeUpload(w *writer, b *bucket, u *upload) {
	w.batch.Delete(u.row)
	w.addUsage(b, Usage{Uploads: -1, Bytes: -u.Bytes})
}
