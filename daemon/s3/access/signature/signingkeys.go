package signature

import (
	"strings"
	"sync"
)

// The bounds of SigningKeys. A client chooses its region freely.
const (
	maxSigningKeys  = 4096
	maxCachedRegion = 64
)

// SigningKeys remembers the keys of version 4 that have verified a claim. Deriving one costs four
// times as much as a signature. A key is found only by its secret, so it outlives no rotation.
// The zero value is empty, and a nil one remembers nothing. Safe for concurrent use.
type SigningKeys struct {
	mu   sync.RWMutex
	keys map[keyOrigin][]byte
}

// keyOrigin is all that a signing key is derived from.
type keyOrigin struct{ secret, day, region, service string }

// keyFor returns the signing key of a secret, and whether it was remembered.
func (k *SigningKeys) keyFor(secret string, s scope) (key []byte, known bool) {
	if k != nil {
		k.mu.RLock()
		key, known = k.keys[keyOrigin{secret, s.day(), s.region, s.service}]
		k.mu.RUnlock()
	}
	if !known {
		key = s.signingKey(secret)
	}
	return key, known
}

// remember stores a signing key. A cache that is full is emptied first, which also drops the keys of past days.
func (k *SigningKeys) remember(secret string, s scope, key []byte) {
	if k == nil || len(s.region) > maxCachedRegion {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.keys == nil || len(k.keys) == maxSigningKeys {
		k.keys = map[keyOrigin][]byte{}
	}
	k.keys[keyOrigin{secret, s.day(), strings.Clone(s.region), s.service}] = key // the clone does not keep the request's header alive
}
