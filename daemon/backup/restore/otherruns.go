package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"weedd/daemon/backup"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/iolock"
)

// otherRuns finds the blobs that the chosen run lacks. A blob never changes, so any run that has it will do.
// Safe for concurrent use.
type otherRuns struct {
	loading iolock.Mutex
	volumes map[volume.ID][]volumeOfRun // each log once, the newest first; nil until they are loaded

	mu   sync.Mutex
	used map[uint64]bool // the numbers of the runs that have given a blob
}

type volumeOfRun struct {
	backup.Volume
	run uint64
}

// logsOf returns the logs that a directory has of a volume of S3. It passes over what cannot be read.
func (o *otherRuns) logsOf(dir *backup.Dir, id volume.ID) []volumeOfRun {
	o.loading.Lock()
	defer o.loading.Unlock()
	if o.volumes == nil {
		o.volumes = map[volume.ID][]volumeOfRun{}
		runs, _, _ := dir.Runs()
		for _, run := range slices.Backward(runs) {
			for v, err := range dir.Volumes(run) {
				isKnown := func(known volumeOfRun) bool { return known.Log == v.Log }
				if err == nil && volume.IsReserved(v.Spec.Collection) && !slices.ContainsFunc(o.volumes[v.ID], isKnown) {
					o.volumes[v.ID] = append(o.volumes[v.ID], volumeOfRun{v, run.Number})
				}
			}
		}
	}
	return o.volumes[id]
}

func (o *otherRuns) noteUse(run uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.used == nil {
		o.used = map[uint64]bool{}
	}
	o.used[run] = true
}

// OtherRunsUsed returns the numbers of the runs that have given bytes which the selected one lacks.
func (s *ObjectSelection) OtherRunsUsed() []uint64 {
	s.others.mu.Lock()
	defer s.others.mu.Unlock()
	return slices.Sorted(maps.Keys(s.others.used))
}

// isLacking reports whether a log has no intact record of a blob. Nothing of it was written then.
func isLacking(err error) bool {
	return volume.IsAny(err, volume.ErrNotFound, volume.ErrCookie, backup.ErrDamaged)
}

func (s *ObjectSelection) writeBlob(w io.Writer, b metadata.Blob) error {
	return s.withBlob(b, func(f *backup.File) error { return s.writeFile(w, b, f) })
}

// withBlob calls use with a blob from the selected run, or else from the newest other run that has it.
func (s *ObjectSelection) withBlob(b metadata.Blob, use func(*backup.File) error) error {
	useFrom := func(v *backup.Volume) error {
		return s.logs.withFile(v, b.ID, func(f *backup.File) error {
			if f.Size != b.StoredSize() {
				return volume.ErrNotFound
			}
			return use(f)
		})
	}
	lack := volume.ErrNotFound
	if v := s.volumes[b.ID.Volume]; v != nil {
		lack = useFrom(v)
	}
	if !isLacking(lack) {
		return lack
	}
	for _, v := range s.others.logsOf(s.dir, b.ID.Volume) {
		if err := useFrom(&v.Volume); !isLacking(err) {
			s.others.noteUse(v.run)
			return err
		}
	}
	if volume.IsAny(lack, volume.ErrNotFound, volume.ErrCookie) {
		return fmt.Errorf("its blob %s is %w", b.ID, ErrNotInBackup)
	}
	return lack
}

// checkPresence fails for a dry run where the real one would miss a blob. It looks only if the run is known to lack
// some, since each look is a seek.
func (s *ObjectSelection) checkPresence(parts ...[]metadata.Blob) error {
	if !s.run.Metadata.Missing.Any() {
		return nil
	}
	for _, b := range slices.Concat(parts...) {
		if err := s.withBlob(b, func(*backup.File) error { return nil }); err != nil {
			return &sourceError{err}
		}
	}
	return nil
}

// earlier yields the selection's scope in each earlier run that has other metadata, the newest first. An object gets
// other blobs when it is restored, repaired or re-encrypted. So perhaps only earlier metadata can lead to its bytes.
func (s *ObjectSelection) earlier(yield func(*ObjectSelection) bool) {
	runs, _, _ := s.dir.Runs()
	source, searched := &Source{dir: s.dir}, map[string]bool{s.run.Metadata.Sum: true}
	for _, run := range slices.Backward(runs) {
		if run.Number >= s.run.Number || run.Metadata == nil || searched[run.Metadata.Sum] {
			continue
		}
		searched[run.Metadata.Sum] = true
		earlier := source.noneOf(run)
		earlier.Scope, earlier.activeKey = s.Scope, s.activeKey
		if !s.activeKey.IsZero() || slices.ContainsFunc(s.EncryptionKeys, s.Keys.Has) { // else nobody has checked that the store may take encrypted objects (rule N16)
			earlier.Keys = s.Keys
		}
		more := yield(earlier)
		earlier.Close()
		if !more {
			return
		}
	}
}

// versionName names a version in any run, and in the store.
type versionName struct {
	bucket, key string
	version     metadata.VersionID
}

func nameOf(o *backup.Object) versionName {
	return versionName{o.Bucket, o.Key, cmp.Or(o.Version, metadata.NullVersion)}
}

// A lack is a version whose bytes are wanted.
type lack struct {
	etag    string
	failure string // for ObjectReport.Failed; "" while no run has had the version
}

// FindWhole returns the newest earlier run that has o whole.
func (s *ObjectSelection) FindWhole(ctx context.Context, o *backup.Object) (RunID, bool) {
	return s.findAnyWhole(ctx, map[versionName]lack{nameOf(o): {etag: o.ETag}})
}

// findAnyWhole returns the newest earlier run that has one of the versions whole.
func (s *ObjectSelection) findAnyWhole(ctx context.Context, lacking map[versionName]lack) (RunID, bool) {
	for earlier := range s.earlier {
		err := earlier.Read(ctx, backup.Visitor{Object: func(saved *backup.Object) error {
			wanted, isWanted := lacking[nameOf(saved)]
			if isWanted && wanted.etag == saved.ETag && earlier.WriteObject(ctx, io.Discard, saved) == nil {
				return errIsWhole
			}
			return nil
		}})
		if errors.Is(err, errIsWhole) {
			return earlier.Backup, true
		}
	}
	return RunID{}, false
}

var errIsWhole = errors.New("the run has the object whole")
