package signature

import (
	"crypto/cipher"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/checksum"
	"weedd/daemon/s3/data/md5lanes"
)

// The header that says how a body is signed, and its values other than a SHA-256.
const (
	payloadHeader = "X-Amz-Content-Sha256"

	unsignedPayload       = "UNSIGNED-PAYLOAD"
	signedChunks          = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
	signedChunksTrailer   = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER"
	unsignedChunksTrailer = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
)

// decodedLengthHeader has the length of a body in chunks, without their headers.
const decodedLengthHeader = "X-Amz-Decoded-Content-Length"

// BodyOptions says which checksum applies to a body. By default it is the one that the client names.
type BodyOptions struct {
	// Algorithm is computed even if the client sends no sum. A sum of another algorithm is refused.
	Algorithm checksum.Algorithm
	// IgnoreChecksum is for requests whose x-amz-checksum-* headers are not about their body, such
	// as CompleteMultipartUpload.
	IgnoreChecksum bool
	// MD5 is a new hash, by which a long body shares that work with others. It may be nil.
	MD5 *md5lanes.Hash
}

// Body is the decoded payload of a request. Its bytes are unproven until Read returns io.EOF,
// which it does only if every signature, sum and length was right. If the size is known, a body
// that fails never gives its last byte, so io.ReadFull cannot hide the error.
type Body struct {
	source  io.Reader
	chunks  *chunkReader // the source, if the body is in chunks
	size    int64
	read    int64
	digests *digests
	err     error
}

// Body returns the body of r, the request that made the claim c. The header x-amz-content-sha256
// decides whether it is decoded from chunks, compared with a SHA-256, or unsigned. It reads nothing
// yet, so it does not make the server send 100 Continue.
func (c *Claim) Body(r *http.Request, options BodyOptions) (*Body, error) {
	if err := c.requireVerified(); err != nil {
		return nil, err
	}
	sums, err := newDigests(c.Header, options)
	if err != nil {
		return nil, err
	}
	if sums.hasPlaceholder(c.Query) { // an SDK has signed the URL with the CRC of an empty body, before it knew the real one
		sums.checksum.want = nil
	}
	b := &Body{source: r.Body, size: r.ContentLength, digests: sums}
	if r.Body == nil {
		b.source = http.NoBody
	}
	contentSHA256 := c.Header.Get(payloadHeader)
	if sums.inTrailer && contentSHA256 != signedChunksTrailer && contentSHA256 != unsignedChunksTrailer {
		return nil, s3error.New(s3error.InvalidRequest, "x-amz-trailer announces a trailer, but x-amz-content-sha256 does not.")
	}
	switch decoded := c.Header.Get(decodedLengthHeader); {
	case contentSHA256 == signedChunks, contentSHA256 == signedChunksTrailer, contentSHA256 == unsignedChunksTrailer:
		return c.decodeChunks(b, contentSHA256)
	case decoded != "" && decoded != strconv.FormatInt(b.size, 10): // the chunks' headers would become part of the object
		return nil, s3error.New(s3error.InvalidRequest, "x-amz-decoded-content-length says that the body is in chunks, but x-amz-content-sha256 does not.")
	case contentSHA256 == "", contentSHA256 == unsignedPayload:
		return b, nil
	}
	// Any other value is the SHA-256 of the body. b shares sums, and checks it after the last byte.
	want, err := hex.DecodeString(contentSHA256)
	if err != nil || len(want) != sha256.Size {
		return nil, s3error.New(s3error.InvalidArgument, "x-amz-content-sha256 must be a SHA-256 in hex, %s, %s, %s or %s.", unsignedPayload, signedChunks, signedChunksTrailer, unsignedChunksTrailer)
	}
	sums.payload = digest{Hash: sha256.New(), want: want}
	return b, nil
}

