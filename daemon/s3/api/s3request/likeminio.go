package s3request

import (
	"maps"
	"net/http"
	"strings"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// PeekAt returns what the gateway must know of a bucket before rights are decided, such as its mark and its CORS rules.
// A missing bucket is the zero value.
func (r *Request) PeekAt(store metadata.Store, bucket string) (*metadata.Bucket, error) {
	if metadata.CheckBucketName(bucket) != nil {
		return &metadata.Bucket{}, nil
	}
	answer, err := store.Ask(r.Context(), metadata.Query{Bucket: metadata.BucketRef{Name: bucket}, CORS: &struct{}{}})
	if s3error.CodeOf(err) == s3error.NoSuchBucket {
		return &metadata.Bucket{}, nil
	}
	return answer.Bucket, err
}

// KeyIn is metadata.Bucket.KeyFor. It asks for the bucket only if the key begins with a slash.
func (r *Request) KeyIn(store metadata.Store, bucket, sent string) (string, error) {
	if !strings.HasPrefix(sent, "/") {
		return sent, nil
	}
	b, err := r.PeekAt(store, bucket)
	if err != nil {
		return sent, err
	}
	return b.KeyFor(sent)
}

// HasSharingACL reports whether headers ask for any ACL but a private one.
func HasSharingACL(h http.Header) bool {
	for name := range h {
		if isGrantHeader(name) {
			return true
		}
	}
	acl, err := ParseCannedACL(h.Get("X-Amz-Acl"))
	return err != nil || acl != rights.Private
}

// WithoutACL returns a copy of h that asks for no ACL.
func WithoutACL(h http.Header) http.Header {
	h = h.Clone()
	maps.DeleteFunc(h, func(name string, _ []string) bool { return IsACLHeader(name) })
	return h
}

// IsACLHeader reports whether a header asks for an ACL. Its name must be canonical.
func IsACLHeader(name string) bool { return name == "X-Amz-Acl" || isGrantHeader(name) }

func isGrantHeader(name string) bool { return strings.HasPrefix(name, "X-Amz-Grant-") }
