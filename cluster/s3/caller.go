package s3

import (
	"cmp"
	"net"
	"net/http"

	"weedd/cluster/names"
	"weedd/cluster/names/action"
	"weedd/cluster/s3/s3error"
	"weedd/cluster/s3/s3request"
	"weedd/volume/web/access"
)

// maxReferer is as much of a Referer as browsers send. It bounds the work of a policy.
const maxReferer = 4096

// anonymousCaller returns what policies know of a request, apart from its key. The address and TLS
// are those of the connection, or of a trusted proxy's client.
func anonymousCaller(r *http.Request) names.Caller {
	address, _, _ := net.SplitHostPort(r.RemoteAddr)
	c := names.Caller{Address: address, TLS: access.OverTLS(r)}
	referer := r.Referer()
	c.Referer = referer[:min(len(referer), maxReferer)]
	if canned := r.Header.Get("X-Amz-Acl"); canned != "" {
		if _, err := s3request.ParseCannedACL(canned); err == nil { // else the handler refuses it
			c.CannedACL = canned
		}
	}
	return c
}

// writeActions has an action that each write needs. A write that is not here deletes a setting that
// weedd lacks, which takes PutBucketACL.
var writeActions = map[string]action.Action{
	"PutObject": action.PutObject, "CopyObject": action.PutObject, "CreateMultipartUpload": action.PutObject,
	"UploadPart": action.PutObject, "UploadPartCopy": action.PutObject, "CompleteMultipartUpload": action.PutObject,
	"AbortMultipartUpload": action.AbortMultipartUpload, "DeleteObject": action.DeleteObject, "DeleteObjects": action.DeleteObject,
	"PutObjectAcl": action.PutObjectACL, "PutObjectTagging": action.PutObjectTagging, "DeleteObjectTagging": action.DeleteObjectTagging,
	"PutObjectRetention": action.PutObjectRetention, "PutObjectLegalHold": action.PutObjectLegalHold,

	"DeleteBucket": action.DeleteBucket, "PutBucketAcl": action.PutBucketACL,
	"PutBucketTagging": action.PutBucketTagging, "DeleteBucketTagging": action.PutBucketTagging,
	"PutBucketCors": action.PutBucketCORS, "DeleteBucketCors": action.PutBucketCORS,
	"PutBucketVersioning": action.PutBucketVersioning, "PutObjectLockConfiguration": action.PutBucketObjectLockConfiguration,
	"PutBucketLifecycleConfiguration": action.PutLifecycleConfiguration, "DeleteBucketLifecycle": action.PutLifecycleConfiguration,
	"PutBucketPolicy": action.PutBucketPolicy, "DeleteBucketPolicy": action.DeleteBucketPolicy,
	"PutPublicAccessBlock": action.PutBucketPublicAccessBlock, "DeletePublicAccessBlock": action.PutBucketPublicAccessBlock,
	"PutBucketOwnershipControls": action.PutBucketOwnershipControls, "DeleteBucketOwnershipControls": action.PutBucketOwnershipControls,
}

// checkAnonymousWrite refuses a write without a signature, unless an ACL or a policy may allow it.
// The names would refuse the command too, but only after every master has stored it.
func checkAnonymousWrite(r *s3request.Request, op *route, store names.Store) error {
	switch {
	case r.Caller.AccessKey != "", isRead(r.HTTP), op.name == "PostObject": // a form has its signature in its body
		return nil
	case op.name == "CreateBucket":
		return s3error.New(s3error.AccessDenied, "Access denied: a request to create a bucket must be signed.")
	}
	act := cmp.Or(writeActions[op.name], action.PutBucketACL)
	_, err := store.Ask(r.Context(), names.Query{Caller: r.Caller, Bucket: r.BucketRef(), Precheck: &names.Precheck{Action: act, Key: r.Key}})
	return err
}
