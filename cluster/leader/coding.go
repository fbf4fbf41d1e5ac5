package leader

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
	"weedd/volume/base/pace"
)

const (
	// conversionInterval is how often the leader checks for volumes to put into shards, or back; less
	// often where that takes long.
	conversionInterval = time.Second
	// minEncodeBackoff is how long a volume is left alone after the first failed attempt to put
	// it into shards. The pause doubles up to maxEncodeBackoff.
	minEncodeBackoff = 10 * time.Minute
	maxEncodeBackoff = 24 * time.Hour
)

// conversionState holds the leader's summary of volumes in shards, and the attempts that failed.
type conversionState struct {
	nextCheckAt time.Time // when the round loop checks again

	mu       sync.Mutex
	backoffs map[volume.ID]backoff
	summary  cluster.ViewCoding
	stuck    cluster.ViewProblem // of volumes whose shards have no place; "" for none

	monitor conversionMonitor
	stalled []cluster.ViewProblem
}

// codeSettings returns Options.Coding, completed with what this term knows of garbage, compactions and rewrites.
func (t *term) codeSettings() placement.CodeSettings {
	code := t.opt.Coding()
	code.Garbage, code.CanRewrite = t.space.garbageRule(), t.checkRewriteSupported() == nil
	code.Compacting, code.AwaitsRoom = t.compactions.busyNodes(), t.roomMaker.hasLatelyRun(time.Now())
	return code
}

// automaticCoding returns the settings for what the leader does unasked. Only the round loop calls it.
func (t *term) automaticCoding(now time.Time) placement.CodeSettings {
	code := t.codeSettings()
	if t.moves.isPaused(now) { // an operator wants volumes to stay as they are for now
		code.IdleAfter = 0 // none goes into shards for being idle
	}
	if t.volatile.compactionOff() {
		code.Garbage.Threshold = 0 // no amount of garbage is due
	}
	code.InBackoff = func(id volume.ID) bool { return t.conversions.inBackoff(id, now, t.room.fullDisks > 0) }
	return code
}

// startConversions proposes the steps that begin to put volumes into shards, or to take them out. It also updates what
// operators see of conversions. It does so at most once per conversionInterval, unless uploads wait for the room that
// shards free. Later rounds finish the conversions.
func (t *term) startConversions(view placement.View, now time.Time) {
	c := &t.conversions
	if uploadsAwaitShards := t.roomMaker.current().Codes; now.Before(c.nextCheckAt) && !uploadsAwaitShards {
		if t.cadence.wasRequested { // this survey may have been requested for the check, so the request is renewed
			t.cadence.requestSurvey()
		}
		return
	}
	began := time.Now()
	// Checks take at most a twentieth of the time.
	defer func() { c.nextCheckAt = now.Add(max(conversionInterval, 20*time.Since(began))) }()
	settings := t.automaticCoding(now)
	plan := placement.PlanConversions(view, t.opt.Placement, settings)
	c.updateSummary(view, settings, plan, now)
	c.updateStalls(placement.Conversions(view, t.opt.Placement, settings), now)
	var steps []placement.Step
	for _, s := range plan.Steps {
		if needsUpgrade(t.opt.Log, s) {
			continue // the status names the masters that must be upgraded first
		}
		steps = append(steps, s)
		c.noteAttempt(s.Change.Next, now)
	}
	if len(steps) > 0 {
		t.proposeSteps(steps)
		t.cadence.requestSurvey()
	}
}

func (c *conversionState) isBusy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.summary.Into)+len(c.summary.Out) > 0
}

// inBackoff reports whether it is too soon for another attempt. The pause is shorter while a disk is full.
func (c *conversionState) inBackoff(id volume.ID, now time.Time, hasFullDisk bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := c.backoffs[id]
	if hasFullDisk {
		last.Pause /= backoffDivisorForRoom
	}
	return !last.IsDue(now)
}

