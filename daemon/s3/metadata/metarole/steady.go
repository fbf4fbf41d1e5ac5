package metarole

import (
	"fmt"
	"sync"
	"time"

	"weedd/cluster"
)

// steadiness measures the time since the last event in which the store may have lost metadata or data: a recovery, a
// loss of entries, or a loss of blobs. The start of this master counts as one, because its host may have been rolled
// back. The time is only in memory, and needs no agreement of clocks. Safe for concurrent use.
type steadiness struct {
	mu    sync.Mutex
	state string // changes with each such event; "" before the first complete view
	since time.Time
}

func (s *steadiness) note(v *cluster.ViewS3) {
	lost := v.LostBlobs()
	if lost == nil || lost.Checked == "" { // a new leader has not checked yet
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	state := fmt.Sprint(v.Store, v.Founding, v.Contents.Recovered, lost.Checked)
	if s.state != "" && state != s.state {
		s.since = time.Now()
	}
	s.state = state
}

// Steady returns how long ago the store may last have lost metadata or data. The result is always above zero.
func (r *Role) Steady() time.Duration {
	r.steady.mu.Lock()
	defer r.steady.mu.Unlock()
	return max(time.Since(r.steady.since), time.Nanosecond)
}
