package metadata

import (
	"cmp"
	"time"
)

// Apply only counts what a bucket loses. The leader decides whether that is an accident, and sends ChangeTrash.SetBrake.
const (
	// OlderDataAge is how old an object must be for its loss to count. Locks and journals go earlier.
	OlderDataAge = 7 * 24 * time.Hour
	// A removal keeps its burst open for the object's age divided by agePerGap, and at most for burstGap. So a journal
	// or a heartbeat, whose objects live for minutes, makes no endless burst.
	burstGap, agePerGap = 10 * time.Minute, 100
	// shortestBurst is how long uploads do not end a burst, since an accident may begin with small objects.
	shortestBurst = time.Minute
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
	Dropped Amount    // younger, and deleted or hidden
	Added   Amount    // under keys that had no object, and have not just lost one
	Largest Burst     // by its Deficit; it may have begun earlier
	First   time.Time // when the first burst began that has added to Lost
}

// Burst is a series of deletions and overwrites. It ends with a pause, or once as many bytes were added as it has removed.
// So a rewind to just before Began brings back the young objects that went first, too.
type Burst struct {
	Began, Ends time.Time // unless it goes on
	Deficit     int64     // the bytes of any age that it has removed, less those that were added meanwhile

	By   Remover // who has removed more than half of its bytes, if anybody has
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
	LastBegan   time.Time // that of the last Accident; it stays after an answer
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
	b.Accident, b.LastBegan = c.Accident, c.Accident.Began
}

// answerBrake ends the warning, and begins the counts anew so that it does not return. The trash stays as long as before.
func (t *BucketTrash) answerBrake(now time.Time) {
	t.Brake.Accident, t.Brake.Answered = Accident{}, now
	t.Today, t.Yesterday, t.Burst = DayOfLosses{}, DayOfLosses{}, Burst{}
}

// countChange counts that a key's latest version has changed from before to the object is. Each is nil if there is none.
func (w *writer) countChange(b *bucket, key string, before, is *object) {
	was := before.present()
	isSame := was == is || was != nil && is != nil && was.etag() == is.etag()
	isAdminsRewind := w.rewinds && w.who.Admin // a key could hide its deletions in a rewind
	if isSame || isAdminsRewind || !w.keepsTrash(b) {
		return
	}
	t, now := w.trashOf(b.name), w.state.Now
	t.turnDay(now, b.Usage)
	if was == nil {
		if !w.replacesLost(t, key, before, is) {
			t.countAdded(is.Size, now)
		}
		return
	}
	age := max(now.Sub(was.Modified), now.Sub(was.written()))
	if was.Origin != 0 { // a rewind has renewed its date, and the job that deleted it may run again
		age = max(age, OlderDataAge)
	}
	t.Burst.extend(was.Size, age, now)
	t.Burst.vote(w.remover, max(was.Size, 1))
	if t.Burst.Deficit >= t.Today.Largest.Deficit {
		t.Today.Largest = t.Burst
	}
	switch {
	case age >= OlderDataAge:
		t.Today.Lost.add(was.Size)
		t.LostEver++
		t.Today.First = cmp.Or(t.Today.First, t.Burst.Began)
	case is == nil:
		t.Today.Dropped.add(was.Size)
	}
}

// replacesLost reports whether a new object takes the name of another that was deleted since yesterday began. That is
// an overwrite in two steps, and no gain. marker is the key's delete marker, or nil.
func (w *writer) replacesLost(t *BucketTrash, key string, marker, is *object) bool {
	if t.Today.Lost.Objects+t.Yesterday.Lost.Objects == 0 { // this spares most uploads the search
		return false
	}
	yesterday := t.Today.Day.Add(-24 * time.Hour)
	if marker != nil {
		return !marker.Modified.Before(yesterday)
	}
	for row, value := range w.between(trashKey(t.Bucket, key, TrashRef{Removed: yesterday}), prefixEnd(trashOfKey(t.Bucket, key))) {
		first := w.decodeTrashed(t.Bucket, row, value)
		return first.hasBytes() && first.ref.Removed.Sub(first.Head.Modified) >= OlderDataAge && first.object().etag() != is.etag()
	}
	return false
}

// extend adds a removal to the burst, or begins the next one with it.
func (b *Burst) extend(size int64, age time.Duration, now time.Time) {
	if now.After(b.Ends) || now.Before(b.Began) {
		*b = Burst{Began: now}
	}
	b.Deficit += size
	if ends := now.Add(min(age/agePerGap, burstGap)); ends.After(b.Ends) {
		b.Ends = ends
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

func (t *BucketTrash) countAdded(size int64, now time.Time) {
	t.Today.Added.add(size)
	t.Burst.Deficit -= size
	if t.Burst.Deficit <= 0 && now.Sub(t.Burst.Began) >= shortestBurst {
		t.Burst = Burst{}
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
