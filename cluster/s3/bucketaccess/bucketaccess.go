// Package bucketaccess answers the operations of S3 that set who may use a bucket: its policy, its
// public access block and its ownership controls.
package bucketaccess

import (
	"net/http"

	"weedd/cluster/names"
	"weedd/cluster/names/action"
	"weedd/cluster/s3/s3request"
)

// Handlers has an s3request.Handler for each operation. Safe for concurrent use.
type Handlers struct {
	names names.Store
}

// New returns the handlers of a store.
func New(store names.Store) *Handlers { return &Handlers{store} }

// get returns the bucket of r, if the caller may do act.
func (h *Handlers) get(r *s3request.Request, act action.Action) (*names.Bucket, error) {
	answer, err := h.names.Ask(r.Context(), names.Query{Caller: r.Caller, Bucket: r.BucketRef(), GetBucket: &act})
	return answer.Bucket, err
}

// update makes the change that read returns, and answers with status.
func (h *Handlers) update(w http.ResponseWriter, r *s3request.Request, act action.Action, status int, read func(*s3request.Request) (names.UpdateBucket, error)) error {
	return s3request.UpdateBucket(w, r, h.names, act, status, func(*names.Bucket) (names.UpdateBucket, error) { return read(r) })
}

// remove makes a change that deletes a setting.
func (h *Handlers) remove(w http.ResponseWriter, r *s3request.Request, act action.Action, change names.UpdateBucket) error {
	return h.update(w, r, act, http.StatusNoContent, func(*s3request.Request) (names.UpdateBucket, error) { return change, nil })
}
