package metadata

import (
	"bytes"
	"context"
	"iter"
	"time"

	"weedd/daemon/s3/api/s3error"
)

// MaxReleases is the most rows that one command takes from the trash. It bounds the time for which that delays other writes.
const MaxReleases = 500

// ReleaseTrash makes garbage of some of a bucket's trash. Result.Released says how much, and
// Result.More that the command must be sent again, for the rest.
type ReleaseTrash struct {
	Of TrashKind
	// It releases at least so many bytes, and so many bytes of rows, if there are. ExpiredTrash ignores both.
	// For Bytes alone it spares what a backup holds, since that would free nothing.
	Bytes, RowBytes int64
}

// TrashKind selects the rows of a ReleaseTrash, and their order.
type TrashKind uint8

// The kinds.
const (
	ExpiredTrash  TrashKind = iota // that is older than Trash.Lasts, and that no brake keeps
	UnbrakedTrash                  // of any age; the oldest first
	AnyTrash                       // the newest first, so that an intruder's junk goes before what he has destroyed
)

// EmptyTrash makes garbage of a bucket's trash, or of a part of it, whatever its brake says. Result.More
// says that the command must be sent again, for the page after Result.NextKey and Result.NextRef.
type EmptyTrash = TrashPage

// TrashScope selects keys of a bucket.
type TrashScope struct {
	Prefix string
	Exact  bool // Prefix is the key of one object
}

// rows returns the span in the trash of a bucket that begins with the page, and ends with its scope.
func (p *TrashPage) rows(bucket string) (lower, upper []byte) {
	lower = trashPrefix(bucket, p.Prefix)
	upper = prefixEnd(lower)
	if p.AfterKey != "" && p.AfterKey >= p.Prefix {
		lower = successor(trashKey(bucket, p.AfterKey, p.After))
	}
	if p.Exact {
		upper = prefixEnd(trashOfKey(bucket, p.Prefix))
	}
	return lower, upper
}

// releaseTrash decides again which rows are due, and which the brake keeps. So the command of a leader that has
// an old view of the trash takes nothing too early (rule N29).
func releaseTrash(w *writer, c *Command) (result Result, _ error) {
	want, now := c.ChangeTrash.Release, w.state.Now
	if err := checkExpiry(w, c); err != nil && want.Of == ExpiredTrash {
		return Result{}, err
	}
	of := w.trashOf(c.Bucket.Name)
	sparesHeld := want.Of != ExpiredTrash && want.RowBytes <= 0
	isHeld := func(removed time.Time) bool { return sparesHeld && w.state.keeps(removed) }
	isWanted := func(removed time.Time) bool {
		isEnough := result.Released.Bytes >= want.Bytes && result.Released.RowBytes >= want.RowBytes
		switch want.Of {
		case ExpiredTrash:
			return now.Sub(removed) >= w.state.Trash.Lasts && !of.Brake.Keeps(removed, now)
		case UnbrakedTrash:
			return !isEnough && !isHeld(removed) && !of.Brake.Keeps(removed, now)
		}
		return !isEnough && !isHeld(removed)
	}
	rows, scanStart := oldestTrash(w.reader, of), &of.Oldest
	skipsHeld := want.Of == AnyTrash && isHeld(of.Newest) && !isHeld(of.Oldest)
	switch {
	case skipsHeld:
		older := *of
		older.Newest = w.state.heldSince().Add(-time.Nanosecond)
		rows, scanStart = newestTrash(w.reader, &older), new(time.Time)
	case want.Of == AnyTrash:
		rows, scanStart = newestTrash(w.reader, of), &of.Newest
	}
	for t := range rows {
		*scanStart = t.ref.Removed // so the next scan crosses no tombstones
		if !isWanted(t.ref.Removed) {
			return result, nil
		}
		result.More = result.Released.Rows == MaxReleases
		if result.More {
			return result, nil
		}
		result.Released.Add(w.release(t))
	}
	if skipsHeld && of.Usage.Rows > 0 { // only what is held is left
		of.Oldest = w.state.heldSince()
	}
	return result, nil
}

// checkExpiry returns why the age of trash cannot be trusted now.
func checkExpiry(w *writer, c *Command) error {
	switch {
	case w.state.isRecovered(): // the recovery may have lost a brake, or a longer Trash.For
		return s3error.New(s3error.InvalidBucketState, "The trash does not expire after a recovery, until weedd s3 check --sweep.")
	case c.TimeInDoubt:
		return s3error.New(s3error.ServiceUnavailable, "The trash does not expire while the masters' clocks disagree.")
	}
	return nil
}

// oldestTrash yields the rows of a bucket's trash, the oldest first.
func oldestTrash(r *reader, of *BucketTrash) iter.Seq[*trashed] {
	return func(yield func(*trashed) bool) {
		for row, value := range r.between(of.span()) {
			if t := r.orderedTrash(of.Bucket, row, value); r.err != nil || !yield(t) {
				return
			}
		}
	}
}

