package collector

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/blobpeer"
)

// A sweep deletes up to usualOrphans and one in orphanShare of all blobs without the operator's
// consent, but never more than maxOrphans, because it has them in memory.
const (
	usualOrphans = 1000
	orphanShare  = 100
	maxOrphans   = 1 << 20
)

// bounds are the keys between which blobs without a row are orphans.
type bounds struct{ spared, floor volume.Key }

// sweepLoop sweeps once in each term, and whenever the bounds have changed. It counts the orphans of
// all volumes before it deletes any (rule N6).
type sweepLoop struct {
	*Collector
	store Store

	swept   bounds        // of the last sweep that has finished or stopped
	witness volume.FileID // an orphan of the sweep that has stopped; zero for none
	retry   pace.Backoff
}

// step sweeps if that is due. A sweep deletes orphans: files that have no row, with keys between the bounds
// spared and floor. It is due when the bounds have changed, or when the operator has deleted the orphans that were too
// many for the last sweep. A sweep that could not finish is repeated after a pause that grows.
func (l *sweepLoop) step(ctx context.Context) error {
	summary, err := l.store.summary(ctx)
	if err != nil {
		return err
	}
	l.updateState(func(s *State) { s.Spares = summary.IsRecovered() }) // for the status: after a recovery, old files are spared
	current := bounds{spared: summary.Spared, floor: summary.Floor}
	if current.floor <= current.spared { // no key can be that of an orphan
		return nil
	}
	if !l.retry.IsDue(time.Now()) {
		return nil
	}
	if current == l.swept && !l.isWitnessGone(ctx) { // the witness is one of the orphans that stopped the sweep
		return nil
	}
	complete, err := l.sweep(ctx)
	if !complete {
		l.swept = bounds{} // so that the same bounds are swept again
		l.retry = l.retry.Failed(time.Now(), l.pollEvery(), maxBackoff)
		return err
	}
	l.swept, l.retry = current, pace.Backoff{}
	return nil
}

// isWitnessGone reports whether the orphans that stopped the last sweep have been deleted since, which
// the operator may have done at any master. It looks for one of them, the witness.
func (l *sweepLoop) isWitnessGone(ctx context.Context) bool {
	if l.witness == (volume.FileID{}) {
		return false
	}
	stored, err := l.store.storedBetween(ctx, l.witness.Volume, l.witness.Key, l.witness.Key)
	_, exists := stored[l.witness.Key]
	return err == nil && !exists || errors.Is(err, volume.ErrNoVolume)
}

// sweep counts the orphans of all volumes and deletes them, unless they are so many that the operator
// must agree. It reports false if a volume has failed, so that the sweep must be repeated.
func (l *sweepLoop) sweep(ctx context.Context) (complete bool, err error) {
	c, err := l.count(ctx)
	if err != nil {
		return false, err
	}
	if c.count > min(usualOrphans+c.files/orphanShare, maxOrphans) {
		l.stop(c)
		return true, nil // repeating it would not help
	}
	var total int64
	for _, id := range slices.Sorted(maps.Keys(c.orphans)) {
		deleted, err := l.store.deleteOrphans(ctx, id, c.orphans[id])
		total += deleted
		if err != nil {
			c.failures.add(id, err)
		}
	}
	l.metrics.orphans.Add(float64(total))
	if total > 0 {
		l.opts.Log.Info("deleted blobs of S3 that never belonged to an object", "blobs", total)
	}
	l.witness = volume.FileID{} // no orphans wait for the operator any more
	l.updateState(func(s *State) {
		s.Unswept, s.StoppedAt = c.failures, 0
		if c.failures.Volumes == 0 {
			s.SweptAt = l.opts.Now()
		}
	})
	return c.failures.Volumes == 0, nil
}

// stop reports that the sweep waits for the operator, and remembers one of the orphans as the witness.
func (l *sweepLoop) stop(c census) {
	id := slices.Max(slices.Collect(maps.Keys(c.orphans))) // the operator's sweep comes to it last
	l.witness = volume.FileID{Volume: id, Key: c.orphans[id][len(c.orphans[id])-1].Key}
	l.updateState(func(s *State) { s.Unswept, s.StoppedAt = c.failures, c.count })
	l.opts.Log.Warn("the sweep of S3 has stopped, because unusually many blobs belong to no object; see weedd s3 check", "orphans", c.count, "blobs", c.files)
}

// census is the orphans of all volumes.
type census struct {
	files    int64 // of all kinds
	count    int64
	orphans  map[volume.ID][]blobpeer.File
	failures Failures
}

// count scans all volumes, unless it finds more than maxOrphans before.
func (l *sweepLoop) count(ctx context.Context) (census, error) {
	c := census{orphans: map[volume.ID][]blobpeer.File{}}
	ids, err := l.store.Volumes.List(ctx)
	if err != nil {
		return c, err
	}
	for _, id := range ids {
		if err := l.countIn(ctx, id, &c); err != nil && isAboutVolume(ctx, err) {
			c.failures.add(id, err)
		} else if err != nil {
			return c, err
		}
	}
	return c, nil
}

// countIn adds the files and the orphans of one volume to c. It ends early once c has more than maxOrphans.
func (l *sweepLoop) countIn(ctx context.Context, id volume.ID, c *census) error {
	for from := volume.Key(0); c.count <= maxOrphans; {
		page, err := l.store.scan(ctx, id, from)
		if err != nil {
			return err
		}
		c.files += int64(page.files)
		if len(page.orphans) > 0 {
			c.count += int64(len(page.orphans))
			c.orphans[id] = append(c.orphans[id], page.orphans...)
		}
		if page.isLast() {
			break
		}
		from = page.next
	}
	return nil
}

func (s Store) deleteOrphans(ctx context.Context, id volume.ID, orphans []blobpeer.File) (deleted int64, err error) {
	files := make([]volume.Deletion, len(orphans))
	for i, f := range orphans {
		files[i].Key = f.Key
	}
	return s.deleteFiles(ctx, id, files, volume.DeleteAny)
}
