package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"weedd/daemon/backup"
	"weedd/daemon/cli/admin"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// repairState is what the repairs of one restore share.
type repairState struct {
	count  atomic.Int64 // of the versions that have got bytes back
	silent sync.Map     // of the volume.ID of each volume that has not answered; it is waited for only once
	tooOld sync.Once    // for the notice that the masters cannot read objects
}

// silentError says that a volume does not answer. So nobody knows whether its blobs are lost.
type silentError struct{ volume volume.ID }

func (e *silentError) Error() string {
	return fmt.Sprintf("its volume %d cannot be read; do what weedd status says about that volume, and repeat the restore", e.volume)
}

// repairAll repairs the selected versions that the store has, and leaves all else as it is. Earlier runs repair what
// the selected one cannot, also versions that it does not have.
func (r *objectRestore) repairAll(ctx context.Context, w *objectWriter) error {
	lost, err := r.opt.ListLost(ctx)
	if err != nil {
		return fmt.Errorf("list the lost objects: %w", err)
	}
	for _, m := range lost {
		r.lacking[versionName{m.Bucket, m.Key, cmp.Or(m.Version, metadata.NullVersion)}] = lack{}
	}
	selected := r.repairFrom(ctx, w)
	if selected != nil && !errors.Is(selected, backup.ErrDamaged) {
		return selected
	}
	for earlier := range r.selection.earlier {
		if len(r.lacking) == 0 {
			break
		}
		w.selection = earlier
		if err := r.repairFrom(ctx, w); err != nil && !errors.Is(err, backup.ErrDamaged) {
			return err
		}
	}
	return selected
}

// repairFrom repairs the versions of the writer's run. Of an earlier run it takes only those that lack bytes.
func (r *objectRestore) repairFrom(ctx context.Context, w *objectWriter) error {
	isEarlier := w.selection != r.selection
	writes, ctx := errgroup.WithContext(ctx)
	writes.SetLimit(parallelObjects)
	err := w.selection.Read(ctx, backup.Visitor{Object: func(o *backup.Object) error {
		if o.DeleteMarker || isEarlier && !r.isLacking(o) {
			return nil
		}
		writes.Go(func() error {
			progress := &countedProgress{Progress: r.opt.Progress}
			state, err := w.repair(ctx, metadata.BucketRef{Name: o.Bucket}, o, o.Version, progress)
			if isEarlier {
				progress.takeBack() // the total is that of the selected run
			} else {
				r.opt.Progress.Add(o.Size - progress.counted.Load())
			}
			if isEarlier && state == fileRepaired && err == nil {
				r.selection.others.noteUse(w.selection.Backup.Number)
			}
			if state == FileNewer {
				return nil
			}
			return r.count(o, state, err)
		})
		return ctx.Err()
	}})
	return cmp.Or(writes.Wait(), err)
}

func (r *objectRestore) isLacking(o *backup.Object) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, isLacking := r.lacking[nameOf(o)]
	return isLacking
}

// repair has a master read a version that has the content of o, and sends the parts that are lost.
// FileNewer says that the version is gone, or has another content.
func (w *objectWriter) repair(ctx context.Context, bucket metadata.BucketRef, o *backup.Object, version metadata.VersionID, progress Progress) (FileState, error) {
	state := FileUnchanged
	for i := range o.Parts {
		partState, err := w.repairPart(ctx, bucket, o, cmp.Or(version, metadata.NullVersion), i, progress)
		for attempt := 1; isOvertaken(err) && attempt < maxDecisions; attempt++ {
			partState, err = w.repairPart(ctx, bucket, o, cmp.Or(version, metadata.NullVersion), i, progress)
		}
		if err != nil || partState == FileNewer {
			return partState, err
		}
		if partState == fileRepaired {
			state = fileRepaired
		}
	}
	if state == fileRepaired {
		w.repairs.count.Add(1)
	}
	return state, nil
}

// repairPart sends o's i-th part again if the store's version has this very part, but has lost its
// bytes. It returns FileNewer if the version is gone or differs.
func (w *objectWriter) repairPart(ctx context.Context, bucket metadata.BucketRef, o *backup.Object, version metadata.VersionID, i int, progress Progress) (FileState, error) {
	get := &metadata.GetObject{Key: o.Key, Version: version, Only: &metadata.Span{Place: i + 1}, Blobs: true}
	answer, err := w.store.Ask(ctx, metadata.Query{Bucket: bucket, GetObject: get})
	switch {
	case isAbsent(err), s3error.CodeOf(err) == s3error.NoSuchBucket:
		return FileNewer, nil
	case err != nil:
		return "", err
	case answer.Object.ETag != o.ETag || len(answer.Object.Parts) != 1:
		return FileNewer, nil
	}
	fits := isSamePart(answer.Object.Parts[0], o.Parts[i])
	if !fits && !isEncryptedAnew(answer.Object, &o.Object) {
		return FileNewer, nil
	}
	content := answer.Object.Parts[0].Content
	lost, err := w.isLost(ctx, content, answer.Blobs[0])
	switch {
	case err != nil:
		return "", err
	case !lost:
		progress.Add(o.Parts[i].Size)
		return FileUnchanged, nil
	case !fits:
		return "", errEncryptedAnew
	case w.opt.DryRun:
		return fileRepaired, w.selection.checkPresence(o.Blobs[i])
	}
	return fileRepaired, w.writeContent(ctx, metadata.Command{SwapBlobs: &metadata.SwapBlobs{Old: content}}, o, i, progress)
}

var errEncryptedAnew = errors.New("it has lost bytes, and those of this backup do not fit, because an import has encrypted it anew; " +
	"use a later backup, or delete this version of it and restore it without --repair")

// isEncryptedAnew reports whether present is the saved object with other cipher text. Each import draws new salts for a client's key.
func isEncryptedAnew(present, saved *metadata.Object) bool {
	return isSameObject(present, saved) && present.NeedsCustomerKey() && saved.NeedsCustomerKey() && present.KeyCheck != saved.KeyCheck && present.PartCount == saved.PartCount
}

// isLost has a master read the blobs of a content, and reports whether any is lost. If a volume
// does not answer, the error is a silentError, and later calls do not wait for that volume again.
func (w *objectWriter) isLost(ctx context.Context, content metadata.ContentID, blobs []metadata.Blob) (bool, error) {
	if len(blobs) == 0 {
		return false, nil
	}
	isSilent := func(b metadata.Blob) bool { _, silent := w.repairs.silent.Load(b.ID.Volume); return silent }
	if i := slices.IndexFunc(blobs, isSilent); i >= 0 {
		return false, &silentError{blobs[i].ID.Volume}
	}
	found, err := w.store.verify(ctx, content)
	switch {
	case errors.Is(err, admin.ErrUpgrade) && !w.opt.Repair:
		w.repairs.tooOld.Do(func() {
			w.opt.Progress.Notice("warning: the masters are too old to repair objects that have lost their bytes; weedd s3 check finds such objects")
		})
		return false, nil
	case found.Silent != 0:
		w.repairs.silent.Store(found.Silent, true)
		return false, &silentError{found.Silent}
	case !found.LostKey.IsZero() && w.opt.Repair && found.LostKey != w.selection.activeKey: // with that, nothing can be stored
		return true, nil
	case !found.LostKey.IsZero():
		return false, fmt.Errorf("the cluster has it, encrypted with the key %s, %w", found.LostKey, errLostKey)
	}
	return found.Lost, err
}
