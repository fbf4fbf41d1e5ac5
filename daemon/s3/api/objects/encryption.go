package objects

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
	"weedd/volume/web"
)

// admitEncryption refuses a write to a key in b whose headers ask for an encryption that it would not get. Otherwise it notes
// in the caller of r what they ask for, since a policy may demand that, and returns the client's key if they bring one.
func (h *Handlers) admitEncryption(r *s3request.Request, b *metadata.Bucket, key string, header http.Header) (*customerkey.Key, error) {
	refusal := s3request.CheckEncryption(b, header)
	if !b.ActiveKey.IsZero() { // otherwise the leader may be too old to know Caller.Encryption
		r.Caller.Encryption = s3request.EncryptionAskedBy(header)
	}
	switch {
	case refusal == nil:
		return h.keyToWrite(r, b, key, header)
	case b.ActiveKey.IsZero():
		return nil, refusal
	}
	_, denial := h.writableBucket(r, policy.PutObject, key) // as at Amazon, the policy's answer comes first
	return nil, cmp.Or(denial, refusal)
}

// originIn returns the origin of the blobs of a new object.
func originIn(b *metadata.Bucket, key string) blobs.Origin {
	return blobs.Origin{Bucket: b.Name, Key: key, SealWith: b.ActiveKey}
}

// setEncryption says whether an object in b is encrypted; key is its client's, or nil. One with a plain part is not. An empty
// one has no plain byte, so it is as soon as the store's encryption is on.
func setEncryption(header http.Header, b *metadata.Bucket, object *metadata.Object, key *customerkey.Key) {
	switch {
	case object.NeedsCustomerKey() && key == nil: // a completion need not bring it
		header.Set(customerkey.OfObject.Algorithm, customerkey.Algorithm)
	case object.NeedsCustomerKey():
		key.Confirm(header)
	case object.Size == 0:
		promiseEncryption(header, b, nil)
	case object.Sealed:
		header.Set(s3request.EncryptionHeader, metadata.AES256)
	}
}

// promiseEncryption says whether the bytes are encrypted that are written to b from now on; key is their client's, or nil.
func promiseEncryption(header http.Header, b *metadata.Bucket, key *customerkey.Key) {
	switch {
	case key != nil:
		key.Confirm(header)
	case !b.ActiveKey.IsZero():
		header.Set(s3request.EncryptionHeader, metadata.AES256)
	}
}

// needsSealing reports whether an object in b lacks the active key, as far as the blobs in the answer show.
func needsSealing(b *metadata.Bucket, source metadata.Answer) bool {
	if b.ActiveKey.IsZero() || source.Object.Size == 0 {
		return false
	}
	hasOtherKey := func(blob metadata.Blob) bool { return blob.Seal.Key != b.ActiveKey }
	return !source.Object.Sealed || slices.ContainsFunc(slices.Concat(source.Blobs...), hasOtherKey)
}

// sealAgain copies a content that the metadata has refused for its key, and returns the new blobs. The old ones
// are garbage, which the collector leaves for a while.
func (h *Handlers) sealAgain(ctx context.Context, origin blobs.Origin, refused metadata.Content) ([]metadata.Blob, error) {
	part := metadata.Part{MD5: refused.MD5}
	for _, blob := range refused.Blobs {
		part.Size += blob.Size
	}
	source := metadata.Answer{Object: &metadata.Object{Key: origin.Key, Parts: []metadata.Part{part}}, Blobs: [][]metadata.Blob{refused.Blobs}}
	copied, err := h.storeCopy(ctx, origin, copying{source: source, want: web.Range{Length: part.Size}, algorithm: defaultAlgorithm})
	return copied.Blobs, err
}
