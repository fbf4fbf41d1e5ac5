package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

const (
	// codingLook is how often the leader looks for volumes to put into shards, or back; less
	// often where that takes long.
	codingLook = time.Second
	// codingPause is how long a volume is left alone after the first failed attempt to put
	// it into shards. The pause doubles up to codingPauseMost.
	codingPause     = 10 * time.Minute
	codingPauseMost = 24 * time.Hour
)

// codings holds the leader's summary of volumes in shards, and the attempts that failed.
type codings struct {
	next time.Time // when the round loop looks again

	mu    sync.Mutex
	tried map[volume.ID]attempt
	seen  cluster.ViewCoding
	stuck cluster.ViewProblem // of volumes whose lost shards have no other place; "" for none

	running conversions
	stalled []cluster.ViewProblem
}

// codeSettings returns the settings in effect.
func (t *term) codeSettings() placement.CodeSettings {
	var code placement.CodeSettings
	if t.opt.Coding != nil {
		code = t.opt.Coding()
	}
	code.GarbageThreshold, code.CanRewrite = t.opt.GarbageThreshold, t.mayRewrite() == nil
	return code
}

// code begins to put volumes into shards, or to take them out. Settle does the rest.
func (t *term) code(view placement.View, now time.Time) {
	c := &t.codings
	if now.Before(c.next) {
		return
	}
	began := time.Now()
	defer func() { c.next = now.Add(max(codingLook, 20*time.Since(began))) }()
	settings := t.codeSettings()
	if t.moves.isPaused(now) { // an operator wants volumes to stay as they are for now
		settings.After = 0
	}
	found := placement.PlanConversions(view, t.opt.Placement, settings, func(id volume.ID) bool { return c.rests(id, now) })
	c.look(view, settings, found, now)
	c.watch(placement.Conversions(view, t.opt.Placement, settings), now)
	var steps []placement.Step
	for _, s := range found.Steps {
		if ch := *s.Change; t.opt.Log.Allows(catalog.Command{Change: &catalog.Batch{Changes: []catalog.Change{ch}}}.Version()) == nil { // otherwise the view names the masters to upgrade first
			steps = append(steps, s)
			c.begins(ch.Next, now)
		}
	}
	if len(steps) > 0 {
		t.takeSteps(steps)
	}
}

// rests reports whether it is too soon for another attempt.
func (c *codings) rests(id volume.ID, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	a, ok := c.tried[id]
	return ok && now.Sub(a.last) < a.pause
}

// begins notes an attempt. look forgets it if it succeeds.
func (c *codings) begins(next volume.Entry, now time.Time) {
	if next.Coding == nil || next.Coding.Stage != volume.CodingBegun {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tried[next.Volume] = c.tried[next.Volume].next(now, codingPause, codingPauseMost, "")
}

// gaveUp notes why volumes did not get into shards.
func (c *codings) gaveUp(steps []placement.Step, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range steps {
		switch a, ok := c.tried[s.Volume]; {
		case !ok || s.Change == nil || s.Change.Next.Coding == nil:
		case s.Change.Next.Coding.Stage == volume.CodingDone: // it may leave its shards again before the next look
			delete(c.tried, s.Volume)
		case s.Change.Next.Coding.Stage == volume.CodingPlain:
			a.last, a.why = now, s.Reason
			c.tried[s.Volume] = a
		}
	}
}

// look counts the volumes kept as copies and in shards.
func (c *codings) look(view placement.View, settings placement.CodeSettings, found placement.ConversionPlan, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	seen := cluster.ViewCoding{Short: found.Short, Why: found.WhyShort}
	there := map[volume.ID]bool{}
	for i := range view.Volumes {
		e := view.Volumes[i].Entry
		there[e.Volume] = true
		shown := viewVolume(view.Volumes[i])
		switch {
		case e.Coding == nil:
			seen.Plain.Add(shown)
			if e.Form == volume.FormShards {
				seen.Waiting++
			}
			if a := c.tried[e.Volume]; a.why != "" && (e.Form != "" || view.Volumes[i].WhyNeverInShards(settings) != "") {
				a.why = "" // the failure is no longer what keeps it as copies
				c.tried[e.Volume] = a
			}
			continue
		case e.Coding.Stage == volume.CodingBegun:
			seen.Into = append(seen.Into, e.Volume)
			seen.Plain.Add(shown)
		case e.Coding.Stage == volume.CodingPlain:
			seen.Out = append(seen.Out, e.Volume)
			seen.Coded.Add(shown)
		default:
			delete(c.tried, e.Volume)
			seen.Coded.Add(shown)
		}
	}
	for id, a := range c.tried {
		if !there[id] || a.over(now) {
			delete(c.tried, id)
		}
	}
	c.seen, c.stuck = seen, cluster.ViewProblem{}
	if found.Stuck > 0 {
		c.stuck = warn(shardsStuck, "volumes with lost shards that cannot be rebuilt (%d): %s", found.Stuck, found.WhyStuck)
	}
}

// watch notes which conversions have advanced.
func (c *codings) watch(found []placement.Conversion, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running.look(now, found)
	c.stalled = c.running.problems(now)
}

// shown returns what look saw last, and why volumes did not get into shards.
func (c *codings) shown() (v cluster.ViewCoding, problems []cluster.ViewProblem) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v = c.seen
	for id, a := range c.tried {
		if a.why != "" {
			p := first(warn(codingFailed, "volume %d is kept as copies: %s", id, a.why), "remove that cause, if it lasts")
			problems = append(problems, remedy(p, "", "weedd code", id.String()))
		}
	}
	slices.SortFunc(problems, func(a, b cluster.ViewProblem) int { return strings.Compare(a.What, b.What) })
	if v.Short > 0 {
		problems = append(problems, info(codingShort, "volumes kept as copies because too few nodes can take their shards (%d): %s", v.Short, v.Why))
	}
	if c.stuck.What != "" {
		problems = append(problems, c.stuck)
	}
	return v, append(problems, c.stalled...)
}

