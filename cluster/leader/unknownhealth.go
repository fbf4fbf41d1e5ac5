package leader

import (
	"strings"
	"sync"
	"time"

	"weedd/cluster"
)

// unknownHealth remembers since when the views of a term have said "not known yet".
type unknownHealth struct {
	mu    sync.Mutex
	since time.Time // zero while the health is known
}

// seconds notes whether the health of the latest view v is "not known yet", and returns for how long it has been so; 0
// if the health is known.
func (u *unknownHealth) seconds(v cluster.View, now time.Time) int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !strings.HasPrefix(v.Health(), cluster.NotKnownYet) {
		u.since = time.Time{}
		return 0
	}
	if u.since.IsZero() {
		u.since = now
	}
	return int64(now.Sub(u.since).Seconds())
}
