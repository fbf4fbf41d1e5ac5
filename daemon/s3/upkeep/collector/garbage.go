package collector

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/iolock"
	"weedd/volume/base/pace"
)

const (
	// urgentAge is how old garbage must be while the disks are tight, or one is full. Most downloads take less.
	urgentAge = 5 * time.Minute
	// The disks are tight once less is free than garbage takes, and less than this fraction of them.
	tightDivisor = 4
	// crowdedPollEvery replaces pollEvery while garbage takes more than is free.
	crowdedPollEvery = 5 * time.Second
	// leastAge is how old garbage must be while uploads wait for room. A download that has just found
	// its object still gets the first blobs.
	leastAge        = 2 * time.Second
	parallelVolumes = 32
	deletionBatch   = 4096

	// A pass begins gently, with pages of gentlePage contents and a rest of restFactor times the work
	// after each. That lasts for this fraction of pollEvery at most, so a long pass is hardly delayed.
	gentleDivisor = 6
	gentlePage    = 100
	restFactor    = 3
	maxRest       = time.Second // makeRoom may be waiting
)

// garbageLoop deletes garbage, the oldest first.
//
// A content with a blob in a volume that fails keeps its row. The loop goes on behind it, and leaves
// that volume alone until it starts over. So such a volume delays no other, and is not asked again for
// every page.
type garbageLoop struct {
	*Collector
	store     Store
	isCrowded bool // garbage took more than was free when minAge last looked; only step uses it

	mu      iolock.Mutex        // held while garbage is deleted; guards the fields below
	failed  map[volume.ID]error // since the loop last started over
	after   metadata.GarbageRef // the last content that it has dealt with
	restart pace.Backoff
	began   time.Time // when it last started over
}

// step deletes all garbage that is due. It goes on doing so while garbage takes more than is free,
// since the disks may then fill before the next poll.
func (l *garbageLoop) step(ctx context.Context) error {
	for {
		err := l.deleteDue(ctx, maxBackoff, l.minAge)
		if err != nil || !l.isCrowded || !pace.Sleep(ctx, crowdedPollEvery) {
			return err
		}
	}
}

// makeRoom deletes garbage before its time while a disk is full and no volume takes blobs, until ctx
// ends. Each second it deletes what is at least half as old as the oldest garbage. Going from old to
// young breaks as few running downloads as possible.
func (l *garbageLoop) makeRoom(ctx context.Context) {
	olderHalf := func(_ context.Context, s metadata.Summary) (age time.Duration, due bool) {
		oldest := l.oldest(s)
		return min(max(oldest/2, leastAge), l.opts.GarbageAfter), s.Garbage > 0 && oldest >= leastAge
	}
	for pace.Sleep(ctx, pace.UntilTick(l.roomEvery)) {
		if !l.store.Volumes.LacksOpenVolume() || !l.store.Volumes.Space(ctx).HasFullDisk {
			continue
		}
		if err := l.deleteDue(ctx, l.pollEvery(), olderHalf); err != nil && ctx.Err() == nil {
			l.opts.Log.Debug("cannot make room now", "err", err)
		}
	}
}

// deleteDue deletes the garbage that is old enough. minAge returns the age, and whether any garbage has reached it. A
// pass normally starts over at the oldest garbage. After volumes have failed, passes go on from l.after instead, and
// leave those volumes alone, until a pause has ended that grows with each failed start, up to maxPause.
func (l *garbageLoop) deleteDue(ctx context.Context, maxPause time.Duration, minAge func(context.Context, metadata.Summary) (time.Duration, bool)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	summary, err := l.store.summary(ctx)
	if err != nil {
		return err
	}
	startsOver := len(l.failed) == 0 || l.restart.IsDue(time.Now()) || time.Since(l.began) >= maxPause || summary.Garbage == 0
	if startsOver {
		l.failed, l.after, l.began = map[volume.ID]error{}, metadata.GarbageRef{}, time.Now()
	}
	if age, due := minAge(ctx, summary); due {
		err = l.collect(ctx, age)
	}
	if len(l.failed) == 0 {
		l.restart = pace.Backoff{}
	} else if startsOver {
		l.restart = l.restart.Failed(time.Now(), l.pollEvery(), maxBackoff)
	}
	if ctx.Err() == nil {
		l.report() // publishes the volumes that have failed
	}
	return err
}

// minAge returns how old garbage must be to be deleted, and whether the oldest is that old. It also sets isCrowded. The age is
// less once the disks get tight, so that compactions free space before a full disk holds up uploads. All
// that garbage then goes at once: bit by bit, it would have each volume compacted for little.
func (l *garbageLoop) minAge(ctx context.Context, s metadata.Summary) (age time.Duration, due bool) {
	l.isCrowded = false
	if s.Garbage == 0 {
		return 0, false
	}
	oldest := l.oldest(s)
	age = l.opts.GarbageAfter
	if min(age, oldest) <= urgentAge {
		return age, oldest >= age
	}
	space := l.store.Volumes.Space(ctx)
	l.isCrowded = space.All > 0 && s.GarbageBytes > space.Free
	isTight := l.isCrowded && space.Free < space.All/tightDivisor
	if isTight || space.HasFullDisk {
		age = urgentAge
	}
	return age, oldest >= age
}