// whyCopies says, for weedd explain, why a wanted conversion to or from shards has not
// begun; "" if none is wanted.
func (t *term) whyCopies(view placement.View, id volume.ID) string {
	why, wanted := placement.WhyNotConverted(view, t.opt.Placement, t.codeSettings(), id)
	t.codings.mu.Lock()
	a, tried := t.codings.tried[id]
	t.codings.mu.Unlock()
	left := (a.pause - time.Since(a.last)).Round(time.Second)
	switch {
	case !wanted:
		return ""
	case why != "":
		return "it is not in shards: " + why
	case tried && left > 0 && a.why != "":
		return fmt.Sprintf("it is not in shards: %s; the next attempt is in %v", a.why, left)
	}
	return "it will be converted to or from shards when other volumes are done"
}

// sizeTime is how long "weedd code" waits for a report of the latest uploads. Volume servers
// report sizes every second, and a call to the leader may take three.
const sizeTime = 1500 * time.Millisecond

// awaitSizes waits while op names an open volume that seems too small for shards: uploads that
// were acknowledged a moment ago may not be reported yet.
func (t *term) awaitSizes(ctx context.Context, op cluster.Code) {
	ctx, cancel := context.WithTimeout(ctx, sizeTime)
	defer cancel()
	small := func(vol placement.Volume) bool {
		e := vol.Entry
		named := slices.Contains(op.Volumes, e.Volume) || op.Collection != nil && *op.Collection == e.Spec.Collection
		return named && e.State == volume.StateOpen && vol.TooSmallForShards(t.codeSettings())
	}
	for ctx.Err() == nil {
		cat, _ := t.opt.Log.Catalog()
		if !slices.ContainsFunc(t.topo.View(cat, time.Now()).Volumes, small) {
			return
		}
		select {
		case <-time.After(tick):
		case <-ctx.Done():
		}
	}
}

// codeByHand proposes how an operator wants volumes to be kept, or for a dry run only reports
// what would follow.
func (t *term) codeByHand(ctx context.Context, op cluster.Code) (cluster.Outcome, error) {
	adopted, err := t.decodeByHand(ctx, op)
	if err != nil {
		return cluster.Outcome{}, fmt.Errorf("code: %w", err)
	}
	if !op.Undo {
		t.awaitSizes(ctx, op)
	}
	for {
		cat, _ := t.opt.Log.Catalog()
		ids := slices.Clone(op.Volumes)
		if op.Collection != nil {
			for _, e := range cat.Volumes() {
				if e.Spec.Collection == *op.Collection {
					ids = append(ids, e.Volume)
				}
			}
			if len(ids) == 0 && len(adopted) == 0 {
				return cluster.Outcome{}, fmt.Errorf("%w: collection %q has no volumes", volume.ErrNotFound, *op.Collection)
			}
		}
		if len(ids) == 0 && len(adopted) == 0 {
			return cluster.Outcome{}, fmt.Errorf("%w: name a volume or a collection", volume.ErrBadRequest)
		}
		if op.DryRun { // these are not in the catalog
			ids = slices.DeleteFunc(ids, func(id volume.ID) bool {
				return slices.ContainsFunc(adopted, func(x cluster.Explanation) bool { return x.Entry.Volume == id })
			})
		}
		changes, volumes, err := placement.SetForm(t.topo.View(cat, time.Now()), t.opt.Placement, t.codeSettings(), ids, op.Undo, op.Collection != nil)
		if err != nil {
			return cluster.Outcome{}, fmt.Errorf("code: %w", err)
		}
		stale := false
		for ; len(changes) > 0 && !op.DryRun; changes = changes[min(len(changes), perCommand):] {
			res, err := t.opt.Log.Propose(ctx, catalog.Command{Change: &catalog.Batch{Changes: changes[:min(len(changes), perCommand)]}})
			if err = errors.Join(err, res.Err); err != nil {
				return cluster.Outcome{}, fmt.Errorf("code: %w", err)
			}
			for _, err := range res.Errs {
				if err != nil && !errors.Is(err, volume.ErrStale) {
					return cluster.Outcome{}, fmt.Errorf("code: %w", err)
				}
				stale = stale || err != nil
			}
		}
		if stale { // one of them has changed in between: try again
			continue
		}
		if !op.DryRun {
			t.log.Info("operator requested conversion to or from shards", "volumes", len(volumes), "undo", op.Undo)
		}
		if op.DryRun {
			volumes = append(volumes, adopted...)
		}
		shown := min(len(volumes), explainMost)
		return cluster.Outcome{Volumes: volumes[:shown], More: len(volumes) - shown}, nil
	}
}
