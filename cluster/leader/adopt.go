package leader

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// maxAdoptionsPerRound bounds the adoptions that one round begins: each is a separate command, and
// thousands must not delay the round.
const maxAdoptionsPerRound = 50

// startAdoptions begins the adoption of foreign volumes (rules R15, R16) and reports
// whether it did. What is not adopted is logged when the reason changes.
func (t *term) startAdoptions(view placement.View, now time.Time) (started bool) {
	if len(view.Strays) == 0 && len(t.foreignSeenAt) == 0 {
		return false
	}
	t.trackForeign(view, now)
	refused := map[volume.ID]string{}
	begun := 0
	for _, a := range append(placement.PlanAdoptions(view, func(id volume.ID) time.Duration { return now.Sub(t.foreignSeenAt[id]) }, t.opt.Placement), t.planShardAdoptions(view, now)...) {
		switch {
		case a.Adopt == nil:
			refused[a.Volume] = a.Problem
		case begun < maxAdoptionsPerRound && t.admitAdoption(a.Adopt, now):
			begun++
			if err := t.proposeAdopt(t.ctx, a.Adopt); err != nil {
				refused[a.Volume] = err.Error()
				continue
			}
			started = true
		}
	}
	t.mu.Lock()
	was := t.notAdopted
	t.notAdopted = refused
	t.mu.Unlock()
	for id, why := range refused {
		if was[id] != why {
			t.log.Warn("SeaweedFS's files are not adopted", "volume", id, "reason", why)
		}
	}
	return started
}

// admitAdoption reports whether it is time for an adoption. The first attempt begins
// immediately; each later one waits longer.
func (t *term) admitAdoption(cmd *catalog.Adopt, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	a, again := t.rebuildBackoff[cmd.Volume]
	if again && now.Sub(a.lastAt) < a.delay {
		return false
	}
	if cmd.Version != 0 {
		t.rebuildBackoff[cmd.Volume] = a.next(now, minRebuildBackoff, maxRebuildBackoff, "")
	}
	return true
}

// trackForeign notes since when foreign volumes are seen.
func (t *term) trackForeign(view placement.View, now time.Time) {
	present := map[volume.ID]bool{}
	for _, s := range view.Strays {
		if id := s.Report.Volume; s.Report.Copy == 0 {
			present[id] = true
			if t.foreignSeenAt[id].IsZero() {
				t.foreignSeenAt[id] = now
			}
		}
	}
	maps.DeleteFunc(t.foreignSeenAt, func(id volume.ID, _ time.Time) bool { return !present[id] })
	maps.DeleteFunc(t.shardsMissingSince, func(id volume.ID, _ time.Time) bool { return !present[id] })
}

// planShardAdoptions returns the adoptions of volumes that SeaweedFS has erasure-coded, and
// tracks since when shards of each are missing. These volumes go into shards again, so they
// wait until all masters know volume.Entry.Form.
func (t *term) planShardAdoptions(view placement.View, now time.Time) []placement.Adoption {
	if t.opt.Log.Allows(formVersion) != nil {
		return nil
	}
	return placement.PlanShardAdoptions(view, t.opt.Placement, func(id volume.ID, missing bool) time.Duration {
		switch {
		case !missing:
			delete(t.shardsMissingSince, id)
			return 0
		case t.shardsMissingSince[id].IsZero():
			t.shardsMissingSince[id] = now
		}
		return now.Sub(t.shardsMissingSince[id])
	})
}

// formVersion is the protocol version of masters that know volume.Entry.Form.
var formVersion = catalog.Command{Change: &catalog.Batch{Changes: []catalog.Change{{Next: volume.Entry{Form: volume.FormShards}}}}}.Version()

