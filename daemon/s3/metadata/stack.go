package metadata

import (
	"cmp"
	"time"
)

// stack changes the versions of one key. It keeps the latest in memory until save, so that a
// replacement writes its row once.
type stack struct {
	w      *writer
	bucket *bucket
	key    string

	stored *object // the latest version as the rows have it, or nil
	latest *object // nil if there is none, or if it was removed and no other has moved up yet
	change Usage   // counts each version as an old one, until save

	removed, marker *object // what remove has taken away, and what deleteCurrent has added

	replacedAt time.Time // of a version that insert makes an old one; zero for now
}

func (w *writer) stack(b *bucket, key string) *stack {
	latest := w.latest(b, key)
	return &stack{w: w, bucket: b, key: key, stored: latest, latest: latest}
}

// version returns the version of an id, or for "" the latest. It returns nil if there is none.
func (s *stack) version(id VersionID) (*object, error) {
	return s.w.versionWithLatest(s.bucket, s.key, s.latest, id)
}

// overwritten returns the version that a new one would remove: the null version, unless
// versioning is enabled.
func (s *stack) overwritten() *object {
	if s.bucket.Versioning == VersioningEnabled {
		return nil
	}
	o, _ := s.version(NullVersion)
	return o
}

// makeRoom prepares a client's write: it checks the bucket's quota, and removes the version that the write overwrites,
// or fails if that one is locked. All other checks must come before makeRoom, because it changes rows. added is the
// usage of the new version, counted as the latest one.
func (s *stack) makeRoom(a *access, added Usage) error {
	growth := added
	old := s.overwritten()
	if old != nil {
		growth.subtract(old.usage(old == s.latest))
	}
	if s.latest != nil && s.latest != old { // it stays, as an old version
		growth.subtract(s.latest.usage(asLatest))
		growth.add(s.latest.usage(asOld))
	}
	if err := checkGrowth(a, growth); err != nil {
		return err
	}
	const bypassGovernance = false
	return s.remove(old, bypassGovernance)
}

// remove takes a version out of its bucket, into the trash or the garbage. It does nothing for nil. No other function
// removes versions, and this one refuses a locked version whoever asks (rule N12). A refusal changes nothing.
func (s *stack) remove(o *object, bypassGovernance bool) error {
	if o == nil {
		return nil
	}
	if err := o.Meta.Lock.checkRemoval(s.w.state.Now, bypassGovernance); err != nil {
		return err
	}
	if s.w.keepsTrash(s.bucket) {
		s.w.moveToTrash(s.bucket, s.key, o)
	} else {
		s.w.discardVersion(o, s.w.state.Now)
	}
	if o.HasID && o.isMultipart() {
		s.w.batch.Delete(idKey(completedTable, o.Upload))
	}
	s.removed = o
	s.change.subtract(o.usage(asOld)) // save corrects this for the latest version
	if o == s.latest {
		s.latest = nil // save deletes or replaces its row
	} else {
		s.w.batch.Delete(versionKey(s.bucket.ID, s.key, o.rank()))
	}
	return nil
}

// newVersion returns head with a rank above all versions of the key, and with an id if versioning is
// enabled. In a bucket without versioning it returns head as it is.
func (s *stack) newVersion(head objectHead) objectHead {
	if s.bucket.Versioning != Unversioned {
		var above rank
		if s.stored != nil {
			above = s.stored.rank()
		}
		head.Rank = s.w.newRank(above)
		head.HasID = s.bucket.Versioning == VersioningEnabled
	}
	return head
}

// insert adds a version at its rank, which must be free, and returns it as listings show it. It becomes
// the latest version, and the former one an old version, unless a restore brings it from below the latest.
func (s *stack) insert(o *object) *Object {
	if o.HasID && o.isMultipart() { // this row finds the version by its upload
		put(s.w, idKey(completedTable, o.Upload), o.Rank)
	}
	s.change.add(o.usage(asOld))                            // save corrects this for the latest version
	if s.stored != nil && o.rank().below(s.stored.rank()) { // if the latest was removed, an old version may be newer than o
		s.moveUp()
	}
	if s.latest != nil && o.rank().below(s.latest.rank()) {
		s.putOld(o)
		return new(o.listed(s.bucket, s.key))
	}
	if s.latest != nil {
		s.latest.Replaced = cmp.Or(s.latest.Replaced, s.replacedAt)
		s.putOld(s.latest)
	}
	s.latest = o
	o.Replaced = time.Time{}
	return new(o.listed(s.bucket, s.key))
}

