package metadata

import (
	"reflect"
	"slices"
	"time"

	"weedd/daemon/s3/access/rights"
)

// HistoryPage asks what a page of keys was at a time, by their versions and by the trash. Query.Bucket need not exist.
// Answer.Bucket is set if it does, and Answer.Summary and Answer.Trashes, with one element, always are.
type HistoryPage struct {
	TrashScope
	At    time.Time
	After string // the last key of the page before
}

// History says what a key was at a time, and what it is now.
type History struct {
	Key      string
	Past     Past
	Latest   *Object // as in listings; nil if the key has no version now
	Then     *Object // likewise, for PastInBucket, PastInTrash and PastGone
	Examined int64   // versions, delete markers and rows of the trash

	// These are for PastInTrash.
	From            TrashRef
	InEarlierBucket bool // Then was removed from a bucket of this name that has been deleted since
}

// Past is the kind of a History.
type Past uint8

// The kinds.
const (
	PastUnknown  Past = iota // no version is that old, but one may have left the trash
	PastDeleted              // the key was deleted
	PastAsNow                // the latest version is that of the time, or equals it
	PastInBucket             // an old version was current
	PastInTrash              // a version in the trash was current
	PastGone                 // the version that was current is no longer kept; Then is that, or the one before it
)

// IsCompleteAt reports whether the trash of a bucket has all that was removed after a time. b is nil if it was deleted.
func (s Trash) IsCompleteAt(at time.Time, of BucketTrash, b *Bucket) bool {
	isOn := s.IsOn() && (b == nil || !b.NoTrash)
	return isOn && !at.Before(s.Since) && !at.Before(of.CompleteAfter)
}

// pastReader finds out what the keys of a bucket were at a time.
type pastReader struct {
	*reader
	bucket     *bucket // has only its name if it does not exist, and so no versions
	at         time.Time
	isComplete bool
}

func listHistories(r *reader, name string, q *HistoryPage) Answer {
	a := summarize(r)
	a.Trashes = []BucketTrash{r.bucketTrash(name)}
	b, exists := r.bucket(name)
	if exists {
		a.Bucket = b.brief()
	}
	p := &pastReader{reader: r, bucket: b, at: q.At, isComplete: a.Summary.Trash.IsCompleteAt(q.At, a.Trashes[0], a.Bucket)}
	size := 0
	for _, key := range p.keys(q) {
		a.More = len(a.Histories) == MaxPage || size > maxPageBytes
		if a.More {
			break
		}
		h := p.history(key)
		a.Histories = append(a.Histories, h)
		size += encodedSize(&h)
	}
	return a
}

// keys returns the first keys of a page that have a version or trash: one more than fit, if there are so many.
func (p *pastReader) keys(q *HistoryPage) (keys []string) {
	const most = MaxPage + 1
	name, id := p.bucket.name, p.bucket.ID
	tables := []struct {
		prefix func(key string) []byte
		keyOf  func(row []byte) string
	}{
		{func(key string) []byte { return trashPrefix(name, key) }, func(row []byte) string { return keyOfTrashed(name, row) }},
		{func(key string) []byte { return escapedKey(versionTable, id, key) }, keyOfVersion},
		{func(key string) []byte { return objectKey(id, key) }, func(row []byte) string { return string(afterID(row)) }},
	}
	for _, table := range tables {
		after := func(key string) []byte { return table.prefix(key + "\x00") } // no key lies between
		lower, upper := table.prefix(q.Prefix), prefixEnd(table.prefix(q.Prefix))
		if q.After >= q.Prefix {
			lower = after(q.After)
		}
		if q.Exact {
			upper = after(q.Prefix)
		} else if len(keys) == most { // so no scan crosses the tombstones of all that a later page has
			upper = after(keys[most-1])
		}
		p.cursor(lower, upper, func(c Cursor) {
			for n, ok := 0, c.Seek(lower); n < most && ok && p.valid(c); n++ {
				key := table.keyOf(c.Key())
				keys = append(keys, key)
				ok = c.Seek(after(key))
			}
		})
		slices.Sort(keys)
		keys = slices.Compact(keys)
		keys = keys[:min(len(keys), most)]
	}
	return keys
}

// kept is a version that the bucket or its trash has.
type kept struct {
	*object
	row *trashed // nil if it is in the bucket
}

// isUpload reports whether a client has written the version, and no rewind has brought it back.
func (v kept) isUpload() bool {
	return !v.Marker && (v.Origin == 0 || v.row != nil && v.Origin == v.row.ref.Serial)
}