// adoptForeignShards begins to adopt the volumes that op names and SeaweedFS has erasure-coded.
// It returns an explanation for each.
func (t *term) adoptForeignShards(ctx context.Context, op cluster.Code) (adopted []cluster.Explanation, err error) {
	cat, _ := t.opt.Log.Catalog()
	var ids []volume.ID
	for _, f := range t.foreignVolumes(cat) {
		e := f.Entry
		if f.OnlyInShards() && (slices.Contains(op.Volumes, e.Volume) || op.Collection != nil && *op.Collection == e.Spec.Collection) {
			ids = append(ids, e.Volume)
			adopted = append(adopted, cluster.Explanation{Entry: *e, Next: e, Why: placement.AdoptedFirst})
		}
	}
	if len(ids) == 0 || op.DryRun {
		return adopted, nil
	}
	if t.opt.Placement.NoAdopt {
		return nil, fmt.Errorf("%w: volume %d stays in SeaweedFS's shards because master.adopt is false", volume.ErrBadRequest, ids[0])
	}
	if err := t.opt.Log.Allows(formVersion); err != nil {
		return nil, fmt.Errorf("volumes %v, which SeaweedFS has erasure-coded: %w", ids, err)
	}
	for _, a := range placement.PlanShardAdoptions(t.topo.View(cat, time.Now()), t.opt.Placement, func(volume.ID, bool) time.Duration { return 0 }, ids...) {
		err := fmt.Errorf("%w: volume %d: %s", volume.ErrBadRequest, a.Volume, a.Problem)
		if a.Adopt != nil {
			err = t.proposeAdopt(ctx, a.Adopt)
		}
		if err != nil {
			return nil, err
		}
	}
	cat, _ = t.opt.Log.Catalog()
	for _, id := range ids {
		if _, begun := cat.Volume(id); !begun {
			return nil, fmt.Errorf("%w: volume %d: nodes with its shards are down or have not reported their volumes yet", volume.ErrUnavailable, id)
		}
	}
	return adopted, nil
}

func (t *term) proposeAdopt(ctx context.Context, cmd *catalog.Adopt) error {
	if cmd.Holder.Copy == 0 {
		cmd.Holder.Copy = volume.NewCopyID()
	}
	res, err := t.opt.Log.Propose(ctx, catalog.Command{Adopt: cmd})
	if err := cmp.Or(err, res.Err); err != nil {
		return err
	}
	t.log.Info("adopting SeaweedFS's files", "volume", cmd.Volume, "collection", cmd.Spec.Collection, "primary", cmd.Holder.Node, "sources", len(cmd.Sources))
	return nil
}

// pendingAdoptions lists the volumes whose adoption has not begun, and is not refused.
func (t *term) pendingAdoptions(view placement.View) (ids []volume.ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	cat, _ := t.opt.Log.Catalog()
	for _, s := range view.Strays {
		id := s.Report.Volume
		if _, inCatalog := cat.Volume(id); s.Report.Copy == 0 && s.Report.Adoptable && !inCatalog && !s.Deleted && t.notAdopted[id] == "" && !t.opt.Placement.NoAdopt {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// notAdoptedProblems tells an operator what is not adopted, and why.
func (t *term) notAdoptedProblems() (out []cluster.ViewProblem) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(t.notAdopted)) {
		out = append(out, warnProblem(adoptionRefused, "volume %d: SeaweedFS's files are served read-only and not adopted: %s", id, t.notAdopted[id]))
	}
	return out
}

// adoptionProblem says how far the adoption of a volume has come.
func adoptionProblem(vol placement.Volume) (cluster.ViewProblem, bool) {
	h := vol.Entry.InSync[0]
	for _, c := range vol.Copies {
		if c.Node == h.Node && c.Report.Copy == h.Copy && c.Report.State != volume.CopyHealthy {
			return errorProblem(adoptionFailed, "volume %d cannot be adopted from SeaweedFS's files: node %s: %s", vol.Entry.Volume, h.Node, c.Report.Reason), true
		}
	}
	return warnProblem(adoptionRuns, "volume %d is being adopted from SeaweedFS's files on node %s", vol.Entry.Volume, h.Node), true
}

// changedFilesProblems says what to do when another program has written to copies that the
// cluster counts on, for example after SeaweedFS has run on the files.
func changedFilesProblems(volumes []placement.Volume) []cluster.ViewProblem {
	n := 0
	for _, vol := range volumes {
		if slices.ContainsFunc(vol.Copies, func(c placement.Copy) bool { return c.Report.Changed && c.Report.State == volume.CopyLost }) {
			n++
		}
	}
	if n == 0 {
		return nil
	}
	return []cluster.ViewProblem{warnProblem(filesChanged, "another program, such as SeaweedFS, has written to the files of %s since weedd last ran. To adopt them as they are now: "+
		"stop weedd on all hosts, move its data directory elsewhere, delete the *.wcopy files next to the volumes, and start weedd again", volume.Count(n, "volume"))}
}
