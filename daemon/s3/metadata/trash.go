package metadata

import (
	"cmp"
	"encoding/binary"
	"time"
)

// TrashVersion is the protocol version that introduced the trash.
const TrashVersion = 7

// MaxTrashFor is the longest time for which a store keeps its trash.
const MaxTrashFor = 365 * 24 * time.Hour

// Trash describes the trash of the whole store. It is zero until ChangeTrash.KeepFor.
type Trash struct {
	IsChosen bool          // a ChangeTrash.KeepFor has been applied, even if For is 0
	For      time.Duration // for which a removed version stays; 0 while the trash is off
	Since    time.Time     // what was removed before is not in it; zero if it is as old as the first bucket
	Usage    TrashUsage
	Returns  int64 // how many versions have ever come back
	// Lasts is the last For above 0. So what is in the trash when it is turned off stays for its time.
	Lasts time.Duration
}

// IsOn reports whether removed versions go to the trash.
func (t Trash) IsOn() bool { return t.For > 0 }

// IsUsable reports whether a rewind may find something in the trash.
func (t Trash) IsUsable() bool { return t.IsOn() || t.Usage.Rows > 0 }

// TrashUsage counts what is in a trash.
type TrashUsage struct {
	Objects, Bytes int64 // the versions that can come back
	Rows           int64 // these, the delete markers, and the versions that have come back
	RowBytes       int64 // about what the rows take on each master
}

// Add adds d to u.
func (u *TrashUsage) Add(d TrashUsage) {
	u.Objects += d.Objects
	u.Bytes += d.Bytes
	u.Rows += d.Rows
	u.RowBytes += d.RowBytes
}

func (u *TrashUsage) subtract(d TrashUsage) {
	u.Add(TrashUsage{-d.Objects, -d.Bytes, -d.Rows, -d.RowBytes})
}

// BucketTrash describes the trash under the name of a bucket. It outlives the bucket, for as long as it has rows.
type BucketTrash struct {
	Bucket         string
	Usage          TrashUsage
	Oldest, Newest time.Time // no row was removed outside this span; both are zero without rows
	CompleteAfter  time.Time // it has all that was removed later, while it was on
	FormerOwner    string    // of the deleted buckets of this name that have trash; "" if they had several

	Today, Yesterday DayOfLosses
	Burst            Burst // the latest
	Brake            Brake
	LostEver         int64 // the sum of the objects of all DayOfLosses.Lost
}

// TrashRef names a row of the trash among those of its key. Pass it on as a query gave it.
type TrashRef struct {
	Removed time.Time
	Serial  uint64 // no other row has it
}

// trashedRow is a version or a delete marker that was removed. It owns the version's content or parts (rule N5).
type trashedRow struct {
	Head objectHead
	Tail objectTail

	Bucket      BucketID
	WasOnly     bool // its bucket had no versioning, so its key had no other version
	HasReturned bool // its bytes have passed to a new version, which has the same Head.Origin
	RowBytes    int64
}

// trashed is a row of the trash with the parts of its key.
type trashed struct {
	trashedRow
	bucket, key string
	ref         TrashRef
}

func (t *trashed) hasBytes() bool { return !t.Head.Marker && !t.HasReturned }

func (t *trashed) object() *object { return &object{t.Head, t.Tail} }

func (t *trashed) usage() TrashUsage {
	if !t.hasBytes() {
		return TrashUsage{Rows: 1, RowBytes: t.RowBytes}
	}
	return TrashUsage{Objects: 1, Bytes: t.Head.Size, Rows: 1, RowBytes: t.RowBytes}
}

// ChangeTrash is a command of which exactly one pointer is set. All but the first are for the trash under the name
// Command.Bucket, which need not exist.
type ChangeTrash struct {
	KeepFor     *time.Duration // the store's Trash.For
	Release     *ReleaseTrash
	Empty       *EmptyTrash
	SetBrake    *SetBrake
	AnswerBrake *struct{} // ends its warning, after a rewind
}

