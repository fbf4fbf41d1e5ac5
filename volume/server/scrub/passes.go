package scrub

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
)

// Request queues a pass over each of the volumes, from its start.
func (sc *Scrubber) Request(ids ...volume.ID) error {
	for _, id := range ids {
		if _, err := sc.opts.Store.Served(id); err != nil {
			return err
		}
	}
	sc.mu.Lock()
	for _, id := range ids {
		if !slices.Contains(sc.requested, id) {
			sc.requested = append(sc.requested, id)
		}
	}
	sc.mu.Unlock()
	sc.WakePasses()
	return nil
}

// ExamineFirst reports whether v has signs of damage that its reports may still lack, and requests the pass that
// finds it.
func (sc *Scrubber) ExamineFirst(v *store.Volume) bool {
	awaits := v.Scrubber().AwaitsScrub()
	if awaits && !sc.IsPending([]volume.ID{v.ID()}) {
		_ = sc.Request(v.ID()) // it fails only if v is gone
	}
	return awaits
}

// IsPending reports whether one of these volumes was requested and is not done.
func (sc *Scrubber) IsPending(ids []volume.ID) bool {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return slices.ContainsFunc(ids, func(id volume.ID) bool {
		return slices.Contains(sc.requested, id) || sc.runningRequested && sc.running == id
	})
}

// Status reports on the volumes of this node, by number.
func (sc *Scrubber) Status() []Report {
	list := []Report{}
	for _, v := range sc.opts.Store.AllServed() {
		state := v.ScrubState()
		sc.mu.Lock()
		r := sc.lastPass[v.ID()]
		r.Running, r.Waiting = sc.running == v.ID(), slices.Contains(sc.requested, v.ID())
		r.Problems = slices.Clone(r.Problems)
		sc.mu.Unlock()
		r.Volume, r.Pos, r.Size, r.Done = v.ID(), state.Pos, v.End(), state.Done
		list = append(list, r)
	}
	return list
}

// RunPasses scrubs one volume at a time: first those that were requested, then those whose
// last pass is longer ago than Options.Period.
func (sc *Scrubber) RunPasses(ctx context.Context) {
	idle := scrubCheckEvery
	if sc.opts.Period > 0 {
		idle = min(idle, sc.opts.Period)
	}
	for ctx.Err() == nil {
		v, requested := sc.nextVolume()
		if v != nil {
			sc.scrub(ctx, v, requested)
			continue
		}
		select {
		case <-ctx.Done():
		case <-sc.wakeup:
		case <-pace.AfterTick(idle):
			sc.forgetRemoved()
		}
	}
}

// forgetRemoved discards what is known of volumes that are not on this node any more.
func (sc *Scrubber) forgetRemoved() {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	removed := func(id volume.ID) bool {
		_, err := sc.opts.Store.Served(id)
		return errors.Is(err, volume.ErrNoVolume)
	}
	maps.DeleteFunc(sc.lastPass, func(id volume.ID, _ Report) bool { return removed(id) })
	maps.DeleteFunc(sc.failedAt, func(id volume.ID, _ time.Time) bool { return removed(id) })
	maps.DeleteFunc(sc.bad, func(id volume.ID, _ badPlaces) bool { return removed(id) })
}

// nextVolume picks the volume to scrub next and marks it as running. Requested volumes come first, and then the
// most overdue ones. It returns nil if nothing is due.
func (sc *Scrubber) nextVolume() (v store.Served, requested bool) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for len(sc.requested) > 0 {
		id := sc.requested[0]
		sc.requested = sc.requested[1:]
		if v, err := sc.opts.Store.Served(id); err == nil {
			sc.running, sc.runningRequested = id, true
			return v, true
		}
	}
	if sc.opts.Period <= 0 {
		return nil, false
	}
	if len(sc.due) == 0 || time.Since(sc.plannedAt) >= scrubCheckEvery {
		sc.planLocked()
	}
	for len(sc.due) > 0 {
		v, err := sc.opts.Store.Served(sc.due[0])
		sc.due = sc.due[1:]
		if err == nil && sc.isDueLocked(v, sc.opts.Now()) {
			sc.running, sc.runningRequested = v.ID(), false
			return v, false
		}
	}
	return nil, false
}

