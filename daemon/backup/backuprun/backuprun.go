// Package backuprun carries out one run of a backup: from a running cluster into a backup directory.
//
// A run first inspects the directory, and counts what is damaged there as missing.
//
// The promise rests on an order. The inventory comes next, and its time is that of the run. Each
// volume is described later, by a copy that has everything acknowledged until then. The run file comes
// last. All volumes are described before any is copied, so that they are of nearly the same moment.
//
// With S3, a hold and then the metadata come before the inventory that lists the volumes. So every blob that
// an object needs is in a listed volume, and stays there until the last pass has ended.
//
// A pass saves every volume once. Further passes save what has changed meanwhile, until one has the
// chunks of all its manifests. They leave out the volumes of S3, whose first pass has all blobs that are needed.
//
// A pass works in rounds. A round tries each unsaved volume at its readers, and a new inventory follows.
// So all volumes that cannot be read share one patience.
package backuprun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/backup"
	"weedd/daemon/cli/admin"
	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/admin/s3backup"
	"weedd/daemon/s3/data/seal"
	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/bulk"
)

// Cluster is what a run needs of a cluster. admin.Cluster documents the methods.
type Cluster interface {
	Inventory(ctx context.Context) (cluster.Inventory, error)
	InventoryOf(ctx context.Context, ids ...volume.ID) (cluster.Inventory, error)
	Logs(node cluster.NodeID) bulk.Logs
	Operate(ctx context.Context, op cluster.Operation) (cluster.Outcome, error)
	S3() admincall.Client
	SavedKeys(ctx context.Context) ([]seal.KeyID, error)
}

// Progress is told how a run goes on, by several goroutines.
type Progress interface {
	Start(total int64) // an estimate of the bytes to read, and later of those to copy
	Add(n int64)
	Notice(line string)
}

// Options adjust a run.
type Options struct {
	// Prove selects what is read of the earlier runs. What is damaged is copied again.
	Prove backup.ProveOptions
	// Patience is how long the run goes on trying while no volume advances.
	Patience time.Duration
	Progress Progress
	// Place tells the masters where the backup went; see cluster.BackedUp.
	Place string
	// AcceptedKeys are the encryption keys whose loss the operator has accepted.
	AcceptedKeys []seal.KeyID
}

// Result is a run that was written. It may be incomplete.
type Result struct {
	backup.Run
	// Incomplete are the volumes that lack files, by id.
	Incomplete []backup.Volume `json:"incomplete,omitempty"`
	// Repaired counts the missing or damaged parts that were copied again.
	Repaired int `json:"repaired,omitempty"`
}

// ErrOtherCluster says that the directory has the backups of another cluster.
var ErrOtherCluster = errors.New("the directory has the backups of another cluster")

const (
	firstPause, maxPause = 100 * time.Millisecond, 4 * time.Second // between two rounds
	noticeAfter          = 3 * time.Second                         // without an advance
)

// Run backs up a cluster. After an error there is no new run, and the next one continues with the
// segments that this one has saved.
func Run(ctx context.Context, c Cluster, dir *backup.Session, o Options) (Result, error) {
	past, err := readHistory(dir.Dir)
	if err != nil {
		return Result{}, err
	}
	inventory, err := past.askInventory(ctx, c)
	if err != nil {
		return Result{}, err
	}
	r := &run{
		cluster: c, options: o, began: time.Now(), readers: newReaderChooser(),
		copier: &copier{cluster: c, dir: dir, history: past, progress: o.Progress},
	}
	if inventory, err = r.inspect(ctx, inventory); err != nil {
		return Result{}, err
	}
	saved, err := r.saveAll(ctx, inventory)
	if err != nil {
		return Result{}, err
	}
	result, err := r.commit(ctx, dir, saved)
	if err == nil {
		r.reportProof(ctx)
	}
	if err == nil && result.Sufficient() && len(result.Losses) == 0 && len(result.LostKeys(result.HeldKeys)) == 0 {
		r.reportToMasters(ctx, result.Run)
	}
	return result, err
}

// saveAll saves the metadata, if the cluster has any, and then the volumes.
func (r *run) saveAll(ctx context.Context, inventory cluster.Inventory) (saved pass, err error) {
	r.plan = newPlan(inventory)
	if inventory.Store == "" {
		saved, err = r.savePasses(ctx)
		r.s3.noteVolumesWithoutStore(saved)
		return saved, err
	}
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	defer r.s3.release(ctx)
	saved, err = r.saveWithMetadata(ctx, inventory.Store, abort)
	return saved, cmp.Or(context.Cause(ctx), err)
}

