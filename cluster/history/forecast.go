package history

import (
	"cmp"
	"slices"
	"sort"
	"time"
)

const (
	week = 7 * Day

	// The growth is one that the store has reached in growingWeeks of the last comparedWeeks. An import of up to a
	// week falls into only two of them, and so does a deletion.
	comparedWeeks = 5
	growingWeeks  = 3

	// The warning begins when fewer than warnDays were left for all of warnAfter, so a month ahead.
	// A shorter wait lets an import of some days, together with an uneven prune, pass for steady growth.
	warnDays  = 37
	warnAfter = week
	// With fewer than urgentDays left there is no time for that wait, if the store still grows.
	urgentDays = 10
)

// SurgeDays is how long new growth must last before it can raise the warning. Until then, a job that has run away has
// the same figures as an import.
const SurgeDays = 7 + surgeLeadDays

// surgeLeadDays is the part of a surge that lies before the last week.
const surgeLeadDays = 2

// CalmDays is how many days must be left to end the warning. It is far above warnDays, since each beginning and each
// end sends the owner a message.
const CalmDays = 60

// Forecast says how fast a store fills. The zero value is that of a store with too few points.
//
// It follows the stored bytes, since the usable space also changes with each disk that comes or goes. Regular prunes
// count against the growth. Any other deletion only makes room: the store goes on growing after it.
type Forecast struct {
	IsKnown bool
	PerDay  float64 // bytes by which the store usually grows; 0 if it does not
	// LatelyPerDay is that of the last week alone. It may be an import, so it raises a warning only in a surge.
	LatelyPerDay float64

	last      Point     // the latest one that has counted
	peak, low int64     // the most and the fewest bytes in the week up to it
	falls     falls     // up to the latest point
	prune     int64     // the most bytes that a regular prune frees
	lowFrom   time.Time // since when fewer than warnDays are left; zero if more are
	warns     bool      // of the usual growth
	surges    bool
}

// Forecast goes through all points. So masters with the same points agree, whenever they have started.
func (ps Points) Forecast() (f Forecast) {
	for i := range ps {
		f = f.next(ps[:i+1])
	}
	return f
}

// next returns the forecast after one more point, the last of ps. It stays as it is while too little is known.
func (f Forecast) next(ps Points) Forecast {
	p := ps[len(ps)-1]
	f.falls = f.falls.add(ps)
	prune := f.falls.largestPrune(ps)
	oneOffDays := f.falls.oneOffDays(prune)
	peaks, lows := weeklyLevels(ps, oneOffDays)
	if p.Usable == Unknown || len(peaks) <= growingWeeks {
		return f
	}
	isNewPeak, surgeGoesOn := p.Bytes > f.peak, f.WarnsOfSurge(p)
	f.surges = surgeGoesOn || isNewPeak && isSurge(ps, peaks, prune.bytes, oneOffDays)
	f.IsKnown, f.last = true, p
	f.PerDay = min(usualRise(peaks), usualRise(lows)) // either alone may rise by chance in the week beside an import
	// With a rare prune most weeks rise, even if the store does not grow.
	if prune.isRare {
		f.PerDay = min(f.PerDay, monthlyRise(peaks), monthlyRise(lows))
	}
	f.LatelyPerDay = max(peaks[0].risePerDay(peaks[1]), 0)
	f.peak, f.low, f.prune = peaks[0].bytes, lows[0].bytes, prune.bytes
	days := f.DaysLeft(p)
	switch {
	case days >= warnDays:
		f.lowFrom = time.Time{}
		f.warns = f.warns && days < CalmDays
	case days < urgentDays && f.LatelyPerDay > 0:
		f.warns = true
	case f.lowFrom.IsZero():
		f.lowFrom = p.At
	case p.At.Sub(f.lowFrom) >= warnAfter:
		f.warns = true
	}
	return f
}

// isSurge reports whether growth has lasted for SurgeDays without slowing, and has taken more room in two weeks than
// is left. peaks are those of ps. A peak may be off by what a prune frees.
func isSurge(ps Points, peaks []level, prune int64, oneOffDays map[time.Time]bool) bool {
	last := ps[len(ps)-1]
	before := slices.MaxFunc(peaks[2:], byBytes) // what a monthly prune frees again is no growth
	if takenInTwoWeeks := peaks[0].bytes - before.bytes; takenInTwoWeeks <= last.Usable+prune {
		return false
	}
	pace := peaks[0].risePerDay(peaks[1])
	takenBeforeLastWeek := float64(peaks[1].bytes - before.bytes)
	hasLasted := takenBeforeLastWeek >= pace*surgeLeadDays

	// Nightly backups make new peaks for some days after an import has ended, but at a lower pace.
	earlier, _ := weeklyLevels(ps.upTo(last.At.Add(-surgeLeadDays*Day)), oneOffDays)
	hasJustSlowed := pace < 0.9*earlier[0].risePerDay(earlier[1])
	isSlowerThanWeekBefore := pace < 0.7*peaks[1].risePerDay(peaks[2])
	return hasLasted && !hasJustSlowed && !isSlowerThanWeekBefore
}

