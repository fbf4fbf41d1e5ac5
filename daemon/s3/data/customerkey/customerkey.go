// Package customerkey encrypts objects with a key that their client sends with each request (SSE-C). The store takes the
// result for the object's bytes, so nothing else needs the key. daemon/docs/internals/FORMATS.md specifies what it writes.
//
// The cipher is AES-256-CTR. It keeps lengths, and detects no tampering.
package customerkey

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
)

// Size is the length of a key.
const Size = 32

// The purposes for which a key is used. Each is the info of HKDF, so no result serves for two.
const (
	forCheck = "weedd customer check"
	forPart  = "weedd customer part"
	forETag  = "weedd customer etag "
)

// Key is the key of a client. It has no id, since that would show which objects share it. Safe for concurrent use.
type Key struct {
	// secret returns the key's bytes. No printer, logger or encoder can look into a function.
	secret func() []byte
}

// New returns the key that has these bytes.
func New(secret [Size]byte) *Key { return &Key{func() []byte { return secret[:] }} }

func (k *Key) derive(salt []byte, purpose string, length int) []byte {
	derived, _ := hkdf.Key(sha256.New, k.secret(), salt, purpose, length) // it fails only for a far greater length
	return derived
}

// Salt is random, and no secret.
type Salt [16]byte

func newSalt() (s Salt) {
	rand.Read(s[:])
	return s
}

// Check tells whether a key is that of an object or an upload. It is zero if those need none.
type Check struct {
	Salt  Salt
	Value [16]byte
}

// AnyKey returns the check that every key passes. It is for an empty object whose key is not known: MinIO accepts any for those.
func AnyKey() Check { return Check{Value: [16]byte{15: 1}} }

// IsZero reports whether no key is needed.
func (c Check) IsZero() bool { return c == Check{} }

// NewCheck returns the check for a new object or upload. For a nil key it is zero.
func (k *Key) NewCheck() Check {
	if k == nil {
		return Check{}
	}
	salt := newSalt()
	return Check{salt, [16]byte(k.derive(salt[:], forCheck, len(Check{}.Value)))}
}

// Passes reports whether c was made with k, or is AnyKey.
func (k *Key) Passes(c Check) bool {
	return c == AnyKey() || subtle.ConstantTimeCompare(k.derive(c.Salt[:], forCheck, len(c.Value)), c.Value[:]) == 1
}

// Stamp is what decrypts one part, together with the key that passes its check. An object in one piece counts as a part.
// Bytes that need no key have the zero value.
type Stamp struct {
	Check Check // all parts of an object have the same
	Salt  Salt
}

// IsZero reports whether no key is needed.
func (s Stamp) IsZero() bool { return s == Stamp{} }

// MarshalText implements encoding.TextMarshaler.
func (s Stamp) MarshalText() ([]byte, error) {
	return hex.AppendEncode(nil, slices.Concat(s.Check.Salt[:], s.Check.Value[:], s.Salt[:])), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Stamp) UnmarshalText(text []byte) error {
	b, err := hex.AppendDecode(nil, text)
	if err != nil || len(b) != binary.Size(s) {
		return fmt.Errorf("%.100q is not the stamp of a client's key", text)
	}
	*s = Stamp{Check{Salt(b), [16]byte(b[16:])}, Salt(b[32:])}
	return nil
}

// NewPart returns the stamp of a new part, and the cipher that encrypts it. Nothing else gives a cipher for writing, and each
// call draws a salt, so no stream is used twice. k must pass c. For a nil key both results are zero.
func (k *Key) NewPart(c Check) (Stamp, cipher.Stream) {
	if k == nil {
		return Stamp{}, nil
	}
	stamp := Stamp{c, newSalt()}
	return stamp, k.streamAt(stamp, 0)
}

// Decrypter returns the cipher that decrypts a part from an offset on.
func (k *Key) Decrypter(s Stamp, offset int64) cipher.Stream { return k.streamAt(s, offset) }

func (k *Key) streamAt(s Stamp, offset int64) cipher.Stream {
	block, _ := aes.NewCipher(k.derive(s.Salt[:], forPart, Size)) // it fails only for another length
	counter := make([]byte, aes.BlockSize)
	binary.BigEndian.PutUint64(counter[8:], uint64(offset/aes.BlockSize))
	stream := cipher.NewCTR(block, counter)
	skipped := make([]byte, offset%aes.BlockSize)
	stream.XORKeyStream(skipped, skipped)
	return stream
}

// Disguise returns a digest in hexadecimal digits that stands for an ETag. Without k it tells nothing of that ETag.
func (k *Key) Disguise(etag string) string {
	return hex.EncodeToString(k.derive(nil, forETag+etag, 16))
}
