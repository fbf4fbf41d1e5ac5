// Package secondsite carries the versions of a bucket to its replica in another weedd.
//
// Both ends use one operation on the replica's S3 port. Its body is the length of a request in 4 bytes, that request in
// the encoding of package positional, and then the bytes of a version or a part. The signed URL has the request's SHA-256,
// and the request has the MD5 of the bytes.
package secondsite

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"io"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/positional"
)

// The parameters of the operation.
const (
	digestParameter = "weedd-replica"
	// KeyParameter has the object's key. In the path, a proxy might normalize it.
	KeyParameter = "key"
)

// proofHeader asks the replica to look for the bytes of the versions in a request. It is no field of the request, which
// 0.4.0 would refuse.
const proofHeader = "Weedd-Prove-Bytes"

const (
	contentType = "application/vnd.weedd.replica"
	maxRequest  = 512 << 10
	maxResponse = 8 << 20
	// maxUnoffered is the size of the largest version that is sent without asking whether the replica wants it.
	maxUnoffered = 256 << 10
)

// request is what a source sends. The sites may run different releases, so it and response grow only at their ends.
type request struct {
	Source string               // the id of its store
	Change *metadata.Replicate  // without blobs
	List   *metadata.VersionRef // asks for the page of versions after this one
	Find   []metadata.VersionRef
}

type response struct {
	Has     bool   // the replica has the version of the change
	Upload  string // of an offer
	Parts   []int  // the numbers of those that Upload has
	Objects []metadata.Object
	More    bool // after a page

	Promoted time.Time
	Proof    *proof // of a Find with proofHeader; 0.4.0 has none
}

// proof is what a replica knows of the bytes of response.Objects.
type proof struct {
	Lost   []int         // the indexes of those that lack some
	Steady time.Duration // see Site
}

// frame returns the start of the body, and the digest for the URL.
func (r request) frame() (head []byte, digest string) {
	message := positional.Append(nil, &r)
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...), digestOf(message)
}

func digestOf(message []byte) string {
	sum := sha256.Sum256(message)
	return hex.EncodeToString(sum[:])
}

// readRequest reads the start of a body of this size, and returns how many bytes follow.
func readRequest(body io.Reader, size int64, digest string) (r request, rest int64, _ error) {
	var length uint32
	err := binary.Read(body, binary.BigEndian, &length)
	rest = size - int64(binary.Size(length)) - int64(length)
	if err != nil || length > maxRequest || rest < 0 || rest > metadata.MaxPutSize {
		return r, 0, s3error.New(s3error.InvalidRequest, "The body is not one that the source of a replica sends.")
	}
	message := make([]byte, length)
	if _, err := io.ReadFull(body, message); err != nil {
		return r, 0, err
	}
	if digestOf(message) != digest {
		return r, 0, s3error.New(s3error.BadDigest, "The request does not have the digest that was signed.")
	}
	if err := positional.Decode(message, &r); err != nil {
		return r, 0, s3error.New(s3error.NotImplemented, "The replica cannot read the request: %v.", err)
	}
	return r, rest, nil
}
