package metadata

import (
	"bytes"
	"cmp"
	"slices"

	"weedd/daemon/s3/api/s3error"
)

// Import is a step of the import of a bucket that has an open ImportMark. Command.Bucket must have its ID. Each step is
// safe to repeat, and announces no event. Rule N4 holds as for PutObject.
type Import struct {
	Source string // as in the mark
	Step   ImportStep

	Object    Object // without Parts
	Content   Content
	Condition Condition // about the version that has the id of Object
	Upload    string    // that ImportUpload has returned
	Part      int
	Settings  UpdateBucket
	FromKey   string // for AbortImport: "", and then Result.NextKey

	// Unanimous says that all masters have just confirmed the leader's history. Only a master sets it.
	Unanimous bool

	Record string // for SaveImportRecord
}

// ImportStep says what an Import does.
type ImportStep uint8

// The steps. FinishImport and AbortImport are repeated while they set Result.More.
const (
	ImportSettings    ImportStep = iota + 1
	ImportUpload                 // opens an upload for Object, or finds the one of an earlier run
	ImportPart                   // adds Content to Upload
	DropImportUpload             // aborts Upload
	ImportVersion                // stores Object at its place, from Content or from Upload
	ImportTagsAndLock            // gives a version those of Object
	RemoveImported               // removes the version Object, if it is still there
	FinishImport
	AbortImport      // deletes the bucket
	SaveImportRecord // keeps Record as long as the bucket exists; only the command that imports reads it
)

// MaxImportRecord bounds Import.Record.
const MaxImportRecord = 64 << 10

// maxSourceIDLength is S3's limit of a version id.
const maxSourceIDLength = 1024

// importStep carries out one step of an import.
func importStep(w *writer, a *access, ref BucketRef, c *Import) (Result, error) {
	b := a.bucket
	switch mark := b.Import; {
	case ref.ID == 0, mark.Source == "", mark.Source != c.Source:
		return Result{}, s3error.New(s3error.NoSuchImport, "Bucket %q was not created by this import, which therefore cannot change it.", b.name)
	case !mark.IsOpen() && c.Step == FinishImport:
		return Result{}, nil
	case !mark.IsOpen():
		return Result{}, s3error.New(s3error.NoSuchImport, "The import of bucket %q is finished, so no import can change it any more.", b.name)
	case mark.Aborting && c.Step != AbortImport:
		return Result{}, s3error.New(s3error.NoSuchImport, "The import of bucket %q cannot go on: %s", b.name, b.brief().UnfinishedImport().Advice())
	}
	switch c.Step {
	case ImportSettings:
		return Result{}, updateBucket(w, a, &c.Settings)
	case ImportUpload:
		return importUpload(w, a, c)
	case ImportPart:
		return Result{}, importPart(w, a, c)
	case DropImportUpload:
		dropUpload(w, b, c)
		return Result{}, nil
	case ImportVersion:
		return Result{}, importVersion(w, b, c)
	case ImportTagsAndLock:
		return Result{}, importTagsAndLock(w, b, c)
	case RemoveImported:
		return Result{}, removeImported(w, b, c)
	case FinishImport:
		return finishImport(w, b), nil
	case AbortImport:
		return abortImport(w, b, c)
	case SaveImportRecord:
		if len(c.Record) > MaxImportRecord {
			return Result{}, invalid("The record of an import may have at most %d bytes.", MaxImportRecord)
		}
		put(w, idKey(importRecordTable, b.ID), c.Record)
		return Result{}, nil
	}
	return Result{}, invalid("The step %d of an import is unknown.", c.Step)
}

// find returns the versions of the key of c.Object, and the one that has its id, or nil.
func (c *Import) find(w *writer, b *bucket) (*stack, *object, error) {
	o := &c.Object
	if !hasFourDigitYear(o.Modified) || !hasFourDigitYear(o.Replaced) || !hasFourDigitYear(o.Meta.Lock.Retention.Until) || len(o.SourceID) > maxSourceIDLength {
		return nil, nil, invalid("A version of %.1024q has a date after the year 9999, or an id of more than %d bytes.", o.Key, maxSourceIDLength)
	}
	if err := cmp.Or(CheckKey(o.Key), CheckMeta(o.Meta), o.Meta.Lock.checkIn(b), checkName("ETag", o.ETag)); err != nil {
		return nil, nil, err
	}
	s := w.stack(b, o.Key)
	present, err := s.version(cmp.Or(o.Version, NullVersion))
	return s, present, err
}