// history judges one key. Of the versions that existed at the time, the one of the highest rank was current.
func (p *pastReader) history(key string) History {
	h := History{Key: key}
	latest := p.latest(p.bucket, key)
	if latest != nil {
		h.Latest = new(latest.listed(p.bucket, key))
	}
	var then kept
	hasUpload := false           // of a client, among the versions that are examined
	holders := map[uint64]kept{} // of the bytes that have come back from the trash, by objectHead.Origin
	examine := func(v kept) {
		h.Examined++
		hasUpload = hasUpload || v.isUpload()
		if v.Origin != 0 && (v.row == nil || v.row.hasBytes()) {
			holders[v.Origin] = v
		}
		if !v.written().After(p.at) && (then.object == nil || then.rank().below(v.rank())) {
			then = v
		}
	}
	p.examineVersions(key, latest, examine) // first, so that it wins against what a restore has replaced with it
	p.examineTrash(key, examine)

	if then.object == nil {
		h.Past = p.pastWithoutVersion(key, latest != nil && latest.Origin != 0 && !hasUpload)
		return h
	}
	h.Past = p.pastOf(then, latest)
	if h.Past == PastInTrash && then.row.HasReturned {
		h.Past = PastGone
		if holder, found := holders[then.Origin]; found {
			then = holder
			h.Past = p.pastOf(then, latest)
		}
	}
	if h.Past == PastInTrash {
		h.From, h.InEarlierBucket = then.row.ref, then.row.Bucket != p.bucket.ID
	}
	if h.Past != PastAsNow && h.Past != PastDeleted {
		h.Then = new(then.listed(p.bucket, key))
	}
	return h
}

// examineVersions passes on the key's versions in the bucket, from the latest down to the first that is old enough.
func (p *pastReader) examineVersions(key string, latest *object, examine func(kept)) {
	if latest == nil {
		return
	}
	examine(kept{object: latest})
	if !latest.written().After(p.at) || p.bucket.Versioning == Unversioned {
		return
	}
	for o := range p.olderVersions(p.bucket.ID, key, latest.rank()) {
		examine(kept{object: o})
		if !o.written().After(p.at) {
			return
		}
	}
}

// examineTrash passes on the key's rows that were removed after the time. It ends at one that was its key's only
// version, since all later ones were written after that. But it goes on while a later row may have taken that one's bytes.
func (p *pastReader) examineTrash(key string, examine func(kept)) {
	name := p.bucket.name
	unheld := map[uint64]bool{} // the origins of rows without bytes
	for row, value := range p.between(p.firstRemovedLater(key), prefixEnd(trashOfKey(name, key))) {
		t := p.decodeTrashed(name, row, value)
		examine(kept{t.object(), t})
		if t.HasReturned {
			unheld[t.Head.Origin] = true
		} else {
			delete(unheld, t.Head.Origin)
		}
		if t.WasOnly && len(unheld) == 0 {
			return
		}
	}
}

func (p *pastReader) firstRemovedLater(key string) []byte {
	return trashKey(p.bucket.name, key, TrashRef{Removed: p.at.Add(time.Nanosecond)})
}

// pastOf judges a key whose version of the time is then.
func (p *pastReader) pastOf(then kept, latest *object) Past {
	wasReplaced := !then.Replaced.IsZero() && !then.Replaced.After(p.at) // by a version that is no longer kept
	switch {
	case wasReplaced:
		return PastGone
	case then.Marker:
		return PastDeleted
	case then.object == latest:
		return PastAsNow
	case then.row == nil:
		return PastInBucket
	case latest.present() != nil && latest.equals(then.object):
		return PastAsNow
	}
	return PastInTrash
}

// pastWithoutVersion judges a key of which no version is known that existed at the time. If the trash has an earlier one, the
// key was deleted by then. An incomplete trash cannot tell that, since it may lack the version that came next. But a rewind
// must be undoable in such a trash too, so a key that only rewinds have written since counts as deleted.
func (p *pastReader) pastWithoutVersion(key string, hasOnlyReturned bool) Past {
	if !p.isComplete && !hasOnlyReturned {
		return PastUnknown
	}
	for range p.between(trashOfKey(p.bucket.name, key), p.firstRemovedLater(key)) {
		return PastDeleted
	}
	return PastUnknown
}

// equals reports whether a return of other in the place of o would change nothing that it promises to bring.
func (o *object) equals(other *object) bool {
	returning := func(m Meta) Meta {
		m.Lock, m.ACL = Lock{}, rights.Private
		return m
	}
	hasSameBytes := o.Size == other.Size && o.etag() == other.etag() && o.Customer.Check == other.Customer.Check
	return hasSameBytes && reflect.DeepEqual(returning(o.Meta), returning(other.Meta))
}