func changeTrash(w *writer, c *Command) (Result, error) {
	change, bucket := c.ChangeTrash, c.Bucket.Name
	if _, err := oneOperation(change); err != nil {
		return Result{}, err
	}
	switch {
	case change.KeepFor != nil:
		return Result{}, w.state.setTrash(*change.KeepFor)
	case change.Release != nil:
		return releaseTrash(w, c)
	case change.Empty != nil:
		return emptyTrash(w, bucket, change.Empty), nil
	case change.SetBrake != nil:
		w.trashOf(bucket).setBrake(change.SetBrake, w.state.Now)
	default:
		w.trashOf(bucket).answerBrake(w.state.Now)
	}
	return Result{}, nil
}

// setTrash turns the store's trash on, changes its time, or with 0 turns it off. It releases nothing.
func (s *state) setTrash(keep time.Duration) error {
	if keep < 0 || keep > MaxTrashFor {
		return invalid("The trash keeps objects for at most 365 days.")
	}
	hasHadBuckets := s.Buckets > 0 || s.Trash.IsChosen
	if keep > 0 && !s.Trash.IsOn() && hasHadBuckets {
		s.Trash.Since = s.Now
	}
	s.Trash.IsChosen, s.Trash.For = true, keep
	s.Trash.Lasts = cmp.Or(keep, s.Trash.Lasts)
	return nil
}

// setNoTrash turns the trash of a bucket off or on. The caller writes the bucket's row.
func (w *writer) setNoTrash(b *bucket, isOff bool) {
	if b.NoTrash != isOff {
		w.trashOf(b.name).missesUpTo(w.state.Now)
	}
	b.NoTrash = isOff
}

// missesUpTo notes that the trash lacks something that was removed at this time.
func (t *BucketTrash) missesUpTo(removed time.Time) {
	if removed.After(t.CompleteAfter) {
		t.CompleteAfter = removed
	}
}

// keepsTrash reports whether the present command puts what it removes from b into the trash. An admin's rewind does so
// even if the trash was turned off (rule N19). An import only removes what it has brought, and its source has that.
func (w *writer) keepsTrash(b *bucket) bool {
	isOn := w.state.Trash.IsOn() && !b.NoTrash
	isRewound := w.rewinds && w.who.Admin && w.state.Trash.Lasts > 0
	return (isOn || isRewound) && !b.Import.IsOpen()
}

// trashOf returns the description of a bucket's trash, for changing it. saveTrashes writes it at the end of the entry.
func (w *writer) trashOf(bucket string) *BucketTrash {
	if t := w.trashes[bucket]; t != nil {
		return t
	}
	t := new(w.bucketTrash(bucket))
	if w.trashes == nil {
		w.trashes = map[string]*BucketTrash{}
	}
	w.trashes[bucket] = t
	return t
}

func (r *reader) bucketTrash(bucket string) BucketTrash {
	t, _ := get[BucketTrash](r, textKey(bucketTrashTable, bucket))
	t.Bucket = bucket
	return t
}

// saveTrashes writes the descriptions that trashOf has given out. It deletes one that has neither rows nor a bucket.
func (w *writer) saveTrashes() {
	for name, t := range w.trashes {
		if t.Usage.Rows == 0 && !w.has(textKey(bucketTable, name)) {
			w.batch.Delete(textKey(bucketTrashTable, name))
		} else {
			put(w, textKey(bucketTrashTable, name), *t)
		}
	}
}

// beginTrash notes that a bucket is created. Nothing tells whether an earlier one of its name had trash that is all released.
func (w *writer) beginTrash(name string) {
	if !w.state.Trash.IsOn() {
		return
	}
	if t := w.trashOf(name); t.Usage.Rows == 0 {
		t.missesUpTo(w.state.Now)
	}
}

// leaveTrash notes that a bucket is deleted. Its trash stays.
func (w *writer) leaveTrash(b *bucket) {
	if w.trashes[b.name] == nil && !w.has(textKey(bucketTrashTable, b.name)) {
		return
	}
	t := w.trashOf(b.name)
	switch {
	case t.Newest.Before(b.Created): // it has only taken the name
	case t.Oldest.Before(b.Created) && t.FormerOwner != b.Owner: // neither owner may get the other's objects
		t.FormerOwner = ""
	default:
		t.FormerOwner = b.Owner
	}
	if b.NoTrash { // the next bucket of this name has a trash again
		t.missesUpTo(w.state.Now)
	}
}

