package metadata

import (
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/metadata/positional"
)

// writer changes rows together with the counters that describe them.
type writer struct {
	*reader
	batch Batch
	state state

	entryTime time.Time // it is before state.Now if the masters' clocks once were ahead

	// Of the command that is being carried out.
	who           rights.Principal
	via           Via
	rewinds       bool // it is a step of a rewind
	caller        *Caller
	policyVersion uint8 // the protocol version as which its policies are read
	remover       Remover

	woken         []string // for the next Outcome
	notifications map[BucketID][]NotificationRule
	trashes       map[string]*BucketTrash // see trashOf
}

func put[T any](w *writer, key []byte, row T) {
	w.batch.Set(key, positional.Append(make([]byte, 0, 128), &row))
}

// putBoth writes a row of two values, so that a reader can decode the first without the second.
func putBoth[H, T any](w *writer, key []byte, head H, tail T) {
	w.batch.Set(key, positional.Append(positional.Append(make([]byte, 0, 256), &head), &tail))
}

func (w *writer) newID() uint64 {
	w.state.LastID++
	return w.state.LastID
}

func (w *writer) putBucket(b *bucket) { put(w, textKey(bucketTable, b.name), b.bucketRow) }

func (u *Usage) add(d Usage) {
	u.Objects += d.Objects
	u.Uploads += d.Uploads
	u.Bytes += d.Bytes
	u.OldVersions += d.OldVersions
	u.DeleteMarkers += d.DeleteMarkers
}

func (u *Usage) subtract(d Usage) {
	u.add(Usage{-d.Objects, -d.Uploads, -d.Bytes, -d.OldVersions, -d.DeleteMarkers})
}

// checkGrowth refuses a write whose change of usage would exceed the bucket's quota. It must be called
// before any row has changed. An admin is exempt, so that no quota stops a restore.
func checkGrowth(a *access, growth Usage) error {
	if a.Who.Admin {
		return nil
	}
	return a.bucket.Quota.check(a.bucket.name, a.bucket.Usage, growth)
}

// addUsage changes the counters of a bucket and of the store.
func (w *writer) addUsage(b *bucket, d Usage) {
	if d != (Usage{}) {
		b.Usage.add(d)
		w.state.Usage.add(d)
		w.putBucket(b)
	}
}

// addContent writes the rows of a new content and of its blobs, which must have none yet.
func (w *writer) addContent(owner contentOwner, blobs []Blob) ContentID {
	id := ContentID(w.newID())
	putBoth(w, idKey(contentTable, id), owner, blobs)
	for _, b := range blobs {
		put(w, blobKey(b.ID.Volume, b.ID.Key), blobRow{Content: id, Cookie: b.ID.Cookie, Size: b.Size, Seal: b.Seal})
		w.state.KeysInUse.countBlob(b, 1)
	}
	return id
}

// discardContent makes garbage of a content. Its rows stay until the collector has deleted its blobs.
func (w *writer) discardContent(id ContentID, size int64, since time.Time) {
	put(w, garbageKey(since, id), garbageRow{})
	w.state.Garbage.add(since, 1, size)
}

// discardParts makes garbage of all parts of an upload, with one row however many they are.
func (w *writer) discardParts(id uploadID, count int, size int64, since time.Time) {
	if count > 0 {
		put(w, garbageKey(since, id), garbageRow{Parts: count})
		w.state.Garbage.add(since, count, size)
	}
}

// discardVersion makes garbage of the bytes of a version that was removed at a time.
func (w *writer) discardVersion(o *object, removed time.Time) {
	switch {
	case o.Marker:
	case !o.isMultipart():
		w.discardContent(o.Content, o.Size, removed)
	default:
		w.discardParts(o.Upload, o.PartCount, o.Size, removed)
		w.batch.Delete(idKey(runTable, o.Upload))
	}
}

func (w *writer) putVersion(row []byte, o *object) { putBoth(w, row, o.objectHead, o.objectTail) }

func sizeOf(blobs []Blob) (size int64) {
	for _, b := range blobs {
		size += b.Size
	}
	return size
}
