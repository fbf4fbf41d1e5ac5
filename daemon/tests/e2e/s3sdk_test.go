//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// recorder notes what a client sends, so that a test cannot miss the encoding that it is about.
type recorder struct {
	http.RoundTripper
	seen sync.Map // hosts, and values of x-amz-content-sha256
}

func (r *recorder) RoundTrip(req *http.Request) (*http.Response, error) {
	r.seen.Store(req.URL.Hostname(), true)
	r.seen.Store(req.Header.Get("X-Amz-Content-Sha256"), true)
	return r.RoundTripper.RoundTrip(req)
}

func (r *recorder) wantSeen(t *testing.T, values ...string) {
	t.Helper()
	for _, value := range values {
		if _, ok := r.seen.Load(value); !ok {
			t.Errorf("no request had %s", value)
		}
	}
}

// The encodings of bodies.
const (
	signedChunks    = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
	signedTrailer   = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER"
	unsignedTrailer = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
)

func wantBytes(t *testing.T, what string, body io.ReadCloser, want []byte) {
	t.Helper()
	defer body.Close()
	if got, err := io.ReadAll(body); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s: read %d bytes that are not the %d stored: %v", what, len(got), len(want), err)
	}
}

// amazonsClient returns a client that names buckets in the host, as it does by default.
func (c *s3Cluster) amazonsClient(node int, transport http.RoundTripper) *s3.Client {
	return s3.New(s3.Options{
		BaseEndpoint: new(scheme(node) + s3Domain + ":9000"), Region: "eu-west-1", HTTPClient: &http.Client{Transport: transport}, Retryer: aws.NopRetryer{},
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenSupported, ResponseChecksumValidation: aws.ResponseChecksumValidationWhenSupported,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: c.accessKey, SecretAccessKey: c.secret}, nil
		}),
	})
}

func (c *s3Cluster) amazonsSDK(t *testing.T) {
	ctx, bucket, key, large := t.Context(), new("sdk"), new(awkwardKey), randomBytes(largeSize)
	var clients [3]*s3.Client
	var sent [3]recorder
	for i := range clients {
		sent[i].RoundTripper = c.transport(t, i)
		clients[i] = c.amazonsClient(i, &sent[i])
	}
	must(clients[0].CreateBucket(ctx, &s3.CreateBucketInput{Bucket: bucket}))(t)

	// The client compares what it reads with the stored checksum.
	for i, algorithm := range []types.ChecksumAlgorithm{"CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256"} {
		for _, node := range []int{0, withTLS} {
			data := randomBytes(i * 50_000)
			must(clients[node].PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: key, Body: bytes.NewReader(data), ChecksumAlgorithm: algorithm}))(t)
			wantBytes(t, string(algorithm), must(clients[1].GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: key}))(t).Body, data)
		}
	}
	sent[withTLS].wantSeen(t, unsignedTrailer, "sdk."+s3Domain)

	// Each part goes to another node.
	id := must(clients[0].CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: bucket, Key: new("large"), ChecksumAlgorithm: "CRC32"}))(t).UploadId
	var parts types.CompletedMultipartUpload
	for i, data := range slices.Collect(slices.Chunk(large, 5<<20)) {
		number := new(int32(i + 1))
		part := must(clients[i].UploadPart(ctx, &s3.UploadPartInput{Bucket: bucket, Key: new("large"), UploadId: id, PartNumber: number, Body: bytes.NewReader(data)}))(t)
		parts.Parts = append(parts.Parts, types.CompletedPart{PartNumber: number, ETag: part.ETag, ChecksumCRC32: part.ChecksumCRC32})
	}
	must(clients[1].CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{Bucket: bucket, Key: new("large"), UploadId: id, MultipartUpload: &parts}))(t)
	across := must(clients[withTLS].GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: new("large"), Range: new("bytes=5000000-5999999")}))(t)
	wantBytes(t, "a range across two parts", across.Body, large[5_000_000:6_000_000])
	if across.ServerSideEncryption != types.ServerSideEncryptionAes256 {
		t.Errorf("the object has the encryption %q", across.ServerSideEncryption)
	}
	link := must(s3.NewPresignClient(clients[0]).PresignGetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: new("large")}))(t)
	wantBytes(t, "a presigned URL", must((&http.Client{Transport: &sent[0]}).Get(link.URL))(t).Body, large)

	winner := race(t, clients, bucket)
	wantBytes(t, "the winner's object", must(clients[0].GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: new("lock")}))(t).Body, []byte{winner})

	var listed []string
	for pages := s3.NewListObjectsV2Paginator(clients[1], &s3.ListObjectsV2Input{Bucket: bucket, MaxKeys: new(int32(1))}); pages.HasMorePages(); {
		for _, object := range must(pages.NextPage(ctx))(t).Contents {
			listed = append(listed, *object.Key)
		}
	}
	if want := []string{awkwardKey, "large", "lock"}; !slices.Equal(listed, want) {
		t.Errorf("listed %q, want %q", listed, want)
	}
	amazonsVersions(t, clients)
}