// noteAttempt starts or extends the backoff of a volume whose next entry begins an encoding. The backoff is
// forgotten if the encoding succeeds.
func (c *conversionState) noteAttempt(next volume.Entry, now time.Time) {
	if next.Coding == nil || next.Coding.Stage != volume.CodingBegun {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.backoffs[next.Volume] = c.backoffs[next.Volume].next(now, minEncodeBackoff, maxEncodeBackoff, "")
}

// noteOutcomes records how the attempts to put volumes into shards have ended, as far as the steps show that. A success
// clears the volume's backoff. A return to copies restarts the backoff, and keeps the step's reason for the status.
func (c *conversionState) noteOutcomes(steps []placement.Step, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range steps {
		attempt, wasTried := c.backoffs[s.Volume]
		if !wasTried || s.Change == nil || s.Change.Next.Coding == nil {
			continue
		}
		switch s.Change.Next.Coding.Stage {
		case volume.CodingDone: // updateSummary would miss this success if the volume left its shards at once
			delete(c.backoffs, s.Volume)
		case volume.CodingPlain: // the volume goes back to copies
			attempt.FailedAt, attempt.why = now, s.Reason
			c.backoffs[s.Volume] = attempt
		}
	}
}

// updateSummary counts the volumes kept as copies, kept in shards, and being converted. It also
// forgets the backoffs of conversions that have succeeded or are long past.
func (c *conversionState) updateSummary(
	view placement.View, settings placement.CodeSettings, plan placement.ConversionPlan, now time.Time,
) {
	c.mu.Lock()
	defer c.mu.Unlock()
	summary := cluster.ViewCoding{Short: plan.Short, Why: plan.WhyShort, Schemes: map[string]int{}}
	for i := range view.Volumes {
		e := view.Volumes[i].Entry
		shown := viewVolume(view.Volumes[i])
		switch {
		case e.Coding == nil:
			summary.Plain.Add(shown)
			if e.Form == volume.FormShards { // an operator wants it in shards
				summary.Waiting++
			}
			if a := c.backoffs[e.Volume]; a.why != "" && isFailureOutdated(&view.Volumes[i], settings) {
				a.why = ""
				c.backoffs[e.Volume] = a
			}
		case e.Coding.Stage == volume.CodingBegun: // on its way into shards
			summary.Into = append(summary.Into, e.Volume)
			summary.Plain.Add(shown)
		case e.Coding.Stage == volume.CodingPlain: // on its way back to copies
			summary.Out = append(summary.Out, e.Volume)
			summary.Coded.Add(shown)
		default:
			delete(c.backoffs, e.Volume)
			summary.Coded.Add(shown)
			summary.Schemes[fmt.Sprintf("%d+%d", e.Coding.Data, e.Coding.Parity)]++
		}
	}
	isObsolete := func(id volume.ID, a backoff) bool { return findVolume(view, id) == nil || a.expired(now) }
	maps.DeleteFunc(c.backoffs, isObsolete)
	c.summary, c.stuck = summary, cluster.ViewProblem{}
	if plan.Stuck > 0 {
		c.stuck = warnProblem(shardsStuck, "volumes with shards that have no place (%d): %s", plan.Stuck, plan.WhyStuck)
		c.stuck = withFirstStep(c.stuck, "add a volume server, or bring one back, or make room on one")
	}
}

// isFailureOutdated reports whether a failure to put vol into shards is no longer worth a report: an operator has
// chosen the form, the volume takes files again, or shards are ruled out anyway.
func isFailureOutdated(vol *placement.Volume, settings placement.CodeSettings) bool {
	e := vol.Entry
	return e.Form != "" || e.State == volume.StateOpen || vol.WhyNeverInShards(settings) != ""
}

func (c *conversionState) updateStalls(found []placement.Conversion, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.monitor.update(now, found)
	c.stalled = c.monitor.problems(now)
}

// status returns the last summary, and the problems of conversions that have failed, lack nodes
// or have stalled.
func (c *conversionState) status() (v cluster.ViewCoding, problems []cluster.ViewProblem) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v = c.summary
	for id, attempt := range c.backoffs {
		if attempt.why != "" {
			p := warnProblem(codingFailed, "volume %d is kept as copies: %s", id, attempt.why)
			p = withFirstStep(p, "if this does not pass by itself, remove that cause")
			problems = append(problems, withCommand(p, "", "weedd code", id.String()))
		}
	}
	slices.SortFunc(problems, func(a, b cluster.ViewProblem) int { return strings.Compare(a.What, b.What) })
	if v.Short > 0 {
		problems = append(problems, infoProblem(codingShort,
			"volumes kept as copies because too few nodes can take their shards (%d): %s", v.Short, v.Why))
	}
	if c.stuck.What != "" {
		problems = append(problems, c.stuck)
	}
	return v, append(problems, c.stalled...)
}

// whyNotConverted says, for weedd explain, why a wanted conversion to or from shards has not
// begun; "" if none is wanted.
func (t *term) whyNotConverted(view placement.View, id volume.ID) string {
	why, wanted := placement.WhyNotConverted(view, t.opt.Placement, t.codeSettings(), id)
	t.conversions.mu.Lock()
	last, tried := t.conversions.backoffs[id]
	t.conversions.mu.Unlock()
	untilRetry := time.Until(last.RetryAt()).Round(time.Second)
	switch {
	case !wanted:
		return ""
	case why != "":
		return "it is not in shards: " + why
	case tried && last.why != "" && untilRetry > 0:
		return fmt.Sprintf("it is not in shards: %s; the next attempt is in %v", last.why, untilRetry)
	}
	return "it will be converted to or from shards when other volumes are done"
}