// isListedAs reports whether o, which may be nil, is still the version that a listing has shown.
func (o *object) isListedAs(listed *Object) bool {
	if o == nil || o.Marker != listed.DeleteMarker || !o.Modified.Equal(listed.Modified) {
		return false
	}
	return o.Marker || o.Size == listed.Size && o.etag() == listed.ETag
}

// isCopyOf reports whether importing wanted in the place of o, which may be nil, would change at most its tags and its lock.
func (o *object) isCopyOf(wanted *Object, b *bucket) bool {
	if !o.isListedAs(wanted) {
		return false
	}
	hasPlace := wanted.Place == "" || b.Versioning == Unversioned || o.rank().id() == wanted.Place
	return hasPlace && slices.Equal(o.Meta.Headers, wanted.Meta.Headers) && slices.Equal(o.Meta.User, wanted.Meta.User)
}

// checkReplacement refuses to replace a version if the import may delete nothing, or if the version is locked.
func (c *Import) checkReplacement(s *stack, present *object) error {
	if present == nil || present.isCopyOf(&c.Object, s.bucket) {
		return nil
	}
	const breaksLock, bypassGovernance = false, false
	return cmp.Or(c.checkDeletion(s.bucket, breaksLock), present.Meta.Lock.checkRemoval(s.w.state.Now, bypassGovernance))
}

// importUpload returns the upload for a version in parts. It refuses what could not be completed, before any bytes are sent.
func importUpload(w *writer, a *access, c *Import) (Result, error) {
	b := a.bucket
	s, present, err := c.find(w, b)
	if err != nil {
		return Result{}, err
	}
	if err := c.checkReplacement(s, present); err != nil {
		return Result{}, err
	}
	u, _ := findOffer(w.reader, b, &c.Object)
	if u != nil {
		return Result{UploadID: u.id().String()}, nil
	}
	if err := b.Quota.check(b.name, b.Usage, Usage{Uploads: 1, Bytes: c.Object.Size}); err != nil {
		return Result{}, err
	}
	return w.openUpload(b, c.Object.Key, uploadRow{Started: w.state.Now, Meta: Meta{User: c.Object.offerMark()}, KeyCheck: c.Object.KeyCheck}), nil
}

func importPart(w *writer, a *access, c *Import) error {
	if err := checkRoom(w.reader, a.bucket.name, &Room{Size: sizeOf(c.Content.Blobs), Upload: c.Upload, Part: c.Part}); err != nil {
		return err
	}
	return putPart(w, a, &PutPart{Upload: UploadRef{c.Object.Key, c.Upload}, Number: c.Part, Content: c.Content})
}

// dropUpload aborts the upload of c, unless it is gone.
func dropUpload(w *writer, b *bucket, c *Import) {
	if u, err := findUpload(w.reader, b, UploadRef{c.Object.Key, c.Upload}); err == nil {
		discardUpload(w, b, u)
	}
}

// importVersion stores a version or a delete marker as a restore would, but within the quota.
func importVersion(w *writer, b *bucket, c *Import) error {
	s, present, err := c.find(w, b)
	if err != nil {
		return err
	}
	if present.isCopyOf(&c.Object, b) {
		discardRefused(w, c.Content.Blobs)
		dropUpload(w, b, c)
		return nil
	}
	if err := cmp.Or(c.checkReplacement(s, present), b.Quota.check(b.name, b.Usage, c.growth(present))); err != nil {
		return err
	}
	wanted := c.Object
	wanted.Version = cmp.Or(wanted.Version, NullVersion)
	if b.Versioning == Unversioned && wanted.Version == NullVersion {
		wanted.Version = currentVersion
	}
	s.replacedAt = wanted.Modified.UTC()
	_, err = restoreInto(s, &RestoreObject{Object: wanted, Content: c.Content, Upload: c.Upload, Condition: c.Condition})
	return err
}

// growth returns what a version adds to the usage that a quota bounds. An upload and its parts count already.
func (c *Import) growth(replaced *object) (growth Usage) {
	if c.Upload == "" && !c.Object.DeleteMarker {
		growth = Usage{Objects: 1, Bytes: c.Object.Size}
	}
	if replaced != nil {
		growth.subtract(replaced.usage(asLatest))
	}
	return growth
}

