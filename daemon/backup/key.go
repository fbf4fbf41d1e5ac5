package backup

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"filippo.io/age"
)

// ErrKey says that a backup needs another key than those given, or none. It is never ErrDamaged.
var ErrKey = errors.New("check --age-key")

// Key is an identity of age. A backup is encrypted to one key for all its life.
type Key struct {
	identity  age.Identity
	recipient age.Recipient
	// id stands for the key in the marker and in messages. The public key must not, because age has no
	// signatures: whoever knows it can make files that the backup would trust.
	id string
}

// ParseKeys reads the text of an identity file, as age-keygen writes it. Errors do not quote it.
func ParseKeys(text string) ([]*Key, error) {
	identities, err := age.ParseIdentities(strings.NewReader(text))
	if err != nil {
		return nil, err
	}
	keys := make([]*Key, len(identities))
	for i, identity := range identities {
		key := &Key{identity: identity}
		switch identity := identity.(type) {
		case *age.X25519Identity:
			key.recipient = identity.Recipient()
		case *age.HybridIdentity:
			key.recipient = identity.Recipient()
		default:
			return nil, fmt.Errorf("key %d is of a kind that weedd does not know", i+1)
		}
		sum := sha256.Sum256(fmt.Appendln(nil, key.recipient)) // of what age-keygen -y prints
		key.id = fmt.Sprintf("%x", sum[:8])
		keys[i] = key
	}
	return keys, nil
}

// keyIDs names keys for a message.
func keyIDs(keys []*Key) string {
	ids := make([]string, len(keys))
	for i, key := range keys {
		ids[i] = key.id
	}
	return strings.Join(ids, ", ")
}
