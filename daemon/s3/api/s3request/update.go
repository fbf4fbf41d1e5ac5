package s3request

import (
	"net/http"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/metadata"
)

// UpdateBucket is the common course of a request that changes a bucket's setting. It checks that the caller may do
// act, calls read for the change, sends that to the metadata, and answers with status. The check comes first, so that a
// stranger's document is neither parsed nor written to the log. The bucket that read gets lacks its large settings.
func UpdateBucket(w http.ResponseWriter, r *Request, store metadata.Store, act policy.Action, status int, read func(*metadata.Bucket) (metadata.UpdateBucket, error)) error {
	answer, err := store.Ask(r.Context(), metadata.Query{Caller: r.Caller, Bucket: r.BucketRef(), Precheck: &metadata.Precheck{Action: act}})
	if err != nil {
		return err
	}
	change, err := read(answer.Bucket)
	if err != nil {
		return err
	}
	bucket := metadata.BucketRef{Name: answer.Bucket.Name, ID: answer.Bucket.ID}
	if _, err := store.Do(r.Context(), metadata.Command{Caller: r.Caller, Bucket: bucket, UpdateBucket: &change}); err != nil {
		return err
	}
	w.WriteHeader(status)
	return nil
}
