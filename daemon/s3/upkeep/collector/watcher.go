package collector

import (
	"context"
	"fmt"
	"hash/maphash"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/pace"
)

// Watched is what a Watcher needs of a collection.
type Watched interface {
	Volumes
	// Doubt returns cluster.ViewS3.Doubt, and what Damaged would return at the same moment.
	Doubt(ctx context.Context) (string, map[volume.FileID]bool, error)
	// Entries returns those of the volumes that List would return.
	Entries(ctx context.Context) (map[volume.ID]volume.Entry, error)
}

const (
	// A Watcher asks for the doubt after quietPause, or after busyPause while it has work or objects
	// lack blobs. It asks settlePause after a change of the catalog, and never more often.
	quietPause  = 10 * time.Second
	busyPause   = 2 * time.Second
	settlePause = 250 * time.Millisecond
	// latePause is how long after a doubt the open volumes are checked again. An upload that was under way during a
	// loss gets the rows for its lost blobs only afterwards.
	latePause = 15 * time.Second
	// floorPause is how often it reads the floor while no object lacks a blob.
	floorPause = time.Hour
	// recountRest is how many times longer than its check a volume rests before writes to the metadata
	// have it checked again.
	recountRest = 10
	// acceptedRest is the least rest of a volume that lacks only blobs whose loss is accepted. It may lack them for good.
	acceptedRest = 10 * time.Minute
	// maxOwners is up to how many lost blobs their objects are counted too. Each takes memory.
	maxOwners = 100_000
)

// Watcher counts the blobs that objects lack. It checks all volumes when it starts and when the floor
// has risen, and otherwise only those that may have changed. It writes nothing. It outlives terms.
// Safe for concurrent use.
type Watcher struct {
	loss atomic.Pointer[cluster.S3Loss]
}

// Loss returns what w has found in this term.
func (w *Watcher) Loss() *cluster.S3Loss {
	if loss := w.loss.Load(); loss != nil {
		return loss
	}
	return new(cluster.S3Loss)
}

// Run watches a store until ctx ends. decided returns a channel that is closed at the next change of
// the catalog. Calls must not overlap.
func (w *Watcher) Run(ctx context.Context, store metadata.Store, volumes Watched, decided func() <-chan struct{}, log *slog.Logger) {
	defer w.loss.Store(nil)
	t := &tally{store: Store{store, volumes}, volumes: volumes, found: map[volume.ID]*finding{}, publish: w.loss.Store, seed: maphash.MakeSeed()}
	for ctx.Err() == nil {
		changed, pause := decided(), quietPause
		err := t.update(ctx)
		if err != nil && ctx.Err() == nil {
			log.Debug("cannot check the blobs of all objects now", "err", err)
		}
		if err != nil || t.loss.Blobs > 0 {
			pause = busyPause
		}
		select {
		case <-ctx.Done():
		case <-pace.AfterTick(pause):
		case <-changed: // more changes may follow, and one check serves them all
			pace.Sleep(ctx, settlePause)
		}
	}
}

// tally is the knowledge of one term.
type tally struct {
	store   Store
	volumes Watched
	publish func(*cluster.S3Loss)
	seed    maphash.Seed

	found     map[volume.ID]*finding // for each volume that has rows
	listed    bool                   // found has the stamps that go with doubt
	doubt     string
	lateAt    time.Time // when the open volumes are due again; zero once they have been
	summary   metadata.Summary
	summaryAt time.Time
	loss      cluster.S3Loss
}

// finding is the result of the last check of a volume.
type finding struct {
	stamp     stamp
	due       bool // it must be checked again
	lost      Amount
	accepted  int64    // blobs
	owners    []uint64 // for each lost blob, a hash of its object's name
	index     uint64   // of the metadata before the check
	restUntil time.Time

	lacksTrash bool  // a rewind may make a loss of that
	returns    int64 // metadata.Trash.Returns before the check
	trashed    int64 // the objects in all of the trash, likewise
}

// stamp changes whenever a volume may have lost blobs, or got them back.
type stamp struct {
	epoch  volume.Epoch // 0 if the volume is gone
	damage volume.Key   // the sum of the damaged keys
}

// update asks the leading master whether volumes may have lost blobs, and checks the volumes that are due. A
// volume that fails stays due, and the others go on. The loss counts as known only once all have been checked.
func (t *tally) update(ctx context.Context) error {
	doubt, damaged, err := t.volumes.Doubt(ctx)
	if err != nil {
		return fmt.Errorf("ask the leading master: %w", err)
	}
	if doubt != t.doubt { // this token changes whenever volumes may have lost blobs
		t.doubt, t.listed, t.lateAt = doubt, false, time.Now().Add(latePause)
	}
	if err := t.readSummary(ctx); err != nil {
		return err
	}
	isLate := !t.lateAt.IsZero() && time.Now().After(t.lateAt)
	if !t.listed || isLate {
		if err := t.list(ctx, damaged, isLate); err != nil {
			return err
		}
	}
	if isLate {
		t.lateAt = time.Time{}
	}
	var failed error
	for _, id := range slices.Sorted(maps.Keys(t.found)) {
		if err := t.check(ctx, id, damaged); err != nil {
			failed = fmt.Errorf("volume %d: %w", id, err)
		}
	}
	if failed == nil {
		t.loss.Known, t.loss.Checked, t.loss.Objects = true, doubt, t.countObjects()
		t.loss.InTrash = t.lacksTrash()
		t.publish(new(t.loss))
	}
	return failed
}

