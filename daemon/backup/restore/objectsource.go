package restore

import (
	"cmp"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"

	"weedd/daemon/backup"
	"weedd/daemon/s3/admin/s3backup"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// ObjectSelection is the buckets and objects of one run that are to be restored. The caller calls Close.
type ObjectSelection struct {
	Backup         RunID
	Scope          backup.Scope
	Buckets        int
	Objects, Bytes int64
	Versions       int64 // old ones and delete markers; Bytes includes theirs
	// EncryptionKeys are those that its objects and the run's secrets are encrypted with. The caller sets Keys. What
	// needs a key that is not among them is left out, and reported.
	EncryptionKeys s3backup.KeySet
	Keys           *seal.Keys

	dir     *backup.Dir
	run     backup.Run
	volumes map[volume.ID]*backup.Volume // that hold blobs
	logs    *logPool
	others  otherRuns
	// activeKey is that of the store which it is restored into; zero without encryption.
	activeKey seal.KeyID
}

// ErrNoMetadata says that no run has anything of S3.
var ErrNoMetadata = notFoundError("the backup has nothing of S3")

// SelectObjects returns the scope from the newest run that has an object in it, or else from the newest
// that has an old version in it, or else its bucket. The error is volume.ErrNotFound if there is none.
func (s *Source) SelectObjects(ctx context.Context, scope backup.Scope) (*ObjectSelection, error) {
	var deleted, empty *ObjectSelection
	searched := map[string]bool{}
	for _, run := range s.runs {
		if run.Metadata == nil || searched[run.Metadata.Sum] {
			continue
		}
		searched[run.Metadata.Sum] = true
		selection, err := s.countObjects(ctx, run, scope)
		switch {
		case err != nil:
			return nil, fmt.Errorf("%s: %w", idOf(run), err)
		case selection.Objects > 0:
			return selection, s.findVolumes(selection)
		case deleted == nil && selection.Versions > 0:
			deleted = selection
		case empty == nil && scope.Prefix == "" && (selection.Buckets > 0 || scope.Bucket == ""):
			empty = selection
		}
	}
	switch chosen := cmp.Or(deleted, empty); {
	case chosen != nil:
		return chosen, s.findVolumes(chosen)
	case len(searched) == 0:
		return nil, ErrNoMetadata
	}
	return nil, notFoundError("the backup has nothing of that name")
}

// AllObjects returns all that the newest run has of S3; nil for nothing.
func (s *Source) AllObjects() (*ObjectSelection, error) {
	if s.runs[0].Metadata == nil {
		return nil, nil
	}
	selection := s.allOf(s.runs[0])
	return selection, s.findVolumes(selection)
}

// EarlierMetadata returns the newest run with S3, if the newest of all could not read the metadata, or has an
// empty store that has replaced that run's.
func (s *Source) EarlierMetadata() (RunID, bool) {
	newest := s.runs[0]
	for _, run := range s.runs[1:] {
		switch {
		case run.Metadata == nil:
		case newest.Metadata == nil:
			return idOf(run), newest.MetadataUnread
		case run.Metadata.Store != newest.Metadata.Store && hasObjects(run.Metadata):
			return idOf(run), !hasObjects(newest.Metadata)
		}
	}
	return RunID{}, false
}

func hasObjects(n *backup.Metadata) bool { return n.Objects+n.Versions > 0 }

func (s *Source) allOf(run backup.Run) *ObjectSelection {
	n, selection := run.Metadata, s.noneOf(run)
	selection.Buckets, selection.Objects, selection.Versions, selection.Bytes, selection.EncryptionKeys = n.Buckets, n.Objects, n.Versions, n.Bytes, n.EncryptionKeys
	return selection
}

// noneOf returns a selection that has counted nothing yet.
func (s *Source) noneOf(run backup.Run) *ObjectSelection {
	return &ObjectSelection{Backup: idOf(run), dir: s.dir, run: run, logs: &logPool{dir: s.dir, unproven: true}}
}

// countObjects returns the selection of a scope in one run, with its counts. Damaged metadata is an
// error only before the first object; after it the counts go as far as the metadata can be read.
func (s *Source) countObjects(ctx context.Context, run backup.Run, scope backup.Scope) (*ObjectSelection, error) {
	if scope.Bucket == "" {
		return s.allOf(run), nil
	}
	selection := s.noneOf(run)
	selection.Scope = scope
	err := selection.Read(ctx, backup.Visitor{
		Key: func(k *metadata.Key, _ []metadata.KeyPolicy) error {
			selection.EncryptionKeys.AddSecrets(k)
			return nil
		},
		Target: func(t *metadata.Target) error { selection.EncryptionKeys.Add(t.Sealed.Key()); return nil },
		Bucket: func(*metadata.Bucket) error { selection.Buckets++; return nil },
		Object: func(o *backup.Object) error {
			if o.IsCurrent() {
				selection.Objects++
			} else {
				selection.Versions++
			}
			selection.Bytes += o.Size
			selection.EncryptionKeys.AddBlobs(o.Blobs...)
			return nil
		},
	})
	if errors.Is(err, backup.ErrDamaged) && selection.Objects+selection.Versions > 0 {
		err = nil
	}
	return selection, err
}

// findVolumes notes in selection the run's volumes that hold blobs. It ignores damaged lines of the
// run's file; the objects that need those volumes are reported one by one.
func (s *Source) findVolumes(selection *ObjectSelection) error {
	volumes, err := s.volumesOf(selection.run, func(v backup.Volume) bool { return volume.IsReserved(v.Spec.Collection) })
	selection.volumes = make(map[volume.ID]*backup.Volume, len(volumes))
	for i, v := range volumes {
		selection.volumes[v.ID] = &volumes[i]
	}
	if errors.Is(err, backup.ErrDamaged) {
		return nil
	}
	return err
}

// Metadata returns what the run says of S3 as a whole.
func (s *ObjectSelection) Metadata() backup.Metadata { return *s.run.Metadata }

// Read visits the keys, and the selected buckets and objects.
func (s *ObjectSelection) Read(ctx context.Context, visit backup.Visitor) error {
	return backup.VisitMetadata(ctx, s.dir, s.run.Metadata, s.Scope, visit)
}

// Close closes the files of the backup.
func (s *ObjectSelection) Close() { s.logs.close() }

// WriteObject writes the stored bytes of an object. It fails after a part that does not have its MD5.
func (s *ObjectSelection) WriteObject(ctx context.Context, w io.Writer, o *backup.Object) error {
	for i := range o.Parts {
		if err := s.writePart(ctx, w, o, i); err != nil {
			return err
		}
	}
	return nil
}

// writePart writes the blobs of an object's i-th part, and then checks the part's MD5. It also uses
// blobs that precede a lost piece of their volume's log: a blob never changes, and its name proves
// that it was not deleted.
func (s *ObjectSelection) writePart(ctx context.Context, w io.Writer, o *backup.Object, i int) error {
	if err := s.checkKeysOf(o.Blobs[i]); err != nil {
		return err
	}
	sum := md5.New()
	for _, b := range o.Blobs[i] {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := s.writeBlob(io.MultiWriter(w, sum), b); err != nil {
			return err
		}
	}
	if [md5.Size]byte(sum.Sum(nil)) != o.Parts[i].MD5 {
		return fmt.Errorf("%w: the bytes of the object do not have its MD5", backup.ErrDamaged)
	}
	return nil
}
