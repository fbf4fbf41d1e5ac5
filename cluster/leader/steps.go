package leader

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// proposeSteps proposes steps in as few commands as they fit in: first the deletions of volumes, then the changes.
// Volumes that are forgotten, which means given up as lost, are deleted by a command of their own. If a deletion fails,
// the rest is left to the next round. It gives new copies their ids.
func (t *term) proposeSteps(steps []placement.Step) {
	deleted, forgotten := catalog.Delete{}, catalog.Delete{Forget: true}
	var whyDeleted string // the log has only the reason of the last deletion
	var changes []placement.Step
	for _, s := range steps {
		switch {
		case !s.Delete():
			assignCopyIDs(&s.Change.Next)
			changes = append(changes, s)
		case s.Forget:
			forgotten.Volumes = append(forgotten.Volumes, s.Volume)
			whyDeleted = s.Reason
		default:
			deleted.Volumes = append(deleted.Volumes, s.Volume)
			whyDeleted = s.Reason
		}
	}
	for _, d := range []catalog.Delete{deleted, forgotten} {
		if err := t.proposeDeletion(d, whyDeleted); err != nil {
			t.logProposalError("delete volumes", err)
			return
		}
	}
	for batch := range slices.Chunk(changes, maxChangesPerCommand) {
		t.proposeStepBatch(batch)
	}
}

// assignCopyIDs gives a new id to each joining copy of next that was planned without one. If the volume has shards,
// the id also goes into the first part of next.Coding that has no copy yet.
func assignCopyIDs(next *volume.Entry) {
	for i := range next.Joining {
		if placement.NeedsCopyID(next.Joining[i]) {
			next.Joining[i].Copy = volume.NewCopyID()
			next.Coding = next.Coding.Named(next.Joining[i].Copy)
		}
	}
}

// proposeDeletion logs and proposes d, unless it names no volume.
func (t *term) proposeDeletion(d catalog.Delete, why string) error {
	if len(d.Volumes) == 0 {
		return nil
	}
	level := slog.LevelInfo // they are empty, or have expired
	if d.Forget {
		level = slog.LevelWarn
	}
	t.log.Log(t.ctx, level, "deleting volumes", "volumes", d.Volumes, "reason", why)
	return decide(cluster.WithReason(t.ctx, why), t.opt.Log, catalog.Command{Delete: &d})
}

// maxLoggedSteps is up to how many steps of one command get a line each in the ordinary log.
const maxLoggedSteps = 20

// proposeStepBatch proposes the changes of steps as one command, and logs what became of each.
// A step that is refused is left to the next round.
func (t *term) proposeStepBatch(steps []placement.Step) {
	batch, causes := catalog.Batch{}, cluster.Causes{}
	for _, s := range steps {
		batch.Changes = append(batch.Changes, *s.Change)
		causes[s.Volume] = cluster.Cause{Why: s.Reason}
	}
	before, _ := t.opt.Log.Catalog()
	res, err := t.opt.Log.Propose(cluster.WithCauses(t.ctx, causes), catalog.Command{Change: &batch})
	if err := cmp.Or(err, res.Err); err != nil {
		t.logProposalError("settle volumes", err)
		return
	}
	for i, s := range steps {
		if err := res.Errs[i]; err != nil {
			// Something else changed the volume meanwhile; the next round sees it.
			t.log.Debug("step refused", "volume", s.Volume, "reason", s.Reason, "err", err)
			continue
		}
		if was, ok := before.Volume(s.Volume); ok {
			t.countRepairs(was, res.Entries[i])
		}
		level := slog.LevelInfo
		if len(steps) > maxLoggedSteps {
			level = slog.LevelDebug
		}
		t.log.Log(t.ctx, level, "volume settled", "volume", s.Volume, "epoch", res.Entries[i].Epoch,
			"state", res.Entries[i].State, "primary", res.Entries[i].Primary, "reason", s.Reason)
	}
	if len(steps) > maxLoggedSteps {
		t.log.Info("volumes settled", "volumes", len(steps), "first", steps[0].Reason)
	}
}

// logProposalError logs a proposal that failed, unless it failed because the term is over.
func (t *term) logProposalError(what string, err error) {
	if t.ctx.Err() == nil && !errors.Is(err, volume.ErrNotLeader) {
		t.log.Warn("cannot "+what, "err", err)
	}
}

// commandVersion returns the protocol version that masters need for these steps. None of them may be a deletion.
func commandVersion(steps []placement.Step) uint8 {
	var batch catalog.Batch
	for _, s := range steps {
		batch.Changes = append(batch.Changes, *s.Change)
	}
	return catalog.Command{Change: &batch}.Version()
}

// needsUpgrade reports whether some master is too old for the step s, which must not be a deletion.
func needsUpgrade(log Log, s placement.Step) bool {
	return log.Allows(versionOfChange(*s.Change)) != nil
}

// versionOfChange returns the protocol version that masters need for such a change.
func versionOfChange(ch catalog.Change) uint8 {
	return catalog.Command{Change: &catalog.Batch{Changes: []catalog.Change{ch}}}.Version()
}

// decide proposes cmd. It fails if the proposal does, or the catalog refuses the command.
func decide(ctx context.Context, log Log, cmd catalog.Command) error {
	res, err := log.Propose(ctx, cmd)
	return cmp.Or(err, res.Err)
}
