package metarole

import (
	"fmt"
	"sync"
	"time"

	"weedd/cluster"
)

// steadiness is since when this master has seen nothing that may have cost the store names or bytes. A start counts as that,
// since the host may be from a snapshot. It needs no row and no agreement of clocks. Safe for concurrent use.
type steadiness struct {
	mu    sync.Mutex
	state string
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

// Steady returns for how long the store can have lost neither names nor bytes. That is above zero.
func (r *Role) Steady() time.Duration {
	r.steady.mu.Lock()
	defer r.steady.mu.Unlock()
	return max(time.Since(r.steady.since), time.Nanosecond)
}
