package api

import (
	"cmp"
	"net"
	"net/http"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
	"weedd/volume/web/access"
)

// maxReferer is as much of a Referer as browsers send. It bounds the work of a policy.
const maxReferer = 4096

// anonymousCaller returns what policies know of a request, apart from its key. The address and TLS
// are those of the connection, or of a trusted proxy's client.
func anonymousCaller(r *http.Request) metadata.Caller {
	address, _, _ := net.SplitHostPort(r.RemoteAddr)
	c := metadata.Caller{Address: address, TLS: access.OverTLS(r)}
	referer := r.Referer()
	c.Referer = referer[:min(len(referer), maxReferer)]
	c.CannedACL = s3request.KnownACL(r.Header.Get("X-Amz-Acl"))
	return c
}

// checkAnonymousWrite refuses a write without a signature, unless an ACL or a policy may allow it.
// The metadata would refuse the command too, but only after every master has stored it.
func checkAnonymousWrite(r *s3request.Request, op *route, store metadata.Store) error {
	switch {
	case r.Caller.AccessKey != "", isRead(r.HTTP), op.name == "PostObject": // a form has its signature in its body
		return nil
	case op.name == "CreateBucket":
		return s3error.New(s3error.AccessDenied, "Access denied: a request to create a bucket must be signed.")
	}
	act := cmp.Or(op.needs, policy.PutBucketACL)
	_, err := store.Ask(r.Context(), metadata.Query{Caller: r.Caller, Bucket: r.BucketRef(), Precheck: &metadata.Precheck{Action: act, Key: r.Key}})
	return err
}
