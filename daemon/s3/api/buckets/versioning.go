package buckets

import (
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// Versioning is the versioning configuration.
var Versioning = Setting{get: policy.GetBucketVersioning, put: policy.PutBucketVersioning, show: showVersioning, read: readVersioning}

func showVersioning(b *metadata.Bucket) (*s3request.Document, error) {
	d := s3request.NewDocument("VersioningConfiguration")
	if b.Versioning != metadata.Unversioned { // a tool that has put MfaDelete expects to read it
		d.Text("Status", string(b.Versioning)).Text("MfaDelete", "Disabled")
	}
	return d, nil
}

func readVersioning(r *s3request.Request, _ *metadata.Bucket) (metadata.UpdateBucket, error) {
	state, err := readDocument(r, s3request.ParseVersioning)
	return metadata.UpdateBucket{Versioning: &state}, err
}

// Lock is the object lock configuration.
var Lock = Setting{get: policy.GetBucketObjectLockConfiguration, put: policy.PutBucketObjectLockConfiguration, show: showLock, read: readLock}

func showLock(b *metadata.Bucket) (*s3request.Document, error) {
	if b.Lock == nil {
		return nil, s3error.New(s3error.ObjectLockConfigurationNotFoundError, "The bucket has no object lock.").With("BucketName", b.Name)
	}
	return s3request.LockConfigurationDocument(*b.Lock), nil
}

func readLock(r *s3request.Request, _ *metadata.Bucket) (metadata.UpdateBucket, error) {
	lock, err := readDocument(r, s3request.ParseLockConfiguration)
	return metadata.UpdateBucket{Lock: &lock}, err
}
