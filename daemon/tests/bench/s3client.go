//go:build e2e

package main

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"weedd/daemon/s3/access/signature"
	"weedd/volume/base/testkit"
)

const (
	s3Bucket = "bucket"
	s3Host   = "127.0.0.1" // the same for all nodes, as behind a balancer
	s3Batch  = 1000        // keys in a page of a listing, and in a directory
	s3Small  = 4 << 10

	storeConnections = 64 // for objects that are only stored to be measured later
)

// s3Signer has a key in the form that Garage demands. The others accept any.
var s3Signer = signature.Signer{AccessKey: "GK0123456789abcdef01234567", Secret: strings.Repeat("0123456789abcdef", 4)}

// appendKey appends the key of object i. Within a directory the keys are in no order.
func appendKey(buf []byte, prefix string, i int64) []byte {
	buf = append(strconv.AppendInt(append(append(buf, prefix...), '/'), i/s3Batch, 10), '/')
	return strconv.AppendUint(buf, uint64(i)*0x9e3779b97f4a7c15, 16) // an odd factor gives no number twice
}

// objectSigner makes the heads of requests for objects, at two hashes each. They are valid for
// 15 minutes. The body is not signed, as is usual with TLS.
type objectSigner struct {
	method, prefix string
	key            []byte // that is derived from the secret
	canonical      string // the canonical request after its path
	toSign         string // the string to sign before its hash
	headers        string // the head between its path and the signature
}

func newObjectSigner(method, prefix string, size int, more http.Header, now time.Time) *objectSigner {
	const payload = "UNSIGNED-PAYLOAD"
	signed, moreCanonical, moreLines := "host;x-amz-content-sha256;x-amz-date", "", ""
	for _, name := range slices.Sorted(maps.Keys(more)) {
		signed += ";" + strings.ToLower(name)
		moreCanonical += strings.ToLower(name) + ":" + more.Get(name) + "\n"
		moreLines += name + ": " + more.Get(name) + "\r\n"
	}
	stamp := now.UTC().Format("20060102T150405Z")
	scope := stamp[:8] + "/us-east-1/s3/aws4_request"
	s := &objectSigner{method: method, prefix: "/" + s3Bucket + "/" + prefix, key: []byte("AWS4" + s3Signer.Secret)}
	for word := range strings.SplitSeq(scope, "/") {
		s.key = hmacSHA256(s.key, []byte(word))
	}
	s.canonical = fmt.Sprintf("\n\nhost:%s\nx-amz-content-sha256:%s\nx-amz-date:%s\n%s\n%s\n%[2]s", s3Host, payload, stamp, moreCanonical, signed)
	s.toSign = "AWS4-HMAC-SHA256\n" + stamp + "\n" + scope + "\n"
	s.headers = fmt.Sprintf(" HTTP/1.1\r\nHost: %s\r\nUser-Agent: bench\r\nX-Amz-Content-Sha256: %s\r\nX-Amz-Date: %s\r\n%s", s3Host, payload, stamp, moreLines)
	if method == http.MethodPut {
		s.headers += fmt.Sprintf("Content-Length: %d\r\n", size)
	}
	s.headers += fmt.Sprintf("Authorization: AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=", s3Signer.AccessKey, scope, signed)
	return s
}

// head appends the head of the request for object i to an empty buffer.
func (s *objectSigner) head(buf []byte, i int64) []byte {
	buf = append(appendKey(append(append(buf, s.method...), '\n'), s.prefix, i), s.canonical...)
	sum := sha256.Sum256(buf)
	mac := hmacSHA256(s.key, hex.AppendEncode(append(buf[:0], s.toSign...), sum[:]))
	buf = append(appendKey(append(append(buf[:0], s.method...), ' '), s.prefix, i), s.headers...)
	return append(hex.AppendEncode(buf, mac), "\r\n\r\n"...)
}

func hmacSHA256(key, text []byte) []byte {
	h := hmac.New(sha256.New, key)
	h.Write(text)
	return h.Sum(nil)
}

func (c cluster) s3Addrs() (addrs []string) {
	for _, p := range c {
		addrs = append(addrs, p.S3)
	}
	return addrs
}

// stampEvery is less than the blocks in which Garage finds bytes that it has already, and stores them only once.
const stampEvery = 256 << 10

// stamp turns an object, or the content of its size, into object i.
func stamp(object []byte, i int64) []byte {
	for at := 0; at+8 <= len(object); at += stampEvery {
		binary.BigEndian.PutUint64(object[at:], uint64(i))
	}
	return object
}

// putLane writes one new object after the other.
func (c cluster) putLane(prefix string, size int) *lane {
	return &lane{
		addrs: c.s3Addrs(), tls: c[0].tls, body: content(size), object: func(i int64) int64 { return i },
		head: newObjectSigner(http.MethodPut, prefix, size, c[0].amzHeader, time.Now()).head,
	}
}

// readLane reads the first n objects in no order. Its requests are signed ahead of time.
func (c cluster) readLane(method, prefix string, n, size int) *lane {
	s := newObjectSigner(method, prefix, 0, c[0].amzHeader, time.Now())
	requests := make([][]byte, n)
	for i := range requests {
		requests[i] = s.head(nil, int64(i))
	}
	object := func(i int64) int64 { return int64(uint64(i) * 0x9e3779b97f4a7c15 >> 32 % uint64(n)) }
	return &lane{
		addrs: c.s3Addrs(), tls: c[0].tls, length: size, bodiless: method == http.MethodHead, answer: content(size), object: object,
		head: func(buf []byte, i int64) []byte { return append(buf, requests[object(i)]...) },
	}
}

// storeObjects stores the first n objects. As a client would, it sends requests again after an error, but gives up
// at the third in a row.
func (c cluster) storeObjects(ctx context.Context, progress func(string, ...any), prefix string, size, n int) error {
	const slice = 10 * time.Second // after which the requests are signed anew
	for stored, failures := int64(0), 0; stored < int64(n); {
		l := c.putLane(prefix, size)
		l.limit, l.finite = int64(n), true
		l.count.Store(stored)
		_, err := drive(ctx, []*lane{l}, min(n, storeConnections), http.StatusOK, slice, 0)
		if err == nil {
			stored, failures = l.count.Load(), 0
			continue
		}
		failures++
		if failures == 3 || ctx.Err() != nil {
			return err
		}
		progress("storing the objects from %d on again: %v", stored, err)
	}
	return nil
}

// callS3 sends a request for a target in the bucket, and returns the body of the response.
func (p *process) callS3(ctx context.Context, method, target string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*answerLimit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, p.url(p.S3)+"/"+s3Bucket+target, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept-Encoding", "identity") // no server spends time on gzip
	if len(body) > 0 {
		sum := md5.Sum(body)
		req.Header.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	s3Signer.Sign(req, time.Now())
	return testkit.Fetch(httpClient, req)
}

// createBucket waits until all nodes store objects in the bucket, many at a time.
func (c cluster) createBucket(ctx context.Context) error {
	return c[0].retry(ctx, func(ctx context.Context) error {
		_, created := c[0].callS3(ctx, http.MethodPut, "", nil) // fails if an earlier try got this far
		l := c.putLane("ready", s3Small)
		l.limit, l.finite = 2*storeConnections, true
		if _, err := drive(ctx, []*lane{l}, storeConnections, http.StatusOK, startLimit, 0); err != nil {
			return errors.Join(err, created)
		}
		return nil
	})
}