// decodeChunks makes b read its source as chunks.
func (c *Claim) decodeChunks(b *Body, payload string) (*Body, error) {
	size, err := strconv.ParseUint(c.Header.Get(decodedLengthHeader), 10, 63)
	if err != nil {
		return nil, s3error.New(s3error.MissingContentLength, "A body in chunks needs its length in the header x-amz-decoded-content-length.")
	}
	var signatures *chain
	if payload != unsignedChunksTrailer {
		if !c.isVersion4() {
			return nil, s3error.New(s3error.InvalidRequest, "Signed chunks need a request that is signed with version 4.")
		}
		signatures = &chain{scope: *c.scope, key: c.key, previous: c.signature, chunk: sha256.New(), signsTrailer: payload == signedChunksTrailer}
	}
	b.chunks = newChunkReader(b.source, signatures, b.digests.trailerName())
	b.source, b.size = b.chunks, int64(size)
	return b, nil
}

// Size returns the length of the payload. It is -1 until io.EOF if the client has not told it.
func (b *Body) Size() int64 { return b.size }

// Encrypt makes Read give the payload encrypted. The client's sums are still compared with the plain bytes. It must be
// called before the first read. A nil stream changes nothing.
func (b *Body) Encrypt(stream cipher.Stream) { b.digests.encryptWith(stream) }

// MD5 returns the MD5 of what Read has given, after io.EOF.
func (b *Body) MD5() []byte { return b.digests.md5Hash.Sum(nil) }

// Checksum returns the algorithm that applies, or "" for none, and after io.EOF the payload's sum.
func (b *Body) Checksum() (checksum.Algorithm, []byte) {
	if b.digests.algorithm == "" || b.err != io.EOF {
		return b.digests.algorithm, nil
	}
	return b.digests.algorithm, b.digests.checksum.Sum(nil)
}

// Read reads the payload. With its last bytes it checks the length and the sums, and withholds these bytes if that
// fails. Every error but io.EOF is an *s3error.Error, and is final.
func (b *Body) Read(p []byte) (int, error) {
	if b.err != nil {
		return 0, b.err
	}
	if b.size >= 0 {
		p = p[:min(int64(len(p)), b.size-b.read)]
	}
	var n int
	var err error
	if len(p) > 0 {
		n, err = b.digests.read(b.source, p)
	}
	b.read += int64(n)
	if err == nil && b.read == b.size {
		err = b.readEnd()
	}
	switch {
	case err == io.EOF:
		b.err = b.finish()
	case err != nil:
		b.err = ReadError(err)
	}
	if b.err != nil && b.err != io.EOF {
		return 0, b.err
	}
	return n, b.err
}

// readEnd returns io.EOF if the source has no more bytes.
func (b *Body) readEnd() error {
	if _, err := io.ReadFull(b.source, make([]byte, 1)); err != nil {
		return err
	}
	return s3error.New(s3error.IncompleteBody, "The body is longer than the %d bytes that the request announced.", b.size)
}

// finish is called at the end of the source. It returns io.EOF if the payload has the length and the
// sums that the request stated, and otherwise the refusal.
func (b *Body) finish() error {
	if b.read < b.size {
		return s3error.New(s3error.IncompleteBody, "The body ended after %d of the %d bytes that the request announced.", b.read, b.size)
	}
	if b.digests.inTrailer {
		if err := b.digests.expectChecksum(b.chunks.trailerValue); err != nil {
			return err
		}
	}
	if err := b.digests.verify(); err != nil {
		return err
	}
	b.size = b.read // it may have been unknown
	return io.EOF
}

// ReadError returns what a client is told if reading its request fails with err.
func ReadError(err error) error {
	if refusal, ok := errors.AsType[*s3error.Error](err); ok {
		return refusal
	}
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return s3error.New(s3error.EntityTooLarge, "The body is longer than %d bytes.", tooLarge.Limit)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return s3error.New(s3error.RequestTimeout, "The client sent no more of the body for too long.")
	}
	return s3error.New(s3error.IncompleteBody, "The body broke off before its end.")
}
