package restore

import (
	"context"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"weedd/daemon/backup"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume/bulk"
)

const (
	// parallelParts of one object are sent at a time.
	parallelParts = 4
	// maxDecisions is how often an object is tried that others change meanwhile.
	maxDecisions = 3
)

// objectWriter writes single objects. Safe for concurrent use.
type objectWriter struct {
	store     patientStore
	selection *ObjectSelection
	opt       ObjectOptions
	began     time.Time           // by the store's time
	long      *semaphore.Weighted // for contents from longLog bytes on, which would make the backup's disk seek
	repairs   repairState

	mu              sync.Mutex
	otherAttributes bulk.Missing // for the report
}

func newObjectWriter(store patientStore, s *ObjectSelection, opt ObjectOptions, began time.Time) *objectWriter {
	return &objectWriter{store: store, selection: s, opt: opt, began: began, long: semaphore.NewWeighted(parallelLongLogs)}
}

// restore writes o, unless the store has a newer object. old is what the store has under o's key
// and version, or nil. If old is the same as o, it is only repaired. A different old is replaced
// only with mayReplace, or with Overwrite if o has no version.
//
// Except in that last case, the write is conditional on old, so no write of a client is lost (rule
// N2). If a client comes between, it decides again.
func (w *objectWriter) restore(ctx context.Context, bucket metadata.BucketRef, o *backup.Object, old *metadata.Object, mayReplace bool) (state FileState, err error) {
	progress := &countedProgress{Progress: w.opt.Progress}
	defer func() { w.opt.Progress.Add(o.Size - progress.counted.Load()) }()
	for attempt := 1; ; attempt++ {
		var condition metadata.Condition
		switch {
		case isSameObject(old, &o.Object):
			if attempt > 1 { // the answer to its own command was lost
				return FileRestored, nil
			}
			return w.restorePresent(ctx, bucket, o, progress)
		case w.opt.Overwrite && o.Version == "": // without a condition
		case old == nil:
			condition.IfNoneMatch = "*"
		case !mayReplace:
			return FileNewer, nil
		case w.opt.Overwrite, old.Modified.Before(o.Modified):
			condition.IfMatch, condition.Modified = old.ETag, &old.Modified
		default:
			return FileNewer, nil
		}
		if w.opt.DryRun {
			return FileRestored, w.selection.checkPresence(o.Blobs...)
		}
		err = w.write(ctx, bucket, o, condition, progress)
		if !isOvertaken(err) || attempt == maxDecisions {
			return FileRestored, err
		}
		if old, err = w.present(ctx, bucket, o.Key, o.Version); err != nil {
			return "", err
		}
	}
}

// isOvertaken reports whether a write has failed because its key has changed meanwhile.
func isOvertaken(err error) bool {
	return slices.Contains([]s3error.Code{s3error.PreconditionFailed, s3error.NoSuchKey, s3error.NoSuchUpload}, s3error.CodeOf(err))
}

// isSameObject reports whether present, which may be nil, is the saved one.
func isSameObject(present, saved *metadata.Object) bool {
	return present != nil && present.ETag == saved.ETag && present.Size == saved.Size && present.Modified.Equal(saved.Modified)
}

// present returns a version of a key, or for "" the current one. It returns nil if there is none, or
// a delete marker.
func (w *objectWriter) present(ctx context.Context, bucket metadata.BucketRef, key string, version metadata.VersionID) (*metadata.Object, error) {
	answer, err := w.store.Ask(ctx, metadata.Query{Bucket: bucket, GetObject: &metadata.GetObject{Key: key, Version: version, Only: &metadata.Span{}}})
	if isAbsent(err) {
		return nil, nil
	}
	return answer.Object, err
}

// isAbsent reports whether a query has found no object, or a delete marker.
func isAbsent(err error) bool {
	code := s3error.CodeOf(err)
	return code == s3error.NoSuchKey || code == s3error.NoSuchVersion || metadata.MarkerOf(err) != ""
}

// restorePresent restores an object whose name the store has. It counts as present only if its bytes are.
func (w *objectWriter) restorePresent(ctx context.Context, bucket metadata.BucketRef, o *backup.Object, progress Progress) (FileState, error) {
	bytesState, err := w.repair(ctx, bucket, o, o.Version, progress)
	if err != nil || bytesState == FileNewer {
		return bytesState, err
	}
	state, err := w.restoreMutable(ctx, bucket, o)
	if bytesState == fileRepaired {
		state = fileRepaired
	}
	return state, err
}

