package metadata

import (
	"cmp"

	"weedd/daemon/s3/api/s3error"
)

// restoreObject stores a version or a delete marker from a backup, with its time, owner, ETag and checksum. Its bytes
// are either the content of c, or the parts of an upload that the restore has made. After all checks it removes the
// stored version that it replaces, and fails if that one is locked.
func restoreObject(w *writer, b *bucket, c *RestoreObject) (Result, error) {
	return restoreInto(w.stack(b, c.Object.Key), c)
}

// restoreInto is restoreObject, given the versions of the key.
func restoreInto(s *stack, c *RestoreObject) (Result, error) {
	w, b, want := s.w, s.bucket, &c.Object
	err := cmp.Or(CheckKey(want.Key), CheckMeta(want.Meta), want.Meta.Lock.checkIn(b), want.Checksum.checkSum(), checkNoChecksum(want.KeyCheck, want.Checksum),
		checkName("ETag", want.ETag), checkName("owner", want.Owner), checkContent(w, c.Content))
	if err != nil {
		return Result{}, err
	}
	head, replaced, err := restoredPlace(s, c)
	if err != nil {
		return Result{}, err
	}
	u, err := restoredUpload(w.reader, b, c)
	if err != nil {
		return Result{}, err
	}
	const bypassGovernance = false
	if err := s.remove(replaced, bypassGovernance); err != nil {
		return Result{}, err
	}
	if want.Version == "" { // it has no place of its own, and becomes the latest
		head = s.newVersion(head)
	}
	if replaced != nil && b.Versioning == Unversioned && w.keepsTrash(b) { // a rewind must find what was here until now
		head.Written = w.state.Now
	}
	if b.Import.IsOpen() {
		head.SourceID = want.SourceID
	}
	if want.DeleteMarker {
		return s.add(&object{objectHead: head}), nil
	}
	var o *object
	if u == nil {
		o = objectOf(w, b, want.Key, head, c.Content)
	} else {
		parts := w.allParts(u.id(), u.Parts)
		handOverParts(w, b, u, parts)
		o = objectOfParts(head, u, parts)
	}
	o.Checksum, o.Meta = want.Checksum, want.Meta
	if want.ETag != o.etag() { // an ETag is stored only if it does not follow from the MD5
		o.ETag = want.ETag
	}
	return s.add(o), nil
}

// restoredPlace decides the rank of a restored version, which is its position in the history of its key, and checks the
// command's condition. It returns the head of that version, and the stored version that it replaces, if any; both are
// valid only without an error. It refuses a rank that a version with another id has. If the command names no version,
// the head gets no rank here, and the caller makes it the latest.
func restoredPlace(s *stack, c *RestoreObject) (head objectHead, replaced *object, err error) {
	want := &c.Object
	head = objectHead{Modified: s.w.state.timeOr(want.Modified), Owner: want.Owner, Marker: want.DeleteMarker}
	switch {
	case want.Version == "" && !want.DeleteMarker: // a new version, as PutObject writes
		return head, s.overwritten(), c.Condition.check(want.Key, s.latest)
	case s.bucket.Versioning == Unversioned:
		return head, nil, s3error.New(s3error.InvalidBucketState, "Bucket %q has no versioning, so it cannot keep versions.", s.bucket.name)
	case want.Version != NullVersion: // an ordinary version id encodes its rank
		head.HasID = true
		head.Rank, err = parseRank(want.Version)
	case want.Place != "": // the null version, with the rank that the backup has noted
		head.Rank, err = parseRank(want.Place)
	default: // the null version, ranked by its time
		head.Rank = rankAt(head.Modified)
	}
	if err != nil {
		return head, nil, err
	}
	head.Replaced = want.Replaced.UTC() // when a newer version superseded it
	replaced, _ = s.version(want.Version)
	occupant := s.latest // becomes the version that has this rank now: the latest, an old one, or nil
	if occupant == nil || occupant.rank() != head.Rank {
		occupant = s.w.objectAt(versionKey(s.bucket.ID, s.key, head.Rank))
	}
	isTaken := occupant != nil && occupant.versionID() != want.Version
	if isTaken || head.Rank.Time > lastRankTime { // a later time would leave no room for newer versions
		return head, nil, s3error.New(s3error.InvalidArgument, "Version %q of %.1024q has no free place.", want.Version, want.Key)
	}
	return head, replaced, c.Condition.check(want.Key, replaced)
}

// restoredUpload checks that the bytes of a restored version have the size and the client's key that the backup states. It
// returns the upload that holds them, or nil if they are in the command's own content.
func restoredUpload(r *reader, b *bucket, c *RestoreObject) (*upload, error) {
	if c.Object.DeleteMarker && (c.Upload != "" || len(c.Content.Blobs) > 0) {
		return nil, s3error.New(s3error.InvalidRequest, "A delete marker has no bytes.")
	}
	if c.Upload == "" {
		return nil, cmp.Or(checkSize(&c.Object.Size, sizeOf(c.Content.Blobs)), checkCustomerKey(c.Content.Customer.Check, c.Object.KeyCheck))
	}
	u, err := findUpload(r, b, UploadRef{Key: c.Object.Key, ID: c.Upload})
	if err != nil {
		return nil, err
	}
	if u.Parts == 0 || len(c.Content.Blobs) > 0 {
		return nil, s3error.New(s3error.InvalidRequest, "An object that is restored from an upload needs parts, and no content of its own.")
	}
	return u, cmp.Or(checkSize(&c.Object.Size, u.Bytes), checkCustomerKey(u.KeyCheck, c.Object.KeyCheck))
}
