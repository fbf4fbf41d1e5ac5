package importcall

import (
	"cmp"
	"context"
	"crypto/md5"
	"io"

	"weedd/daemon/s3/metadata"
)

// Upload is a version that arrives in parts. Safe for concurrent use.
type Upload struct {
	Stored map[int]metadata.Part // by number: the parts that an earlier run has left

	bucket  *Bucket
	version Version
	id      string
}

// Upload begins to store a version in parts, or goes on with the upload that has its id, ETag and number of parts.
func (b *Bucket) Upload(ctx context.Context, v Version) (*Upload, error) {
	result, err := b.do(ctx, metadata.Import{Step: metadata.ImportUpload, Object: v.Object})
	if err != nil {
		return nil, err
	}
	u := &Upload{Stored: map[int]metadata.Part{}, bucket: b, version: v, id: result.UploadID}
	list := &metadata.ListParts{Upload: metadata.UploadRef{Key: v.Key, ID: u.id}, Limit: metadata.MaxPage}
	for {
		answer, err := b.client.Ask(ctx, metadata.Query{Bucket: b.ref(), ListParts: list})
		if err != nil {
			return nil, err
		}
		for _, part := range answer.Parts {
			u.Stored[part.Number], list.After = part, part.Number
		}
		if !answer.More {
			return u, nil
		}
	}
}

// WritePart stores a part, as Bucket.Write stores a whole version.
func (u *Upload) WritePart(ctx context.Context, number int, size int64, checksum metadata.Checksum, stated *[md5.Size]byte, body io.Reader) (sum [md5.Size]byte, err error) {
	content := metadata.Content{MD5: *cmp.Or(stated, &unknownMD5), Checksum: checksum}
	step := metadata.Import{Step: metadata.ImportPart, Object: metadata.Object{Key: u.version.Key}, Upload: u.id, Part: number, Content: content}
	_, sum, err = u.bucket.send(ctx, step, body, size)
	return sum, err
}

// Complete makes the version of all stored parts, which must add up to its size.
func (u *Upload) Complete(ctx context.Context) error {
	_, err := u.bucket.do(ctx, metadata.Import{Step: metadata.ImportVersion, Object: u.version.Object, Condition: u.version.Condition, Upload: u.id})
	return err
}

// Abort drops the parts.
func (u *Upload) Abort(ctx context.Context) error {
	_, err := u.bucket.do(ctx, metadata.Import{Step: metadata.DropImportUpload, Object: metadata.Object{Key: u.version.Key}, Upload: u.id})
	return err
}
