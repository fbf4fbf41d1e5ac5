package s3

import (
	"cmp"
	"net"
	"net/http"

	"weedd/cluster/names"
	"weedd/cluster/names/policy"
	"weedd/cluster/names/s3error"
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
var writeActions = map[string]policy.Action{
	"PutObject": policy.PutObject, "CopyObject": policy.PutObject, "CreateMultipartUpload": policy.PutObject,
	"UploadPart": policy.PutObject, "UploadPartCopy": policy.PutObject, "CompleteMultipartUpload": policy.PutObject,
	"AbortMultipartUpload": policy.AbortMultipartUpload, "DeleteObject": policy.DeleteObject, "DeleteObjects": policy.DeleteObject,
	"PutObjectAcl": policy.PutObjectACL, "PutObjectTagging": policy.PutObjectTagging, "DeleteObjectTagging": policy.DeleteObjectTagging,
	"PutObjectRetention": policy.PutObjectRetention, "PutObjectLegalHold": policy.PutObjectLegalHold,

	"DeleteBucket": policy.DeleteBucket, "PutBucketAcl": policy.PutBucketACL,
	"PutBucketTagging": policy.PutBucketTagging, "DeleteBucketTagging": policy.PutBucketTagging,
	"PutBucketEncryption": policy.PutEncryptionConfiguration, "DeleteBucketEncryption": policy.PutEncryptionConfiguration,
	"PutBucketCors": policy.PutBucketCORS, "DeleteBucketCors": policy.PutBucketCORS,
	"PutBucketVersioning": policy.PutBucketVersioning, "PutObjectLockConfiguration": policy.PutBucketObjectLockConfiguration,
	"PutBucketLifecycleConfiguration": policy.PutLifecycleConfiguration, "DeleteBucketLifecycle": policy.PutLifecycleConfiguration,
	"DryRunLifecycle": policy.PutLifecycleConfiguration,
	"PutBucketPolicy": policy.PutBucketPolicy, "DeleteBucketPolicy": policy.DeleteBucketPolicy,
	"PutPublicAccessBlock": policy.PutBucketPublicAccessBlock, "DeletePublicAccessBlock": policy.PutBucketPublicAccessBlock,
	"PutBucketOwnershipControls": policy.PutBucketOwnershipControls, "DeleteBucketOwnershipControls": policy.PutBucketOwnershipControls,
	"PutBucketWebsite": policy.PutBucketWebsite, "DeleteBucketWebsite": policy.DeleteBucketWebsite, "Rewind": policy.PutObject,
	"Replicate": policy.ReplicateObject,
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
	act := cmp.Or(writeActions[op.name], policy.PutBucketACL) // the others delete a setting that weedd lacks
	_, err := store.Ask(r.Context(), names.Query{Caller: r.Caller, Bucket: r.BucketRef(), Precheck: &names.Precheck{Action: act, Key: r.Key}})
	return err
}
