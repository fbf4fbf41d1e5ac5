package seal

import (
	"encoding/base64"
	"strings"
)

// Secret is a sealed secret as text: the id of its key, a colon, and then salt and ciphertext in base64.
type Secret string

// secretNonce serves all secrets, because each has a key of its own.
var secretNonce [12]byte

// SealSecret encrypts a short secret. It opens only for the same owner, so that it cannot be moved to another.
func (k *Key) SealSecret(secret, owner string) Secret {
	salt := newSalt()
	box := k.cipher(salt, forSecret).Seal(salt[:], secretNonce[:], []byte(secret), []byte(owner))
	return Secret(k.id.String() + ":" + base64.StdEncoding.EncodeToString(box))
}

// Key returns the id of the key that opens s; zero if s is empty or malformed.
func (s Secret) Key() KeyID {
	text, _, _ := strings.Cut(string(s), ":")
	id, _ := ParseKeyID(text)
	return id
}

// OpenSecret returns what SealSecret has sealed. Its error is a *MissingKeyError, or ErrNotAuthentic.
func (ks *Keys) OpenSecret(s Secret, owner string) (string, error) {
	_, encoded, _ := strings.Cut(string(s), ":")
	box, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(box) < len(Salt{}) || s.Key().IsZero() {
		return "", ErrNotAuthentic
	}
	key, err := ks.Get(s.Key())
	if err != nil {
		return "", err
	}
	secret, err := key.cipher(Salt(box), forSecret).Open(nil, secretNonce[:], box[len(Salt{}):], []byte(owner))
	if err != nil {
		return "", ErrNotAuthentic
	}
	return string(secret), nil
}