// race lets two writers at each node create the object "lock" with their number, and returns that of the winner.
func race(t *testing.T, clients [3]*s3.Client, bucket *string) (winner byte) {
	var results [6]error
	var writers sync.WaitGroup
	for i := range results {
		writers.Go(func() {
			input := &s3.PutObjectInput{Bucket: bucket, Key: new("lock"), Body: bytes.NewReader([]byte{byte(i)}), IfNoneMatch: new("*")}
			_, results[i] = clients[i%3].PutObject(t.Context(), input)
		})
	}
	writers.Wait()
	first := slices.Index(results[:], nil)
	if first < 0 {
		t.Fatalf("no writer has won: %v", results)
	}
	for i, err := range results {
		if i != first && (err == nil || !strings.Contains(err.Error(), "PreconditionFailed")) {
			t.Errorf("writer %d has won, and writer %d got the error %v", first, i, err)
		}
	}
	return byte(first)
}

func (c *s3Cluster) miniosSDK(t *testing.T) {
	ctx, bucket, large := t.Context(), "minio-go", randomBytes(largeSize)
	var clients [3]*minio.Client
	var sent [3]recorder
	for i, lookup := range []minio.BucketLookupType{minio.BucketLookupPath, minio.BucketLookupDNS, minio.BucketLookupDNS} {
		sent[i].RoundTripper = c.transport(t, i)
		clients[i] = must(minio.New(s3Domain+":9000", &minio.Options{
			Creds: credentials.NewStaticV4(c.accessKey, c.secret, ""), Secure: i == withTLS, Transport: &sent[i], BucketLookup: lookup, TrailingHeaders: i > 0, MaxRetries: 1,
		}))(t)
	}
	if err := clients[0].MakeBucket(ctx, bucket, minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	for i, writer := range clients {
		for _, data := range [][]byte{nil, randomBytes(200_000), large} {
			must(writer.PutObject(ctx, bucket, awkwardKey, bytes.NewReader(data), int64(len(data)), minio.PutObjectOptions{PartSize: 5 << 20, ServerSideEncryption: encrypt.NewSSE()}))(t)
			wantBytes(t, "from "+c.url(i), must(clients[(i+1)%3].GetObject(ctx, bucket, awkwardKey, minio.GetObjectOptions{Checksum: true}))(t), data)
		}
	}
	sent[0].wantSeen(t, signedChunks)
	sent[1].wantSeen(t, signedTrailer, bucket+"."+s3Domain)
	sent[withTLS].wantSeen(t, unsignedTrailer)

	for failed := range clients[0].RemoveObjects(ctx, bucket, clients[1].ListObjects(ctx, bucket, minio.ListObjectsOptions{Recursive: true}), minio.RemoveObjectsOptions{}) {
		t.Errorf("deleting %q: %v", failed.ObjectName, failed.Err)
	}
	if err := clients[withTLS].RemoveBucket(ctx, bucket); err != nil {
		t.Error(err)
	}
	miniosVersions(t, clients)
}
