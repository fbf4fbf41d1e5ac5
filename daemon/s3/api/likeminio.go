package api

import (
	"net/http"
	"slices"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3request"
)

// ignoreACL removes the ACL from the headers of a write to a bucket like MinIO, unless the operation has no other purpose.
func (g *Gateway) ignoreACL(r *s3request.Request, op *route) error {
	if isRead(r.HTTP) || r.Query.Has("acl") || !s3request.HasSharingACL(r.HTTP.Header) {
		return nil
	}
	b, err := r.PeekAt(g.metadata, r.Bucket)
	if err != nil {
		return err
	}
	createsIt := b.ID == 0 && op.name == "CreateBucket"
	if b.LikeMinIO || createsIt && r.CreatesLikeMinIO {
		r.HTTP.Header = s3request.WithoutACL(r.HTTP.Header)
	}
	return nil
}

// dropUnsignedACL reports whether a request was refused only for an ACL that it has not signed, and that its bucket ignores.
// It then removes that ACL. Uploaders in browsers add one to a presigned URL, and MinIO accepts that.
func (g *Gateway) dropUnsignedACL(w *response, r *s3request.Request, refusal error) bool {
	unsigned := signature.UnsignedHeaders(refusal)
	isOther := func(name string) bool { return !s3request.IsACLHeader(http.CanonicalHeaderKey(name)) }
	if len(unsigned) == 0 || slices.ContainsFunc(unsigned, isOther) || r.HTTP.URL.Query().Has("acl") || g.admit(w, r.HTTP) != nil {
		return false
	}
	if b, err := r.PeekAt(g.metadata, r.Bucket); err != nil || !b.LikeMinIO {
		return false
	}
	r.HTTP = r.HTTP.Clone(r.HTTP.Context()) // the server's request must not change
	for _, name := range unsigned {
		r.HTTP.Header.Del(name)
	}
	return true
}
