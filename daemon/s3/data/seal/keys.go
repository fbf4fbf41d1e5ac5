// Package seal encrypts what S3 stores: the bytes of objects, and the secrets of access keys. It uses AES-256-GCM
// under keys that HKDF-SHA256 derives from those of the store. It reads no file and makes no key of a store.
// daemon/docs/internals/FORMATS.md specifies what it writes.
package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"weedd/volume"
	"weedd/volume/base/textfile"
)

// keySize is the length of a store's key, and of each key that is derived from it.
const keySize = 32

// The purposes for which a key is used. Each is the info of HKDF, so no result serves for two.
const (
	forID     = "weedd key id"
	forBlob   = "weedd blob"
	forSecret = "weedd secret"
)

// KeyID names a key, and reveals nothing of it. The zero value stands for no key.
type KeyID [8]byte

// ParseKeyID reads what KeyID.String has written. Its error does not quote the text, which may be a
// key that was given by mistake.
func ParseKeyID(text string) (KeyID, error) {
	var id KeyID
	err := decodeHex(id[:], text, "the id of an encryption key")
	return id, err
}

// IsZero reports whether id stands for no key.
func (id KeyID) IsZero() bool { return id == KeyID{} }

func (id KeyID) String() string { return hex.EncodeToString(id[:]) }

// MarshalText implements encoding.TextMarshaler.
func (id KeyID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *KeyID) UnmarshalText(text []byte) (err error) {
	*id, err = ParseKeyID(string(text))
	return err
}

// Texts returns the ids as String writes them.
func Texts(ids []KeyID) (texts []string) {
	for _, id := range ids {
		texts = append(texts, id.String())
	}
	return texts
}

// decodeHex fills to with the bytes that text spells.
func decodeHex(to []byte, text, what string) error {
	decoded, err := hex.DecodeString(text)
	if err != nil || len(decoded) != len(to) {
		return fmt.Errorf("%s has %d hexadecimal digits", what, 2*len(to))
	}
	copy(to, decoded)
	return nil
}

// MissingKeyError says that a key is needed which is not at hand. The sealed bytes may be intact, so
// it matches volume.ErrUnavailable, and never an error of damage or loss (rule N16).
type MissingKeyError struct{ ID KeyID }

func (e *MissingKeyError) Error() string {
	return fmt.Sprintf("the key file lacks the encryption key %s", e.ID)
}

// Unwrap returns volume.ErrUnavailable.
func (e *MissingKeyError) Unwrap() error { return volume.ErrUnavailable }

// ErrNotAuthentic says that bytes are not those that were sealed. It matches volume.ErrCorrupt. A wrong
// key cannot cause it, because it has another id.
var ErrNotAuthentic = fmt.Errorf("%w: the sealed bytes fail authentication", volume.ErrCorrupt)

// Key is one key of a store. Safe for concurrent use.
type Key struct {
	id KeyID
	// derive holds the key's bytes. No printer, logger or encoder can look into a function.
	derive func(salt []byte, purpose string) []byte
}

func newKey(secret []byte) *Key {
	k := &Key{derive: func(salt []byte, purpose string) []byte {
		return must(hkdf.Key(sha256.New, secret, salt, purpose, keySize))
	}}
	k.id = KeyID(k.derive(nil, forID))
	return k
}

// ID returns the id of k.
func (k *Key) ID() KeyID { return k.id }

// cipher returns the cipher of one blob or secret. Each has a salt of its own, so its nonces may be counted.
func (k *Key) cipher(salt Salt, purpose string) cipher.AEAD {
	return must(cipher.NewGCM(must(aes.NewCipher(k.derive(salt[:], purpose)))))
}

// must is for calls that fail only for a wrong length, where all lengths are constants.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Keys is the keys of a key file. It never changes, and nil has no keys.
type Keys struct{ list []*Key }

// ParseKeys reads the content of a key file. Each line has one key of 32 bytes, in hexadecimal or in
// base64, and # begins a comment. Its errors quote nothing of the file.
func ParseKeys(file []byte) (*Keys, error) {
	text, err := textfile.Decode(file)
	if err != nil {
		return nil, err
	}
	keys := &Keys{}
	for i, line := range strings.Split(string(text), "\n") {
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		key, ok := parseKey(line)
		if !ok {
			return nil, fmt.Errorf(`line %d is not a key: it must have 64 hexadecimal digits or 44 characters of base64, as "openssl rand -hex 32" and "openssl rand -base64 32" print them`, i+1)
		}
		if !keys.Has(key.id) {
			keys.list = append(keys.list, key)
		}
	}
	if len(keys.list) == 0 {
		return nil, errors.New(`the file has no key; "openssl rand -hex 32" prints one`)
	}
	return keys, nil
}

func parseKey(text string) (_ *Key, ok bool) {
	secret, err := hex.DecodeString(text)
	if err != nil {
		secret, err = base64.StdEncoding.DecodeString(text)
	}
	if err != nil || len(secret) != keySize {
		return nil, false
	}
	return newKey(secret), true
}

// IDs returns the ids of the keys, in the order of their lines.
func (ks *Keys) IDs() (ids []KeyID) {
	for _, k := range ks.all() {
		ids = append(ids, k.id)
	}
	return ids
}

// Has reports whether ks has the key with this id.
func (ks *Keys) Has(id KeyID) bool {
	return slices.ContainsFunc(ks.all(), func(k *Key) bool { return k.id == id })
}

// Get returns the key with this id, or a *MissingKeyError.
func (ks *Keys) Get(id KeyID) (*Key, error) {
	for _, k := range ks.all() {
		if k.id == id {
			return k, nil
		}
	}
	return nil, &MissingKeyError{id}
}

// With returns the keys of ks, followed by those that only more has.
func (ks *Keys) With(more *Keys) *Keys {
	others := slices.DeleteFunc(slices.Clone(more.all()), func(k *Key) bool { return ks.Has(k.id) })
	if len(others) == 0 {
		return ks
	}
	return &Keys{list: slices.Concat(ks.all(), others)}
}

func (ks *Keys) all() []*Key {
	if ks == nil {
		return nil
	}
	return ks.list
}
