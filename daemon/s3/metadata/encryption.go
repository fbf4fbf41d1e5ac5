package metadata

import (
	"errors"
	"slices"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/seal"
)

// AES256 is S3's name for encryption with the store's own keys.
const AES256 = "AES256"

// UseKey turns encryption on, or rotates its key: all later blobs must be sealed with this one. Nothing turns it
// off. The sender has made sure that every master has the key.
type UseKey struct {
	ID seal.KeyID
}

// BucketEncryption is a bucket's setting, as it was put. The zero value is none. Only Blocked has an effect, because
// the store seals every object.
type BucketEncryption struct {
	Algorithm string // AES256, or "" if the rule names none
	BucketKey bool
	Blocked   string // NONE or SSE-C, or "" if the rule names neither
}

// IsZero reports whether the bucket has no such setting.
func (e BucketEncryption) IsZero() bool { return e == BucketEncryption{} }

// BlocksCustomerKeys reports whether clients may not upload with keys of their own.
func (e BucketEncryption) BlocksCustomerKeys() bool { return e.Blocked == "SSE-C" }

// OnlyBlocks reports whether the setting promises no encryption. Since CustomerKeyVersion a store without a key takes it.
func (e BucketEncryption) OnlyBlocks() bool { return e.Algorithm == "" && e.Blocked != "" }

// ErrEncryptionOff returns the refusal of a request for encryption in a store that has no active key.
func ErrEncryptionOff() error {
	return s3error.New(s3error.NotImplemented, `Encryption is off in this store. An admin turns it on by setting s3.encryption_key on every master, and then with "weedd s3 encryption use".`)
}

// IsSealed reports whether the stored bytes of b are encrypted.
func (b Blob) IsSealed() bool { return !b.Seal.IsZero() }

// StoredSize returns the size of the file that holds b.
func (b Blob) StoredSize() int64 {
	if b.IsSealed() {
		return seal.StoredSize(b.Size)
	}
	return b.Size
}

// sealedSizeOf returns the plain size of those blobs that are sealed.
func sealedSizeOf(blobs []Blob) (size int64) {
	for _, b := range blobs {
		if b.IsSealed() {
			size += b.Size
		}
	}
	return size
}

// sealedSize returns the size of p if it is sealed, and else 0.
func (p Part) sealedSize() int64 {
	if p.Sealed {
		return p.Size
	}
	return 0
}

func sealedSizeOfParts(parts []Part) (size int64) {
	for _, p := range parts {
		size += p.sealedSize()
	}
	return size
}

// isSealed reports whether the version has bytes, and all of them are sealed.
func (h *objectHead) isSealed() bool { return h.Size > 0 && h.SealedBytes == h.Size }

func (s *state) useKey(c *UseKey) error {
	if c.ID.IsZero() {
		return s3error.New(s3error.InvalidArgument, "The command names no key, and encryption cannot be turned off.")
	}
	s.ActiveKey = c.ID
	return nil
}

// activeKeyDetail names the active key in the refusal of blobs that lack it.
const activeKeyDetail = "ActiveKey"

// checkSealed refuses blobs unless they are sealed with the active key, or are plain while there is none (rule N16).
// So the use of every other key only shrinks, and resealing comes to an end.
func (s *state) checkSealed(blobs []Blob) error {
	if !slices.ContainsFunc(blobs, func(b Blob) bool { return b.Seal.Key != s.ActiveKey }) {
		return nil
	}
	return s3error.New(s3error.ServiceUnavailable, "The store's encryption key was changed during the upload. Try again.").With(activeKeyDetail, s.ActiveKey.String())
}

// KeyDemandedBy returns the active key, if err refuses blobs because they were not sealed with it.
func KeyDemandedBy(err error) (_ seal.KeyID, ok bool) {
	refusal, ok := errors.AsType[*s3error.Error](err)
	if !ok || len(refusal.Details) == 0 || refusal.Details[0].Name != activeKeyDetail {
		return seal.KeyID{}, false
	}
	id, err := seal.ParseKeyID(refusal.Details[0].Value)
	return id, err == nil
}

// checkEncryption refuses a bucket's setting that would not be true, or that is unknown.
func (w *writer) checkEncryption(e BucketEncryption) error {
	switch {
	case e.IsZero():
		return nil
	case w.state.ActiveKey.IsZero() && !(e.OnlyBlocks() && w.policyVersion >= CustomerKeyVersion):
		return ErrEncryptionOff()
	case e.Algorithm != "" && e.Algorithm != AES256, e.Blocked != "" && e.Blocked != "NONE" && !e.BlocksCustomerKeys():
		return s3error.New(s3error.MalformedXML, "SSEAlgorithm must be %s, and EncryptionType must be NONE or SSE-C.", AES256)
	}
	return nil
}

func hasSealedBlob(c *Command) bool { return slices.ContainsFunc(c.Blobs(), Blob.IsSealed) }

func hasSealedPart(c *Command) bool {
	return c.RestoreObject != nil && slices.ContainsFunc(c.RestoreObject.Object.Parts, func(p Part) bool { return p.Sealed })
}
