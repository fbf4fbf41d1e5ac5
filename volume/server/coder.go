package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/replica"
	"weedd/volume/server/holders"
	"weedd/volume/store"
)

// coder takes the steps that bring the shards of each copy in line with its entry.
type coder struct {
	*env
	deleteFiles func(context.Context, volume.Deletions) []volume.Deleted // at the primary

	light, heavy *pace.Worklist[volume.ID] // there may be something to do
	written      *pace.Worklist[volume.ID] // they may have got the marks of lost files; this wakes nothing
	heavySlot    *semaphore.Weighted       // held while a whole prefix is read or written

	mu       sync.Mutex
	jobs     map[volume.ID]codingJob
	shedding volume.ID // the volume whose prefix is being released; 0 for none
}

// codingJob is the progress of the steps that one entry calls for.
type codingJob struct {
	version uint64 // of the entry
	step    CodingStep
	running bool
	done    int64 // bytes that were read or written
	tries   int
	retryAt time.Time // not before
	err     error
}

// wake makes both loops check these volumes for work. It may be called with a copy's lock held.
func (cd *coder) wake(ids ...volume.ID) {
	cd.light.Add(ids...)
	cd.heavy.Add(ids...)
}

// beginStep records that a step starts, and returns 0. If the pause after the last step for this entry is not
// over, it records nothing and returns how long to wait.
func (cd *coder) beginStep(e volume.Entry, step CodingStep) time.Duration {
	cd.mu.Lock()
	defer cd.mu.Unlock()
	j := cd.jobs[e.Volume]
	if j.version != e.Version {
		j = codingJob{version: e.Version}
	}
	if wait := time.Until(j.retryAt); wait > 0 {
		return wait
	}
	j.step, j.running, j.done = step, true, 0
	cd.jobs[e.Volume] = j
	return 0
}

// endStep records the outcome of a step, and returns how long to wait before the next one. There is a pause after
// a failure, and after so many steps for one entry that they may be going in circles.
func (cd *coder) endStep(id volume.ID, err error) (wait time.Duration) {
	cd.mu.Lock()
	defer cd.mu.Unlock()
	j := cd.jobs[id]
	j.running, j.err = false, err
	j.tries++
	if err != nil || j.tries > maxStepsPerEntry {
		wait = codingBackoff(err, j.tries)
	}
	j.retryAt = time.Now().Add(wait)
	cd.jobs[id] = j
	return wait
}

// markIdle clears the step and the error of a volume that has nothing left to do.
func (cd *coder) markIdle(id volume.ID) {
	cd.mu.Lock()
	defer cd.mu.Unlock()
	if j, ok := cd.jobs[id]; ok {
		j.step, j.err = StepNone, nil
		cd.jobs[id] = j
	}
}

// forget removes the job of a volume that is not here any more.
func (cd *coder) forget(id volume.ID) {
	cd.mu.Lock()
	defer cd.mu.Unlock()
	delete(cd.jobs, id)
}

// addProgress notes bytes that were read or written.
func (cd *coder) addProgress(id volume.ID, n int) {
	cd.mu.Lock()
	defer cd.mu.Unlock()
	j := cd.jobs[id]
	j.done += int64(n)
	cd.jobs[id] = j
	cd.volumes.MarkActive(id)
}

// setShedding records which volume's prefix is being shed; 0 for none.
func (cd *coder) setShedding(id volume.ID) {
	cd.mu.Lock()
	defer cd.mu.Unlock()
	cd.shedding = id
}

// job returns the state of the work on a volume, and whether its prefix is being
// shed.
func (cd *coder) job(id volume.ID) (j codingJob, shedding bool) {
	cd.mu.Lock()
	defer cd.mu.Unlock()
	return cd.jobs[id], cd.shedding == id
}