// countObjects counts the objects that lack blobs, each once. It returns 0 unless it knows those of all lost blobs.
func (t *tally) countObjects() int {
	var owners []uint64
	for _, f := range t.found {
		owners = append(owners, f.owners...)
	}
	if int64(len(owners)) < t.loss.Blobs {
		return 0
	}
	slices.Sort(owners)
	return len(slices.Compact(owners))
}

// readSummary reads the summary of the metadata, but only once in each floorPause while nothing is lost,
// not even trash, or in doubt. When the floor has risen, it makes all volumes due, for the uploads that took longer
// than latePause.
func (t *tally) readSummary(ctx context.Context) error {
	if t.listed && t.loss.Blobs+t.loss.Accepted == 0 && !t.lacksTrash() && time.Since(t.summaryAt) < floorPause {
		return nil
	}
	summary, err := t.store.summary(ctx)
	if err != nil {
		return err
	}
	if summary.Floor != t.summary.Floor {
		t.listed = false
		for _, f := range t.found {
			f.due = true
		}
	}
	t.summary, t.summaryAt = summary, time.Now()
	return nil
}

func (t *tally) lacksTrash() bool {
	for _, f := range t.found {
		if f.lacksTrash {
			return true
		}
	}
	return false
}

// list finds the volumes that have rows of blobs, by reading one row of each. It makes a volume due for a check if it
// is new, if its epoch or its damage has changed, or if it has only one copy, since that can lose writes without a
// new epoch. That last reason counts once for each doubt. With isLate, the open volumes are due too.
func (t *tally) list(ctx context.Context, damaged map[volume.FileID]bool, isLate bool) error {
	entries, err := t.volumes.Entries(ctx)
	if err != nil {
		return fmt.Errorf("list the volumes: %w", err)
	}
	damage := map[volume.ID]volume.Key{}
	for id := range damaged {
		damage[id.Volume] += id.Key // the sum only serves to notice a change
	}
	for next := volume.ID(1); next != 0; { // 0 follows the highest id
		rows, err := t.store.rows(ctx, metadata.BlobRows{After: volume.FileID{Volume: next}, Limit: 1})
		if err != nil {
			return err
		}
		if len(rows) == 0 {
			break
		}
		id := rows[0].Blob.ID.Volume
		now := stamp{epoch: entries[id].Epoch, damage: damage[id]}
		hasOneCopy, isOpen := len(entries[id].InSync) == 1, entries[id].State == volume.StateOpen
		mayHaveLost := hasOneCopy && !t.listed || isOpen && isLate
		if f := t.found[id]; f == nil {
			t.found[id] = &finding{stamp: now, due: true}
		} else if f.stamp != now || mayHaveLost {
			f.stamp, f.due = now, true
		}
		next = id + 1
	}
	t.listed = true
	return nil
}

// check counts the lost blobs of one volume, and publishes the new total of all volumes. It does so if the volume is
// due. A volume with lost blobs is also counted again once it has rested and S3's metadata has changed, since that
// change may have repaired or deleted their objects, or accepted the loss. So is one that lacks trash, after a rewind or a release.
func (t *tally) check(ctx context.Context, id volume.ID, damaged map[volume.FileID]bool) error {
	f, began := t.found[id], time.Now()
	metadataChanged := f.index != t.summary.Index
	mayBeMended := f.lost.Blobs+f.accepted > 0 && metadataChanged
	mayHaveReturned := f.lacksTrash && f.returns != t.summary.Trash.Returns
	mayBeReleased := f.lacksTrash && t.summary.Trash.Usage.Objects < f.trashed
	mayHaveChanged := (mayBeMended || mayHaveReturned || mayBeReleased) && !began.Before(f.restUntil)
	if !f.due && !mayHaveChanged {
		return nil
	}
	w := &walk{store: t.store, damaged: damaged, oneVolume: true, bare: true, step: Step{Next: &Cursor{Phase: CheckingMetadata, Volume: id}}}
	var owners []uint64
	for elsewhere := t.loss.Blobs - f.lost.Blobs; w.step.Next != nil; {
		if _, err := w.checkMetadata(ctx, *w.step.Next); err != nil {
			return err
		}
		for _, m := range w.step.Missing {
			if !m.Accepted && elsewhere+int64(len(owners)) < maxOwners {
				owners = append(owners, maphash.Comparable(t.seed, Missing{Bucket: m.Bucket, Key: m.Key, Version: m.Version}))
			}
		}
		w.step.Missing = nil // the list could have millions
	}
	lost, accepted := w.step.Counts.Missing, w.step.Counts.Accepted.Blobs
	if lost != f.lost {
		t.loss.Objects = 0 // until update has counted them again
	}
	t.loss.Blobs += lost.Blobs - f.lost.Blobs
	t.loss.Bytes += lost.Bytes - f.lost.Bytes
	t.loss.Accepted += accepted - f.accepted
	t.publish(new(t.loss))
	// The volume rests for a multiple of the time that its check took, so that frequent writes cause little work.
	rest := recountRest * time.Since(began)
	if accepted > 0 && lost.Blobs+w.step.Counts.MissingTrash.Blobs == 0 {
		rest = max(rest, acceptedRest)
	}
	*f = finding{stamp: f.stamp, lost: lost, accepted: accepted, owners: owners, index: t.summary.Index, restUntil: time.Now().Add(rest)}
	f.lacksTrash, f.returns = w.step.Counts.MissingTrash.Blobs > 0, t.summary.Trash.Returns
	f.trashed = t.summary.Trash.Usage.Objects
	return nil
}
