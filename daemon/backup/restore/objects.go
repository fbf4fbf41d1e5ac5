package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"weedd/cluster"
	"weedd/daemon/backup"
	"weedd/daemon/cli/admin"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/volume"
	"weedd/volume/bulk"
)

// ObjectOptions are the choices of a restore of objects.
type ObjectOptions struct {
	Replication *volume.Placement // of the store's collection, if the backup has a setting for it
	// Overwrite replaces objects that are newer than the backup's, and the settings of whole buckets.
	Overwrite bool
	// Keys adds the keys that the store lacks, with their rights, also if it has others. So it does with targets.
	Keys bool
	// ReplaceKeys names keys that get the access key and the secret of the backup, and their rights.
	ReplaceKeys []string
	// These name the policies and the groups that become as in the backup.
	ReplacePolicies, ReplaceGroups []string
	// NoLifecycle restores buckets as if the backup had no lifecycle rules.
	NoLifecycle bool
	// Private restores the public buckets of the backup with a public access block.
	Private bool
	// Repair only gives the store's objects the bytes that they have lost, which every restore does. Besides,
	// it replaces bytes whose encryption key no master has.
	Repair bool
	// ListLost returns the blobs that the store knows to be lost. Only Repair needs it.
	ListLost func(context.Context) ([]collector.Missing, error)
	DryRun   bool
	// Planned is how many bytes the volumes of the same dry run would take first.
	Planned  int64
	Progress Progress
}

// ObjectReport is the result of a restore of objects. In a dry run it says what would happen.
type ObjectReport struct {
	URL    string `json:"url"`
	Backup RunID  `json:"backup"`

	Keys    int   `json:"keys"`    // that were added or replaced
	Buckets int   `json:"buckets"` // that were created
	Objects int64 `json:"objects"` // that were written
	// Versions counts the old versions and the delete markers that were written.
	Versions int64 `json:"versions,omitempty"`
	Bytes    int64 `json:"bytes"` // of both
	// Repaired counts the objects and old versions that the store had without all their bytes.
	Repaired int64 `json:"repaired,omitempty"`
	// OtherBackups are the numbers of the runs that have given bytes which Backup lacks.
	OtherBackups []uint64 `json:"other_backups,omitempty"`
	// Unchanged and UnchangedVersions count what the store has already, with all bytes.
	Unchanged         int64 `json:"unchanged"`
	UnchangedVersions int64 `json:"unchanged_versions,omitempty"`
	// Newer are the objects that have changed since the backup, and stay as they are.
	Newer bulk.Missing `json:"newer,omitzero"`
	// OtherAttributes are those of the unchanged ones that have other tags, another ACL or a weaker lock, and keep that.
	OtherAttributes bulk.Missing `json:"other_attributes,omitzero"`
	// Failed are the objects that the backup lacks bytes of, or that the store has refused. Each is its
	// URL, a colon and the cause.
	Failed bulk.Missing `json:"failed,omitzero"`
	// Earlier is a run that has one of those objects whole whose bytes Backup lacks.
	Earlier RunID `json:"earlier,omitzero"`
	// Public are the buckets that become public, or that get their objects as public ones.
	Public []string `json:"public,omitempty"`
	// Problems are sentences about anything else that is missing.
	Problems []string `json:"problems,omitempty"`
	// Warnings are sentences about restored policies with a denial that no request can meet, about targets and a trash that differ,
	// about public buckets, and in a dry run about too little room.
	Warnings []string `json:"warnings,omitempty"`

	// KeysLeftOut are the keys of the backup that the store lacks. So it lacks their rights, too.
	KeysLeftOut []string `json:"keys_left_out,omitempty"`
	// OtherKeys are keys of the backup whose names other keys have in the store. These stay, and get none of
	// the backup's rights. WithoutRights are the buckets that lack such a right.
	OtherKeys     []string `json:"other_keys,omitempty"`
	WithoutRights []string `json:"without_rights,omitempty"`
	// RotatedKeys have got another secret since the backup, and keep it.
	RotatedKeys []string `json:"rotated_keys,omitempty"`
	// ChangedKeys have got other rights, limits or further access keys since the backup, and keep them.
	ChangedKeys []string `json:"changed_keys,omitempty"`
	// OtherRights are the keys, policies and groups, as in "key ann", that differ from the backup's without having changed since.
	OtherRights []string `json:"other_rights,omitempty"`
	// UnknownKeys are the enabled keys of another store that the backup lacks. A script may have added what was removed before it.
	UnknownKeys []string `json:"unknown_keys,omitempty"`
	// Withdrawn are the declared key and buckets that had been removed before the backup, and now are again.
	Withdrawn []string `json:"withdrawn,omitempty"`
	// OtherSettings are the buckets whose settings differ from the backup's, and stay as they are.
	OtherSettings []string `json:"other_settings,omitempty"`
	// Expiring are the buckets whose lifecycle rules may delete what was restored.
	Expiring []string `json:"expiring,omitempty"`
	// TargetsLeftOut are the targets of the backup that the store lacks. So it lacks their notification rules, too.
	TargetsLeftOut []string `json:"targets_left_out,omitempty"`
	// PausedTargets were restored, or copy a bucket that objects were restored into. They wait for the operator.
	PausedTargets []string `json:"paused_targets,omitempty"`
	// Uploads counts the multipart uploads that were open at the time of the backup. None is restored.
	Uploads int64 `json:"uploads,omitempty"`
	// Replications has the backup's setting for S3, if there is one and all of S3 is restored.
	Replications []ReplicationResult `json:"replications,omitempty"`
}

