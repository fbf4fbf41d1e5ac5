package s3import

import (
	"context"
	"errors"
	"slices"
	"time"

	"weedd/daemon/s3/metadata"
)

// A source that has lost its disk may come back with a new bucket of the same name. weedd's copy is then the only one,
// so a pass must not make it equal to that bucket.

var (
	errCreatedAnew = errors.New("the source's bucket was created anew, and has lost what was copied")
	errMayBeAnew   = errors.New("the source's bucket has lost its oldest objects, so it may have been created anew; " +
		"only credentials that may list the source's buckets can tell, so use such, or else")
)

// hasSameDate reports whether the source's bucket has the date of creation that it had when the import began.
func (b *Bucket) hasSameDate() bool { return b.created.Sub(b.stored.Created).Abs() < time.Millisecond }

// readDate asks the source anew when its bucket was created.
func (m *Import) readDate(ctx context.Context, b *Bucket) error {
	created, err := m.listSource(ctx)
	if err == nil {
		b.created = created[b.Name]
	}
	return err
}

// checkDrained is asked when the source lists nothing. It returns nil if the source's bucket is still the one that was
// copied, by its date of creation, so that it was really emptied. Otherwise the error tells the operator what to do.
func (m *Import) checkDrained(ctx context.Context, b *Bucket) error {
	if err := m.readDate(ctx, b); err != nil || b.hasSameDate() {
		return err
	}
	return errors.New("if the bucket is meant to be empty, delete only its copy, " +
		"and repeat the import: " + m.commandFor(b, "--abort"))
}

// checkSame fails if the source's bucket seems to be a new one. That is so if weedd has a version from before that
// bucket was created, and the source has none. Another date of creation alone proves nothing, since some servers renew
// it with each change of a setting.
func (b *Bucket) checkSame(ctx context.Context, source *Source) error {
	if b.stored == nil || b.hasSameDate() {
		return nil
	}
	isDateKnown := !b.created.IsZero()
	created := b.created
	if !isDateKnown {
		created = b.stored.Created
	}
	created = created.Truncate(time.Second) // some listings have only seconds
	oldest, err := b.findOldest(ctx, source, created)
	if err != nil {
		return err
	}
	switch {
	case isSetAndBefore(oldest, created): // no new bucket has such a version
		return nil
	case isDateKnown:
		return b.failIfStoredBefore(ctx, created, errCreatedAnew)
	}
	// The bucket may be as young as its oldest version. An empty one is left to checkDrained.
	return b.failIfStoredBefore(ctx, oldest.Truncate(time.Second), errMayBeAnew)
}

func isSetAndBefore(t, limit time.Time) bool { return !t.IsZero() && t.Before(limit) }

// failIfStoredBefore returns the error verdict if weedd's bucket has a version from before limit.
func (b *Bucket) failIfStoredBefore(ctx context.Context, limit time.Time, verdict error) error {
	hasOlder := false
	err := walkStored(ctx, b.stored, func(o *metadata.Object) { hasOlder = hasOlder || o.Modified.Before(limit) })
	if hasOlder { // this holds even if the walk was cut short
		return verdict
	}
	return err
}

// findOldest returns the time of the oldest version at the source, or zero if the source lists none. It stops listing
// once it has found a time before oldEnough.
func (b *Bucket) findOldest(ctx context.Context, source *Source, oldEnough time.Time) (oldest time.Time, _ error) {
	listed := source.list(b.stored.Versioning != metadata.Unversioned, "")
	for listed.hasMore() && !isSetAndBefore(oldest, oldEnough) {
		versions, err := listed.next(ctx)
		if err != nil {
			return oldest, err
		}
		for _, v := range versions {
			if oldest.IsZero() || v.Modified.Before(oldest) {
				oldest = v.Modified
			}
		}
	}
	return oldest, nil
}

// HasLiveBucket reports whether the source still has at least one of the pending buckets. A source that has lost them
// all may have lost its users too.
func (m *Import) HasLiveBucket() bool {
	return slices.ContainsFunc(m.Pending(), func(b *Bucket) bool { return !b.isLost })
}