// upTo returns the points that are not later than t.
func (ps Points) upTo(t time.Time) Points {
	return ps[:sort.Search(len(ps), func(i int) bool { return ps[i].At.After(t) })]
}

// Never is the most days that DaysLeft returns.
const Never = 10 * 365

// DaysLeft returns when a store with the present figures will be full.
func (f Forecast) DaysLeft(present Point) int { return f.DaysLeftAt(f.PerDay, present) }

// DaysLeftAt is DaysLeft for another growth.
func (f Forecast) DaysLeftAt(perDay float64, present Point) int {
	if perDay == 0 {
		return Never
	}
	if present.Usable == Unknown {
		present = f.last
	}
	// What a regular prune has freed is needed again within the week. What was deleted beyond that is room.
	pruned := min(max(f.peak-present.Bytes, 0), f.prune)
	room := max(present.Usable-pruned, 0)
	return int(min(float64(room)/perDay, Never))
}

// Warns reports whether a store with the present figures will be full soon. They can only end the warning, so that a
// new disk or a deletion shows before the next point.
func (f Forecast) Warns(present Point) bool {
	return f.warns && f.DaysLeft(present) < CalmDays || f.WarnsOfSurge(present)
}

// WarnsOfSurge reports whether the store will be full soon if it goes on growing by LatelyPerDay.
func (f Forecast) WarnsOfSurge(present Point) bool {
	if present.Usable == Unknown {
		present = f.last
	}
	isDeletedAgain := present.Bytes <= f.low
	return f.surges && !isDeletedAgain && f.DaysLeftAt(f.LatelyPerDay, present) < CalmDays
}

// HasSpedUp reports whether the store has grown clearly faster in the last week than it usually does.
func (f Forecast) HasSpedUp() bool { return f.LatelyPerDay > 1.5*f.PerDay }

// level is an amount of stored bytes at a time.
type level struct {
	bytes int64
	at    time.Time
}

func byBytes(a, b level) int { return cmp.Compare(a.bytes, b.bytes) }

func (l level) risePerDay(earlier level) float64 {
	return float64(l.bytes-earlier.bytes) / (l.at.Sub(earlier.at).Hours() / 24)
}

// weeklyLevels returns the peaks and the low points of the weeks that are compared, the latest first. It passes over
// weeks without points. A peak counts for the end of its week and a low point for the beginning, whenever a prune runs.
// What was deleted on oneOffDays counts as never stored.
func weeklyLevels(ps Points, oneOffDays map[time.Time]bool) (peaks, lows []level) {
	end, lastAgo := ps[len(ps)-1].At, -1
	var deletedLater int64
	for i, p := range slices.Backward(ps) {
		p.Bytes -= deletedLater
		if i > 0 && ps[i].Bytes < ps[i-1].Bytes && oneOffDays[p.At.Truncate(Day)] {
			deletedLater += ps[i-1].Bytes - ps[i].Bytes
		}
		if ago := int(end.Sub(p.At) / week); ago != lastAgo {
			if len(peaks) > comparedWeeks {
				break
			}
			lastAgo = ago
			peaks, lows = append(peaks, level{p.Bytes, p.At}), append(lows, level{p.Bytes, p.At})
		}
		peak, low := &peaks[len(peaks)-1], &lows[len(lows)-1]
		peak.bytes = max(peak.bytes, p.Bytes)
		low.bytes, low.at = min(low.bytes, p.Bytes), p.At
	}
	return peaks, lows
}

// usualRise returns by how much weekly levels usually rise in a day; 0 if they do not.
func usualRise(levels []level) float64 {
	var rates []float64
	for i := range len(levels) - 1 {
		rates = append(rates, levels[i].risePerDay(levels[i+1]))
	}
	slices.Sort(rates)
	return max(rates[len(rates)-growingWeeks], 0)
}

// monthlyRise returns by how much weekly levels have risen in a day, over the last four weeks; 0 if they have not.
func monthlyRise(levels []level) float64 {
	monthAgo := levels[min(4, len(levels)-1)]
	return max(levels[0].risePerDay(monthAgo), 0)
}