// IsComplete reports whether the store has all selected objects as the backup has them.
func (r ObjectReport) IsComplete() bool {
	return !r.Newer.Any() && !r.OtherAttributes.Any() && !r.Failed.Any() && len(r.Problems) == 0 && len(r.OtherKeys) == 0
}

// ErrNoS3 says that a cluster cannot take objects.
var ErrNoS3 = errors.New("the cluster does not serve S3")

// parallelObjects are written at a time. Small ones wait for round trips, not for bytes.
const parallelObjects = 32

// Objects writes the selected objects into store as new blobs, after their keys and buckets. An error
// has ended the restore as a whole.
func Objects(ctx context.Context, c Cluster, store ObjectStore, s *ObjectSelection, opt ObjectOptions) (ObjectReport, error) {
	tellOfWait := sync.OnceFunc(func() {
		opt.Progress.Notice(fmt.Sprintf("the store is full; the restore ends unless it gets room within %v", patience))
	})
	r := &objectRestore{store: patientStore{store: store, onFull: tellOfWait}, selection: s, opt: opt, lacking: map[versionName]lack{},
		report: ObjectReport{URL: s.Scope.String(), Backup: s.Backup}}
	answer, err := store.Ask(ctx, metadata.Query{Summary: &struct{}{}})
	if volume.IsAny(err, volume.ErrBadRequest, admin.ErrUpgrade) {
		err = fmt.Errorf("%w: %v", ErrNoS3, err)
	}
	if err == nil && !opt.Repair {
		r.report.Replications, err = r.prepare(ctx, c, answer.Summary.Store)
	}
	if err != nil {
		return r.report, err
	}
	usable, err := usableSpace(ctx, c)
	if err != nil {
		return r.report, err
	}
	if s.Bytes > usable && !opt.DryRun && !opt.Repair {
		opt.Progress.Notice(warnOfRoom(s.Bytes, answer.Summary.Usage.Bytes, usable))
	}
	s.activeKey = answer.Summary.ActiveKey
	writer := newObjectWriter(r.store, s, opt, answer.Summary.Now)
	opt.Progress.Start(s.Bytes)
	if opt.Repair {
		err = r.repairAll(ctx, writer)
	} else {
		err = r.restoreAll(ctx, answer.Summary, writer)
	}
	if needed := opt.Planned + r.report.Bytes; opt.DryRun && r.report.Bytes > 0 && needed > usable {
		r.report.Warnings = append(r.report.Warnings, describeLackOfRoom(needed, usable))
	}
	r.report.Repaired, r.report.OtherBackups = writer.repairs.count.Load(), s.OtherRunsUsed()
	r.report.OtherAttributes = writer.otherAttributes
	if err == nil && len(r.lacking) > 0 && !opt.Repair {
		r.report.Earlier, _ = s.findAnyWhole(ctx, r.lacking)
	}
	for _, l := range r.lacking {
		if l.failure != "" {
			r.report.Failed.Add(l.failure)
		}
	}
	if errors.Is(err, backup.ErrDamaged) {
		r.report.Problems = append(r.report.Problems, fmt.Sprintf("the rest of the metadata is lost: %v", err))
		err = nil
	}
	if err == nil && !r.report.IsComplete() {
		err = checkNotPruned(s.dir, s.Backup)
	}
	slices.Sort(r.report.Newer.Files)
	slices.Sort(r.report.OtherAttributes.Files)
	slices.Sort(r.report.Failed.Files)
	return r.report, err
}

