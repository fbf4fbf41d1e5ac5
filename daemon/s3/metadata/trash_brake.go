package metadata

import "time"

// Apply only counts what a bucket loses. The leader decides whether that is an accident, and sends ChangeTrash.SetBrake.
const (
	// olderDataAge is how old an object must be for its loss to count. Locks and journals go earlier.
	olderDataAge = 7 * 24 * time.Hour
	// burstGap is the longest pause within a burst.
	burstGap = 10 * time.Minute
)

// Amount is some current objects.
type Amount struct {
	Objects, Bytes int64
}

func (a *Amount) add(size int64) {
	a.Objects++
	a.Bytes += size
}

// DayOfLosses counts the changes of a bucket's current objects on one day, by UTC. An admin's rewind does not count.
type DayOfLosses struct {
	Day     time.Time // its beginning; zero if nothing was counted
	Before  Usage     // of the bucket, at the first change of that day
	Lost    Amount    // older than a week, and deleted, hidden by a delete marker, or overwritten with other bytes
	Added   Amount    // under keys that had no object
	Largest Burst     // by its loss so far; it may have begun earlier
}

// Burst is a series of deletions and overwrites. It ends with a pause, or once as many bytes were added as it has lost.
// So a rewind to just before Began brings back the young objects that went first, too.
type Burst struct {
	Began, Last time.Time
	Lost        Amount
	AddedBytes  int64

	By   Remover // who has caused more than half of the loss, if anybody has
	Lead int64   // of By over all others, in bytes
}

// Remover says who has removed something. The zero value is an anonymous client.
type Remover struct {
	Key   string // its name
	Rule  string // the id of a lifecycle rule
	Admin bool   // a holder of the cluster's token
}

// Brake keeps the trash of a bucket that has lost most of its older data. The zero value keeps nothing.
type Brake struct {
	From, Until time.Time // what was removed since From stays until Until
	Accident    Accident  // zero once an admin has answered
	Answered    time.Time // when an admin last rewound or emptied
}

// Accident is what the leader has found when it set a brake.
type Accident struct {
	Began    time.Time // of its burst
	By       Remover
	Lost, Of Amount
}

// Keeps reports whether the brake keeps a row of the trash.
func (b Brake) Keeps(removed, now time.Time) bool {
	return now.Before(b.Until) && !removed.Before(b.From)
}

// Warns reports whether no admin has answered the brake yet.
func (b Brake) Warns(now time.Time) bool { return now.Before(b.Until) && !b.Accident.Began.IsZero() }

// SetBrake sets the brake of a bucket's trash. It never shortens what a brake keeps. It
// does nothing if an admin has answered since the accident began.
type SetBrake struct {
	From, Until time.Time
	Accident    Accident
}

func (t *BucketTrash) setBrake(c *SetBrake, now time.Time) {
	b := &t.Brake
	if c.Accident.Began.Before(b.Answered) {
		return
	}
	if !b.Keeps(c.From, now) {
		b.From = c.From
	}
	if c.Until.After(b.Until) {
		b.Until = c.Until
	}
	b.Accident = c.Accident
}

// answerBrake ends the warning, and begins the counts anew so that it does not return. The trash stays as long as before.
func (t *BucketTrash) answerBrake(now time.Time) {
	t.Brake.Accident, t.Brake.Answered = Accident{}, now
	t.Today, t.Yesterday, t.Burst = DayOfLosses{}, DayOfLosses{}, Burst{}
}

// countChange counts that a key's current object has changed from was to is. Each is nil if there is none.
func (w *writer) countChange(b *bucket, was, is *object) {
	isSame := was == is || was != nil && is != nil && was.etag() == is.etag()
	isAdminsRewind := w.rewinds && w.who.Admin // a key could hide its deletions in a rewind
	if isSame || isAdminsRewind || !w.keepsTrash(b) {
		return
	}
	t, now := w.trashOf(b.name), w.state.Now
	t.turnDay(now, b.Usage)
	if was == nil {
		t.countAdded(is.Size)
		return
	}
	if now.Sub(t.Burst.Last) > burstGap || now.Before(t.Burst.Last) {
		t.Burst = Burst{Began: now}
	}
	t.Burst.Last = now
	if age := max(now.Sub(was.Modified), now.Sub(was.written())); age >= olderDataAge {
		t.countLost(was.Size, w.remover)
	}
}

// turnDay makes Today the day of now.
func (t *BucketTrash) turnDay(now time.Time, usage Usage) {
	const day = 24 * time.Hour
	today := now.Truncate(day)
	if t.Today.Day.Equal(today) {
		return
	}
	t.Yesterday = DayOfLosses{}
	if t.Today.Day.Equal(today.Add(-day)) {
		t.Yesterday = t.Today
	}
	t.Today = DayOfLosses{Day: today, Before: usage}
}

func (t *BucketTrash) countAdded(size int64) {
	t.Today.Added.add(size)
	t.Burst.AddedBytes += size
	if t.Burst.AddedBytes >= t.Burst.Lost.Bytes {
		t.Burst = Burst{}
	}
}

func (t *BucketTrash) countLost(size int64, by Remover) {
	t.Today.Lost.add(size)
	t.Burst.Lost.add(size)
	t.Burst.vote(by, max(size, 1))
	if t.Burst.Lost.Bytes >= t.Today.Largest.Lost.Bytes {
		t.Today.Largest = t.Burst
	}
}

// vote is a step of the majority vote of Boyer and Moore, with weights.
func (b *Burst) vote(by Remover, weight int64) {
	if by == b.By {
		b.Lead += weight
		return
	}
	b.Lead -= weight
	if b.Lead < 0 {
		b.By, b.Lead = by, -b.Lead
	}
}
