package s3

import (
	"net/http"

	"weedd/cluster/names"
	"weedd/cluster/s3/cors"
	"weedd/cluster/s3/s3error"
	"weedd/cluster/s3/s3request"
)

// corsRules returns the rules of the bucket of r. A missing bucket has none.
func corsRules(r *s3request.Request, store names.Store) ([]names.CORSRule, error) {
	if r.Bucket == "" || len(r.Bucket) > maxBucketLength {
		return nil, nil
	}
	answer, err := store.Ask(r.Context(), names.Query{Bucket: r.BucketRef(), CORS: &struct{}{}})
	if code := s3error.CodeOf(err); code == s3error.NoSuchBucket || code == s3error.InvalidBucketName {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return answer.Bucket.CORS, nil
}

// allowOrigin lets the page that has sent r read the response, if the bucket's rules say so. That
// holds for errors too.
func allowOrigin(w http.ResponseWriter, r *s3request.Request, store names.Store) error {
	if r.Header("Origin") == "" {
		return nil
	}
	rules, err := corsRules(r, store)
	cors.Allow(w.Header(), rules, r.HTTP)
	return err
}

// preflight tells a browser whether a page may send a request. It needs no signature.
func preflight(w http.ResponseWriter, r *s3request.Request, store names.Store) error {
	if r.Header("Origin") == "" || r.Header(cors.RequestMethod) == "" {
		return s3error.New(s3error.BadRequest, "OPTIONS needs the headers Origin and %s.", cors.RequestMethod)
	}
	rules, err := corsRules(r, store)
	if err != nil {
		return err
	}
	if !cors.Allow(w.Header(), rules, r.HTTP) {
		return s3error.New(s3error.AccessForbidden, "No CORS rule of the bucket allows this origin with this method and these headers.")
	}
	w.WriteHeader(http.StatusOK)
	return nil
}
