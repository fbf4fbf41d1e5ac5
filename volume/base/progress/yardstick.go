package progress

import (
	"sync"
	"time"
)

const (
	// MaxPatience is how long one call may wait for a disk that completes other requests meanwhile.
	MaxPatience = 30 * time.Second
	// farSlower is the factor by which a disk must be slower than its peers to be left.
	farSlower = 20
	// usualLongest is how long a request may take on a busy disk before limits are stretched, by maxStretch at most.
	usualLongest = 500 * time.Millisecond
	maxStretch   = 5
	// maxHedge leaves time to read from another copy within the 5 s in which a hang must be overcome.
	maxHedge = 2 * time.Second
	// yardstickMemory is how long quicker requests leave a Yardstick as it is.
	yardstickMemory = time.Minute
)

// A Yardstick remembers the longest time that some disks have lately needed for a request. Time limits go by that: if all disks
// are slow, it does not help to give one up. The zero value knows no request, and so does nil. Safe for concurrent use.
type Yardstick struct {
	mu      sync.Mutex
	longest time.Duration
	notedAt time.Time
	idleAt  time.Time  // see NoteIdle
	own     *Yardstick // see ForOthers
}

// ForOthers returns a new Yardstick for the disks of other nodes. Those may sleep when the disks of y may.
func (y *Yardstick) ForOthers() *Yardstick { return &Yardstick{own: y} }

// NoteIdle records that the disks may have spun down. For a while, requests may then take MaxPatience.
func (y *Yardstick) NoteIdle() {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.idleAt = time.Now()
}

func (y *Yardstick) wasIdle() bool {
	if y == nil {
		return false
	}
	y.mu.Lock()
	defer y.mu.Unlock()
	return !y.idleAt.IsZero() && time.Since(y.idleAt) < yardstickMemory || y.own.wasIdle()
}

// Note records that a request has just ended, and had begun at that time.
func (y *Yardstick) Note(began time.Time) {
	if y == nil {
		return
	}
	now := time.Now()
	y.mu.Lock()
	defer y.mu.Unlock()
	if took := now.Sub(began); took > y.longest || now.Sub(y.notedAt) > yardstickMemory {
		y.longest, y.notedAt = took, now
	}
}

func (y *Yardstick) length() time.Duration {
	if y == nil {
		return 0
	}
	if y.wasIdle() {
		return MaxPatience
	}
	y.mu.Lock()
	defer y.mu.Unlock()
	return y.longest
}

// Patience returns how long another disk may take for a request, provided that it completes others meanwhile.
func (y *Yardstick) Patience() time.Duration { return min(farSlower*y.length(), MaxPatience) }

// Stretch returns what stands in for limit, which suits sound disks, as long as the disks are as slow as now.
func (y *Yardstick) Stretch(limit time.Duration) time.Duration {
	factor := float64(y.length()) / float64(usualLongest)
	return time.Duration(float64(limit) * min(max(factor, 1), maxStretch))
}

// Hedge returns how long to wait for one disk before another is asked too, which is atLeast on quick disks. On slow
// ones that short wait would double all their work.
func (y *Yardstick) Hedge(atLeast time.Duration) time.Duration {
	return max(min(2*y.length(), maxHedge), atLeast)
}