// saveWithMetadata saves the metadata of store and then the volumes, and checks that the volumes have the
// blobs of all objects. abort is called if the hold on the blobs lapses.
func (r *run) saveWithMetadata(ctx context.Context, store string, abort context.CancelCauseFunc) (pass, error) {
	earlier, proven := r.copier.history.newest.Metadata, r.copier.history.volumes
	if r.options.Prove.All {
		earlier = nil // so that the blobs are looked up even if nothing has changed
	}
	if err := r.s3.save(ctx, r.cluster.S3(), r.copier.dir, r.options, abort); err != nil {
		return nil, err
	}
	// If no leader answers here, the check finds the blobs of new volumes missing.
	if _, err := r.refresh(ctx, r.plan.reopen); err != nil {
		return nil, err
	}
	saved, err := r.savePasses(ctx)
	if err != nil {
		return nil, err
	}
	r.s3.noteEarlierStores(saved, store)
	if err := r.s3.check(ctx, r.copier.dir.Dir, saved, earlier, proven, r.options.Progress); err != nil {
		return nil, err
	}
	if len(r.plan.unheard) > 0 {
		return saved, nil
	}
	return saved, r.s3.judgeGaps(ctx, r.cluster.S3(), r.copier.dir.Dir, saved)
}

// run is the state of Run.
type run struct {
	cluster Cluster
	options Options
	began   time.Time // by this host's clock
	plan    *plan
	copier  *copier
	s3      savedMetadata
	readers *readerChooser // renewed after a round that has left volumes
	started bool           // Progress has its estimate
}

// saveVolumes runs rounds until all volumes are saved. If none has advanced for Options.Patience,
// it saves what it can of the rest, and reports false.
func (r *run) saveVolumes(ctx context.Context) (allSaved bool, err error) {
	var advancedAt time.Time
	pause, announced := firstPause, false
	for first := true; ; first = false {
		advanced, err := r.runRound(ctx)
		if err != nil {
			return false, err
		}
		if len(r.plan.unsaved()) == 0 && len(r.plan.unheard) == 0 {
			return true, nil
		}
		r.readers = newReaderChooser()
		if advanced || first {
			advancedAt, pause = time.Now(), firstPause
		}
		if time.Since(advancedAt) >= r.options.Patience {
			return false, r.saveParts(ctx)
		}
		if time.Since(advancedAt) >= noticeAfter && !announced {
			announced = true
			r.options.Progress.Notice(fmt.Sprintf("waiting up to %v: %s", r.options.Patience, r.plan.obstacle()))
		}
		if !pace.Sleep(ctx, pause) {
			return false, context.Cause(ctx)
		}
		pause = pace.NextPause(pause, firstPause, maxPause)
		if _, err := r.refresh(ctx, r.plan.update); err != nil {
			return false, err
		}
	}
}

// runRound tries all unsaved volumes, and reports whether any has advanced.
func (r *run) runRound(ctx context.Context) (advanced bool, err error) {
	tasks := r.plan.unsaved()
	before := sumAdvances(tasks)
	round := &round{copier: r.copier, readers: r.readers}
	if err := round.describeAll(ctx, tasks); err != nil {
		return false, err
	}
	if !r.started {
		r.started = true
		var total int64
		for _, t := range tasks {
			total += r.copier.estimate(t)
		}
		r.options.Progress.Start(total)
	}
	err = round.copyAll(ctx, tasks)
	return sumAdvances(tasks) > before, err
}

// saveParts is the last resort for the unsaved volumes whose copies are damaged, or of which a
// better copy does not respond. It saves the files that can still be read.
func (r *run) saveParts(ctx context.Context) error {
	tasks := slices.DeleteFunc(r.plan.unsaved(), func(t *task) bool { return len(t.damagedAt) == 0 && !t.copyAway })
	for _, t := range tasks {
		t.lastResort, t.byFiles = true, len(t.damagedAt) > 0
	}
	round := &round{copier: r.copier, readers: r.readers}
	if err := round.describeAll(ctx, tasks); err != nil {
		return err
	}
	return round.copyAll(ctx, tasks)
}

// refresh fetches a new inventory and passes it to apply. If no leader answers, it reports false
// and no error.
func (r *run) refresh(ctx context.Context, apply func(cluster.Inventory) error) (bool, error) {
	inventory, err := r.cluster.Inventory(ctx)
	switch {
	case ctx.Err() != nil:
		return false, context.Cause(ctx)
	case errors.Is(err, volume.ErrUnavailable):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("ask the masters for the volumes: %w", err)
	}
	return true, apply(inventory)
}