// restoreMutable gives a present object the backup's tags, ACL and stronger lock. Without Overwrite it only
// reports that they differ. These can change while the object's bytes and time stay the same.
func (w *objectWriter) restoreMutable(ctx context.Context, bucket metadata.BucketRef, o *backup.Object) (FileState, error) {
	present, err := w.present(ctx, bucket, o.Key, o.Version)
	if err != nil || present == nil {
		return FileUnchanged, err
	}
	update := &metadata.UpdateObject{Key: o.Key, Version: o.Version, Tags: &o.Meta.Tags, ACL: &o.Meta.ACL, Condition: metadata.Condition{IfMatch: o.ETag}}
	update.Retention, update.LegalHold = strongerLock(present.Meta.Lock, o.Meta.Lock, w.began)
	if update.Retention == nil && update.LegalHold == nil && present.Meta.ACL == o.Meta.ACL && slices.Equal(present.Meta.Tags, o.Meta.Tags) {
		return FileUnchanged, nil
	}
	if !w.opt.Overwrite {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.otherAttributes.Add(o.URL())
		return FileUnchanged, nil
	}
	if !w.opt.DryRun {
		_, err = w.store.Do(ctx, metadata.Command{Bucket: bucket, UpdateObject: update})
	}
	return FileRestored, err
}

// strongerLock returns the parts of a saved lock that keep a version longer than its present one does.
// The metadata would refuse a weaker retention, but not the end of a legal hold (rule N12).
func strongerLock(present, saved metadata.Lock, now time.Time) (retention *metadata.Retention, legalHold *bool) {
	had, has := saved.Retention, present.Retention // the mode may change only once the present retention is over
	if had.Until.After(now) && had.Until.After(has.Until) && (had.Mode == has.Mode || !has.Until.After(now)) {
		retention = &had
	}
	if saved.LegalHold != nil && *saved.LegalHold && (present.LegalHold == nil || !*present.LegalHold) {
		legalHold = saved.LegalHold
	}
	return retention, legalHold
}

// write sends o to the store under a condition: in one command, or as a multipart upload if it had
// parts. It aborts the upload afterwards, unless the whole restore is ending.
func (w *objectWriter) write(ctx context.Context, bucket metadata.BucketRef, o *backup.Object, condition metadata.Condition, progress Progress) error {
	restored := &metadata.RestoreObject{Object: o.Object, Condition: condition}
	restored.Object.Parts = nil
	command := metadata.Command{Bucket: bucket, RestoreObject: restored}
	if o.PartCount == 0 {
		restored.Content = contentOf(o.Parts[0])
		return w.writeContent(ctx, command, o, 0, progress)
	}
	upload := restoreUpload{w.store, bucket, o}
	id, stored, err := upload.open(ctx)
	if err == nil {
		err = w.writeParts(ctx, bucket, o, id, stored, progress)
	}
	restored.Upload = id
	if err == nil {
		_, err = w.store.Do(ctx, command)
	}
	if err != nil && !concernsOneObject(err) {
		return err // the next restore goes on with the upload
	}
	if failed := upload.abortAll(ctx); failed != nil {
		return failed
	}
	return err
}

func contentOf(p metadata.Part) metadata.Content {
	return metadata.Content{MD5: p.MD5, Checksum: p.Checksum, Customer: p.Customer}
}

// writeParts sends the parts that are not stored yet, or have lost their bytes.
func (w *objectWriter) writeParts(ctx context.Context, bucket metadata.BucketRef, o *backup.Object, upload string, stored map[int]metadata.ContentID, progress Progress) error {
	parts, ctx := errgroup.WithContext(ctx)
	parts.SetLimit(parallelParts)
	for i, p := range o.Parts {
		put := &metadata.PutPart{Upload: metadata.UploadRef{Key: o.Key, ID: upload}, Number: p.Number, Content: contentOf(p)}
		parts.Go(func() error {
			if content, found := stored[p.Number]; found && w.store.canRead(ctx, content) {
				progress.Add(p.Size)
				return nil
			}
			return w.writeContent(ctx, metadata.Command{Bucket: bucket, PutPart: put}, o, i, progress)
		})
	}
	return parts.Wait()
}

// writeContent sends a command with the bytes of o's i-th part.
func (w *objectWriter) writeContent(ctx context.Context, c metadata.Command, o *backup.Object, i int, progress Progress) error {
	if o.Parts[i].Size >= longLog {
		if err := w.long.Acquire(ctx, 1); err != nil {
			return err
		}
		defer w.long.Release(1)
	}
	return w.store.write(ctx, c, o.Parts[i].Size, progress, func(to io.Writer) error { return w.selection.writePart(ctx, to, o, i) })
}

// countedProgress knows how much it has passed on.
type countedProgress struct {
	Progress
	counted atomic.Int64
}

// Add implements Progress.
func (p *countedProgress) Add(n int64) {
	p.counted.Add(n)
	p.Progress.Add(n)
}

func (p *countedProgress) takeBack() { p.Add(-p.counted.Load()) }
