package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"weedd/cluster"
	"weedd/daemon/backup"
	"weedd/volume"
	"weedd/volume/bulk"
)

// VolumeOptions are the choices of a restore of volumes.
type VolumeOptions struct {
	Replication *volume.Placement // nil keeps that of each volume, except on a host with disks
	// Unproven also restores files that a lost part of the backup may have deleted or replaced.
	Unproven bool
	DryRun   bool
	Progress Progress
	// Vacate moves the objects of S3 out of a volume, as admincall.Client.Vacate does.
	Vacate func(context.Context, volume.ID) error
}

// VolumeState says what a restore has done with a volume, or would do.
type VolumeState string

// The states of a VolumeResult.
const (
	VolumeRestored VolumeState = "restored"
	VolumeInUse    VolumeState = "in_use"    // the cluster has it, and it was left alone
	VolumeRefused  VolumeState = "refused"   // by the leader
	VolumeFailed   VolumeState = "failed"    // it is not filled, and serves no file
	VolumeNotSaved VolumeState = "not_saved" // the backup knows it, but has nothing of it
	VolumeSkipped  VolumeState = "skipped"   // because another was refused
)

// VolumeResult is the result for one volume.
type VolumeResult struct {
	Volume volume.ID   `json:"volume"`
	State  VolumeState `json:"state"`
	Bytes  int64       `json:"bytes"` // of its log in the backup
	// Spec is what it has in the cluster. Wanted is set if that is not what was asked for.
	Spec   volume.Spec  `json:"spec"`
	Wanted *volume.Spec `json:"wanted,omitempty"`
	// WasTaken says that the cluster had a volume of its own with the number, which has or would have to go.
	WasTaken bool `json:"was_taken,omitempty"`
	// Why is the reason for a refusal or failure, or what is wrong with a volume in use. It names the volume.
	Why string `json:"why,omitempty"`
	// AsOf is set if the run could not read the volume, and has its log from the run of that time.
	AsOf time.Time `json:"as_of,omitzero"`
	// NotSaved is what the run could not save, and Damage what was left out because the backup is damaged.
	NotSaved bulk.Missing `json:"not_saved,omitzero"`
	Damage   bulk.Missing `json:"damage,omitzero"`
	// Unproven counts the files that a lost part of the backup may have deleted or replaced. They are
	// among Damage, unless they were asked for.
	Unproven int `json:"unproven,omitempty"`
}

// VolumeReport is the result of a restore of volumes.
type VolumeReport struct {
	Volumes []VolumeResult `json:"volumes"` // by id
	// Unfinished are other volumes, which an earlier restore has begun. They serve no file.
	Unfinished []volume.ID `json:"unfinished,omitempty"`
	// Replications are the backup's settings of collections.
	Replications []ReplicationResult `json:"replications,omitempty"`
}

// Volumes restores the selected volumes that c does not have. If the leader would refuse one of them,
// nothing is changed. When Volumes returns, those that it reports as restored serve their files.
// An error has ended the restore as a whole.
func Volumes(ctx context.Context, c Cluster, s *Selection, opt VolumeOptions) (report VolumeReport, err error) {
	report.Volumes = make([]VolumeResult, len(s.volumes))
	var all []*filling
	for i, v := range s.volumes {
		report.Volumes[i] = VolumeResult{Volume: v.ID, State: VolumeNotSaved, Bytes: v.Log.End, Spec: v.Spec, AsOf: v.CarriedFrom, NotSaved: v.Missing}
		if v.Log.End > 0 {
			all = append(all, &filling{saved: v, target: v.Log, result: &report.Volumes[i]})
		}
	}
	f := filler{cluster: c, selection: s, opt: opt, salvages: semaphore.NewWeighted(parallelSalvages)}
	if f.before, err = readReplications(ctx, c); err != nil {
		return report, err
	}
	if err := f.request(ctx, all, true); err != nil {
		return report, err
	}
	if f.inWaves, err = f.planWaves(ctx, inState(all, VolumeRestored)); err != nil {
		return report, err
	}
	if len(inState(all, VolumeRefused)) > 0 {
		for _, v := range inState(all, VolumeRestored) {
			v.result.State, v.result.Wanted = VolumeSkipped, nil
		}
		return report, nil
	}
	if opt.DryRun {
		report.Replications = f.before.predict(s.settings.Replications, opt.Replication)
		noteMissingSegments(s.dir, inState(all, VolumeRestored))
	} else {
		if report.Replications, err = f.before.prepare(ctx, c, s.settings, opt.Replication); err != nil {
			return report, err
		}
		if err := f.restore(ctx, inState(all, VolumeRestored)); err != nil {
			return report, err
		}
	}
	if err := compareInUse(ctx, c, inState(all, VolumeInUse)); err != nil {
		return report, err
	}
	report.Unfinished, err = findUnfinished(ctx, c, all)
	return report, err
}

func inState(all []*filling, state VolumeState) []*filling {
	return slices.DeleteFunc(slices.Clone(all), func(v *filling) bool { return v.result.State != state })
}

// noteMissingSegments tells a dry run of the damage that shows without reading.
func noteMissingSegments(dir *backup.Dir, volumes []*filling) {
	for _, v := range volumes {
		log, err := dir.OpenLog(v.saved)
		if err == nil {
			err = log.Present()
			log.Close()
		}
		if err != nil {
			v.result.Damage.Why = err.Error()
		}
	}
}

// compareInUse warns of volumes in use that lack a part of the backup's log, as after a promote.
func compareInUse(ctx context.Context, c Cluster, volumes []*filling) error {
	living, err := lookUp(ctx, c, idsOf(volumes))
	if err != nil {
		return err
	}
	var g errgroup.Group
	g.SetLimit(parallelVolumes)
	for _, v := range volumes {
		if now, ok := living[v.saved.ID]; ok && v.result.Why == "" && now.Entry.Generation == v.saved.Generation {
			g.Go(func() error {
				if why := compareLog(ctx, c, v.saved, now.Readers); why != "" {
					v.result.Why = v.describe("it is in use, but " + why)
				}
				return ctx.Err()
			})
		}
	}
	return g.Wait()
}

// compareLog says what is wrong with a volume in use, "" if nothing is known to be. A longer log
// that differs is no sign of a loss: the backup of a damaged or foreign volume is a log of its own.
func compareLog(ctx context.Context, c Cluster, v backup.Volume, readers []volume.NodeID) (why string) {
	for _, node := range readers {
		d, err := c.Logs(node).Describe(ctx, v.ID, nil)
		switch want := v.Log.End; {
		case err != nil:
			why = fmt.Sprintf("could not be compared with the backup: %v", err)
		case !d.IsForeign() && d.Generation == v.Generation && d.Log.End < want:
			return fmt.Sprintf("has %s less than the backup, so it may lack files", volume.Count(want-d.Log.End, "byte"))
		default:
			return ""
		}
	}
	return why
}

// findUnfinished returns the volumes that are being restored, except for ours.
func findUnfinished(ctx context.Context, c Cluster, ours []*filling) (ids []volume.ID, err error) {
	known := make(map[volume.ID]bool, len(ours))
	for _, v := range ours {
		known[v.saved.ID] = true
	}
	for query := (cluster.InventoryQuery{}); ; {
		inv, err := inventory(ctx, c, query)
		if err != nil {
			return nil, err
		}
		for _, v := range inv.Volumes {
			query.After = v.Entry.Volume
			if v.Entry.Restoring != nil && !known[v.Entry.Volume] {
				ids = append(ids, v.Entry.Volume)
			}
		}
		if !inv.More || len(inv.Volumes) == 0 {
			return ids, nil
		}
	}
}
