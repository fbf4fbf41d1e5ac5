package metadata

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
)

// Replicate is a change that a source sends to its replica. It never removes or replaces a version that has bytes
// (rule N22). Result.Object is set if the replica has the version afterwards. Rule N4 holds as for PutObject.
type Replicate struct {
	Source  string // the id of its store
	Step    ReplicaStep
	Object  Object // without Parts
	Content Content
	Upload  string // that OfferVersion has returned
	Part    int
}

// ReplicaStep says what a Replicate does. All but RemoveMarker only update the tags and the lock of a version that is there.
type ReplicaStep uint8

// The steps.
const (
	// OfferVersion comes before many bytes. It opens an upload for a version in parts, or finds the one of an earlier
	// offer. A delete marker needs an upload too: RemoveMarker ends that, so no late request brings the marker back.
	OfferVersion ReplicaStep = iota
	AddPart                  // to Upload
	AddVersion               // from Content, or from Upload
	RemoveMarker             // does nothing to a version that has bytes
)

// maxAhead bounds how far a version may be dated after the store's time. Until then it would hide all newer ones.
const maxAhead = time.Hour

// replicate carries out a change from the source of a replica, and records that source.
func replicate(w *writer, a *access, c *Replicate) (result Result, err error) {
	b := a.bucket
	if err := cmp.Or(b.Replica.CheckWrite(b.name, c.Source), c.check(b)); err != nil {
		return Result{}, err
	}
	s := w.stack(b, c.Object.Key)
	present, err := s.version(c.Object.Version)
	switch {
	case err != nil:
	case c.Step == RemoveMarker:
		err = removeMarker(s, present)
		if u, _ := findOffer(w.reader, b, &c.Object); err == nil && u != nil {
			discardUpload(w, b, u)
		}
	case present.present() != nil || present != nil && c.Object.DeleteMarker && present.rank().id() == c.Object.place():
		result, err = repeatVersion(s, present, c)
	default:
		result, err = takeVersion(w, a, c)
	}
	if err == nil && b.Replica.Source == "" {
		b.Replica.Source = c.Source
		w.putBucket(b)
	}
	return result, err
}

// place returns the rank of a version as text.
func (o *Object) place() VersionID { return cmp.Or(o.Place, o.Version) }

func removeMarker(s *stack, o *object) error {
	if o == nil || !o.Marker {
		return nil
	}
	const bypassGovernance = false
	err := s.remove(o, bypassGovernance)
	s.w.addUsage(s.bucket, s.save())
	s.announceDeletion(Removed, RemovedByMarker)
	return err
}

// repeatVersion gives a present version the tags and the grown lock of the source's. It refuses other bytes.
func repeatVersion(s *stack, o *object, c *Replicate) (Result, error) {
	want := &c.Object
	if o.Marker != want.DeleteMarker || !o.Marker && (o.Size != want.Size || o.etag() != want.ETag) {
		return Result{}, s3error.New(s3error.ReplicaConflict,
			"The replica has other bytes as version %s, and never replaces them. Upload the object again at the source, and delete that version there.", want.Version)
	}
	discardRefused(s.w, c.Content.Blobs)
	lock := o.Meta.Lock.Grown(want.Meta.Lock, s.w.state.Now)
	hasSameTags := slices.Equal(o.Meta.Tags, want.Meta.Tags)
	if o.Marker || hasSameTags && lock.Equal(o.Meta.Lock) {
		return Result{Object: new(o.listed(s.bucket, s.key))}, nil
	}
	o.Meta.Tags, o.Meta.Lock = want.Meta.Tags, lock
	event := TagsPut
	if hasSameTags {
		event = LockChanged
	}
	s.w.announce(s.bucket, event, s.key, o)
	return s.rewrite(o), nil
}

// takeVersion carries out a step towards a version that the replica lacks. At most a delete marker has its id.
func takeVersion(w *writer, a *access, c *Replicate) (Result, error) {
	want := c.Object
	err := want.checkDate(w.state.Now)
	if err != nil {
		return Result{}, err
	}
	u, crowded := findOffer(w.reader, a.bucket, &want)
	if u == nil && !want.DeleteMarker || !want.needsUpload() { // an open upload and its parts count already
		err = checkGrowth(a, Usage{Objects: 1, Bytes: want.Size})
	}
	switch {
	case err != nil:
		return Result{}, err
	case c.Step == OfferVersion:
		return offerVersion(w, a, &want, u, crowded)
	case (want.needsUpload() || c.Step == AddPart) && (u == nil || u.id().String() != c.Upload):
		return Result{}, s3error.New(s3error.NoSuchUpload, "The offer of version %s has ended.", want.Version)
	case c.Step == AddPart:
		return Result{}, putPart(w, a, &PutPart{Upload: UploadRef{want.Key, c.Upload}, Number: c.Part, Content: c.Content})
	}
	return addVersion(w, a.bucket, c, u)
}

