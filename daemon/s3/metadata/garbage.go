package metadata

import (
	"iter"
	"slices"
	"time"

	"weedd/daemon/s3/api/s3error"
)

// maxGarbageBlobs ends a page of garbage early. It bounds the work of the Collected that follows.
const maxGarbageBlobs = 10_000

// garbageTotals describes the table of garbage.
type garbageTotals struct {
	Contents, Bytes int64
	Oldest          time.Time // scans begin here, after the tombstones of what was collected
}

func (g *garbageTotals) add(since time.Time, contents int, size int64) {
	if g.Contents == 0 || since.Before(g.Oldest) { // as for what leaves the trash, or after ResetTime
		g.Oldest = since
	}
	g.Contents += int64(contents)
	g.Bytes += size
}

// isPart reports whether the content became garbage together with the other parts of its upload.
func (g GarbageRef) isPart() bool { return g.Upload != 0 }

// row returns the key of the row of garbage that covers the content.
func (g GarbageRef) row() []byte {
	if g.isPart() {
		return garbageKey(g.Since, uploadID(g.Upload))
	}
	return garbageKey(g.Since, g.Content)
}

// garbageAfter yields the contents that are garbage, the oldest first. It continues a listing whose
// last content was after; the zero reference begins one.
func garbageAfter(r *reader, after GarbageRef) iter.Seq[GarbageRef] {
	return func(yield func(GarbageRef) bool) {
		for key, value := range r.between(after.row(), tableEnd(garbageTable)) {
			refs := discardedContent(key, after)
			if decode[garbageRow](r, key, value).isUpload() {
				refs = discardedParts(r, key, after)
			}
			for ref := range refs {
				if !yield(ref) {
					return
				}
			}
		}
	}
}

// discardedContent yields the single content that a row of garbage stands for, unless the listing has ended with it.
func discardedContent(key []byte, listed GarbageRef) iter.Seq[GarbageRef] {
	return func(yield func(GarbageRef) bool) {
		if content := ContentID(lastID(key)); content != listed.Content {
			yield(GarbageRef{Since: timeOfGarbage(key), Content: content})
		}
	}
}

// discardedParts yields the parts of the upload that a row of garbage stands for. If the listing has
// ended with one of them, it begins with the next.
func discardedParts(r *reader, key []byte, listed GarbageRef) iter.Seq[GarbageRef] {
	return func(yield func(GarbageRef) bool) {
		since, upload := timeOfGarbage(key), uploadID(lastID(key))
		lastListed := 0
		if upload == uploadID(listed.Upload) {
			lastListed = listed.Part
		}
		for part := range r.parts(upload, lastListed) {
			if !yield(GarbageRef{Since: since, Content: part.Content, Upload: uint64(upload), Part: part.Number}) {
				return
			}
		}
	}
}

// listGarbage returns a page of the garbage that may be collected, with its blobs. The page ends at
// the first content that is too young or that a hold keeps, since all later ones are too.
func listGarbage(r *reader, q *GarbagePage) (a Answer) {
	s := r.state()
	if s.Garbage.Contents == 0 {
		return a
	}
	after, blobs := q.After, 0
	if after.Since.Before(s.Garbage.Oldest) { // there are no older rows, so the scan need not begin earlier
		after = GarbageRef{Since: s.Garbage.Oldest}
	}
	for ref := range garbageAfter(r, after) {
		if s.Now.Sub(ref.Since) < q.MinAge || s.keeps(ref.Since) {
			break
		}
		a.More = len(a.Garbage) == limitOrMax(q.Limit) || blobs >= maxGarbageBlobs
		if a.More {
			break
		}
		g := Garbage{Ref: ref, Blobs: r.blobs(ref.Content)}
		a.Garbage = append(a.Garbage, g)
		blobs += len(g.Blobs)
	}
	return a
}

