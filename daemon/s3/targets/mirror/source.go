// Package mirror keeps a copy of a bucket in any S3. Its Source and its Comparison serve the other kinds of copies too.
package mirror

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/feed"
	"weedd/daemon/s3/targets/s3client"
)

var admin = metadata.Caller{Admin: true}

// Source is the cluster whose buckets are copied.
type Source struct {
	Metadata metadata.Store
	Blobs    blobs.Store
	Dial     func(ctx context.Context, network, addr string) (net.Conn, error) // as in s3client.Options
}

// Connect returns the client of a target's bucket. The target has its plain secret.
func (s Source) Connect(t metadata.Target) (*s3client.Client, error) {
	return s3client.New(s3client.Options{
		Endpoint: t.URL, Bucket: t.RemoteBucket, VirtualHost: t.VirtualHost, CA: t.CA, Dial: s.Dial, Proxy: http.ProxyFromEnvironment,
		Signer:   signature.Signer{AccessKey: t.AccessKey, Secret: t.Secret, Region: t.Region},
		OmitKeys: true, // monitors see the errors
	})
}

// Ask asks about the bucket of a target, for a delivery. It fails while the target is paused (rule N21).
func (s Source) Ask(ctx context.Context, t metadata.Target, q metadata.Query) (metadata.Answer, error) {
	q.Caller, q.Bucket, q.ForTarget = admin, t.Bucket, t.Ref()
	return s.Metadata.Ask(ctx, q)
}

// PartRequest returns a PUT with the plain bytes of a part. source is an answer to GetObject with all parts.
// The server checks the bytes against the MD5 that they had when they were written. If they cannot be read, the
// request fails with an error of feed.Reject.
func (s Source) PartRequest(ctx context.Context, source metadata.Answer, index int) s3client.Request {
	part := source.Object.Parts[index]
	return putOf(source.Object.Key, part.Size, part.MD5, func(w io.Writer) error { return s.writePart(ctx, w, source, index, 0, part.Size) })
}

// putOf returns a PUT whose body comes from write.
func putOf(key string, size int64, sum [16]byte, write func(io.Writer) error) s3client.Request {
	open := func() io.ReadCloser {
		r, w := io.Pipe()
		go func() { w.CloseWithError(write(w)) }()
		return r
	}
	return s3client.Request{Method: http.MethodPut, Key: key, Header: withMD5(sum), Body: open, Size: size}
}

// partRequests returns a PUT for each part of an object. They add what they move to cost.
func (s Source) partRequests(ctx context.Context, source metadata.Answer, cutAnew bool, cost *atomic.Int64) (requests []s3client.Request, err error) {
	if cutAnew {
		cost.Add(source.Object.Size)
		requests, err = s.evenRequests(ctx, source)
	} else {
		for i := range source.Object.Parts {
			requests = append(requests, s.PartRequest(ctx, source, i))
		}
	}
	for i := range requests {
		requests[i].Sent = cost
	}
	return requests, err
}

// writePart finds the blobs by their content, so an overwrite cannot make it mix two objects.
func (s Source) writePart(ctx context.Context, w io.Writer, source metadata.Answer, index int, offset, length int64) (err error) {
	part := source.Object.Parts[index]
	if index >= len(source.Blobs) {
		source, err = s.Metadata.Ask(ctx, metadata.Query{GetBlobs: &metadata.GetBlobs{Contents: []metadata.ContentID{part.Content}}})
		index = 0
	}
	if err == nil {
		err = s.Blobs.Read(ctx, w, source.Blobs[index], offset, length)
	}
	if err != nil {
		return feed.Reject(fmt.Errorf("its bytes cannot be read here: %v", err))
	}
	return nil
}

func withMD5(sum [16]byte) http.Header {
	return http.Header{"Content-Md5": {base64.StdEncoding.EncodeToString(sum[:])}}
}