// newestTrash yields the rows of a bucket's trash, the newest first.
func newestTrash(r *reader, of *BucketTrash) iter.Seq[*trashed] {
	return func(yield func(*trashed) bool) {
		lower, upper := of.span()
		r.cursor(lower, upper, func(c Cursor) {
			for ok := c.SeekBefore(upper); ok && r.valid(c); ok = c.SeekBefore(bytes.Clone(c.Key())) {
				if t := r.orderedTrash(of.Bucket, c.Key(), c.Value()); r.err != nil || !yield(t) {
					return
				}
			}
		})
	}
}

// span returns the bounds of the trash's rows in trashOrderTable.
func (t *BucketTrash) span() (lower, upper []byte) {
	return trashOrderKey(t.Bucket, TrashRef{Removed: t.Oldest}), trashOrderKey(t.Bucket, TrashRef{Removed: t.Newest.Add(time.Nanosecond)})
}

// orderedTrash returns the row that one of trashOrderTable stands for.
func (r *reader) orderedTrash(bucket string, row, value []byte) *trashed {
	key, ref := decode[string](r, row, value), trashRefOf(row)
	return &trashed{need[trashedRow](r, trashKey(bucket, key, ref)), bucket, key, ref}
}

// emptyTrash releases a page of the rows in a scope. For a whole bucket, that lifts the brake and ends its warning.
func emptyTrash(w *writer, bucket string, c *EmptyTrash) (result Result) {
	of := w.trashOf(bucket)
	for row, value := range w.between(c.rows(bucket)) {
		result.More = result.Released.Rows == MaxReleases
		if result.More {
			return result
		}
		t := w.decodeTrashed(bucket, row, value)
		result.NextKey, result.NextRef = t.key, t.ref
		result.Released.Add(w.release(t))
	}
	if isWhole := (c.TrashScope == TrashScope{}); isWhole {
		of.Brake = Brake{}
		of.answerBrake(w.state.Now)
	}
	return result
}

// release deletes a row of the trash, and returns what it has counted. Its bytes become garbage as of their removal:
// downloads have had their time, and a backup that began before then holds them.
func (w *writer) release(t *trashed) TrashUsage {
	w.batch.Delete(trashKey(t.bucket, t.key, t.ref))
	w.batch.Delete(trashOrderKey(t.bucket, t.ref))
	if t.hasBytes() {
		w.batch.Delete(inTrashKey(t.Tail.Content, t.Tail.Upload))
		w.discardVersion(t.object(), t.ref.Removed)
	}
	w.uncountTrashed(t)
	of := w.trashOf(t.bucket)
	of.missesUpTo(t.ref.Removed)
	if of.Usage.Rows == 0 {
		of.Oldest, of.Newest = time.Time{}, time.Time{}
	}
	return t.usage()
}

// TrashPage asks for a page of the rows in the trash under the name Query.Bucket, by key, the oldest first.
type TrashPage struct {
	TrashScope
	AfterKey string // with After, the last row of the page before
	After    TrashRef
}

// TrashedVersion is a row of the trash.
type TrashedVersion struct {
	Key      string
	Ref      TrashRef
	Modified time.Time
	Usage    TrashUsage // it has no object if the row is a delete marker, or has come back
}

func listTrash(r *reader, bucket string, q *TrashPage) (a Answer) {
	for row, value := range r.between(q.rows(bucket)) {
		a.More = len(a.Trashed) == MaxPage
		if a.More {
			break
		}
		t := r.decodeTrashed(bucket, row, value)
		a.Trashed = append(a.Trashed, TrashedVersion{Key: t.key, Ref: t.ref, Modified: t.Head.Modified, Usage: t.usage()})
	}
	return a
}

// listTrashes returns a page of the descriptions of the buckets' trashes, with a summary of the same snapshot.
func listTrashes(r *reader, p Page) Answer {
	a := summarize(r)
	lower := textKey(bucketTrashTable, max(p.Prefix, p.After+"\x00"))
	for row, value := range r.between(lower, prefixEnd(textKey(bucketTrashTable, p.Prefix))) {
		a.More = len(a.Trashes) == limitOrMax(p.Limit)
		if a.More {
			break
		}
		a.Trashes = append(a.Trashes, decode[BucketTrash](r, row, value))
	}
	return a
}

// ReadTrashes is AllTrashes for a snapshot.
func ReadTrashes(rows Reader) ([]BucketTrash, error) {
	all, _, err := AllTrashes(context.Background(), func(_ context.Context, q Query) (Answer, error) {
		q.Caller.Admin = true
		return Ask(rows, q)
	})
	return all, err
}

// AllTrashes returns the descriptions of the trashes of all buckets, and the summary of their last page.
func AllTrashes(ctx context.Context, ask func(context.Context, Query) (Answer, error)) (all []BucketTrash, _ *Summary, _ error) {
	for page := (Page{}); ; {
		a, err := ask(ctx, Query{Trashes: &page})
		all = append(all, a.Trashes...)
		if err != nil || !a.More {
			return all, a.Summary, err
		}
		page.After = all[len(all)-1].Bucket
	}
}