// run is the loop of the light steps or, with heavy, of the steps that read or write all of a volume. The two
// loops are apart so that short steps need not wait for long ones. Each round advances the volumes that were
// woken, those that wait for a retry, and a few others in turn.
func (cd *coder) run(ctx context.Context, heavy bool) {
	due, sweep := cd.light, cd.newSweep()
	if heavy {
		due = cd.heavy
	}
	var waiting []volume.ID
	timer := time.NewTimer(codingRetryMin)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-due.Added():
			if !pace.Sleep(ctx, codingDebounce) { // often several copies change together
				return
			}
		case <-timer.C:
		}
		if !heavy { // copies that were written to are checked for lost files; see advance
			waiting = append(waiting, cd.written.Pop()...)
		}
		ids := due.Pop(append(waiting, sweep.Next(cd.sweepSize)...)...)
		waiting = nil
		nextRound := codingRetryMax
		for _, id := range ids {
			if wait := cd.advance(ctx, id, heavy); wait > 0 {
				nextRound = min(nextRound, wait)
				waiting = append(waiting, id)
			}
		}
		timer.Reset(min(nextRound, pace.UntilTick(codingRetryMax)))
	}
}

// advance takes the next erasure-coding step for this node's copy of a volume. Two loops call it: with heavy, the one
// for steps that read or write a whole volume, and otherwise the one for short steps. Each skips the other's steps. It
// returns how soon the copy must be checked again, or 0 if it can wait until it is woken.
func (cd *coder) advance(ctx context.Context, id volume.ID, heavy bool) time.Duration {
	r := cd.volumes.Copy(id)
	if r == nil {
		return 0
	}
	defer cd.volumes.MarkActive(id) // the next heartbeat checks its report
	e := r.Entry()
	v, step, err := cd.nextStep(e)
	if err != nil || ctx.Err() != nil { // the copy is gone, or unusable, which its report says
		return 0
	}
	// The light loop also lists the files that were lost with damaged shards, and passes on SeaweedFS's deletions.
	if !heavy && e.Restoring == nil { // during a restore, marks of lost files may still arrive
		if err := v.Coder().FindLostFiles(); err != nil {
			cd.written.Add(id) // so the next round tries again
			cd.log.Debug("cannot check the volume for lost files yet", "volume", e.Volume, "err", err)
		}
		if wait := cd.applyForeignDeletions(ctx, v, e); wait > 0 {
			return wait
		}
	}
	switch {
	case step == StepNone:
		cd.markIdle(e.Volume)
		if c := e.Coding; c != nil && heavy && v.Committed() < c.End {
			return codingRetryMin // the copy cannot be encoded before it has committed all that goes into shards
		}
		return 0
	case step.isHeavy() != heavy:
		return 0
	}
	if wait := cd.beginStep(e, step); wait > 0 { // the pause after the last step is not over
		return wait
	}
	cd.volumes.MarkChanged(e.Volume) // the leader hears at once of the step's start, and below of its end
	err = cd.runStep(ctx, r, v, e, step)
	if ctx.Err() != nil {
		return 0
	}
	wait := cd.endStep(e.Volume, err)
	cd.metrics.countCodingStep(step, err)
	cd.handleOutcome(e, step, err)
	cd.volumes.MarkChanged(e.Volume)
	return wait
}

// handleOutcome logs how a step has ended. After a success it looks for the next step, and after an
// unexpected error it has the scrubber look for damage.
func (cd *coder) handleOutcome(e volume.Entry, step CodingStep, err error) {
	switch {
	case err == nil:
		cd.log.Info("erasure coding step finished", "volume", e.Volume, "what", stepDescriptions[step])
		cd.wake(e.Volume)
	case isWaiting(err):
		cd.log.Debug("erasure coding step is waiting", "volume", e.Volume, "what", stepDescriptions[step], "err", err)
	case errors.Is(err, context.Canceled), errors.Is(err, volume.ErrClosed): // the store has ended the step, as when the copy is dropped
		cd.log.Info("erasure coding step is no longer needed", "volume", e.Volume, "what", stepDescriptions[step])
	default:
		cd.log.Warn("erasure coding step failed", "volume", e.Volume, "what", stepDescriptions[step], "err", err)
		cd.scrubber.RepairLater(e.Volume, err)
	}
}

