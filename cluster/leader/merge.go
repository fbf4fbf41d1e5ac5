package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

const volumeForked problemType = "volume-forked"

// handleMerge ends the forks of volumes, whose copies took different writes, or for a dry run reports what would
// happen. With m.Keep, each volume continues with the copy on that node. Otherwise its entry asks the primary to
// merge the copies, which happens later.
func (t *term) handleMerge(ctx context.Context, m cluster.Merge) (out cluster.Outcome, err error) {
	if len(m.Volumes) == 0 {
		return out, fmt.Errorf("%w: merge: name at least one volume", volume.ErrBadRequest)
	}
	cat, _ := t.opt.Log.Catalog()
	var keep cluster.ViewNode
	if m.Keep != "" {
		const undoesDrain = false
		if keep, err = t.findNode(m.Keep, undoesDrain, cat); err != nil {
			return out, err
		}
	}
	// Each pass plans for the volumes that are not decided yet, from the newest catalog.
	for pending := m.Volumes; len(pending) > 0; {
		steps, err := placement.ResolveForks(t.topo.View(cat, time.Now()), pending, keep.ID)
		if err != nil {
			return out, fmt.Errorf("merge: %w", err)
		}
		pending = nil
		for _, s := range steps {
			before, _ := cat.Volume(s.Volume)
			next := &s.Change.Next
			if !m.DryRun {
				const why = "an operator ran weedd merge"
				next, err = t.batcher.proposeChange(cluster.WithReason(ctx, why), *s.Change)
			}
			switch {
			case errors.Is(err, volume.ErrStale): // its entry has changed meanwhile, so it is planned again
				pending = append(pending, s.Volume)
			case err != nil:
				return out, fmt.Errorf("merge: %w", err)
			case len(out.Volumes) == maxExplained: // the rest is only counted
				out.More++
			default:
				out.Volumes = append(out.Volumes, cluster.Explanation{Entry: *before, Next: next, Why: s.Reason})
			}
		}
		cat, _ = t.opt.Log.Catalog()
	}
	if !m.DryRun {
		t.log.Warn("operator decided about copies that differ", "volumes", m.Volumes, "keep", keep.ID)
	}
	return out, nil
}

// forkProblems reports the volumes whose copies took different writes (rule R25). Each volume that is being
// merged has a problem of its own. Those that wait for an operator share the first one, because a restored
// host may have many.
func forkProblems(view placement.View) []cluster.ViewProblem {
	var waiting []placement.Volume
	var merging []cluster.ViewProblem
	for _, vol := range view.Volumes {
		switch fork := vol.Entry.Fork; {
		case fork == nil:
		case fork.Merge:
			merging = append(merging, mergeProblem(vol))
		default:
			waiting = append(waiting, vol)
		}
	}
	if len(waiting) == 0 {
		return merging
	}
	return append([]cluster.ViewProblem{waitingForksProblem(view, waiting)}, merging...)
}

func mergeProblem(vol placement.Volume) cluster.ViewProblem {
	id := vol.Entry.Volume
	what, stuck := vol.ForkStatus()
	if stuck == "" {
		p := errorProblem(volumeForked, "volume %d: %s; they are being merged", id, what)
		return withFirstStep(p, "wait for the merge")
	}
	return withFirstStep(errorProblem(volumeForked, "volume %d: %s; the merge is stuck: %s", id, what, stuck),
		"remove the cause, and the merge goes on; or choose one of the copies with weedd merge %d --keep NODE", id)
}

// waitingForksProblem describes the first of the forked volumes that wait for an operator, and advises one
// weedd merge for all of them. If something would keep that command from working, the first step removes it.
func waitingForksProblem(view placement.View, waiting []placement.Volume) cluster.ViewProblem {
	what, _ := waiting[0].ForkStatus()
	p := errorProblem(volumeForked, "volume %d: %s", waiting[0].Entry.Volume, what)
	if len(waiting) > 1 {
		p.What += fmt.Sprintf("; the same holds for %d more", len(waiting)-1)
	}
	var ids []volume.ID
	var arguments []string
	var downPrimary volume.NodeID
	for _, vol := range waiting {
		e := vol.Entry
		ids = append(ids, e.Volume)
		arguments = append(arguments, e.Volume.String())
		if !slices.ContainsFunc(view.Nodes, func(n placement.Node) bool { return n.ID == e.Primary && n.Alive }) {
			downPrimary = e.Primary
		}
	}
	const keepNone = "" // the copies are merged, as without --keep
	if _, err := placement.ResolveForks(view, ids, keepNone); err != nil {
		p = withFirstStep(p, "remove what prevents the merge (%v)", err)
	} else if downPrimary != "" {
		p = withFirstStep(p, "start node %s, which has to do the merge; "+
			"or if its copy is permanently lost, name another node with --keep", downPrimary)
	} else {
		p = p.WithRemedy(cluster.Remedy{Kind: cluster.MergeForks, Volumes: ids})
	}
	return withCommand(p, "", "weedd merge", arguments...)
}