// sizeReportTimeout is how long "weedd code" waits for a report of the latest uploads. Volume servers
// report sizes every second, and a call to the leader may take three.
const sizeReportTimeout = 1500 * time.Millisecond

// namesVolume reports whether op is about the volume of e, by its number or by its collection.
func namesVolume(op cluster.Code, e *volume.Entry) bool {
	return slices.Contains(op.Volumes, e.Volume) || op.Collection != nil && *op.Collection == e.Spec.Collection
}

// awaitSizes waits while op names an open volume that seems too small for shards: uploads that
// were acknowledged a moment ago may not be reported yet.
func (t *term) awaitSizes(ctx context.Context, op cluster.Code) {
	ctx, cancel := context.WithTimeout(ctx, sizeReportTimeout)
	defer cancel()
	small := func(vol placement.Volume) bool {
		e := vol.Entry
		return namesVolume(op, e) && e.State == volume.StateOpen && vol.TooSmallForShards(t.codeSettings())
	}
	for ctx.Err() == nil {
		cat, _ := t.opt.Log.Catalog()
		if !slices.ContainsFunc(t.topo.View(cat, time.Now()).Volumes, small) {
			return
		}
		pace.Sleep(ctx, roundInterval)
	}
}

// handleCode handles weedd code: it marks the volumes of op to be kept in shards, or with Undo as copies, and
// returns what follows for each. The conversions begin in a later survey. Volumes that SeaweedFS has erasure-coded
// are adopted first. A dry run changes nothing.
func (t *term) handleCode(ctx context.Context, op cluster.Code) (cluster.Outcome, error) {
	adopted, err := t.adopter.adoptForeignShards(ctx, op)
	if err != nil {
		return cluster.Outcome{}, fmt.Errorf("code: %w", err)
	}
	if !op.Undo {
		t.awaitSizes(ctx, op) // a volume may seem too small for shards until its last uploads are reported
	}
	for {
		cat, _ := t.opt.Log.Catalog()
		ids, err := volumesToMark(cat, op, adopted)
		if err != nil {
			return cluster.Outcome{}, err
		}
		skipImpossible := op.Collection != nil // else one volume that can never go into shards fails the request
		view := t.topo.View(cat, time.Now())
		changes, volumes, err := placement.SetForm(view, t.opt.Placement, t.codeSettings(), ids, op.Undo, skipImpossible)
		if err != nil {
			return cluster.Outcome{}, fmt.Errorf("code: %w", err)
		}
		if op.DryRun {
			return outcomeListing(append(volumes, adopted...)), nil
		}
		stale, err := t.proposeForms(ctx, changes)
		if err != nil {
			return cluster.Outcome{}, fmt.Errorf("code: %w", err)
		}
		if stale { // a volume has changed meanwhile, so all are planned again
			continue
		}
		t.requestSurvey()
		t.log.Info("operator requested conversion to or from shards", "volumes", len(volumes), "undo", op.Undo)
		return outcomeListing(volumes), nil
	}
}

// volumesToMark lists the volumes that op names. It fails if there are none, and none were adopted for op either.
func volumesToMark(cat *catalog.Catalog, op cluster.Code, adopted []cluster.Explanation) ([]volume.ID, error) {
	ids := slices.Clone(op.Volumes)
	if op.Collection != nil {
		ids = append(ids, volumesOf(cat, *op.Collection)...)
		if len(ids) == 0 && len(adopted) == 0 {
			return nil, fmt.Errorf("%w: collection %q has no volumes", volume.ErrNotFound, *op.Collection)
		}
	}
	if len(ids) == 0 && len(adopted) == 0 {
		return nil, fmt.Errorf("%w: name a volume or a collection", volume.ErrBadRequest)
	}
	if op.DryRun { // a dry run has adopted nothing, so those volumes are not in the catalog
		ids = slices.DeleteFunc(ids, func(id volume.ID) bool {
			return slices.ContainsFunc(adopted, func(x cluster.Explanation) bool { return x.Entry.Volume == id })
		})
	}
	return ids, nil
}

// proposeForms proposes the changes of weedd code. stale says that some were refused because their entries
// had changed; the others are decided all the same.
func (t *term) proposeForms(ctx context.Context, changes []catalog.Change) (stale bool, err error) {
	for batch := range slices.Chunk(changes, maxChangesPerCommand) {
		res, err := t.opt.Log.Propose(ctx, catalog.Command{Change: &catalog.Batch{Changes: batch}})
		if err := errors.Join(err, res.Err); err != nil {
			return false, err
		}
		for _, err := range res.Errs {
			if errors.Is(err, volume.ErrStale) {
				stale = true
			} else if err != nil {
				return false, err
			}
		}
	}
	return stale, nil
}
