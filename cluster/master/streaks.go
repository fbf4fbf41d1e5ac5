package master

import (
	"math/rand/v2"
	"sync/atomic"
	"time"
)

const (
	// maxStreakFile is the size up to which a file's share of an fsync costs more than its bytes.
	maxStreakFile = 16 << 10
	// streakLength is how many uploads in a row go to one primary.
	streakLength = 256
	// busyUploads is how many small uploads a second make a master busy.
	busyUploads = 4 * streakLength
)

// streaks makes the small uploads of a busy master share fsyncs. Files that wait at the same time
// need one fsync if they go to one primary, and one for each if they are spread. So primaries are
// drawn for a streak of uploads, and each still gets the same share. Safe for concurrent use.
type streaks struct {
	uploads   atomic.Uint64
	countedAt atomic.Pointer[time.Time] // when uploads last was a multiple of busyUploads
	seed      atomic.Uint64             // of the present streak; 0 while the master is not busy
}

// nextSeed counts a small upload, and returns its Request.seed.
func (s *streaks) nextSeed() uint64 {
	n := s.uploads.Add(1)
	if n%streakLength != 0 {
		return s.seed.Load()
	}
	busy := s.seed.Load() != 0
	if n%busyUploads == 0 {
		now := time.Now()
		before := s.countedAt.Swap(&now)
		busy = before != nil && now.Sub(*before) < time.Second
	}
	seed := uint64(0)
	if busy {
		seed = rand.Uint64() | 1
	}
	s.seed.Store(seed)
	return seed
}