// planLocked lists the volumes that are due, the most overdue first. It also notes the oldest pass, for the
// metric, and sets the rate at which all volumes take the period. It examines every volume, so one plan
// serves for many passes.
func (sc *Scrubber) planLocked() {
	var bytes int64
	var leastRecent time.Time
	now, done := sc.opts.Now(), map[volume.ID]time.Time{}
	sc.due, sc.plannedAt = nil, time.Now()
	for _, v := range sc.opts.Store.AllServed() {
		bytes += v.End()
		if !isScrubbable(v) {
			continue
		}
		last := v.ScrubState().Done
		if sc.isDueLocked(v, now) {
			sc.due = append(sc.due, v.ID())
			done[v.ID()] = last
		}
		if last.IsZero() { // never scrubbed: it has waited since this process started
			last = sc.startedAt
		}
		if leastRecent.IsZero() || last.Before(leastRecent) {
			leastRecent = last
		}
	}
	slices.SortStableFunc(sc.due, func(a, b volume.ID) int { return done[a].Compare(done[b]) })
	sc.oldest.Store(max(leastRecent.Unix(), 0))
	sc.neededRate = int64(float64(bytes) / sc.opts.Period.Seconds())
}

func isScrubbable(v store.Served) bool { return v.Failed() == nil && v.End() > format.SuperBlockSize }

// isDueLocked reports whether the last pass over v is a period ago, and a new one can start. After a failed
// pass, the next waits for scrubRetryAfter.
func (sc *Scrubber) isDueLocked(v store.Served, now time.Time) bool {
	return isScrubbable(v) && now.Sub(v.ScrubState().Done) >= sc.opts.Period && sc.knowsHolders(v) && now.Sub(sc.failedAt[v.ID()]) >= scrubRetryAfter
}

// knowsHolders reports whether it is known where the other copies of a volume are, so
// that damage can be repaired.
func (sc *Scrubber) knowsHolders(v store.Served) bool {
	r := sc.volumes.Copy(v.ID())
	return r == nil || r.Entry().Epoch != 0
}

// scrub makes one pass over a volume, and records the damage that it finds. A requested pass starts at the
// beginning and runs fast. A periodic one continues where the last one stopped.
func (sc *Scrubber) scrub(ctx context.Context, v store.Served, requested bool) {
	id := v.ID()
	sc.mu.Lock()
	sc.lastPass[id] = Report{}
	sc.mu.Unlock()
	found := map[store.Place]bool{}
	o := sc.scrubOptions(id, nil, func(d store.Damage) {
		sc.logDamage(id, d)
		if !d.Removed { // missing files are reported by the health of the disk instead
			sc.recordDamage(v, d)
		}
		found[d.Place] = true
		sc.addProblem(id, d)
	})
	o.FromStart = requested
	if requested {
		o.Rate = scrubRateRequested
	} else {
		o.RateNow = sc.periodicRate
	}
	var err error
	switch v := v.(type) {
	case *store.Volume:
		err = v.Scrubber().Scrub(ctx, o)
	case *foreign.Volume:
		err = sc.opts.Store.ScrubForeign(ctx, v, o)
	}
	sc.endPass(ctx, id, requested, found, err)
}

// periodicRate is twice what the period needs, but only just enough while the disks are busy. The pass hurries while a
// requested one waits for its end.
func (sc *Scrubber) periodicRate() int64 {
	sc.mu.Lock()
	needed, isAwaited := sc.neededRate, len(sc.requested) > 0
	sc.mu.Unlock()
	switch {
	case isAwaited:
		return max(2*needed, scrubRateRequested)
	case sc.opts.IsBusy != nil && sc.opts.IsBusy():
		return max(needed+needed/8, scrubRateBusyMin)
	}
	return max(2*needed, scrubRateMin)
}

// addProblem adds damage to the report of the running pass.
func (sc *Scrubber) addProblem(id volume.ID, d store.Damage) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	r := sc.lastPass[id]
	r.Bad++
	if d.Repaired {
		r.Repaired++
	}
	if len(r.Problems) < maxScrubProblems {
		r.Problems = append(r.Problems, Problem{d, hexKey(d.Key)})
	}
	sc.lastPass[id] = r
}

// endPass records that a pass has ended with err. If it has read the whole volume, the bad places that
// are not in found are good again, and are forgotten.
func (sc *Scrubber) endPass(ctx context.Context, id volume.ID, fromStart bool, found map[store.Place]bool, err error) {
	defer sc.volumes.MarkActive(id)
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.running = 0
	delete(sc.failedAt, id)
	if err == nil && fromStart {
		maps.DeleteFunc(sc.bad[id].at, func(at store.Place, _ badPlace) bool { return !found[at] })
	}
	if err == nil || ctx.Err() != nil {
		return
	}
	sc.failedAt[id] = sc.opts.Now()
	r := sc.lastPass[id]
	r.Err = err.Error()
	sc.lastPass[id] = r
	if errors.Is(err, volume.ErrCorrupt) {
		sc.log.Error("volume cannot be scrubbed", "volume", id, "err", err)
	} else {
		sc.log.Info("scrub did not finish and will be retried", "volume", id, "err", err)
	}
}
