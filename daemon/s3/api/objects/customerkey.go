package objects

import (
	"crypto/cipher"
	"io"
	"net/http"
	"strings"
	"sync"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
)

// This file has what objects with a client's key (SSE-C) need. The key stays in the request that has brought it (rule N28).

// keyToWrite returns the key with which the headers of a write ask to encrypt the object of that name, or nil.
func (h *Handlers) keyToWrite(r *s3request.Request, b *metadata.Bucket, name string, header http.Header) (*customerkey.Key, error) {
	key, err := r.CustomerKey(header, customerkey.OfObject)
	switch {
	case key != nil && b.Encryption.BlocksCustomerKeys():
		return nil, s3error.New(s3error.AccessDenied, "Access denied: the encryption configuration of bucket %q blocks uploads with the client's key (SSE-C).", b.Name)
	case s3error.CodeOf(err) == s3error.InvalidEncryptionAlgorithmError: // as at Amazon, the policy's answer comes first
		_, denial := h.ask(r, metadata.Query{Precheck: &metadata.Precheck{Action: policy.PutObject, Key: name, LacksCustomerKey: true}})
		if s3error.CodeOf(denial) == s3error.AccessDenied {
			return nil, denial
		}
	}
	return key, err
}

// checkKeyOfObject refuses a key that does not decrypt the object of an answer, the lack of one that it needs, and a needless one.
func checkKeyOfObject(key *customerkey.Key, answer metadata.Answer) error {
	switch o := answer.Object; {
	case answer.Bucket.LikeMinIO && o.Size == 0 && strings.HasSuffix(o.Key, "/"): // mc reads the markers of folders with any key, or none
		return nil
	case key == nil && o.NeedsCustomerKey():
		return s3error.New(s3error.InvalidRequest, "The object is encrypted with a key of its client (SSE-C). Only a request that brings this key can read it.")
	case key == nil:
		return nil
	case !o.NeedsCustomerKey():
		return s3error.New(s3error.InvalidRequest, "The request brings an encryption key, but the object was stored without one.")
	case !key.Passes(o.KeyCheck):
		return s3error.New(s3error.AccessDenied, "Access denied: the object is encrypted with another key than the request brings.")
	}
	return nil
}

// checkKeyOfUpload refuses a part that brings another key than its upload began with. No key counts as one.
func checkKeyOfUpload(key *customerkey.Key, u *metadata.Upload) error {
	switch {
	case key == nil && !u.KeyCheck.IsZero():
		return s3error.New(s3error.InvalidRequest, "The upload was created with an encryption key of the client, so each part must bring that key.")
	case key != nil && !key.Passes(u.KeyCheck):
		return s3error.New(s3error.InvalidRequest, "The upload was not created with the encryption key that this request brings.")
	}
	return nil
}

// errNeedsKey is the refusal of something that has no way to get the key of an object.
func errNeedsKey(o *metadata.Object, what string) error {
	return s3error.New(s3error.InvalidRequest, "Object %.1024q is encrypted with a key of its client (SSE-C), so %s.", o.Key, what)
}

// cipherWriter passes bytes through a cipher. Unlike cipher.StreamWriter it needs no memory for each write.
type cipherWriter struct {
	stream cipher.Stream
	w      io.Writer
}

type cipherBuffer [128 << 10]byte

var cipherBuffers = sync.Pool{New: func() any { return new(cipherBuffer) }}

func (c cipherWriter) Write(p []byte) (written int, err error) {
	buffer := cipherBuffers.Get().(*cipherBuffer)
	defer cipherBuffers.Put(buffer)
	for written < len(p) && err == nil {
		step := buffer[:min(len(buffer), len(p)-written)]
		c.stream.XORKeyStream(step, p[written:][:len(step)])
		var n int
		n, err = c.w.Write(step)
		written += n
	}
	return written, err
}

// decrypter takes the stored bytes of an object in their order, and writes the plain ones.
type decrypter struct {
	key    *customerkey.Key
	parts  []metadata.Part // the first has the next byte, or ends before it
	offset int64           // of that byte, from the start of parts
	out    cipherWriter    // its stream is nil until the next byte's part is found
}

// decrypting returns a writer for the stored bytes of the object in an answer, from the byte start on. With a nil key it is w.
func decrypting(w io.Writer, key *customerkey.Key, answer metadata.Answer, start int64) io.Writer {
	if key == nil {
		return w
	}
	return &decrypter{key: key, parts: answer.Object.Parts, offset: start - answer.Skipped, out: cipherWriter{w: w}}
}

func (d *decrypter) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		for d.offset >= d.parts[0].Size {
			d.offset -= d.parts[0].Size
			d.parts, d.out.stream = d.parts[1:], nil
		}
		if d.out.stream == nil {
			d.out.stream = d.key.Decrypter(d.parts[0].Customer, d.offset)
		}
		var n int
		n, err = d.out.Write(p[written:][:min(int64(len(p)-written), d.parts[0].Size-d.offset)])
		written += n
		d.offset += int64(n)
	}
	return written, err
}
