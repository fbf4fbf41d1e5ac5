// Package brake tells an accident from the ordinary deletions in a bucket. The metadata only counts what a bucket
// loses, so these thresholds can change without a new format.
package brake

import (
	"slices"
	"time"

	"weedd/daemon/s3/metadata"
)

const (
	day = 24 * time.Hour

	// KeepFor is how long the trash of an accident stays.
	KeepFor = 30 * day
	// leastObjects is the smallest loss that counts as an accident.
	leastObjects = 100
)

// Decide returns the command that sets or renews the brake of a bucket's trash, or nil if none is due.
func Decide(t metadata.BucketTrash, now time.Time) *metadata.SetBrake {
	yesterday := now.Truncate(day).Add(-day)
	losses := lossesSince(t, yesterday)
	if !losses.isAccident() {
		return nil
	}
	set := &metadata.SetBrake{From: yesterday, Until: now.Add(KeepFor), Accident: losses.accident()}
	if set.Accident.Began.Before(set.From) {
		set.From = set.Accident.Began
	}
	known := t.Brake.Accident
	switch {
	case !t.Brake.Warns(now):
	case set.Accident.Lost.Objects > known.Lost.Objects: // it has gone on
		if known.Began.Before(set.Accident.Began) {
			set.Accident.Began = known.Began
		}
	case t.Brake.Until.Before(set.Until.Add(-day)): // it may be a second one, whose trash must stay as long
		set.Accident = known
	default:
		return nil
	}
	return set
}

// AccidentBegan returns the beginning of a bucket's accident that no admin has answered; zero if there is none. It does
// not wait for the brake, which is set up to a minute after the accident.
func AccidentBegan(t metadata.BucketTrash, now time.Time) time.Time {
	if set := Decide(t, now); set != nil {
		return set.Accident.Began
	}
	if t.Brake.Warns(now) {
		return t.Brake.Accident.Began
	}
	return time.Time{}
}

// IsUndoneBy reports whether a rewind of the whole bucket to a time brings back all that its unanswered accident has
// destroyed. The older data had been there for a week. A rewind skips what was written after unchangedSince, if that is set.
func IsUndoneBy(t metadata.BucketTrash, at, unchangedSince, now time.Time) bool {
	began := AccidentBegan(t, now)
	skipsAccident := !unchangedSince.IsZero() && unchangedSince.Before(began)
	return at.Before(began) && began.Sub(at) <= metadata.OlderDataAge && !skipsAccident
}

// losses adds up days of losses.
type losses struct {
	before               metadata.Amount // its bytes include those of old versions
	lost, dropped, added metadata.Amount
	days                 []metadata.DayOfLosses // the earlier first
}

func lossesSince(t metadata.BucketTrash, since time.Time) (l losses) {
	for _, d := range []metadata.DayOfLosses{t.Yesterday, t.Today} {
		if d.Day.Before(since) {
			continue
		}
		if len(l.days) == 0 {
			l.before = metadata.Amount{Objects: d.Before.Objects, Bytes: d.Before.Bytes}
		}
		l.days = append(l.days, d)
		l.lost, l.dropped, l.added = sum(l.lost, d.Lost), sum(l.dropped, d.Dropped), sum(l.added, d.Added)
	}
	return l
}

func sum(a, b metadata.Amount) metadata.Amount {
	return metadata.Amount{Objects: a.Objects + b.Objects, Bytes: a.Bytes + b.Bytes}
}

// isAccident reports whether the bucket has lost most of its bytes, or most of its objects.
func (l losses) isAccident() bool {
	return l.lost.Objects >= leastObjects && (l.hasLostMost(inBytes) || l.hasLostMost(inObjects) || l.isWipe())
}

func inBytes(a metadata.Amount) int64   { return a.Bytes }
func inObjects(a metadata.Amount) int64 { return a.Objects }

// hasLostMost reports whether two thirds of the bucket are gone, beyond what it has gained. A rename, or a prune after a
// new full backup, gains what it loses. Young objects count too, since a backup program keeps much of its bucket young.
// But a quarter of the bucket must have been older data, which a queue or a journal does not have.
func (l losses) hasLostMost(measure func(metadata.Amount) int64) bool {
	gone := sum(l.lost, l.dropped)
	lost, net, whole := measure(l.lost), measure(gone)-measure(l.added), measure(l.before)
	return lost > 0 && 4*lost >= whole && 3*net >= 2*whole
}

// isWipe reports whether two thirds of the bucket were older data that is gone, and one burst has taken as much. Uploads
// excuse that only if they are three quarters of the loss.
func (l losses) isWipe() bool {
	isMost := func(bytes int64) bool { return bytes > 0 && 3*bytes >= 2*l.before.Bytes }
	hasLargeBurst := slices.ContainsFunc(l.days, func(d metadata.DayOfLosses) bool { return isMost(d.Largest.Deficit) })
	gained := l.added.Bytes - l.dropped.Bytes
	return isMost(l.lost.Bytes) && hasLargeBurst && 4*gained < 3*l.lost.Bytes
}

// firstWave returns when the losses began on the first day on which they came in several bursts; zero if on none. On
// such a day the largest burst misses over a twentieth of the bucket, and far more than a prune after a backup would.
// Bursts are weighed in bytes, so the largest may miss all of a loss that is large only in objects.
func (l losses) firstWave() time.Time {
	for _, d := range l.days {
		missed := metadata.Amount{Objects: d.Lost.Objects, Bytes: d.Lost.Bytes + d.Dropped.Bytes - d.Largest.Deficit}
		missesMuch := func(measure func(metadata.Amount) int64) bool {
			return measure(missed) > measure(l.before)/20 && measure(missed) >= 3*measure(d.Added)
		}
		if !d.First.IsZero() && (missesMuch(inBytes) || missesMuch(inObjects) && !l.hasLostMost(inBytes)) {
			return d.First
		}
	}
	return time.Time{}
}

// accident describes the losses by the largest burst of the day on which they began. That is the earlier day only if it
// has lost much, and gained little. An ordinary prune follows a backup.
func (l losses) accident() metadata.Accident {
	const ordinaryShare = 10
	first, burst := l.days[0], l.days[len(l.days)-1].Largest
	gone := sum(first.Lost, first.Dropped)
	hadBegun := first.Lost.Objects > 0 && gone.Bytes >= 3*first.Added.Bytes && first.Largest.Deficit >= burst.Deficit/ordinaryShare
	if hadBegun || first.Largest.Deficit > burst.Deficit {
		burst = first.Largest
	}
	began := burst.Began
	if wave := l.firstWave(); !wave.IsZero() && wave.Before(began) {
		began = wave
	}
	// A restore may have brought the older data since.
	of := metadata.Amount{Objects: max(l.before.Objects, l.lost.Objects), Bytes: max(l.before.Bytes, l.lost.Bytes)}
	lost := metadata.Amount{ // without the young objects that have only come and gone
		Objects: min(l.lost.Objects+max(l.dropped.Objects-l.added.Objects, 0), of.Objects),
		Bytes:   min(l.lost.Bytes+max(l.dropped.Bytes-l.added.Bytes, 0), of.Bytes),
	}
	return metadata.Accident{Began: began, By: burst.By, Lost: lost, Of: of}
}
