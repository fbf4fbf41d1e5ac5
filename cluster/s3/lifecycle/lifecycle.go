// Package lifecycle speaks S3's protocol of lifecycle rules: their document, their operations, and
// the headers that announce an expiry. The names decide what is due, and package expirer deletes it.
package lifecycle

import (
	"net/http"

	"weedd/cluster/names"
	"weedd/cluster/names/action"
	"weedd/cluster/s3/s3error"
	"weedd/cluster/s3/s3request"
	"weedd/cluster/s3/signature"
)

// Handlers has an s3request.Handler for each operation. Safe for concurrent use.
type Handlers struct {
	names names.Store
}

// New returns the handlers of a store.
func New(store names.Store) *Handlers { return &Handlers{store} }

// Get is GetBucketLifecycleConfiguration.
func (h *Handlers) Get(w http.ResponseWriter, r *s3request.Request) error {
	a, err := h.names.Ask(r.Context(), names.Query{Caller: r.Caller, Bucket: r.BucketRef(), GetBucket: new(action.GetLifecycleConfiguration)})
	if err != nil {
		return err
	}
	if len(a.Bucket.Lifecycle) == 0 {
		return s3error.New(s3error.NoSuchLifecycleConfiguration, "The bucket has no lifecycle configuration.")
	}
	setTransitionDefault(w.Header())
	return Document(a.Bucket.Lifecycle).Send(w, http.StatusOK)
}

// Put is PutBucketLifecycleConfiguration.
func (h *Handlers) Put(w http.ResponseWriter, r *s3request.Request) error {
	setTransitionDefault(w.Header())
	return h.replace(w, r, http.StatusOK, func() ([]names.LifecycleRule, error) {
		document, err := r.Document(MaxDocumentSize, signature.BodyOptions{})
		if err != nil {
			return nil, err
		}
		return Parse(document)
	})
}

// Delete is DeleteBucketLifecycle.
func (h *Handlers) Delete(w http.ResponseWriter, r *s3request.Request) error {
	return h.replace(w, r, http.StatusNoContent, func() ([]names.LifecycleRule, error) { return nil, nil })
}

// replace sets the rules, and answers with status. read is called once the caller is known to be
// allowed that.
func (h *Handlers) replace(w http.ResponseWriter, r *s3request.Request, status int, read func() ([]names.LifecycleRule, error)) error {
	return s3request.UpdateBucket(w, r, h.names, action.PutLifecycleConfiguration, status, func(*names.Bucket) (names.UpdateBucket, error) {
		rules, err := read()
		return names.UpdateBucket{Lifecycle: &rules}, err
	})
}

// TransitionDefaultHeader has a setting that means nothing without transitions. OpenTofu sends it, and
// waits until it reads it back.
const TransitionDefaultHeader = "X-Amz-Transition-Default-Minimum-Object-Size"

func setTransitionDefault(h http.Header) {
	h.Set(TransitionDefaultHeader, "all_storage_classes_128K")
}