// nextStep is NextCodingStep for the copy on this node. Until a leader has sent full orders
// there is nothing to do: the known entry may be older than what the copy has done
// already.
func (cd *coder) nextStep(e volume.Entry) (v *store.Volume, step CodingStep, err error) {
	if v, err = cd.opts.Store.Volume(e.Volume); err != nil {
		return nil, StepNone, err
	}
	if !cd.hasFullOrders() {
		return v, StepNone, nil
	}
	step, err = NextCodingStep(e, volume.Holder{Node: cd.opts.Node, Copy: v.CopyID()}, v.Committed(), v.Coding())
	return v, step, err
}

// runStep carries out one step for the copy r with the files v. It ends with errStepObsolete
// if a newer entry no longer calls for the step.
func (cd *coder) runStep(ctx context.Context, r *replica.Replica, v *store.Volume, e volume.Entry, step CodingStep) error {
	checkNeeded := func() error {
		if _, now, err := cd.nextStep(r.Entry()); err != nil || now != step || cd.volumes.Copy(e.Volume) != r {
			return errStepObsolete
		}
		return nil
	}
	throttle := func(n int) error {
		if err := checkNeeded(); err != nil {
			return err
		}
		cd.addProgress(e.Volume, n)
		if step == StepEncode && cd.isUrgent(e) { // it reads Data bytes for each that it writes
			cd.throttle.WaitToRebuild(ctx, int64(n/e.Coding.Data), int64(n))
		} else {
			cd.throttle.Wait(ctx, int64(n))
		}
		return ctx.Err()
	}
	if step.isHeavy() {
		if err := cd.heavySlot.Acquire(ctx, 1); err != nil {
			return err
		}
		defer cd.heavySlot.Release(1)
	}
	switch step {
	case StepEncode:
		return v.Coder().EncodeShards(ctx, *e.Coding, e.Coding.Shards(v.CopyID()), throttle)
	case StepRestore:
		return v.Coder().Restore(ctx, throttle)
	case StepShed:
		return cd.shed(ctx, r, v)
	}
	if err := checkNeeded(); err != nil {
		return err
	}
	return v.Coder().RemoveShards()
}

// shed frees the part of a copy's .dat that is also in shards, its prefix. First every holder must confirm, at this
// moment, that it has its shards (rule R19).
func (cd *coder) shed(ctx context.Context, r *replica.Replica, v *store.Volume) error {
	id := r.Entry().Volume
	newest, _, err := cd.opts.Master.Locate(ctx, id, 0)
	if err != nil {
		return fmt.Errorf("%w: get the volume's entry: %w", volume.ErrUnavailable, err)
	}
	r.Learn(newest)
	e, self := r.Entry(), volume.Holder{Node: cd.opts.Node, Copy: v.CopyID()}
	if e.Coding == nil {
		return errStepObsolete
	}
	responses := map[volume.Holder]holders.ShardResponse{self: {Copy: self.Copy, Version: e.Version, Epoch: e.Epoch, InSync: true, Shards: v.Coding().Here}}
	for _, h := range e.InSync {
		if h == self {
			continue
		}
		if !cd.opts.Peers.Alive(h.Node) {
			return fmt.Errorf("%w: node %s is down and may have lost its shards", volume.ErrUnavailable, h.Node)
		}
		if responses[h], err = cd.holders.RequestShards(ctx, h, holders.NewShardRequest(e, holders.RequestState)); err != nil {
			return fmt.Errorf("%w: node %s did not confirm that it has its shards: %w", volume.ErrUnavailable, h.Node, err)
		}
	}
	if err := CheckShed(e, self, responses); err != nil {
		return err
	}
	cd.setShedding(id) // from here on no report says that the prefix stays; see withShards
	defer cd.setShedding(0)
	if r.Entry().Version != e.Version {
		return errStepObsolete
	}
	return v.Coder().Shed()
}

// deleteBatch is how many files are deleted together.
const deleteBatch = 100_000

