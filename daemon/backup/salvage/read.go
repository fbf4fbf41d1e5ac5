package salvage

import (
	"bytes"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"

	"weedd/daemon/cli/admin"
	"weedd/daemon/s3/metadata"
)

// maxAttempts is how often a blob is read whose master fails in the middle of it.
const maxAttempts = 3

// read writes the bytes of c. It holds one blob in memory.
func (c content) read(ctx context.Context, store Store, w io.Writer, progress func(int64)) error {
	var data bytes.Buffer
	for _, blob := range c.blobs {
		var err error
		for range maxAttempts {
			data.Reset()
			err = store.Read(ctx, &data, []metadata.Blob{blob})
			// The client goes on to other masters only until the first byte. So a read that broke off later is repeated here.
			if !errors.Is(err, admin.ErrNoMaster) || data.Len() == 0 {
				break
			}
		}
		if err == nil {
			_, err = data.WriteTo(w)
		}
		if err != nil {
			return err
		}
		progress(blob.Size)
	}
	return nil
}

// IsRestored reports whether the bucket of o has the same bytes under its key again. It reads o to find out, and
// reports false if anything fails. Then o is copied, which does no harm.
func (o *Object) IsRestored(ctx context.Context, store Store) bool {
	get := &metadata.GetObject{Key: o.Key, Only: new(metadata.Span)}
	a, err := store.Ask(ctx, metadata.Query{Bucket: metadata.BucketRef{Name: o.Bucket}, GetObject: get})
	if err != nil || a.Object == nil || a.Object.Size != o.Size || !o.keyCheck().IsZero() {
		return false
	}
	var sums []byte
	for _, c := range o.contents {
		sum := md5.New()
		if c.read(ctx, store, sum, func(int64) {}) != nil {
			return false
		}
		sums = sum.Sum(sums)
	}
	if o.Parts == 0 {
		return a.Object.ETag == fmt.Sprintf("%x", sums)
	}
	return a.Object.ETag == fmt.Sprintf("%x-%d", md5.Sum(sums), o.Parts)
}
