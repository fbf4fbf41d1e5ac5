// Package objects answers the operations of S3 on objects, multipart uploads included. It keeps no
// state of its own: the names decide rights and conditions, and the blobs hold the bytes.
package objects

import (
	"net/http"

	"weedd/cluster/names"
	"weedd/cluster/names/action"
	"weedd/cluster/s3/blobs"
	"weedd/cluster/s3/pictures"
	"weedd/cluster/s3/s3request"
)

// Handlers has one s3request.Handler for each operation. It is safe for concurrent use.
type Handlers struct {
	names    names.Store
	blobs    blobs.Store
	pictures pictures.Resizer
}

// New returns the handlers for these stores.
func New(nameStore names.Store, blobStore blobs.Store, resizer pictures.Resizer) *Handlers {
	return &Handlers{names: nameStore, blobs: blobStore, pictures: resizer}
}

// ask sends a query about the bucket of r, for its caller.
func (h *Handlers) ask(r *s3request.Request, q names.Query) (names.Answer, error) {
	q.Caller, q.Bucket = r.Caller, r.BucketRef()
	return h.names.Ask(r.Context(), q)
}

// do sends a command for the caller of r.
func (h *Handlers) do(r *s3request.Request, bucket names.BucketRef, c names.Command) (names.Result, error) {
	c.Caller, c.Bucket = r.Caller, bucket
	return h.names.Do(r.Context(), c)
}

// writableBucket returns the bucket of r if its caller may do act there; the key is "" if it is not
// known yet. A handler calls it before it reads a large body, and so before the client is told to continue.
func (h *Handlers) writableBucket(r *s3request.Request, act action.Action, key string) (names.BucketRef, error) {
	answer, err := h.ask(r, names.Query{Precheck: &names.Precheck{Action: act, Key: key}})
	if err != nil {
		return names.BucketRef{}, err
	}
	return exactBucket(answer), nil
}

// exactBucket names the bucket that has answered, and no later one of the same name.
func exactBucket(answer names.Answer) names.BucketRef {
	return names.BucketRef{Name: answer.Bucket.Name, ID: answer.Bucket.ID}
}

// noParts is for a query that needs none of the parts of an object.
func noParts() *names.Span { return &names.Span{} }

// setETag spells the header as Amazon does, since some clients find it in no other spelling.
func setETag(header http.Header, etag string) { header["ETag"] = []string{quote(etag)} }

func quote(etag string) string { return `"` + etag + `"` }
