package objects_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

var bucket, key = new("photos"), new("a b+c/ä")

func (f *fixture) awsClient() *sdk.Client {
	return sdk.New(sdk.Options{
		BaseEndpoint: new("http://" + gatewayAddress), UsePathStyle: true, Region: "us-east-1",
		HTTPClient: &http.Client{Transport: f.transport}, Retryer: aws.NopRetryer{},
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenSupported, ResponseChecksumValidation: aws.ResponseChecksumValidationWhenSupported,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: f.signer.AccessKey, SecretAccessKey: f.signer.Secret}, nil
		}),
	})
}

// must returns the result of a call once it is given the test, which it ends if the call has failed.
func must[T any](result T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return result
	}
}

func wantContent(t *testing.T, body io.ReadCloser, want string) {
	t.Helper()
	defer body.Close()
	if got := must(io.ReadAll(body))(t); string(got) != want {
		t.Errorf("read %d bytes %.20q, want %d bytes %.20q", len(got), got, len(want), want)
	}
}

func TestAmazonsClientOnObjects(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		c, ctx := f.awsClient(), t.Context()
		put := must(c.PutObject(ctx, &sdk.PutObjectInput{Bucket: bucket, Key: key, Body: strings.NewReader(threeBlobs), IfNoneMatch: new("*"), Metadata: map[string]string{"a": "1"}}))(t)
		must(c.CopyObject(ctx, &sdk.CopyObjectInput{Bucket: bucket, Key: new("b"), CopySource: new("photos/a%20b%2Bc/%C3%A4"), CopySourceIfMatch: put.ETag}))(t)
		got := must(c.GetObject(ctx, &sdk.GetObjectInput{Bucket: bucket, Key: new("b")}))(t)
		wantContent(t, got.Body, threeBlobs)
		if got.Metadata["a"] != "1" || aws.ToString(got.ChecksumCRC32) != *put.ChecksumCRC32 {
			t.Errorf("the copy has %+v", got)
		}
		deleted := must(c.DeleteObjects(ctx, &sdk.DeleteObjectsInput{Bucket: bucket, Delete: &types.Delete{Objects: []types.ObjectIdentifier{
			{Key: key, ETag: put.ETag, Size: new(int64(10)), LastModifiedTime: got.LastModified}, {Key: new("b"), ETag: new("other")},
		}}}))(t)
		if len(deleted.Deleted) != 1 || *deleted.Deleted[0].Key != *key || len(deleted.Errors) != 1 {
			t.Errorf("deleted %+v", deleted)
		}
	})
}

func TestAmazonsClientSeesAnErrorInsideA200(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/a", threeBlobs).want(200)
		f.blobs.beforeRead.set(func([]metadata.Blob) { time.Sleep(time.Minute) })
		input := &sdk.CopyObjectInput{Bucket: bucket, Key: key, CopySource: new("photos/a")}
		if got := must(f.awsClient().CopyObject(t.Context(), input))(t); *got.CopyObjectResult.ETag != etagOf(threeBlobs) {
			t.Errorf("the copy has %+v", got.CopyObjectResult)
		}
		f.blobs.FailReads(0, volume.ErrUnavailable)
		if _, err := f.awsClient().CopyObject(t.Context(), input); err == nil || !strings.Contains(err.Error(), "ServiceUnavailable") {
			t.Errorf("error %v, want ServiceUnavailable", err)
		}
	})
}