// oldest returns the age of the oldest garbage, by the masters' time or the store's, whichever is later.
func (l *garbageLoop) oldest(s metadata.Summary) time.Duration {
	return max(l.opts.Now().Sub(s.OldestGarbage), s.Now.Sub(s.OldestGarbage))
}

// collect goes through the garbage of at least this age, a page at a time. A whole page keeps every
// master and volume server busy at once, and clients wait meanwhile. So it begins gently, unless uploads
// wait for room.
func (l *garbageLoop) collect(ctx context.Context, age time.Duration) error {
	gentleUntil := time.Now().Add(l.pollEvery() / gentleDivisor)
	for {
		began := time.Now()
		isGentle := began.Before(gentleUntil) && !l.store.Volumes.LacksOpenVolume()
		limit := metadata.MaxPage
		if isGentle {
			limit = gentlePage
		}
		a, err := l.store.ask(ctx, metadata.Query{Garbage: &metadata.GarbagePage{MinAge: age, After: l.after, Limit: limit}})
		if err != nil || len(a.Garbage) == 0 {
			return err
		}
		if err := l.collectPage(ctx, a.Garbage); err != nil {
			return err
		}
		if isGentle {
			pace.Sleep(ctx, min(restFactor*time.Since(began), maxRest)) // the next query notices the end of ctx
		}
	}
}

// collectPage deletes the blobs of a page, and then the rows of its contents. A content with a blob in a volume that has
// failed keeps its row, so that a later pass tries again.
func (l *garbageLoop) collectPage(ctx context.Context, page []metadata.Garbage) error {
	l.deleteBlobs(ctx, page)
	var done []metadata.GarbageRef
	for _, g := range page {
		if slices.ContainsFunc(g.Blobs, l.isInFailedVolume) {
			continue
		}
		done = append(done, g.Ref)
	}
	if len(done) > 0 {
		if err := l.store.do(ctx, metadata.Command{Collected: &metadata.Collected{Garbage: done}}); err != nil {
			return fmt.Errorf("remove the rows of garbage: %w", err)
		}
	}
	l.after = page[len(page)-1].Ref
	return nil
}

func (l *garbageLoop) isInFailedVolume(b metadata.Blob) bool { return l.failed[b.ID.Volume] != nil }

// deleteBlobs deletes the blobs of a page, and notes the volumes that fail.
func (l *garbageLoop) deleteBlobs(ctx context.Context, page []metadata.Garbage) {
	files := map[volume.ID][]volume.Deletion{}
	for _, g := range page {
		for _, b := range g.Blobs {
			if l.failed[b.ID.Volume] == nil {
				files[b.ID.Volume] = append(files[b.ID.Volume], volume.Deletion{Key: b.ID.Key, Cookie: b.ID.Cookie})
			}
		}
	}
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(parallelVolumes)
	for _, id := range slices.Sorted(maps.Keys(files)) {
		g.Go(func() error {
			deleted, err := l.store.deleteFiles(ctx, id, files[id], volume.DeleteOwn)
			l.metrics.garbage.Add(float64(deleted))
			if err != nil {
				mu.Lock()
				defer mu.Unlock()
				l.failed[id] = err
			}
			return nil
		})
	}
	_ = g.Wait() // the errors are in l.failed
}

func (l *garbageLoop) report() {
	var f Failures
	for _, id := range slices.Sorted(maps.Keys(l.failed)) {
		f.add(id, l.failed[id])
	}
	l.updateState(func(s *State) { s.Undeletable = f })
}

// deleteFiles deletes files of one volume, and returns how many it has deleted. If it returns no
// error, none of them is left. So it is no error that the volume or a file is gone, nor that a file
// has another cookie, since that is not the file that was meant.
func (s Store) deleteFiles(ctx context.Context, id volume.ID, files []volume.Deletion, rule volume.DeleteRule) (deleted int64, err error) {
	for batch := range slices.Chunk(files, deletionBatch) {
		outcomes, batchErr := s.Volumes.Delete(ctx, volume.Deletions{Volume: id, Files: batch, Rule: rule})
		if errors.Is(batchErr, volume.ErrNoVolume) {
			return deleted, nil
		}
		for _, o := range outcomes {
			if o.Err == nil {
				deleted++
			} else if !volume.IsAny(o.Err, volume.ErrNotFound, volume.ErrCookie) {
				err = o.Err
			}
		}
		if batchErr != nil {
			return deleted, batchErr
		}
	}
	return deleted, err
}