// applyForeignDeletions repeats, through the primary, the deletions that SeaweedFS made in this copy's shards
// while it had the disk. That puts them into the volume's log, so that every copy has them. It returns how long
// to wait before a retry, or 0 if none is needed.
func (cd *coder) applyForeignDeletions(ctx context.Context, v *store.Volume, e volume.Entry) time.Duration {
	keys := v.Coder().DeletedByOthers()
	if _, named := e.Names(volume.Holder{Node: cd.opts.Node, Copy: v.CopyID()}); len(keys) == 0 || !named || e.Coding == nil {
		return 0
	}
	wait := time.Duration(0)
	for part := range slices.Chunk(keys, deleteBatch) {
		d := volume.Deletions{Volume: e.Volume, Rule: volume.DeleteInPrefix}
		for _, key := range part {
			d.Files = append(d.Files, volume.Deletion{Key: key})
		}
		ctx, cancel := context.WithTimeout(ctx, holders.RequestTimeout)
		outcomes := cd.deleteFiles(ctx, d)
		cancel()
		for _, f := range outcomes {
			if f.Err != nil && wait == 0 && !errors.Is(f.Err, volume.ErrNotFound) {
				cd.log.Warn("cannot apply the deletions that SeaweedFS made in the shards yet", "volume", e.Volume, "err", f.Err)
				wait = codingRetryWaiting
			}
		}
	}
	return wait
}

// withShards adds to the report of the copy r its lost files, which shards it has, and how the work on them is going.
//
// The order of the first two reads matters. shed, which frees the copy's unsharded data, first sets shedding and then
// checks the entry, and this function reads them in the opposite order. So if a report says by a newer entry that the
// data stays, shed sees that entry and stops.
func (cd *coder) withShards(r *replica.Replica, rep volume.CopyReport) volume.CopyReport {
	e := r.Entry()
	j, shedding := cd.job(rep.Volume)
	v, err := cd.opts.Store.Volume(rep.Volume)
	if err != nil { // the copy's files are gone, so there is nothing to add
		return rep
	}
	rep = withLostFiles(rep, v.Coder().LostFiles())
	st := v.Coding()
	if e.Coding == nil && !isCoded(st) { // neither the entry nor the files know of shards
		return rep
	}
	rep = WithCodingState(rep, e, st, shedding)
	rep.Stalled = j.version == e.Version && j.err != nil && j.step.isHeavy() // encoding or decoding has failed for this entry
	rep.Unrepairable = (rep.Stalled && isUnrepairable(j.err)) || cd.scrubber.HasBadShard(rep)
	// After a recovery or a restore the entry may lack the coding. Tell the leader if the copy has all data
	// besides its shards, and so does not need them (rule R24).
	if e.Coding == nil && st.Whole {
		rep.Whole = wholeWithoutCoding
	}
	if !e.Decided() { // the copy has not got its entry yet
		return rep
	}
	return cd.withStepStatus(rep, e, j)
}

// withStepStatus adds to a report what the job j is doing for the entry e, or why it is stalled. A copy whose
// shards no step can bring in line with e is reported as failed.
func (cd *coder) withStepStatus(rep volume.CopyReport, e volume.Entry, j codingJob) volume.CopyReport {
	_, _, unusable := cd.nextStep(e)
	switch {
	case rep.State == volume.CopyFailed: // its reason stays
	case unusable != nil:
		rep.State, rep.Reason = volume.CopyFailed, unusable.Error()
	case j.version != e.Version: // no step was taken for this entry
	case j.running && j.step.isHeavy():
		rep.Reason = fmt.Sprintf("%s, %d %%", stepDescriptions[j.step], min(j.done*100/max(e.Coding.End, 1), 100))
	case j.err != nil:
		rep.Reason = fmt.Sprintf("%s is stalled: %v", stepDescriptions[j.step], j.err)
		if j.step.isHeavy() && !isWaiting(j.err) {
			rep.CodingErr = j.err.Error()
		}
	}
	return rep
}

// maxNamedLostFiles is how many lost files a report names.
const maxNamedLostFiles = 50

// withLostFiles adds to the report of a copy the files that a rewrite has lost.
func withLostFiles(rep volume.CopyReport, lost []volume.FileID) volume.CopyReport {
	var names []string
	for _, id := range lost[:min(len(lost), maxNamedLostFiles)] {
		names = append(names, id.String())
	}
	rep.Lost, rep.LostFiles = len(lost), strings.Join(names, " ")
	return rep
}
