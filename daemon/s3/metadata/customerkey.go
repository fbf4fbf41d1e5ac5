package metadata

import (
	"slices"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/customerkey"
)

// CustomerKeyVersion is the protocol version that introduced objects which are encrypted with a key of their client (SSE-C).
// The metadata takes the cipher text for their bytes. It keeps what decrypts each part, and never sees the key (rule N28).
const CustomerKeyVersion = 6

// NeedsCustomerKey reports whether the stored bytes of o are not those that its client has sent.
func (o *Object) NeedsCustomerKey() bool { return !o.KeyCheck.IsZero() }

// checkCustomerKey refuses bytes that were not encrypted for the object or the upload that is to get them. So a caller that
// drops a stamp cannot make cipher text pass for plain, and no object needs two keys.
func checkCustomerKey(ofBytes, wanted customerkey.Check) error {
	if ofBytes != wanted {
		return s3error.New(s3error.InvalidRequest, "The bytes are not encrypted with the client's key that their object or upload has.")
	}
	return nil
}

// checkNoChecksum refuses a checksum beside a client's key. That of the plain bytes would let a guess at them be tested, and
// clients would take any other for a sign of damage.
func checkNoChecksum(key customerkey.Check, sum Checksum) error {
	if !key.IsZero() && sum.Algorithm != "" {
		return s3error.New(s3error.InvalidRequest, "Bytes that are encrypted with a client's key cannot have a stored checksum.")
	}
	return nil
}

// WithoutChecksums returns c as it completes an upload that has a client's key.
func (c CompleteUpload) WithoutChecksums() CompleteUpload {
	c.Checksum, c.Parts = Checksum{}, slices.Clone(c.Parts)
	for i := range c.Parts {
		c.Parts[i].Checksum = Checksum{}
	}
	return c
}

// object returns the version that c carries, or the zero value.
func (c *Command) object() *Object {
	switch {
	case c.RestoreObject != nil:
		return &c.RestoreObject.Object
	case c.Replicate != nil:
		return &c.Replicate.Object
	case c.Import != nil:
		return &c.Import.Object
	}
	return &Object{}
}

func hasCustomerPart(c *Command) bool {
	return slices.ContainsFunc(c.object().Parts, func(p Part) bool { return !p.Customer.IsZero() })
}