// rowOverhead is about what the rows of one part take on a master, beside the key of its object. So do those of the trash.
const rowOverhead = 100

// moveToTrash makes the trash the owner of a version that is being removed from b.
func (w *writer) moveToTrash(b *bucket, key string, o *object) {
	t := &trashed{bucket: b.name, key: key, ref: TrashRef{Removed: w.state.Now, Serial: w.newID()}}
	t.trashedRow = trashedRow{Head: o.objectHead, Tail: o.objectTail, Bucket: b.ID, WasOnly: b.Versioning == Unversioned}
	t.RowBytes = int64(o.Meta.Size() + (2+max(o.PartCount, 1))*(rowOverhead+len(key)))
	put(w, trashKey(t.bucket, t.key, t.ref), t.trashedRow)
	put(w, trashOrderKey(t.bucket, t.ref), t.key)
	if t.hasBytes() {
		put(w, inTrashKey(o.Content, o.Upload), true)
	}

	of := w.trashOf(b.name)
	if of.Usage.Rows == 0 || t.ref.Removed.Before(of.Oldest) { // ResetTime can take the time back
		of.Oldest = t.ref.Removed
	}
	if t.ref.Removed.After(of.Newest) {
		of.Newest = t.ref.Removed
	}
	w.countTrashed(t)
}

func (w *writer) countTrashed(t *trashed) {
	w.trashOf(t.bucket).Usage.Add(t.usage())
	w.state.Trash.Usage.Add(t.usage())
}

func (w *writer) uncountTrashed(t *trashed) {
	w.trashOf(t.bucket).Usage.subtract(t.usage())
	w.state.Trash.Usage.subtract(t.usage())
}

// isInTrash reports whether the trash owns a content.
func (r *reader) isInTrash(id ContentID, owner contentOwner) bool {
	if !owner.isPart() {
		return r.has(inTrashKey(id, 0))
	}
	part, _ := get[Part](r, partKey(owner.Upload, owner.Part)) // a part that was replaced is garbage
	return part.Content == id && r.has(inTrashKey(0, owner.Upload))
}

// trashPrefix returns the bytes that begin the rows of all object keys with a prefix.
func trashPrefix(bucket, prefix string) []byte {
	return textKey(trashTable, bucket+"\x00"+escapeKey(prefix))
}

// trashOfKey returns the bytes that begin the rows of one object key.
func trashOfKey(bucket, key string) []byte { return append(trashPrefix(bucket, key), 0, 0) }

func trashKey(bucket, key string, ref TrashRef) []byte {
	return appendTrashRef(trashOfKey(bucket, key), ref)
}

func trashOrderPrefix(bucket string) []byte { return textKey(trashOrderTable, bucket+"\x00") }

func trashOrderKey(bucket string, ref TrashRef) []byte {
	return appendTrashRef(trashOrderPrefix(bucket), ref)
}

// inTrashKey returns the key of the row for a content, or for the parts of an upload. One of the two ids is 0.
func inTrashKey(content ContentID, upload uploadID) []byte {
	return idKey(inTrashTable, max(uint64(content), uint64(upload)))
}

const trashRefLength = timeLength + 8

func appendTrashRef(row []byte, ref TrashRef) []byte {
	return binary.BigEndian.AppendUint64(appendTime(row, ref.Removed), ref.Serial)
}

// trashRefOf returns the reference at the end of a row's key.
func trashRefOf(row []byte) TrashRef {
	return TrashRef{Removed: parseTime(row[len(row)-trashRefLength:]), Serial: lastID(row)}
}

// keyOfTrashed returns the object key within the key of a row of that bucket.
func keyOfTrashed(bucket string, row []byte) string {
	return unescapeKey(row[len(trashPrefix(bucket, "")) : len(row)-2-trashRefLength])
}

func (r *reader) decodeTrashed(bucket string, row, value []byte) *trashed {
	return &trashed{decode[trashedRow](r, row, value), bucket, keyOfTrashed(bucket, row), trashRefOf(row)}
}