func TestAmazonsClientOnUploads(t *testing.T) {
	contents := []string{strings.Repeat("a", metadata.MinPartSize), "last"}
	for _, kind := range []types.ChecksumType{types.ChecksumTypeComposite, types.ChecksumTypeFullObject} {
		inFixture(t, func(t *testing.T, f *fixture) {
			f.blobs.BlobSize = 1 << 20
			c, ctx := f.awsClient(), t.Context()
			id := must(c.CreateMultipartUpload(ctx, &sdk.CreateMultipartUploadInput{Bucket: bucket, Key: key, ChecksumAlgorithm: types.ChecksumAlgorithmCrc32, ChecksumType: kind}))(t).UploadId
			for i, data := range contents {
				must(c.UploadPart(ctx, &sdk.UploadPartInput{Bucket: bucket, Key: key, UploadId: id, PartNumber: new(int32(i + 1)), Body: strings.NewReader(data)}))(t)
			}
			if open := must(c.ListMultipartUploads(ctx, &sdk.ListMultipartUploadsInput{Bucket: bucket}))(t).Uploads; len(open) != 1 || *open[0].UploadId != *id || open[0].ChecksumType != kind {
				t.Errorf("the open uploads are %+v", open)
			}
			var chosen types.CompletedMultipartUpload
			for _, part := range must(c.ListParts(ctx, &sdk.ListPartsInput{Bucket: bucket, Key: key, UploadId: id}))(t).Parts {
				chosen.Parts = append(chosen.Parts, types.CompletedPart{PartNumber: part.PartNumber, ETag: part.ETag, ChecksumCRC32: part.ChecksumCRC32})
			}
			done := must(c.CompleteMultipartUpload(ctx, &sdk.CompleteMultipartUploadInput{Bucket: bucket, Key: key, UploadId: id, MultipartUpload: &chosen}))(t)
			sum, composite := strings.CutSuffix(*done.ChecksumCRC32, "-2")
			if done.ChecksumType != kind || composite != (kind == types.ChecksumTypeComposite) || !strings.HasSuffix(*done.ETag, `-2"`) {
				t.Errorf("completed as %s with %s and %s", done.ChecksumType, *done.ChecksumCRC32, *done.ETag)
			}
			// The client compares what it reads with each checksum that is not composite.
			whole := must(c.GetObject(ctx, &sdk.GetObjectInput{Bucket: bucket, Key: key}))(t)
			wantContent(t, whole.Body, contents[0]+contents[1])
			last := must(c.GetObject(ctx, &sdk.GetObjectInput{Bucket: bucket, Key: key, PartNumber: new(int32(2))}))(t)
			wantContent(t, last.Body, contents[1])
			described := must(c.GetObjectAttributes(ctx, &sdk.GetObjectAttributesInput{Bucket: bucket, Key: key, ObjectAttributes: types.ObjectAttributes("").Values()}))(t)
			if *whole.ChecksumCRC32 != *done.ChecksumCRC32 || *last.ChecksumCRC32 != *chosen.Parts[1].ChecksumCRC32 || *described.Checksum.ChecksumCRC32 != sum || *described.ObjectParts.TotalPartsCount != 2 {
				t.Errorf("the checksums are %s, %s of the last part, and %s among the attributes", *whole.ChecksumCRC32, *last.ChecksumCRC32, *described.Checksum.ChecksumCRC32)
			}
		})
	}
}

func TestMinIOsClient(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.blobs.BlobSize = 1 << 20
		ctx := t.Context()
		c := must(minio.New(gatewayAddress, &minio.Options{Creds: credentials.NewStaticV4(f.signer.AccessKey, f.signer.Secret, ""), Transport: f.transport, MaxRetries: 1}))(t)
		for _, data := range []string{"", threeBlobs, strings.Repeat("a", metadata.MinPartSize) + "last"} {
			options := minio.PutObjectOptions{PartSize: metadata.MinPartSize, UserMetadata: map[string]string{"a": "1"}}
			must(c.PutObject(ctx, *bucket, *key, strings.NewReader(data), int64(len(data)), options))(t)
			wantContent(t, must(c.GetObject(ctx, *bucket, *key, minio.GetObjectOptions{Checksum: true}))(t), data)
		}
		if info := must(c.StatObject(ctx, *bucket, *key, minio.StatObjectOptions{}))(t); info.UserMetadata["A"] != "1" || !strings.HasSuffix(info.ETag, "-2") {
			t.Errorf("the object has %+v", info)
		}
		tail := minio.CopySrcOptions{Bucket: *bucket, Object: *key, MatchRange: true, Start: metadata.MinPartSize - 1, End: metadata.MinPartSize + 3}
		must(c.ComposeObject(ctx, minio.CopyDestOptions{Bucket: *bucket, Object: "b"}, tail))(t)
		must(c.CopyObject(ctx, minio.CopyDestOptions{Bucket: *bucket, Object: "c"}, minio.CopySrcOptions{Bucket: *bucket, Object: "b"}))(t)
		f.send("GET /photos/c", "").wantBody("alast")
		if err := c.RemoveObject(ctx, *bucket, *key, minio.RemoveObjectOptions{}); err != nil {
			t.Error(err)
		}
		f.send("GET /photos", "").wantElements("Key", "b c")
	})
}