func importTagsAndLock(w *writer, b *bucket, c *Import) error {
	s, o, err := c.find(w, b)
	if err != nil {
		return err
	}
	if o.present() == nil || o.etag() != c.Object.ETag {
		return s3error.New(s3error.NoSuchVersion, "The key %.1024q no longer has this version.", c.Object.Key)
	}
	has, wanted, now := o.Meta.Lock, c.Object.Meta.Lock, w.state.Now
	if breaksLock := has.keeps(now) && !has.Grown(wanted, now).Equal(wanted); breaksLock {
		if err := c.checkDeletion(b, breaksLock); err != nil {
			return err
		}
	}
	o.Meta.Tags, o.Meta.Lock = c.Object.Meta.Tags, wanted
	s.rewrite(o)
	return nil
}

func removeImported(w *writer, b *bucket, c *Import) error {
	s, o, err := c.find(w, b)
	if err != nil || !o.isListedAs(&c.Object) {
		return err
	}
	return c.remove(s, o)
}

// remove removes the version o of s with its lock, if checkDeletion allows that.
func (c *Import) remove(s *stack, o *object) error {
	if err := c.checkDeletion(s.bucket, o.Meta.Lock.keeps(s.w.state.Now)); err != nil {
		return err
	}
	o.Meta.Lock = Lock{}
	const bypassGovernance = false
	err := s.remove(o, bypassGovernance)
	s.w.addUsage(s.bucket, s.save())
	return err
}

// finishImport aborts the uploads that interrupted runs have left. Once none remains, it marks the import as finished.
func finishImport(w *writer, b *bucket) Result {
	discardSomeUploads(w, b)
	if b.Usage.Uploads > 0 {
		return Result{More: true}
	}
	b.Import.Finished = w.state.Now
	setLifecycle(w, b, lifecycleRules(w.reader, b)) // stored anew, so that the lifecycle scan of the bucket begins at once
	w.putBucket(b)
	return Result{}
}

// abortImport removes a page of the bucket's versions, and the bucket once it is empty.
func abortImport(w *writer, b *bucket, c *Import) (Result, error) {
	page := versionsFrom(w.reader, b, c.FromKey)
	if len(page) > 0 {
		if err := c.checkDeletion(b, b.Lock != nil); err != nil { // for all versions, so that it does not stop halfway
			return Result{}, err
		}
	}
	for _, ref := range page {
		s := w.stack(b, ref.Key)
		if o, _ := s.version(ref.Version); o != nil { // nil only after a failed read
			w.fail(c.remove(s, o))
		}
	}
	if len(page) < MaxPage {
		discardSomeUploads(w, b)
	}
	if len(page) < MaxPage && b.Usage == (Usage{}) {
		return Result{}, deleteBucket(w, b)
	}
	b.Import.Aborting = !b.Import.AddsOnly
	w.putBucket(b)
	if len(page) == 0 {
		return Result{More: true}, nil
	}
	return Result{More: true, NextKey: page[len(page)-1].Key}, nil // the next step begins there, and so does not read past the rows deleted so far
}

// versionsFrom returns the first MaxPage versions and delete markers from a key on.
func versionsFrom(r *reader, b *bucket, key string) (page []VersionRef) {
	walkVersions(r, b.ID, "", func(c *versionCursor) {
		for c.seek(key); c.key() != "" && len(page) < MaxPage; {
			ref := VersionRef{Key: c.key()}
			ref.Version = c.next().versionID()
			page = append(page, ref)
		}
	})
	return page
}

// discardSomeUploads aborts up to MaxPage uploads of a bucket.
func discardSomeUploads(w *writer, b *bucket) {
	var page []*upload
	for row, value := range w.under(uploadPrefix(b.ID, "")...) {
		page = append(page, &upload{bytes.Clone(row), decode[uploadRow](w.reader, row, value)})
		if len(page) == MaxPage {
			break
		}
	}
	for _, u := range page {
		discardUpload(w, b, u)
	}
}

// For returns the checksum that clients get for an object with so many parts. Imports of 0.5.0 have stored a composite one for
// objects without parts. Clients would take it for that of the bytes, and refuse them, so they get none.
func (c Checksum) For(partCount int) Checksum {
	if c.Composite && partCount == 0 {
		return Checksum{}
	}
	return c
}
