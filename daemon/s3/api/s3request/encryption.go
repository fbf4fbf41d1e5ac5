package s3request

import (
	"net/http"
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// EncryptionHeader names the kind of encryption that a write asks for, or that an object has.
const EncryptionHeader = "X-Amz-Server-Side-Encryption"

// foreignKeyHeaders ask for a key of a KMS, or bring the client's own.
var foreignKeyHeaders = []string{
	EncryptionHeader + "-Aws-Kms-Key-Id", EncryptionHeader + "-Context",
	EncryptionHeader + "-Customer-Algorithm", EncryptionHeader + "-Customer-Key", EncryptionHeader + "-Customer-Key-Md5",
}

// EncryptionHeaders returns the headers that CheckEncryption decides.
func EncryptionHeaders() []string { return append([]string{EncryptionHeader}, foreignKeyHeaders...) }

// EncryptionAskedBy returns the kind of encryption that the headers of a write name, or "".
func EncryptionAskedBy(header http.Header) string {
	return strings.Join(header[EncryptionHeader], ",")
}

// CheckEncryption refuses the headers of a write if they ask for an encryption that an object in b would
// not get. b must have its ActiveKey.
func CheckEncryption(b *metadata.Bucket, header http.Header) error {
	kind := EncryptionAskedBy(header)
	foreign := slices.IndexFunc(foreignKeyHeaders, func(name string) bool { return strings.Join(header[name], "") != "" })
	switch {
	case foreign >= 0 && kind == metadata.AES256:
		return InvalidArgument(EncryptionHeader, kind, "cannot go with "+foreignKeyHeaders[foreign])
	case foreign >= 0:
		return ErrForeignKey(foreignKeyHeaders[foreign])
	case kind == "":
		return nil
	case strings.HasPrefix(kind, "aws:"):
		return ErrForeignKey(kind)
	case kind != metadata.AES256:
		return InvalidArgument(EncryptionHeader, kind, "must be "+metadata.AES256)
	case b.ActiveKey.IsZero():
		return metadata.ErrEncryptionOff()
	}
	return nil
}

// ErrForeignKey returns the refusal of SSE-KMS and SSE-C. To accept them would pretend a control that is absent.
func ErrForeignKey(asked string) error {
	return s3error.New(s3error.NotImplemented, "weedd does not support %.100s. It encrypts only with the keys of its store, which is %s.", asked, metadata.AES256)
}
