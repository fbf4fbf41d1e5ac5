package s3request

import (
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/membudget"
)

// ChargeCaller makes Caller the owner of the memory for the request's upload and documents. All
// anonymous callers are one owner, since addresses are cheap.
func (r *Request) ChargeCaller() {
	owner := membudget.Owner("s3:" + r.Caller.AccessKey)
	r.HTTP = r.HTTP.WithContext(membudget.WithOwner(r.Context(), owner))
	if r.Memory != nil {
		r.Memory.Owner = owner
	}
}

// reserve waits until the request may use n more bytes for its documents.
func (r *Request) reserve(n int) error {
	if r.Memory == nil {
		return nil
	}
	return r.Memory.Add(r.Context(), int64(n))
}

// rowSize is the memory of an ordinary row of a listing, in the answer and in the document together.
const rowSize = 1 << 10

// List asks the metadata for a page of a listing with at most so many rows, as the caller of r and in its
// bucket. It first reserves memory for that many ordinary rows, and afterwards more if their keys are
// long or they have metadata. The request keeps the memory until it ends.
func (r *Request) List(store metadata.Store, q metadata.Query, rows int) (metadata.Answer, error) {
	if err := r.reserve(rows * rowSize); err != nil {
		return metadata.Answer{}, err
	}
	q.Caller, q.Bucket = r.Caller, r.BucketRef()
	answer, err := store.Ask(r.Context(), q)
	if err != nil {
		return answer, err
	}
	const growth = 7               // a byte of a key is there once as it is, and once escaped into at most six
	const roomForKey = rowSize / 2 // what the first reservation has allowed for each key
	return answer, r.reserve(growth*textBytes(answer) - rows*roomForKey)
}

// textBytes returns the length of all keys, prefixes and metadata in a page.
func textBytes(page metadata.Answer) (n int) {
	for i := range page.Objects {
		n += len(page.Objects[i].Key) + page.Objects[i].Meta.Size()
	}
	for i := range page.Uploads {
		n += len(page.Uploads[i].Key)
	}
	for _, prefix := range page.Prefixes {
		n += len(prefix)
	}
	return n
}
