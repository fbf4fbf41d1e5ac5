package leader

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/cluster/topology"
	"weedd/volume"
)

// maxAdoptionsPerRound bounds the adoptions that one round begins: each is a separate command, and
// thousands must not delay the round.
const maxAdoptionsPerRound = 50

// adopter turns foreign volumes into volumes of the cluster, and remembers why it has refused some.
type adopter struct {
	opt      *Options
	ctx      context.Context // of the term
	log      *slog.Logger
	topo     *topology.Map
	rebuilds *rebuildPacer

	// Used by the round loop alone.
	foreignSeenAt      map[volume.ID]time.Time // when foreign volumes were first seen
	shardsMissingSince map[volume.ID]time.Time // since when shards of foreign volumes are missing

	mu         sync.Mutex
	notAdopted map[volume.ID]string // foreign volumes that are not adopted, and why
}

// startAdoptions begins to adopt the foreign volumes that are due (rules R15, R16), and reports whether it
// began any. It remembers why the others are refused, and logs each reason once. An adoption that exceeds
// maxAdoptionsPerRound, or is in a backoff, is not refused: it waits for a later round.
func (a *adopter) startAdoptions(view placement.View, now time.Time) (started bool) {
	if len(view.Strays) == 0 && len(a.foreignSeenAt) == 0 { // there is nothing to adopt, and nothing to forget
		return false
	}
	a.trackForeign(view, now)
	seenFor := func(id volume.ID) time.Duration { return now.Sub(a.foreignSeenAt[id]) }
	plans := append(placement.PlanAdoptions(view, seenFor, a.opt.Placement), a.planShardAdoptions(view, now)...)
	refused := map[volume.ID]string{}
	proposed := 0
	for _, plan := range plans {
		switch {
		case plan.Adopt == nil: // it cannot be adopted
			refused[plan.Volume] = plan.Problem
		case proposed < maxAdoptionsPerRound && a.rebuilds.admitAdoption(plan.Adopt, now):
			proposed++
			if err := a.proposeAdopt(a.ctx, plan.Adopt); err != nil {
				refused[plan.Volume] = err.Error()
				continue
			}
			started = true
		}
	}
	a.noteRefusals(refused)
	return started
}

// noteRefusals replaces the reasons why volumes are not adopted, and logs those that are new.
func (a *adopter) noteRefusals(refused map[volume.ID]string) {
	a.mu.Lock()
	before := a.notAdopted
	a.notAdopted = refused
	a.mu.Unlock()
	for id, why := range refused {
		if before[id] != why {
			a.log.Warn("SeaweedFS's files are not adopted", "volume", id, "reason", why)
		}
	}
}

// trackForeign notes since when each of SeaweedFS's volumes has been reported, and forgets those that no longer
// are.
func (a *adopter) trackForeign(view placement.View, now time.Time) {
	present := map[volume.ID]bool{}
	for _, s := range view.Strays {
		if id := s.Report.Volume; s.Report.IsForeign() {
			present[id] = true
			if a.foreignSeenAt[id].IsZero() {
				a.foreignSeenAt[id] = now
			}
		}
	}
	maps.DeleteFunc(a.foreignSeenAt, func(id volume.ID, _ time.Time) bool { return !present[id] })
	maps.DeleteFunc(a.shardsMissingSince, func(id volume.ID, _ time.Time) bool { return !present[id] })
}

// planShardAdoptions returns the adoptions of volumes that SeaweedFS has erasure-coded, and tracks since when each has
// lacked shards. It returns none while a master is too old to know volume.Entry.Form, which these adoptions set.
func (a *adopter) planShardAdoptions(view placement.View, now time.Time) []placement.Adoption {
	if a.opt.Log.Allows(formVersion) != nil {
		return nil
	}
	return placement.PlanShardAdoptions(view, a.opt.Placement, func(id volume.ID, lacksShards bool) time.Duration {
		switch {
		case !lacksShards:
			delete(a.shardsMissingSince, id)
			return 0
		case a.shardsMissingSince[id].IsZero():
			a.shardsMissingSince[id] = now
		}
		return now.Sub(a.shardsMissingSince[id])
	})
}

// formVersion is the protocol version of masters that know volume.Entry.Form.
var formVersion = versionOfChange(catalog.Change{Next: volume.Entry{Form: volume.FormShards}})

