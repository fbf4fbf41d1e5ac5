package history

import (
	"slices"
	"time"
)

// fall is what the store has shrunk by on one day.
type fall struct {
	day   time.Time
	point int // the index of the last point that shrank
	bytes int64
}

// falls are sorted by day.
type falls []fall

// add notes by how much the last of ps is smaller than the one before.
func (fs falls) add(ps Points) falls {
	last := len(ps) - 1
	if last == 0 || ps[last].Bytes >= ps[last-1].Bytes {
		return fs
	}
	f := fall{ps[last].At.Truncate(Day), last, ps[last-1].Bytes - ps[last].Bytes}
	if n := len(fs); n > 0 && fs[n-1].day.Equal(f.day) {
		f.bytes += fs[n-1].bytes
		fs = fs[:n-1]
	}
	return append(fs, f)
}

// prune is a fall that is to be expected again.
type prune struct {
	bytes  int64
	isRare bool // it comes less often than every second week
}

// pruneSpread is how many times as much a prune may free as in another week.
const pruneSpread = 4

// largestPrune returns the zero value if no fall is to be expected again.
func (fs falls) largestPrune(ps Points) (largest prune) {
	for i, f := range slices.Backward(fs) {
		if f.bytes <= largest.bytes {
			continue
		}
		previous, repeats := f.previous(fs[:i])
		if period := f.day.Sub(previous.day); repeats && !f.isOverdue(period, ps) {
			// A clean-up may also lie weeks after the last prune that is at all like it. So a rare prune must be closer.
			largest = prune{f.bytes, period > 2*week && f.isWithin(2, previous)}
		}
	}
	return largest
}

// previous returns the last of the earlier falls that f may repeat.
func (f fall) previous(earlier falls) (_ fall, ok bool) {
	const shortestPeriod = week - Day // so that a clean-up in two sittings is no habit
	for _, e := range slices.Backward(earlier) {
		if f.isWithin(pruneSpread, e) && f.day.Sub(e.day) >= shortestPeriod {
			return e, true
		}
	}
	return fall{}, false
}

func (f fall) isWithin(factor int64, other fall) bool {
	return max(f.bytes, other.bytes) <= factor*min(f.bytes, other.bytes)
}

// isOverdue reports whether f should have come again, and the store has grown by more than f has freed.
// Only hours with a point count, since no prune runs while the store is off.
func (f fall) isOverdue(period time.Duration, ps Points) bool {
	last := len(ps) - 1
	waited := time.Duration(last-f.point) * time.Hour
	return waited > period+period/4 && ps[last].Bytes-ps[f.point].Bytes > f.bytes
}

// oneOffDays returns the days with a fall that is far larger than a regular prune.
func (fs falls) oneOffDays(largest prune) map[time.Time]bool {
	days := map[time.Time]bool{}
	for _, f := range fs {
		if f.bytes > pruneSpread*largest.bytes {
			days[f.day] = true
		}
	}
	return days
}
