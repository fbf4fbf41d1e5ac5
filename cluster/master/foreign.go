package master

import (
	"sync"
	"time"

	"weedd/volume"
)

const (
	// foreignCacheTTL is how long the leader's response for a foreign volume is kept: where volumes are
	// not adopted, all lookups are for foreign ones.
	foreignCacheTTL = time.Second
	maxForeign      = 10000
)

// foreignCache caches the leader's responses for volumes that are not in the catalog.
type foreignCache struct {
	mu    sync.Mutex
	known map[volume.ID]cachedEntry
}

type cachedEntry struct {
	entry volume.Entry
	until time.Time
}

// get returns the last response, however old, and whether it is still valid.
func (f *foreignCache) get(id volume.ID) (e volume.Entry, valid bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	h := f.known[id]
	return h.entry, time.Now().Before(h.until)
}

func (f *foreignCache) put(e volume.Entry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.known == nil || len(f.known) >= maxForeign {
		f.known = map[volume.ID]cachedEntry{}
	}
	f.known[e.Volume] = cachedEntry{e, time.Now().Add(foreignCacheTTL)}
}

func (f *foreignCache) drop(id volume.ID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.known, id)
}
