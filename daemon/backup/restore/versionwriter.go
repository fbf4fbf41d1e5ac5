package restore

import (
	"cmp"
	"context"
	"slices"
	"time"

	"weedd/daemon/backup"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// versionWriter writes single versions into a bucket that has or had versioning. It adds those that
// the bucket lacks, under their ids, so a repetition adds nothing. Safe for concurrent use.
type versionWriter struct {
	objects *objectWriter
	bucket  targetBucket
}

var errOtherNullVersion = s3error.New(s3error.PreconditionFailed, "the bucket has another null version of this key")

// restore writes o unless the bucket has it. FileNewer says that o was its key's latest version, and
// now is not.
func (w versionWriter) restore(ctx context.Context, saved *backup.Object) (FileState, error) {
	o := *saved
	o.Version = cmp.Or(o.Version, metadata.NullVersion) // it was saved before the bucket got versioning
	if o.DeleteMarker {
		return w.restoreMarker(ctx, &o)
	}
	var old *metadata.Object
	var err error
	if w.bucket.hadObjects {
		if old, err = w.objects.present(ctx, w.bucket.ref, o.Key, o.Version); err != nil {
			return "", err
		}
	}
	// Only a null version can differ. It is replaced where a client's write would replace it.
	mayReplace := o.IsCurrent() && w.bucket.versioning == metadata.VersioningSuspended
	state, err := w.objects.restore(ctx, w.bucket.ref, &o, old, mayReplace)
	switch {
	case err != nil:
		return "", err
	case !o.IsCurrent() && state == FileNewer:
		return "", errOtherNullVersion
	case o.IsCurrent() && (w.bucket.hadObjects || state == FileNewer):
		return w.makeCurrent(ctx, &o, state)
	}
	return state, nil
}

// restoreMarker adds a delete marker, unless the key has a version of its id. So it deletes nothing.
func (w versionWriter) restoreMarker(ctx context.Context, o *backup.Object) (FileState, error) {
	if w.bucket.hadObjects {
		_, err := w.objects.store.Ask(ctx, metadata.Query{Bucket: w.bucket.ref, GetObject: &metadata.GetObject{Key: o.Key, Version: o.Version, Only: &metadata.Span{}}})
		if err == nil || metadata.MarkerOf(err) != "" {
			return FileUnchanged, nil
		} else if s3error.CodeOf(err) != s3error.NoSuchVersion {
			return "", err
		}
		if hides, err := w.wouldHide(ctx, o); hides || err != nil {
			return FileNewer, err
		}
	}
	if w.objects.opt.DryRun {
		return FileRestored, nil
	}
	marker := &metadata.RestoreObject{Object: o.Object, Condition: metadata.Condition{IfNoneMatch: "*"}}
	_, err := w.objects.store.Do(ctx, metadata.Command{Bucket: w.bucket.ref, RestoreObject: marker})
	if s3error.CodeOf(err) == s3error.PreconditionFailed {
		return FileUnchanged, nil
	}
	return FileRestored, err
}

// wouldHide reports whether a marker would hide an object that a client has brought back, without the
// consent of Overwrite. A lifecycle rule could then delete that object for good.
func (w versionWriter) wouldHide(ctx context.Context, marker *backup.Object) (bool, error) {
	if w.objects.opt.Overwrite || !marker.Replaced.IsZero() {
		return false, nil
	}
	current, err := w.objects.present(ctx, w.bucket.ref, marker.Key, "")
	return current != nil && !isAbove(current, &marker.Object), err
}

// makeCurrent checks that o, which was current in the backup, is current in the store. state is the
// result of restoring o itself. If a newer version hides o, it returns FileNewer, or with Overwrite
// adds a copy of o as the newest version. If the newest is such a copy already, it only repairs
// that.
func (w versionWriter) makeCurrent(ctx context.Context, o *backup.Object, state FileState) (FileState, error) {
	for attempt := 1; ; attempt++ {
		latest, err := w.latest(ctx, o.Key)
		switch {
		case err != nil:
			return "", err
		case state != FileNewer && !isAbove(latest, &o.Object):
			return state, nil
		case isCopy(latest, &o.Object) && attempt > 1:
			return FileRestored, nil
		case isCopy(latest, &o.Object):
			return w.repairCopy(ctx, o, latest.Version, state)
		case !w.objects.opt.Overwrite:
			return FileNewer, nil
		case w.objects.opt.DryRun:
			return FileRestored, nil
		}
		if err := w.addCopy(ctx, *o, latest); !isOvertaken(err) || attempt == maxDecisions {
			return FileRestored, err
		}
	}
}

// repairCopy repairs the version that is a copy of o. state is the result of restoring o itself,
// and stays the result if that has changed anything.
func (w versionWriter) repairCopy(ctx context.Context, o *backup.Object, version metadata.VersionID, state FileState) (FileState, error) {
	progress := &countedProgress{Progress: w.objects.opt.Progress}
	defer progress.takeBack() // the bytes of o were counted once
	copyState, err := w.objects.repair(ctx, w.bucket.ref, o, version, progress)
	if state == FileRestored || state == fileRepaired {
		return state, err
	}
	return copyState, err
}

// latest returns the newest version or delete marker of a key, or nil.
func (w versionWriter) latest(ctx context.Context, key string) (*metadata.Object, error) {
	current, err := w.objects.present(ctx, w.bucket.ref, key, "")
	if current != nil || err != nil {
		return current, err
	}
	answer, err := w.objects.store.Ask(ctx, metadata.Query{Bucket: w.bucket.ref, ListVersions: &metadata.ListVersions{Page: metadata.Page{Prefix: key, Limit: 1}}})
	if len(answer.Objects) == 0 || answer.Objects[0].Key != key {
		return nil, err
	}
	return &answer.Objects[0], nil
}

// isAbove reports whether present, which may be nil, is a newer version than saved. Ids sort as their
// versions do.
func isAbove(present, saved *metadata.Object) bool {
	switch {
	case present == nil:
		return false
	case saved.Version == metadata.NullVersion && saved.Place == "":
		return !isSameObject(present, saved) && !present.Modified.Before(saved.Modified)
	}
	return !isSameObject(present, saved) && cmp.Or(present.Place, present.Version) > cmp.Or(saved.Place, saved.Version)
}

// isCopy reports whether present, which may be nil, differs from saved only in its time, id and lock.
func isCopy(present, saved *metadata.Object) bool {
	if present == nil || present.ETag != saved.ETag || present.Size != saved.Size || present.KeyCheck != saved.KeyCheck {
		return false
	}
	a, b := present.Meta, saved.Meta
	return a.ACL == b.ACL && slices.Equal(a.Headers, b.Headers) && slices.Equal(a.User, b.User) && slices.Equal(a.Tags, b.Tags)
}

// addCopy writes o as a new version, if latest still is the newest.
func (w versionWriter) addCopy(ctx context.Context, o backup.Object, latest *metadata.Object) error {
	condition := metadata.Condition{IfNoneMatch: "*"}
	if latest != nil && !latest.DeleteMarker {
		condition = metadata.Condition{IfMatch: latest.ETag, Modified: &latest.Modified}
	}
	o.Version, o.Place, o.Modified = "", "", time.Time{}
	progress := &countedProgress{Progress: w.objects.opt.Progress}
	defer progress.takeBack() // the bytes of o were counted once
	return w.objects.write(ctx, w.bucket.ref, &o, condition, progress)
}