// addVersion stores a version as a restore would. u is the upload of its offer, if it needs one.
func addVersion(w *writer, b *bucket, c *Replicate, u *upload) (Result, error) {
	want, event := c.Object, CreatedByPut
	want.Replaced = time.Time{}    // lifecycle rules count from now, so a source cannot make anything due early
	want.Meta.ACL = rights.Private // nor can it publish anything
	restored := &RestoreObject{Object: want, Content: c.Content}
	if want.PartCount > 0 {
		restored.Upload, event = c.Upload, CreatedByUpload
	}
	result, err := restoreObject(w, b, restored)
	if err != nil {
		return Result{}, err
	}
	if want.DeleteMarker {
		discardUpload(w, b, u)
		event = RemovedByMarker
	}
	if o, _ := w.version(b, want.Key, want.Version); o != nil { // nil only after a failed read
		w.announce(b, event, want.Key, o)
	}
	return result, nil
}

// check refuses a malformed change, and a lock that the replica cannot keep.
func (c *Replicate) check(b *bucket) error {
	o := &c.Object
	switch {
	case o.Version == currentVersion, c.Step > RemoveMarker, o.Place != "" && o.Version != NullVersion, o.DeleteMarker && o.PartCount != 0,
		!hasFourDigitYear(o.Modified), !hasFourDigitYear(o.Meta.Lock.Retention.Until): // no backup could hold other times
		return s3error.New(s3error.InvalidArgument, "The change of version %.64q is malformed.", o.Version)
	case b.Lock == nil && o.Meta.Lock != Lock{}:
		return s3error.New(s3error.InvalidRequest, "The version has a lock, and the replica has no object lock. Its admin runs: weedd s3 replica accept %s --key %s --lock", b.name, b.Replica.Key)
	}
	return cmp.Or(CheckKey(o.Key), CheckMeta(o.Meta), o.Meta.Lock.checkIn(b), checkName("ETag", o.ETag))
}

func hasFourDigitYear(t time.Time) bool { return t.Year() >= 0 && t.Year() <= 9999 }

// checkDate refuses a version whose rank or time is too far ahead.
func (o *Object) checkDate(now time.Time) error {
	limit := now.Add(maxAhead)
	place, err := parseRank(o.place())
	if place.Time > rankAt(limit).Time || o.Modified.After(limit) {
		return s3error.New(s3error.InvalidArgument, "Version %s is dated over an hour ahead of the replica's time. Check the clocks of both sites.", o.Version)
	}
	return err
}

func (o *Object) needsUpload() bool { return o.DeleteMarker || o.PartCount > 0 }

// offerVersion returns the upload that a version needs, if any. u is that of an earlier offer, or nil.
func offerVersion(w *writer, a *access, o *Object, u *upload, crowded bool) (Result, error) {
	switch {
	case !o.needsUpload():
		return Result{}, nil
	case u != nil:
		return Result{UploadID: u.id().String()}, nil
	case crowded:
		return Result{}, s3error.New(s3error.InvalidRequest, "The key has %d open uploads at the replica. Abort them there.", MaxPage)
	}
	return w.openUpload(a.bucket, o.Key, uploadRow{Started: w.state.Now, Owner: a.Who.Name, Meta: Meta{User: o.offerMark()}, KeyCheck: o.KeyCheck}), nil
}

// offerMark is the metadata by which the upload of a version is known.
func (o *Object) offerMark() []Pair {
	return []Pair{{Name: "weedd-replica", Value: fmt.Sprintf("%s %d %s", o.Version, o.PartCount, o.ETag)}}
}

// findOffer returns the open upload of a version, or nil. It gives up at a key that is crowded with uploads.
func findOffer(r *reader, b *bucket, o *Object) (_ *upload, crowded bool) {
	seen := 0
	for row, value := range r.under(append(uploadPrefix(b.ID, o.Key), 0, 0)...) {
		if u := decode[uploadRow](r, row, value); slices.Equal(u.Meta.User, o.offerMark()) {
			return &upload{bytes.Clone(row), u}, false
		}
		seen++
		if seen == MaxPage {
			return nil, true
		}
	}
	return nil, false
}