// putOld writes the row of an old version. The id of a null version does not tell its rank, so that gets a row too.
func (s *stack) putOld(o *object) {
	if o.Replaced.IsZero() {
		o.Replaced = s.w.state.Now
	}
	s.w.putVersion(versionKey(s.bucket.ID, s.key, o.rank()), o)
	if !o.HasID {
		put(s.w, nullKey(s.bucket.ID, s.key), o.rank())
	}
}

// moveUp makes the newest old version the latest, if the latest was removed. It seeks from the
// removed rank, and so passes no tombstones of newer versions.
func (s *stack) moveUp() {
	if s.latest != nil || s.stored == nil || s.bucket.Versioning == Unversioned {
		return
	}
	for o := range s.w.olderVersions(s.bucket.ID, s.key, s.stored.rank()) {
		s.w.batch.Delete(versionKey(s.bucket.ID, s.key, o.rank()))
		s.latest = o
		return
	}
}

// deleteCurrent carries out a deletion without a version id. It returns the new delete marker, or
// nil in a bucket without versioning.
func (s *stack) deleteCurrent(owner string) (*Object, error) {
	if err := s.remove(s.overwritten(), false); err != nil || s.bucket.Versioning == Unversioned {
		return nil, err
	}
	s.marker = &object{objectHead: s.newVersion(objectHead{Marker: true, Modified: s.w.state.Now, Owner: owner})}
	return s.insert(s.marker), nil
}

// save ends the use of s. If the key's latest version is no longer the one that the rows have (s.stored), it writes or
// deletes the row of the latest version. It returns the change of usage, which the caller must add to the bucket. Until
// now s.change has counted every version as an old one, so save corrects the former and the new latest.
func (s *stack) save() Usage {
	s.moveUp() // if the latest was removed, the newest old version takes its place
	if s.latest == s.stored {
		return s.change
	}
	s.w.countChange(s.bucket, s.key, s.stored, s.latest.present())
	if s.stored != nil {
		s.change.subtract(s.stored.usage(asLatest))
		s.change.add(s.stored.usage(asOld))
		if s.latest == nil || s.latest.Marker != s.stored.Marker { // markers have their own table, so no new row overwrites this one
			s.w.batch.Delete(latestKey(s.bucket.ID, s.key, s.stored))
		}
	}
	if s.latest != nil {
		s.change.subtract(s.latest.usage(asOld))
		s.change.add(s.latest.usage(asLatest))
		s.latest.Replaced = time.Time{}
		s.w.putVersion(latestKey(s.bucket.ID, s.key, s.latest), s.latest)
	}
	// The row at nullKey locates a null version among the old ones. It is not needed if the key is gone, or if the
	// latest version is the null version, which is the one without an id.
	if s.bucket.Versioning != Unversioned && (s.latest == nil || !s.latest.HasID) {
		s.w.batch.Delete(nullKey(s.bucket.ID, s.key))
	}
	return s.change
}

// add inserts a version, saves the stack, and updates the usage of the bucket.
func (s *stack) add(o *object) Result {
	result := Result{Object: s.insert(o)}
	s.w.addUsage(s.bucket, s.save())
	return result
}

// rewrite stores a version whose metadata has changed.
func (s *stack) rewrite(o *object) Result {
	row := versionKey(s.bucket.ID, s.key, o.rank())
	if o == s.latest {
		row = latestKey(s.bucket.ID, s.key, o)
	}
	s.w.putVersion(row, o)
	return Result{Object: new(o.listed(s.bucket, s.key))}
}

// The arguments of objectHead.usage.
const asLatest, asOld = true, false

// usage returns what a version counts, as the latest or as an old one.
func (h *objectHead) usage(latest bool) Usage {
	switch {
	case h.Marker:
		return Usage{DeleteMarkers: 1}
	case latest:
		return Usage{Objects: 1, Bytes: h.Size}
	}
	return Usage{OldVersions: 1, Bytes: h.Size}
}

// expireCurrent deletes a key as a request without a version id does.
func (w *writer) expireCurrent(b *bucket, key string) error {
	s := w.stack(b, key)
	_, err := s.deleteCurrent(b.Owner)
	s.announceDeletion(Lapsed, LapsedByMarker)
	w.addUsage(b, s.save())
	return err
}

// expireVersion removes a version, unless it is locked. A missing one is no error.
func (w *writer) expireVersion(b *bucket, key string, id VersionID) error {
	s := w.stack(b, key)
	o, err := s.version(id)
	if err == nil {
		err = s.remove(o, false)
	}
	s.announceDeletion(Lapsed, LapsedByMarker)
	w.addUsage(b, s.save())
	return err
}
