package s3import

import (
	"context"
	"fmt"
	"slices"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/lifecycle"
	"weedd/volume"
	"weedd/volume/base/pace"
)

// quietTime is how long the source must at least be without changes, before its buckets are finished.
const quietTime = 5 * time.Second

// Changes returns how many versions the passes have changed, or would.
func (c Counts) Changes() int64 { return c.Copied + c.Removed + c.Updated }

// Settle waits for quietTime, and makes the thorough last pass, after one that has copied everything. It fails if the
// last pass still finds something to change, since applications may then still write to the source.
func (m *Import) Settle(ctx context.Context) error {
	if !pace.Sleep(ctx, quietTime) {
		return ctx.Err()
	}
	if err := m.Select(ctx); err != nil { // the source may have got a new bucket, whose objects are changes too
		return err
	}
	sum, err := m.Run(ctx, lastRound)
	hasOnlyUpdated := sum.Updated > 0 && sum.Changes() == sum.Updated
	if err == nil && hasOnlyUpdated { // only a thorough pass sees changed tags and locks, so these may be old changes
		sum, err = m.Run(ctx, lastRound)
	}
	return m.checkQuiet(sum, err)
}

// Recheck fails if the source has changed since Settle.
func (m *Import) Recheck(ctx context.Context) error {
	return m.checkQuiet(m.Run(ctx, Copy))
}

// checkQuiet takes the result of Run, and fails unless that run has found nothing left to do in any bucket. It judges
// all buckets together, because an application that still runs may write to any.
func (m *Import) checkQuiet(sum Counts, err error) error {
	switch {
	case err != nil:
		return err
	case sum.Changes() > 0:
		return fmt.Errorf("the source still changes, in %s; stop the applications that write to it, "+
			"and run this command again", volume.Count(sum.Changes(), "version"))
	case sum.Unsettled > 0:
		return fmt.Errorf("the last pass could not settle %s; the report says why; "+
			"if that cannot be mended, --finish --as-is keeps what has come", volume.Count(sum.Unsettled, "version"))
	}
	return m.checkNoneFailed()
}

func (m *Import) checkNoneFailed() error {
	pending := m.Pending()
	if i := slices.IndexFunc(pending, func(b *Bucket) bool { return b.Error != "" }); i >= 0 {
		return fmt.Errorf("bucket %s has failed; mend that, or name the other buckets after the URL", pending[i].Name)
	}
	return nil
}

// Preview finds what the lifecycle rules of the pending buckets would delete now, and which locks they have.
func (m *Import) Preview(ctx context.Context) error {
	if err := m.each(ctx, func(b *Bucket) error { return m.previewFinish(ctx, b) }); err != nil {
		return err
	}
	return m.checkNoneFailed()
}

// previewFinish finds out what finishing would do to b: which locks come into force, and what its
// lifecycle rules expire.
func (m *Import) previewFinish(ctx context.Context, b *Bucket) error {
	if err := Repeat(ctx, func() error { return m.open(ctx, b) }); err != nil {
		return err
	}
	lockWarning := notice(LockTopic, newIDsOfLocked)
	isWarned := slices.Contains(b.Notes, lockWarning) // by a pass, if this run has made one
	if b.stored.Lock != nil && !isWarned {
		b.Notes = append(b.Notes, lockWarning)
	}
	if err := b.readLocks(ctx); err != nil {
		return err
	}
	if len(b.stored.Lifecycle) == 0 {
		return nil
	}
	return m.countExpiring(ctx, b)
}

func (m *Import) countExpiring(ctx context.Context, b *Bucket) error {
	b.Expiring = lifecycle.Totals{}
	scan := metadata.Scan{At: time.Now().UTC()}
	for {
		var step lifecycle.Preview
		var next *metadata.ScanCursor // nil after the last step, and after an error
		err := Repeat(ctx, func() (err error) {
			step, next, err = lifecycle.PreviewStep(ctx, m.Store, metadata.BucketRef{Name: b.Name}, scan)
			return err
		})
		for _, item := range step.Due {
			b.Expiring.Add(item)
		}
		if next == nil {
			return err
		}
		scan.From = *next
	}
}

// Finish ends the import of the pending buckets for good, which opens them to clients. Preview must have run before.
func (m *Import) Finish(ctx context.Context) error {
	return m.each(ctx, func(b *Bucket) error {
		err := Repeat(ctx, func() error { return b.stored.Finish(ctx) })
		if err == nil {
			b.State, b.Finished = Finished, time.Now().UTC().Truncate(time.Second)
		}
		return err
	})
}

// Abort deletes the pending buckets. Its progress counts their versions as removed.
func (m *Import) Abort(ctx context.Context) error {
	return m.each(ctx, func(b *Bucket) error {
		if err := Repeat(ctx, func() error { return m.open(ctx, b) }); err != nil {
			return err
		}
		progress := func(left metadata.Usage) {
			removed := b.Versions + b.Markers - versionsAndMarkers(left)
			m.Progress.add(Counts{Removed: removed - b.Removed})
			b.Removed = removed
		}
		err := Repeat(ctx, func() error { return b.stored.Abort(ctx, progress) })
		if err == nil {
			progress(metadata.Usage{}) // nothing is left, but Abort does not report its last step
			b.State = Aborted
		}
		return err
	})
}
