// Package blobs keeps the bytes of objects in the volumes of the reserved collection.
package blobs

import (
	"context"
	"errors"
	"io"

	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
)

// Store is the bytes of objects, as a gateway sees them. Its errors match those of package volume.
type Store interface {
	// Write stores the size bytes of r, a few blobs at a time, and reads r to its end. With a size
	// of -1 the length is not known. All blobs are durable when it returns (rule N1). If it fails,
	// it discards what it has stored; an error of r is returned as it is. If r has less than size
	// the error is io.ErrUnexpectedEOF, and if it has more, ErrTooLong. Without the key that origin
	// names it reads nothing, and returns a *seal.MissingKeyError.
	Write(ctx context.Context, origin Origin, r io.Reader, size int64) ([]metadata.Blob, error)
	// Discard deletes, in the background, blobs that were never put into a command (rule N4).
	Discard([]metadata.Blob)
	// Read writes length bytes of the blobs to w, from offset. It turns to another copy if one
	// fails, also in the middle of a blob. A missing blob is an error. It opens sealed blobs, and
	// without one of their keys it writes nothing, and returns a *seal.MissingKeyError.
	Read(ctx context.Context, w io.Writer, blobs []metadata.Blob, offset, length int64) error
}

// ErrTooLong says that a reader had more bytes than its stated size.
var ErrTooLong = errors.New("the body is longer than its stated size")

// Origin is recorded in each blob, with the blob's offset, so that objects can be salvaged
// without the metadata.
type Origin struct {
	Bucket, Key string
	Upload      string // "" outside multipart uploads
	Part        int

	// SealWith is the store's active key, which the metadata demands of new blobs; zero leaves them plain.
	SealWith seal.KeyID

	Customer customerkey.Stamp // of the content, whose bytes are encrypted already
}