// adoptForeignShards begins to adopt the volumes that op names and SeaweedFS has erasure-coded, and returns an
// explanation for each. A dry run only returns those. It fails unless the adoption of every such volume has begun.
func (a *adopter) adoptForeignShards(ctx context.Context, op cluster.Code) (adopted []cluster.Explanation, err error) {
	cat, _ := a.opt.Log.Catalog()
	var ids []volume.ID
	for _, f := range a.foreignVolumes(cat) {
		e := f.Entry
		if f.OnlyInShards() && namesVolume(op, e) {
			ids = append(ids, e.Volume)
			adopted = append(adopted, cluster.Explanation{Entry: *e, Next: e, Why: placement.AdoptedFirst})
		}
	}
	if len(ids) == 0 || op.DryRun {
		return adopted, nil
	}
	if a.opt.Placement.NoAdopt {
		return nil, fmt.Errorf("%w: volume %d stays in SeaweedFS's shards because master.adopt is false",
			volume.ErrBadRequest, ids[0])
	}
	if err := a.opt.Log.Allows(formVersion); err != nil {
		return nil, fmt.Errorf("volumes %v, which SeaweedFS has erasure-coded: %w", ids, err)
	}
	// The plan would also adopt other volumes that have long lacked shards, so it is told that none has.
	neverMissing := func(volume.ID, bool) time.Duration { return 0 }
	view := a.topo.View(cat, time.Now())
	for _, plan := range placement.PlanShardAdoptions(view, a.opt.Placement, neverMissing, ids...) {
		if plan.Adopt == nil {
			return nil, fmt.Errorf("%w: volume %d: %s", volume.ErrBadRequest, plan.Volume, plan.Problem)
		}
		if err := a.proposeAdopt(ctx, plan.Adopt); err != nil {
			return nil, err
		}
	}
	// A volume for which no plan was made has caused no error above. Only the catalog shows that it was left out.
	cat, _ = a.opt.Log.Catalog()
	for _, id := range ids {
		if _, begun := cat.Volume(id); !begun {
			return nil, fmt.Errorf(
				"%w: volume %d: nodes with its shards are down or have not reported their volumes yet",
				volume.ErrUnavailable, id)
		}
	}
	return adopted, nil
}

// proposeAdopt proposes an adoption. It gives the first copy an id if the plan has left that open.
func (a *adopter) proposeAdopt(ctx context.Context, cmd *catalog.Adopt) error {
	if placement.NeedsCopyID(cmd.Holder) {
		cmd.Holder.Copy = volume.NewCopyID()
	}
	if err := decide(ctx, a.opt.Log, catalog.Command{Adopt: cmd}); err != nil {
		return err
	}
	a.log.Info("adopting SeaweedFS's files",
		"volume", cmd.Volume, "collection", cmd.Spec.Collection, "primary", cmd.Holder.Node, "sources",
		len(cmd.Sources))
	return nil
}

// pendingAdoptions lists the volumes whose adoption has not begun, and is not refused.
func (a *adopter) pendingAdoptions(view placement.View) (ids []volume.ID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	cat, _ := a.opt.Log.Catalog()
	for _, s := range view.Strays {
		id := s.Report.Volume
		_, inCatalog := cat.Volume(id)
		adoptable := s.Report.IsForeign() && s.Report.Adoptable && !inCatalog && !s.Deleted
		refused := a.notAdopted[id] != "" || a.opt.Placement.NoAdopt
		if adoptable && !refused {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (a *adopter) notAdoptedProblems() (out []cluster.ViewProblem) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(a.notAdopted)) {
		out = append(out, warnProblem(adoptionRefused,
			"volume %d: SeaweedFS's files are served read-only and not adopted: %s", id, a.notAdopted[id]))
	}
	return out
}

// adoptionProblem reports a volume whose adoption has begun. It is an error if the first copy is not healthy.
func adoptionProblem(vol placement.Volume) cluster.ViewProblem {
	first := vol.Entry.InSync[0]
	for _, c := range vol.Copies {
		if c.Node == first.Node && c.Report.Copy == first.Copy && c.Report.State != volume.CopyHealthy {
			return errorProblem(adoptionFailed, "volume %d cannot be adopted from SeaweedFS's files: node %s: %s",
				vol.Entry.Volume, first.Node, c.Report.Reason)
		}
	}
	return warnProblem(adoptionRuns, "volume %d is being adopted from SeaweedFS's files on node %s",
		vol.Entry.Volume, first.Node)
}

// changedFilesProblems reports copies that another program has written to, as when SeaweedFS has run on the files.
// Damage near the end of a copy can look the same. Adopting the files again needs a new data directory, so it is not
// advised for a store with S3, whose metadata is in that directory.
func changedFilesProblems(volumes []placement.Volume, hasS3 bool) []cluster.ViewProblem {
	isChanged := func(c placement.Copy) bool { return c.Report.Changed && c.Report.State == volume.CopyLost }
	n := 0
	for _, vol := range volumes {
		if slices.ContainsFunc(vol.Copies, isChanged) {
			n++
		}
	}
	if n == 0 {
		return nil
	}
	p := warnProblem(filesChanged,
		"another program, such as SeaweedFS, has written to the files of %s since weedd last ran, or they are damaged",
		volume.Count(n, "volume"))
	p = p.WithFirst(saveChangedFiles)
	if !hasS3 {
		p = withStepAfter(p, "only if SeaweedFS has run on them, adopt them as they are now: "+
			"stop weedd on all hosts, move its data directory elsewhere, "+
			"delete the *.wcopy files next to the volumes, and start weedd again")
	}
	return []cluster.ViewProblem{p}
}

const saveChangedFiles = "if no other copy replaces a changed one, save its files with weedd volume export"

// adviseOnUnusedFiles puts a step before all advice to give up a volume, while a node has files that it could not open,
// or that another program has changed. Those files may have the volume's data.
func adviseOnUnusedFiles(problems []cluster.ViewProblem) {
	if hasProblem(problems, filesUnusable) {
		precedeGivingUp(problems, "the files that are set aside may have this data, so first remove that cause if you can")
	}
	if hasProblem(problems, filesChanged) {
		precedeGivingUp(problems, saveChangedFiles)
	}
}