// settingsFor returns the preparation of a restore into a store. It comes before the first blob, so that the
// store's volumes get none of the backup's numbers (rule R27).
func (s *ObjectSelection) settingsFor(store string) cluster.PrepareRestore {
	settings := cluster.PrepareRestore{Cluster: s.run.Cluster, Ceiling: s.run.Ceiling, MaxVolume: s.run.MaxVolume}
	for _, r := range s.run.Replications {
		if r.Collection == volume.ReservedCollection(s.run.Metadata.Store) && s.Scope.Bucket == "" {
			settings.Replications = append(settings.Replications, cluster.CollectionReplication{Collection: volume.ReservedCollection(store), Placement: r.Placement})
		}
	}
	return settings
}

// objectRestore is the state of Objects.
type objectRestore struct {
	store     patientStore
	selection *ObjectSelection
	opt       ObjectOptions

	mu      sync.Mutex // for lacking, and the fields of report that count objects
	report  ObjectReport
	lacking map[versionName]lack // they join report.Failed in the end
}

// prepare readies the cluster for the blobs of a store. A dry run only says which replication they would get.
func (r *objectRestore) prepare(ctx context.Context, c Cluster, store string) ([]ReplicationResult, error) {
	settings := r.selection.settingsFor(store)
	before, err := readReplications(ctx, c)
	if err != nil {
		return nil, err
	}
	if r.opt.DryRun {
		return before.predict(settings.Replications, r.opt.Replication), nil
	}
	return before.prepare(ctx, c, settings, r.opt.Replication)
}

// restoreAll restores the keys and webhooks, then the buckets with their objects, and last the lifecycle rules
// and the marks. It takes these last steps also if the rest of the backup's metadata is damaged.
func (r *objectRestore) restoreAll(ctx context.Context, summary *metadata.Summary, writer *objectWriter) error {
	settings := &settingsRestore{store: r.store, selection: r.selection, opt: r.opt, report: &r.report, sameStore: summary.Store == r.selection.run.Metadata.Store}
	settings.mayBeRolledBack = summary.IsRecovered()
	if err := settings.restoreKeys(ctx, summary); err != nil {
		return err
	}
	if err := settings.restoreTrash(ctx, summary); err != nil {
		return fmt.Errorf("the setting of the trash: %w", err)
	}
	if err := settings.denyInOtherBuckets(ctx); err != nil {
		return err
	}
	if err := settings.restoreWebhooks(ctx); err != nil {
		return err
	}
	err := r.restoreBuckets(ctx, settings, writer)
	if err == nil {
		err = settings.withdrawBuckets(ctx)
	}
	if err == nil || errors.Is(err, backup.ErrDamaged) {
		err = cmp.Or(settings.finishLifecycles(ctx), settings.finishMarks(ctx), settings.reportPaused(ctx), err)
	}
	return err
}

// restoreBuckets restores the buckets with their objects, all but their lifecycle rules.
func (r *objectRestore) restoreBuckets(ctx context.Context, settings *settingsRestore, writer *objectWriter) error {
	writes, ctx := errgroup.WithContext(ctx)
	writes.SetLimit(parallelObjects)
	queue := &objectQueue{writes: writes, writer: writer, count: r.count}
	err := r.selection.Read(ctx, backup.Visitor{
		Bucket: func(b *metadata.Bucket) error {
			target, err := settings.restoreBucket(ctx, b)
			queue.beginBucket(target)
			return err
		},
		Object: func(o *backup.Object) error { return queue.add(ctx, o) },
	})
	flushed := queue.flush(ctx) // also if the rest of the metadata is lost
	return cmp.Or(writes.Wait(), flushed, err)
}

// count notes the result for an object. It returns an error that ends the restore.
func (r *objectRestore) count(o *backup.Object, state FileState, err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.lacking, nameOf(o))
	switch {
	case err != nil && !concernsOneObject(err):
		return fmt.Errorf("%s: %w", o.URL(), err)
	case volume.IsAny(err, ErrNotInBackup, backup.ErrDamaged, errSkippedKey):
		r.lacking[nameOf(o)] = lack{o.ETag, fmt.Sprintf("%s: %v", o.URL(), err)}
	case err != nil:
		r.report.Failed.Add(fmt.Sprintf("%s: %v", o.URL(), err))
	case state == fileRepaired: // the writer has counted it
	case state == FileNewer:
		r.report.Newer.Add(backup.URL(o.Bucket, o.Key))
	case state == FileUnchanged && o.IsCurrent():
		r.report.Unchanged++
	case state == FileUnchanged:
		r.report.UnchangedVersions++
	case o.IsCurrent():
		r.report.Objects++
		r.report.Bytes += o.Size
	default:
		r.report.Versions++
		r.report.Bytes += o.Size
	}
	return nil
}
