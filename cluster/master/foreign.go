package master

import (
	"sync"
	"time"

	"weedd/volume"
)

const (
	// foreignLife is how long the leader's response for a foreign volume is kept: where volumes are
	// not adopted, all lookups are for foreign ones.
	foreignLife = time.Second
	maxForeign  = 10000
)

// foreign caches the leader's responses for volumes that are not in the catalog.
type foreign struct {
	mu    sync.Mutex
	known map[volume.ID]heard
}

type heard struct {
	entry volume.Entry
	until time.Time
}

// get returns the last response, however old, and whether it is still valid.
func (f *foreign) get(id volume.ID) (e volume.Entry, holds bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	h := f.known[id]
	return h.entry, time.Now().Before(h.until)
}

func (f *foreign) put(e volume.Entry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.known == nil || len(f.known) >= maxForeign {
		f.known = map[volume.ID]heard{}
	}
	f.known[e.Volume] = heard{e, time.Now().Add(foreignLife)}
}

func (f *foreign) drop(id volume.ID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.known, id)
}