// removeCollected deletes the rows of contents whose blobs the collector has deleted, and updates the
// totals. It ignores a content that is not in the table of garbage, so collecting twice does no harm.
func removeCollected(w *writer, refs []GarbageRef) error {
	if len(refs) > MaxPage {
		return s3error.New(s3error.InvalidArgument, "The command names %d contents; the limit is %d.", len(refs), MaxPage)
	}
	totals := &w.state.Garbage
	for _, ref := range refs {
		if !unlinkGarbage(w, ref) {
			continue
		}
		for _, b := range w.blobs(ref.Content) {
			w.batch.Delete(blobKey(b.ID.Volume, b.ID.Key))
			totals.Bytes -= b.Size
			w.state.KeysInUse.countBlob(b, -1)
		}
		w.batch.Delete(idKey(contentTable, ref.Content))
		totals.Contents--
	}
	if totals.Contents == 0 {
		totals.Oldest = time.Time{}
		return nil
	}
	for key := range w.between(GarbageRef{Since: totals.Oldest}.row(), tableEnd(garbageTable)) { // only the first row
		totals.Oldest = timeOfGarbage(key)
		break
	}
	return nil
}

// unlinkGarbage removes a content from the table of garbage, and reports whether it was there. The
// parts of an upload share one row, which counts them, and which goes with the last of them.
func unlinkGarbage(w *writer, ref GarbageRef) bool {
	row, found := get[garbageRow](w.reader, ref.row())
	if !found || row.isUpload() != ref.isPart() {
		return false
	}
	if ref.isPart() {
		key := partKey(uploadID(ref.Upload), ref.Part)
		if part, found := get[Part](w.reader, key); !found || part.Content != ref.Content {
			return false
		}
		w.batch.Delete(key)
	}
	if row.Parts > 1 {
		put(w, ref.row(), garbageRow{Parts: row.Parts - 1})
	} else {
		w.batch.Delete(ref.row())
	}
	return true
}

// hold keeps the garbage that arises from Began on.
type hold struct {
	ID             string
	Began, Expires time.Time
}

func unexpired(holds []hold, now time.Time) []hold {
	return slices.DeleteFunc(holds, func(h hold) bool { return !now.Before(h.Expires) })
}

// heldSince returns Summary.HeldSince, which older masters cannot decode.
func (s *state) heldSince() time.Time {
	if len(s.Holds) == 0 || !s.Trash.IsChosen {
		return time.Time{}
	}
	return slices.MinFunc(s.Holds, func(a, b hold) int { return a.Began.Compare(b.Began) }).Began
}

// HoldsAll reports whether a hold would keep the bytes of a whole trash, if they were released.
func (s *Summary) HoldsAll(t BucketTrash) bool { return s.Holds > 0 && !t.Oldest.Before(s.HeldSince) }

// keeps reports whether a hold keeps what became garbage at a time.
func (s *state) keeps(since time.Time) bool {
	return slices.ContainsFunc(s.Holds, func(h hold) bool { return !since.Before(h.Began) })
}

// hold begins, renews or releases a hold. A duration of 0 releases it, because it then expires at once.
func (s *state) hold(c *Hold) error {
	if err := checkName("id of the hold", c.ID); err != nil {
		return err
	}
	i := slices.IndexFunc(s.Holds, func(h hold) bool { return h.ID == c.ID })
	switch {
	case i >= 0:
		s.Holds[i].Expires = s.Now.Add(c.For)
	case c.Renew:
		return s3error.New(s3error.PreconditionFailed, "The hold %q has lapsed, so blobs that it kept may be gone.", c.ID)
	case c.For > 0 && len(s.Holds) >= MaxHolds:
		return s3error.New(s3error.SlowDown, "There are %d holds already, which is the limit.", MaxHolds)
	default:
		s.Holds = append(s.Holds, hold{ID: c.ID, Began: s.Now, Expires: s.Now.Add(c.For)})
	}
	s.Holds = unexpired(s.Holds, s.Now)
	return nil
}
