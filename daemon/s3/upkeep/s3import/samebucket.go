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

var errCreatedAnew = errors.New("the source's bucket was created anew, and has lost what was copied")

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

// checkDrained returns nil if the source's empty bucket is known to be the one that was copied.
func (m *Import) checkDrained(ctx context.Context, b *Bucket) error {
	if err := m.readDate(ctx, b); err != nil || b.hasSameDate() {
		return err
	}
	return errors.New("if the bucket is meant to be empty, delete only its copy, and repeat the import: " + m.commandFor(b, "--abort"))
}

// checkSame returns errCreatedAnew if only weedd has versions from before the creation of the source's bucket.
// The date alone proves nothing, since some servers renew it with each change of a setting.
func (b *Bucket) checkSame(ctx context.Context, source *Source) error {
	if b.stored == nil || b.created.IsZero() || b.hasSameDate() {
		return nil
	}
	created := b.created.Truncate(time.Second) // as in some listings
	for listed := source.list(b.stored.Versioning != metadata.Unversioned, ""); listed.hasMore(); {
		versions, err := listed.next(ctx)
		if err != nil || slices.ContainsFunc(versions, func(v *version) bool { return v.Modified.Before(created) }) {
			return err
		}
	}
	hasOlder := false
	err := walkStored(ctx, b.stored, func(o *metadata.Object) { hasOlder = hasOlder || o.Modified.Before(created) })
	if hasOlder {
		return errCreatedAnew
	}
	return err
}

// HasLiveBucket reports whether a bucket is pending that the source has not lost. Otherwise it may have lost its users too.
func (m *Import) HasLiveBucket() bool {
	return slices.ContainsFunc(m.Pending(), func(b *Bucket) bool { return !b.isLost })
}
