package api

import (
	"crypto/md5"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// These tests cover differences from Amazon that S3-OPERATIONS.md and S3-ACCESS.md name. The package
// objects tests a body of unknown length.

func TestHavingWrittenAnObjectGivesNoRightToIt(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.ann.send("PUT /bucket?acl", "", "X-Amz-Acl: public-read-write").is(200)
	l.bob.send("PUT /bucket/k", "bytes").is(200)
	l.bob.send("GET /bucket/k", "").fails(s3error.AccessDenied)
	l.ann.send("PUT /bucket/k?acl", "", "X-Amz-Acl: authenticated-read").is(200)
	l.bob.send("GET /bucket/k", "").is(200, "bytes")
}

func TestAnObjectInPartsHasTheTimeOfItsCompletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		var upload struct{ UploadId string }
		l.ann.send("POST /bucket/k?uploads", "", "X-Amz-Checksum-Algorithm: CRC64NVME").decode(&upload)
		path := "/bucket/k?uploadId=" + upload.UploadId
		l.ann.send("PUT "+path+"&partNumber=1", "without a checksum").is(200)
		etag := fmt.Sprintf("%x", md5.Sum([]byte("without a checksum")))
		l.metadata.Advance(time.Hour)
		l.ann.send("POST "+path, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+etag+"</ETag></Part></CompleteMultipartUpload>").is(200)
		l.ann.send("HEAD /bucket/k", "").has("Last-Modified: Sat, 01 Jan 2000 01:00:00 GMT")
	})
}

func TestLocksAndDeletionsNeedNoMD5AndAMarkerHasNoTime(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.command(metadata.Command{Bucket: metadata.BucketRef{Name: "bucket"}, UpdateBucket: &metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled), Lock: &metadata.BucketLock{}}})
	l.ann.send("PUT /bucket/k", "bytes", "X-Amz-Object-Lock-Legal-Hold: ON").is(200)
	var deleted struct {
		Marker string `xml:"Deleted>DeleteMarkerVersionId"`
	}
	l.ann.send("POST /bucket?delete", "<Delete><Object><Key>k</Key></Object></Delete>").decode(&deleted)
	l.ann.send("GET /bucket/k?versionId="+deleted.Marker, "").fails(s3error.MethodNotAllowed).has("X-Amz-Delete-Marker: true", "Last-Modified: ")
}
