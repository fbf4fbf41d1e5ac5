package server

import (
	"sync"
	"time"

	"weedd/volume"
)

const (
	routeLife = time.Second
	maxRoutes = 10000
)

// routes caches the masters' responses for a short time. A stale entry only costs one
// refused request to the node that it names.
type routes struct {
	mu      sync.Mutex
	known   map[volume.ID]route
	doubted int // how often doubt was called
}

type route struct {
	entry volume.Entry
	nodes []volume.Node // of its holders, those that the master knew
	until time.Time
}

// get returns the last answer, however old; the zero value if there is none.
func (r *routes) get(id volume.ID) (known route, doubted int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.known[id], r.doubted
}

// doubt makes all answers count as old, as the masters have decided something since. While
// no master can be asked, the old answers are still used.
func (r *routes) doubt() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, known := range r.known {
		known.until = time.Time{}
		r.known[id] = known
	}
	r.doubted++
}

// drop forgets a volume that does not exist any more.
func (r *routes) drop(id volume.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.known, id)
}

// put stores an answer, unless a newer entry is known: one master may lag behind another.
// If doubt was called since the question, the answer counts as old at once.
func (r *routes) put(now route, doubted int) route {
	r.mu.Lock()
	defer r.mu.Unlock()
	if doubted != r.doubted {
		now.until = time.Time{}
	}
	if old := r.known[now.entry.Volume]; old.entry.Version > now.entry.Version {
		old.until = now.until
		now = old
	}
	if r.known == nil || len(r.known) >= maxRoutes {
		r.known = map[volume.ID]route{}
	}
	r.known[now.entry.Volume] = now
	return now
}
