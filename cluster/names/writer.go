package names

import "weedd/cluster/names/packed"

// writer changes rows together with the counters that describe them.
type writer struct {
	*reader
	batch Batch
	state state
}

func put[T any](w *writer, key []byte, row T) {
	w.batch.Set(key, packed.Append(make([]byte, 0, 128), &row))
}

func putBoth[H, T any](w *writer, key []byte, head H, tail T) {
	w.batch.Set(key, packed.Append(packed.Append(make([]byte, 0, 256), &head), &tail))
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
}

// addUsage changes the counters of a bucket and of the store.
func (w *writer) addUsage(b *bucket, d Usage) {
	if d != (Usage{}) {
		b.Usage.add(d)
		w.state.Usage.add(d)
		w.putBucket(b)
	}
}

// addContent gives rows to blobs that have none.
func (w *writer) addContent(owner contentOwner, blobs []Blob) ContentID {
	id := ContentID(w.newID())
	putBoth(w, idKey(contentTable, id), owner, blobs)
	for _, b := range blobs {
		put(w, blobKey(b.ID.Volume, b.ID.Key), blobRow{Content: id, Cookie: b.ID.Cookie, Size: b.Size})
	}
	return id
}

func (w *writer) discardContent(id ContentID, size int64) {
	put(w, garbageKey(w.state.Now, uint64(id)), garbageRow{})
	w.state.Garbage.add(w.state.Now, 1, size)
}

func (w *writer) discardParts(id uploadID, count int, size int64) {
	if count > 0 {
		put(w, garbageKey(w.state.Now, uint64(id)), garbageRow{Parts: count})
		w.state.Garbage.add(w.state.Now, count, size)
	}
}

// discardObject makes garbage of an object's contents. It returns the change of usage.
func (w *writer) discardObject(o *object) Usage {
	if o.Upload == 0 {
		w.discardContent(o.Content, o.Size)
	} else {
		w.discardParts(o.Upload, o.PartCount, o.Size)
		w.batch.Delete(idKey(runTable, o.Upload))
	}
	return Usage{Objects: -1, Bytes: -o.Size}
}

// replaceObject writes o in the place of old, which may be nil.
func (w *writer) replaceObject(b *bucket, key string, old, o *object) Result {
	change := Usage{Objects: 1, Bytes: o.Size}
	if old != nil {
		change.add(w.discardObject(old))
	}
	w.addUsage(b, change)
	return w.putObject(b, key, o)
}

func (w *writer) putObject(b *bucket, key string, o *object) Result {
	putBoth(w, objectKey(b.ID, key), o.objectHead, o.objectTail)
	return Result{Object: new(o.listed(key))}
}

func sizeOf(blobs []Blob) (size int64) {
	for _, b := range blobs {
		size += b.Size
	}
	return size
}
