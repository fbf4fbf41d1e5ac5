package api

import (
	"sync"

	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// maxCachedKeys bounds the cache. Only keys that exist get into it.
const maxCachedKeys = 4096

// keyCache checks signatures against the secrets that it has fetched from the leader. A stale
// secret gives no access: the leader checks the key's serial with each command and query.
type keyCache struct {
	metadata metadata.Store

	mu   sync.RWMutex
	keys map[string]*metadata.Key // by access key
}

func newKeyCache(store metadata.Store) *keyCache {
	return &keyCache{metadata: store, keys: map[string]*metadata.Key{}}
}

// authenticate makes who the caller of r, if its signature is right. It tries the cached secret first, but that may
// be stale, so only the leader's secret can refuse a signature.
func (c *keyCache) authenticate(r *s3request.Request, who claimant) error {
	if c.authenticateHere(r, who) {
		return nil
	}
	return c.authenticateAtLeader(r, who)
}

// authenticateHere makes who the caller of r if the cached secret fits, and reports whether it has.
func (c *keyCache) authenticateHere(r *s3request.Request, who claimant) bool {
	key := c.cached(who.accessKey())
	return key != nil && who.prove(r, key) == nil
}

func (c *keyCache) cached(accessKey string) *metadata.Key {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.keys[accessKey]
}

// authenticateAtLeader fetches the key of who from the leader, caches it, and makes who the caller of r if
// its secret fits. An anonymous claimant leaves r as it is.
func (c *keyCache) authenticateAtLeader(r *s3request.Request, who claimant) error {
	accessKey := who.accessKey()
	if accessKey == "" {
		return nil
	}
	answer, err := c.metadata.Ask(r.Context(), metadata.Query{Secret: &accessKey})
	if err != nil {
		return err
	}
	c.remember(answer.Key)
	return who.prove(r, answer.Key)
}

// remember caches a key. If the cache is full, it drops another key at random.
func (c *keyCache) remember(key *metadata.Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.keys[key.AccessKey] == nil && len(c.keys) >= maxCachedKeys {
		for evicted := range c.keys {
			delete(c.keys, evicted)
			break
		}
	}
	c.keys[key.AccessKey] = key
}

func (c *keyCache) forget(accessKey string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.keys, accessKey)
}

// nameOf returns the name of a key that is in the cache, or "".
func (c *keyCache) nameOf(accessKey string) string {
	if key := c.cached(accessKey); key != nil {
		return key.Name
	}
	return ""
}
