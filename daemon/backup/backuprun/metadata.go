package backuprun

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"weedd/daemon/backup"
	"weedd/daemon/cli/admin"
	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/admin/s3backup"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// exportAttempts is how often the metadata is asked for if masters fail in the middle.
const exportAttempts = 5

// savedMetadata is the part of a run that S3 adds. The zero value is that of a cluster without S3.
type savedMetadata struct {
	hold     *hold
	metadata *backup.Metadata // nil if they could not be read
	missing  []string         // says so then
	losses   []backup.Loss
	accepted bool // see backup.Run.Accepted
}

// save commits the hold, and then stores the metadata. If that cannot be read, it notes that in
// s.missing, and the run goes on without it. It returns only errors that end the run.
func (s *savedMetadata) save(ctx context.Context, store admincall.Client, dir *backup.Session, o Options, lapsed context.CancelCauseFunc) error {
	s.hold = newHold(store)
	patience := max(o.Patience, lateCallTimeout)
	err := s.hold.begin(ctx, patience, lapsed)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("no master could reach their leader in %v", patience)
	}
	if err == nil {
		err = s.noteLosses(ctx, store)
	}
	if err == nil {
		s.metadata, err = exportMetadata(ctx, store, dir, o.Progress)
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil && !endsRun(err):
		s.missing = []string{fmt.Sprintf("the buckets, objects and keys of S3, because their metadata cannot be read: %v", err)}
		return nil
	}
	return err
}

// noteLosses notes the losses of metadata that the operator has not accepted. It asks the metadata itself,
// because the view of the masters may be some seconds old.
func (s *savedMetadata) noteLosses(ctx context.Context, store admincall.Client) error {
	answer, err := store.Ask(ctx, metadata.Query{Summary: &struct{}{}})
	if err != nil || !answer.Summary.IsRecovered() {
		return err
	}
	summary := answer.Summary
	for _, l := range summary.Losses {
		s.losses = append(s.losses, backup.Loss{Store: summary.Store, At: l.At})
	}
	if len(s.losses) == 0 { // an older master has kept the loss from being described
		s.losses = []backup.Loss{{Store: summary.Store}}
	}
	return nil
}

// noteEarlierStores notes a loss for each store whose blobs are left over, after a takeover or a new
// beginning with empty metadata.
func (s *savedMetadata) noteEarlierStores(saved pass, present string) {
	stores := map[string]bool{}
	for _, v := range saved.reserved() {
		if store := volume.StoreOf(v.Spec.Collection); store != present && v.Files > 0 {
			stores[store] = true
		}
	}
	for _, store := range slices.Sorted(maps.Keys(stores)) {
		s.losses = append(s.losses, backup.Loss{Store: store})
	}
}

// noteShrinkage compares the metadata with that of the earlier runs.
func (s *savedMetadata) noteShrinkage(dir *backup.Dir, now time.Time) error {
	if s.metadata == nil {
		return nil
	}
	earlier, _, err := dir.Runs()
	if err != nil {
		return directoryError(err)
	}
	s.metadata.NoteShrinkage(earlier, now)
	return nil
}

// noteVolumesWithoutStore notes that S3 is missing if a cluster without a store has volumes of one, as
// between a takeover and the recovery of the metadata.
func (s *savedMetadata) noteVolumesWithoutStore(saved pass) {
	if ids := slices.Sorted(maps.Keys(saved.reserved())); len(ids) > 0 {
		s.missing = []string{fmt.Sprintf("the buckets, objects and keys of S3, because the cluster has their collection %s, but serves no metadata; "+
			"once the masters have the section [s3], `weedd status` says what S3 waits for", saved[ids[0]].Spec.Collection)}
	}
}

// exportMetadata stores a master's export of the metadata in the directory. It starts over if the master
// fails in the middle.
func exportMetadata(ctx context.Context, store admincall.Client, dir *backup.Session, progress Progress) (*backup.Metadata, error) {
	for attempt := 1; ; attempt++ {
		var e s3backup.Exported
		lines := &noticingWriter{progress: progress, noticed: time.Now()}
		sum, err := dir.AddMetadata(ctx, func(w io.Writer) (err error) {
			lines.w = w
			e, err = s3backup.Export(ctx, store, lines)
			return err
		})
		if err == nil {
			return &backup.Metadata{
				Store: e.Store, Sum: sum, Keys: e.Keys, Buckets: e.Buckets, Objects: e.Objects, Bytes: e.Bytes, Uploads: e.Uploads, Versions: e.Versions,
				EncryptionKeys: e.EncryptionKeys, NewerKeys: e.NewerKeys, MarkedBuckets: e.MarkedBuckets, NewerRights: e.NewerRights,
				CustomerKeyVersions: e.CustomerKeyVersions, TrashSeconds: e.TrashSeconds, Sizes: e.Sizes,
			}, nil
		}
		if !errors.Is(err, admin.ErrNoMaster) || lines.written == 0 || attempt == exportAttempts {
			return nil, err
		}
		progress.Notice(fmt.Sprintf("reading the metadata of S3 again: %v", err))
	}
}

// metadataNoticeEvery is how often a long export says how far it has come.
const metadataNoticeEvery = 15 * time.Second

// noticingWriter counts the bytes of metadata that arrive.
type noticingWriter struct {
	w        io.Writer
	progress Progress
	written  int64
	noticed  time.Time
}

func (n *noticingWriter) Write(p []byte) (int, error) {
	n.written += int64(len(p))
	if time.Since(n.noticed) >= metadataNoticeEvery {
		n.noticed = time.Now()
		n.progress.Notice(fmt.Sprintf("reading the metadata of S3: %d MiB so far", n.written>>20))
	}
	return n.w.Write(p)
}

// manyObjects take so long to look up that the operator is told.
const manyObjects = 500_000

// check makes sure that the hold has lasted, and notes the objects whose blobs saved lacks. A hold
// that cannot be renewed just now is no error, since every blob is looked up.
//
// earlier and proven are the metadata and the volumes of the run before. If both are unchanged and
// lacked nothing, the lookup is skipped.
func (s *savedMetadata) check(ctx context.Context, dir *backup.Dir, saved pass, earlier *backup.Metadata, proven pass, progress Progress) (err error) {
	if s.metadata == nil {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, lateCallTimeout)
	defer cancel()
	if err := s.hold.renew(limited); err == errHoldLapsed {
		return err
	}
	if earlier != nil && earlier.Sum == s.metadata.Sum && !earlier.Missing.Any() && saved.reserved().hasSameLogs(proven.reserved()) {
		return nil
	}
	if all := s.metadata.Objects + s.metadata.Versions; all >= manyObjects {
		progress.Notice("looking up the blobs of " + volume.Count(all, "object"))
	}
	if s.metadata.Missing, err = backup.FindMissing(ctx, dir, s.metadata, saved, nil, nil); err != nil {
		return directoryError(err)
	}
	return nil
}

// release ends the hold, if there is one.
func (s *savedMetadata) release(ctx context.Context) {
	if s.hold != nil {
		s.hold.release(ctx)
	}
}

// reserved returns the volumes that hold blobs of S3.
func (p pass) reserved() pass {
	p = maps.Clone(p)
	maps.DeleteFunc(p, func(_ volume.ID, v backup.Volume) bool { return !volume.IsReserved(v.Spec.Collection) })
	return p
}