// commit writes the run file.
func (r *run) commit(ctx context.Context, dir *backup.Session, saved pass) (result Result, err error) {
	if err := r.s3.noteShrinkage(dir.Dir, r.plan.first.Now); err != nil {
		return result, err
	}
	w, err := dir.BeginRun(r.s3.metadata)
	if err != nil {
		return result, err
	}
	defer w.Abort()
	for _, id := range slices.Sorted(maps.Keys(saved)) {
		v := saved[id]
		if err := cmp.Or(checkStored(dir, v), w.Add(v)); err != nil {
			return result, err
		}
		if !v.Complete() {
			result.Incomplete = append(result.Incomplete, v)
		}
	}
	lacking, err := r.copier.inspection.Assess()
	if err != nil {
		return result, directoryError(err)
	}
	result.Repaired = max(r.copier.inspection.Found-lacking, 0)
	result.Run, err = w.Commit(r.summary(ctx))
	return result, err
}

// volumes returns what the run has of each volume, with a substitute for each that could not be
// saved. While some servers are unheard, it also carries over the previous run's foreign volumes
// that nobody reports, since only their servers know of them.
func (r *run) volumes(ctx context.Context) (volumes pass, err error) {
	volumes, past := pass{}, r.copier.history
	for _, t := range r.plan.tasks {
		v := t.saved
		if v == nil {
			if v, err = r.copier.substitute(ctx, t, r.plan.first.Now); err != nil {
				return nil, err
			}
		}
		volumes[v.ID] = *v
	}
	for id, v := range past.volumes {
		if len(r.plan.unheard) > 0 && v.IsForeign() && r.plan.tasks[id] == nil {
			v.CarriedFrom = cmp.Or(v.CarriedFrom, past.newest.Began)
			v.Missing.Why = "no volume server reports it, and one that is silent may have it"
			volumes[id] = v
		}
	}
	return volumes, nil
}

// lateCallTimeout limits the calls without which the run is still good.
const lateCallTimeout = 20 * time.Second

// summary returns the run without its volumes. The ceiling is the latest that can be had, because the
// logs have keys that were given out during the run.
func (r *run) summary(ctx context.Context) backup.Run {
	first, latest := r.plan.first, r.plan.latest
	heldKeys, acceptedKeys := r.askForKeys(ctx)
	ctx, cancel := context.WithTimeout(ctx, lateCallTimeout)
	defer cancel()
	if now, err := r.cluster.InventoryOf(ctx); err == nil && now.Cluster == first.Cluster {
		latest = now
	}
	summary := backup.Run{
		Cluster: first.Cluster, Began: first.Now, Ended: first.Now.Add(time.Since(r.began)),
		Ceiling: max(first.Ceiling, latest.Ceiling), MaxVolume: max(first.MaxVolume, latest.MaxVolume),
		Replications: first.Replications, Losses: r.s3.losses, Accepted: r.s3.accepted,
		HeldKeys: heldKeys, AcceptedKeys: acceptedKeys, Proof: &r.copier.inspection.Proof,
	}
	if unheard := r.plan.unheard; len(unheard) > 0 {
		summary.Missing = []string{"any volumes that the masters do not know: " + strings.Join(unheard, ", ")}
	}
	summary.Missing = append(summary.Missing, r.s3.missing...)
	summary.MetadataUnread = len(r.s3.missing) > 0
	return summary
}

// reportToMasters tells the masters of a good backup, so that the status shows it. A failure is
// only a warning.
func (r *run) reportToMasters(ctx context.Context, good backup.Run) {
	ctx, cancel := context.WithTimeout(ctx, lateCallTimeout)
	defer cancel()
	began, place, keys := good.Began, r.options.Place, strings.Join(seal.Texts(good.NeededKeys()), " ")
	var err error
	for _, news := range slices.Compact([]cluster.BackedUp{
		{Began: began, Place: place, Keys: keys, LatestFormat: s3backup.LatestFormat},
		{Began: began, Place: place, Keys: keys},
		{Began: began, Place: place},
		{Began: began},
	}) {
		_, err = r.cluster.Operate(ctx, cluster.Operation{BackedUp: &news})
		if !volume.IsAny(err, admin.ErrUpgrade, volume.ErrBadRequest) { // an older master knows fewer fields
			break
		}
	}
	if err != nil {
		r.options.Progress.Notice(fmt.Sprintf("warning: the backup is good, but `weedd status` will not show it: %v", err))
	}
}
