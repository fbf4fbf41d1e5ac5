package metadata

import (
	"cmp"
	"time"

	"weedd/daemon/s3/api/s3error"
)

// LockMode says who may end a retention early.
type LockMode string

// The modes.
const (
	Governance LockMode = "GOVERNANCE" // a key that may bypass it, and asks to
	Compliance LockMode = "COMPLIANCE" // nobody
)

// BucketLock is the object lock of a bucket. With a mode, each new version that brings no retention
// gets one of Days or Years.
type BucketLock struct {
	Mode        LockMode
	Days, Years int
}

// Retention keeps a version until a time of the store. The zero value is none.
type Retention struct {
	Mode  LockMode
	Until time.Time
}

// Lock is what keeps a version from being deleted.
type Lock struct {
	Retention Retention
	LegalHold *bool // nil if it was never set
}

// The longest default retention.
const (
	maxLockYears = 100
	maxLockDays  = 365 * maxLockYears
)

func (m LockMode) check() error {
	if m != Governance && m != Compliance {
		return s3error.New(s3error.MalformedXML, "The mode of a retention must be GOVERNANCE or COMPLIANCE, not %.32q.", m)
	}
	return nil
}

// check refuses a malformed object lock, and any lock unless the bucket's versioning will be enabled.
func (l *BucketLock) check(versioning Versioning) error {
	switch {
	case versioning != VersioningEnabled:
		return s3error.New(s3error.InvalidBucketState, "Object lock needs a bucket whose versioning is enabled.")
	case *l == BucketLock{}: // object lock without a default retention
		return nil
	case (l.Days == 0) == (l.Years == 0) || l.Days < 0 || l.Days > maxLockDays || l.Years < 0 || l.Years > maxLockYears:
		return s3error.New(s3error.InvalidArgument, "A default retention must have either 1 to %d days, or 1 to %d years.", maxLockDays, maxLockYears)
	}
	return l.Mode.check()
}

// withDefault returns the lock of a version that is written now: its own, with the bucket's default
// retention if it brings none. The date is cut to the milliseconds that clients see, so that a client
// which puts the same date back does not shorten the retention.
func (l *BucketLock) withDefault(own Lock, now time.Time) Lock {
	if l != nil && l.Mode != "" && own.Retention.Mode == "" {
		own.Retention = Retention{Mode: l.Mode, Until: now.AddDate(l.Years, 0, l.Days).Truncate(time.Millisecond)}
	}
	return own
}

func (r Retention) isSet() bool { return r.Mode != "" || !r.Until.IsZero() }

func (r Retention) lasts(now time.Time) bool { return now.Before(r.Until) }

func (b *bucket) requireLock() error {
	if b.Lock == nil {
		return s3error.New(s3error.InvalidRequest, "Bucket %q has no object lock configuration.", b.name)
	}
	return nil
}

// checkIn refuses a malformed retention, and any retention or legal hold in a bucket without object lock.
func (l Lock) checkIn(b *bucket) error {
	switch {
	case l.Retention.isSet() && l.Retention.Until.IsZero():
		return s3error.New(s3error.InvalidArgument, "A retention needs both a mode and a date.")
	case l.Retention.isSet():
		return cmp.Or(b.requireLock(), l.Retention.Mode.check())
	case l.LegalHold != nil:
		return b.requireLock()
	}
	return nil
}

// checkNew checks a lock that a client asks for now. It must pass checkIn, and its retention must end in the future.
func (l Lock) checkNew(b *bucket, now time.Time) error {
	if err := l.checkIn(b); err != nil {
		return err
	}
	if l.Retention.isSet() && !l.Retention.lasts(now) {
		return s3error.New(s3error.InvalidArgument, "The retain until date must be in the future; the store's time is %s.", now.Format(time.RFC3339))
	}
	return nil
}

// keeps reports whether a version with this lock stays at a time of the store, unless bypassed.
func (l Lock) keeps(now time.Time) bool { return orZero(l.LegalHold) || l.Retention.lasts(now) }

// checkRemoval refuses to remove a version that has a legal hold, or a retention that still lasts and is not bypassed.
func (l Lock) checkRemoval(now time.Time, bypassGovernance bool) error {
	if orZero(l.LegalHold) {
		return s3error.New(s3error.AccessDenied, "Access denied because the version is protected by object lock: it has a legal hold.")
	}
	return l.Retention.checkChange(Retention{}, now, bypassGovernance)
}

// checkChange refuses to replace r by another retention, unless r has ended, is in governance mode and
// bypassed, or keeps its mode and ends no earlier (rule N12).
func (r Retention) checkChange(to Retention, now time.Time, bypassGovernance bool) error {
	if !r.lasts(now) || r.Mode == Governance && bypassGovernance || to.Mode == r.Mode && !to.Until.Before(r.Until) {
		return nil
	}
	return s3error.New(s3error.AccessDenied, "Access denied because the version is protected by object lock: it is retained in %s mode until %s.", r.Mode, r.Until.Format(time.RFC3339))
}

// updatedLock returns l with the legal hold and the retention that c sets, or the refusal of that change.
func updatedLock(l Lock, b *bucket, c *UpdateObject, now time.Time, bypassGovernance bool) (Lock, error) {
	if c.LegalHold != nil {
		l.LegalHold = c.LegalHold
	}
	if c.Retention == nil {
		return l, l.checkIn(b) // a legal hold needs a bucket with object lock
	}
	err := cmp.Or(b.requireLock(), Lock{Retention: *c.Retention}.checkNew(b, now), l.Retention.checkChange(*c.Retention, now, bypassGovernance))
	if err != nil {
		return Lock{}, err
	}
	l.Retention = *c.Retention
	return l, nil
}
