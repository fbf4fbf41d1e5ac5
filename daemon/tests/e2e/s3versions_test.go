//go:build e2e

package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/minio/minio-go/v7"
)

// amazonsVersions brings back a locked version, and then empties its bucket page by page.
func amazonsVersions(t *testing.T, clients [3]*s3.Client) {
	ctx, bucket, key, until := t.Context(), new("sdk-vault"), new("a"), time.Date(2999, 1, 1, 0, 0, 0, 0, time.UTC)
	must(clients[0].CreateBucket(ctx, &s3.CreateBucketInput{Bucket: bucket, ObjectLockEnabledForBucket: new(true)}))(t)
	put := &s3.PutObjectInput{Bucket: bucket, Key: key, Body: strings.NewReader("kept"), ObjectLockMode: "GOVERNANCE", ObjectLockRetainUntilDate: &until}
	locked := must(clients[1].PutObject(ctx, put))(t).VersionId
	marker := must(clients[2].DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: bucket, Key: key}))(t).VersionId
	back := must(clients[0].CopyObject(ctx, &s3.CopyObjectInput{Bucket: bucket, Key: key, CopySource: new("sdk-vault/a?versionId=" + *locked)}))(t).VersionId
	wantBytes(t, "the version that was brought back", must(clients[1].GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: key}))(t).Body, []byte("kept"))
	if head := must(clients[2].HeadObject(ctx, &s3.HeadObjectInput{Bucket: bucket, Key: key, VersionId: locked}))(t); !until.Equal(*head.ObjectLockRetainUntilDate) {
		t.Errorf("retained until %v, want %v", head.ObjectLockRetainUntilDate, until)
	}

	var listed []string
	var all types.Delete
	add := func(id *string) {
		listed, all.Objects = append(listed, *id), append(all.Objects, types.ObjectIdentifier{Key: key, VersionId: id})
	}
	for pages := s3.NewListObjectVersionsPaginator(clients[0], &s3.ListObjectVersionsInput{Bucket: bucket, MaxKeys: new(int32(1))}); pages.HasMorePages(); {
		page := must(pages.NextPage(ctx))(t)
		for _, version := range page.Versions {
			add(version.VersionId)
		}
		for _, marker := range page.DeleteMarkers {
			add(marker.VersionId)
		}
	}
	if want := []string{*back, *marker, *locked}; !slices.Equal(listed, want) {
		t.Errorf("listed %q, want %q", listed, want)
	}
	if result := must(clients[1].DeleteObjects(ctx, &s3.DeleteObjectsInput{Bucket: bucket, Delete: &all}))(t); len(result.Errors) != 1 || *result.Errors[0].VersionId != *locked {
		t.Errorf("%d versions were refused, want only the locked one", len(result.Errors))
	}
	must(clients[2].DeleteObjects(ctx, &s3.DeleteObjectsInput{Bucket: bucket, Delete: &all, BypassGovernanceRetention: new(true)}))(t)
	must(clients[0].DeleteBucket(ctx, &s3.DeleteBucketInput{Bucket: bucket}))(t)
}

// miniosVersions locks an upload in parts, as backup programs do.
func miniosVersions(t *testing.T, clients [3]*minio.Client) {
	ctx, bucket, until := t.Context(), "minio-vault", time.Date(2999, 1, 1, 0, 0, 0, 0, time.UTC)
	if err := clients[0].MakeBucket(ctx, bucket, minio.MakeBucketOptions{ObjectLocking: true}); err != nil {
		t.Fatal(err)
	}
	options := minio.PutObjectOptions{Mode: minio.Governance, RetainUntilDate: until, PartSize: 5 << 20, SendContentMd5: true}
	id := must(clients[1].PutObject(ctx, bucket, awkwardKey, strings.NewReader("of unknown length"), -1, options))(t).VersionID
	if mode, date, err := clients[2].GetObjectRetention(ctx, bucket, awkwardKey, id); err != nil || *mode != minio.Governance || !date.Equal(until) {
		t.Errorf("retained until %v: %v", date, err)
	}
	if err := clients[0].RemoveObject(ctx, bucket, awkwardKey, minio.RemoveObjectOptions{VersionID: id}); minio.ToErrorResponse(err).Code != "AccessDenied" {
		t.Errorf("deleting a locked version: %v", err)
	}
	versions := clients[1].ListObjects(ctx, bucket, minio.ListObjectsOptions{Recursive: true, WithVersions: true})
	for failed := range clients[2].RemoveObjects(ctx, bucket, versions, minio.RemoveObjectsOptions{GovernanceBypass: true}) {
		t.Errorf("deleting %q: %v", failed.ObjectName, failed.Err)
	}
	if err := clients[0].RemoveBucket(ctx, bucket); err != nil {
		t.Error(err)
	}
}
