package s3request

import (
	"net/http"
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
)

// EncryptionHeader names the kind of encryption that a write asks for, or that an object has.
const EncryptionHeader = "X-Amz-Server-Side-Encryption"

// kms is S3's name for encryption with the key of a service.
const kms = "aws:kms"

// kmsHeaders choose such a key.
var kmsHeaders = []string{EncryptionHeader + "-Aws-Kms-Key-Id", EncryptionHeader + "-Context"}

// EncryptionHeaders returns the headers that CheckEncryption decides.
func EncryptionHeaders() []string {
	return slices.Concat([]string{EncryptionHeader}, kmsHeaders, customerkey.OfObject.Names())
}

// EncryptionAskedBy returns the kind of encryption that the headers of a write name, or "".
func EncryptionAskedBy(header http.Header) string {
	return strings.Join(header[EncryptionHeader], ",")
}

// CheckEncryption refuses the headers of a write if they ask for an encryption that an object in b would
// not get. b must have its ActiveKey.
func CheckEncryption(b *metadata.Bucket, header http.Header) error {
	kind, choosesKMSKey := EncryptionAskedBy(header), hasAny(header, kmsHeaders)
	switch {
	case kind != "" && hasAny(header, customerkey.OfObject.Names()):
		return InvalidArgument(EncryptionHeader, kind, "cannot go with a key of the client")
	case choosesKMSKey && kind == metadata.AES256:
		return InvalidArgument(EncryptionHeader, kind, "cannot go with a key or a context of a KMS")
	case choosesKMSKey && kind == "":
		return errNoKMS("a key or a context of a KMS")
	case kind == "":
		return nil
	case strings.HasPrefix(kind, "aws:"):
		return CheckKMS(b, kind)
	case kind != metadata.AES256:
		return InvalidArgument(EncryptionHeader, kind, "must be "+metadata.AES256)
	case b.ActiveKey.IsZero():
		return metadata.ErrEncryptionOff()
	}
	return nil
}

// CheckKMS refuses a kind of encryption that needs a KMS, since to accept it would pretend a control that is absent.
// Only in a bucket like MinIO does aws:kms stand for the store's own key.
func CheckKMS(b *metadata.Bucket, kind string) error {
	switch {
	case kind != kms || !b.LikeMinIO:
		return errNoKMS(kind)
	case b.ActiveKey.IsZero():
		return metadata.ErrEncryptionOff()
	}
	return nil
}

func errNoKMS(asked string) error {
	return s3error.New(s3error.NotImplemented, "weedd does not support %.100s. It encrypts with the keys of its store, which is %s, or with the client's key.", asked, metadata.AES256)
}
