package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/trace"
)

// compactor does the work on disk that the core asks for in a compaction, and watches its progress.
type compactor struct {
	copy *Replica

	// Replica.mu guards these.
	stopBuild context.CancelFunc // ends the build under way
	buildDone chan struct{}      // closed when it has ended; nil for none
	watching  bool
}

// Time limits of a compaction. They end an attempt that makes no progress, not
// one that is merely large.
const (
	buildStallLimit = 2 * time.Minute // no copy has made progress for this long
	minBuildRate    = 1 << 20         // bytes a second that another copy should manage; buildStallLimit comes on top
	maxWritePause   = 5 * time.Second // the longest that writes wait for the new files before the leader is asked
	compactTick     = 100 * time.Millisecond
)

// Compact carries out an order to compact the volume, if this copy leads it in
// that epoch. It starts the work and does not wait for it. An error says why it
// cannot start now. It is no error if the order is already being carried out, or
// is outdated.
func (r *Replica) Compact(o volume.CompactOrder) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.closed:
		return volume.ErrClosed
	case r.core.isCompacting() || o.Epoch != r.core.Entry().Epoch || r.core.Entry().Primary != r.opts.Self.Node:
		return nil
	case r.handingOver:
		return errHandingOver(o.Volume)
	}
	r.demandLeadLocked()
	var err error
	if o.Rewrite != nil {
		err = r.core.Rewrite(o.Clock, *o.Rewrite)
	} else {
		err = r.core.Compact(o.Clock)
	}
	if err != nil {
		return err
	}
	r.opts.Logger.Info("compaction started", "volume", o.Volume, "epoch", o.Epoch, "bytes", r.core.Committed())
	r.applyEffectsLocked()
	r.compactor.startWatchLocked()
	return nil
}

// applyEffectLocked carries out one effect of the core that concerns a compaction.
// Work on the disk runs in a goroutine, which reports back to the core.
func (cp *compactor) applyEffectLocked(e Effect) {
	r := cp.copy
	switch e := e.(type) {
	case BuildCompaction:
		ctx, stop := context.WithCancel(r.ctx)
		built := make(chan struct{})
		cp.stopBuild, cp.buildDone = stop, built
		r.goLocked(func() {
			defer close(built)
			defer stop()
			cp.build(ctx, e)
		})
	case FinishCompaction:
		r.goLocked(func() { cp.finish(e) })
	case DropCompaction:
		built := cp.buildDone
		if built != nil {
			cp.stopBuild()
		}
		r.goLocked(func() { cp.drop(built) })
	case SwitchGeneration:
		r.goLocked(func() { cp.switchGeneration(e.Start) })
	case PauseWrites:
		r.goLocked(func() {
			r.logMu.Lock() // no append is under way, and none begins before the core says that it may
			defer r.logMu.Unlock()
			r.step(func() { r.core.Paused(e.Number) })
		})
	case SendMessages:
		r.wakePeersLocked()
		if r.follower != nil {
			r.follower.wake()
		}
	case CompactionEnded:
		cp.endedLocked(e)
	}
}

// endedLocked logs and counts the outcome of a compaction that this copy has led.
func (cp *compactor) endedLocked(e CompactionEnded) {
	r := cp.copy
	id := r.opts.Volume
	switch {
	case e.Err == nil:
		r.opts.Logger.Info("compaction decided", "volume", id, "generation", e.Compaction.Generation)
	case r.closed: // the stop has ended it, which is not worth a line
	case errors.As(e.Err, &interruptedError{}):
		r.opts.Logger.Info("compaction postponed", "volume", id, "generation", e.Compaction.Generation, "reason", e.Err)
	default:
		r.opts.Logger.Warn("compaction abandoned", "volume", id, "generation", e.Compaction.Generation, "err", e.Err)
	}
	r.opts.Compacted(e.Err)
	r.notifyChangedLocked()
}

// build writes the compacted files next to the old ones, and reports the result to
// the core. Damaged records are fetched from other copies.
func (cp *compactor) build(ctx context.Context, e BuildCompaction) {
	r := cp.copy
	ctx, span := r.opts.Tracer.Begin(ctx, "compact volume")
	var repair func(offset, length int64) ([]byte, error)
	if r.opts.Repair != nil {
		repair = func(offset, length int64) ([]byte, error) {
			oldGeneration := e.Compaction.Generation - 1
			return r.opts.Repair(ctx, withoutMissingShards(r.Entry(), e.Compaction.MissingShards), oldGeneration, offset, length)
		}
	}
	err := r.opts.Log.Compactor().Compact(ctx, e.Compaction, repair)
	span.Number(trace.Volume, int64(r.opts.Volume)).End(err)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failIfLogFailedLocked(err)
	r.core.Built(e.Build, err)
	r.applyEffectsLocked()
}

// withoutMissingShards returns e without the copies in sync whose shards are all in the set gone. A rewrite does
// not wait for these copies when it needs a good record.
func withoutMissingShards(e volume.Entry, gone uint32) volume.Entry {
	if e.Coding != nil {
		e.InSync = slices.DeleteFunc(slices.Clone(e.InSync), func(h volume.Holder) bool { return e.Coding.Shards(h.Copy)&^gone == 0 })
	}
	return e
}

// failIfLogFailedLocked ends this copy if err came from a log that has failed.
func (r *Replica) failIfLogFailedLocked(err error) {
	if err != nil && r.opts.Log.Failed() != nil {
		r.failLocked(err)
	}
}

// finish brings the new files up to the end of the log, makes them durable, and reports that to the core.
func (cp *compactor) finish(e FinishCompaction) {
	r := cp.copy
	length, sum, err := r.opts.Log.Compactor().FinishCompaction(e.End)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failIfLogFailedLocked(err)
	r.core.Finished(e.Build, length, sum, err)
	r.applyEffectsLocked()
}

// drop removes new files once nothing writes to them any more. Files
// that cannot be removed do no harm: they name an epoch that has passed, or
// their attempt was given up before the leader was asked.
func (cp *compactor) drop(built <-chan struct{}) {
	r := cp.copy
	if built != nil {
		<-built
	}
	err := r.opts.Log.Compactor().DropCompaction()
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil && r.core.failed == nil {
		r.opts.Logger.Warn("cannot remove the new files of a compaction", "volume", r.opts.Volume, "err", err)
	}
	r.failIfLogFailedLocked(err)
	r.core.Dropped()
	r.applyEffectsLocked()
}

// switchGeneration replaces the old files of this copy by the compacted ones, and reports that
// to the core. An error fails the copy. Nothing else may write to the log meanwhile.
func (cp *compactor) switchGeneration(start volume.EpochStart) {
	r := cp.copy
	r.logMu.Lock()
	defer r.logMu.Unlock()
	err := r.opts.Log.Compactor().Switch(start)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.failLocked(fmt.Errorf("switch to generation %d: %w", start.Generation, err))
		return
	}
	for _, c := range r.barrierWaiters {
		c.needsCommitted = 0 // an offset of the old files, all of which were committed
	}
	r.core.Switched(r.opts.Log.Epochs(), r.opts.Log.End())
	r.applyEffectsLocked()
	r.opts.Logger.Debug("volume switched to the compacted files", "volume", r.opts.Volume, "generation", start.Generation, "epoch", start.Epoch, "bytes", start.Start)
}

// startWatchLocked starts watch, if this copy leads a compaction that is not watched yet.
func (cp *compactor) startWatchLocked() {
	r := cp.copy
	if !r.core.isCompacting() || cp.watching || r.closed {
		return
	}
	cp.watching = true
	r.goLocked(cp.watch)
}

var errCompactionTimeout = errors.New("it took too long")

// watch polls the compaction that this copy leads, until it ends. It aborts the
// compaction if that makes no progress, or keeps writes paused for too long.
func (cp *compactor) watch() {
	r := cp.copy
	tick := time.NewTicker(compactTick)
	defer tick.Stop()
	size := r.opts.Log.End()
	limit := buildStallLimit + time.Duration(size/minBuildRate)*time.Second
	lastStage, lastBytes, progressAt := "", int64(0), time.Now()
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-tick.C:
		}
		r.mu.Lock()
		stage, _ := r.core.CompactionStatus()
		if stage == "" {
			cp.watching = false
			r.mu.Unlock()
			return
		}
		now := time.Now()
		if n := r.opts.Log.Compactor().CompactionProgress(); stage != lastStage || n != lastBytes {
			lastStage, lastBytes = stage, n
			progressAt = now
			r.opts.Changed() // Report shows the progress
		}
		timeout := limit
		if r.core.writesPaused() {
			timeout = r.opts.OwnDisks.Stretch(maxWritePause)
		}
		if now.Sub(progressAt) > timeout {
			r.core.AbortCompaction(errCompactionTimeout)
			r.applyEffectsLocked()
		}
		r.mu.Unlock()
	}
}

// statusLocked describes the compaction under way for Report, or says why the last one was abandoned. An attempt
// that was only interrupted leaves no text.
func (cp *compactor) statusLocked() (text string, underWay bool) {
	stage, last := cp.copy.core.CompactionStatus()
	switch {
	case stage != "":
		return stage, true
	case last != nil && !errors.As(last, &interruptedError{}):
		return "abandoned: " + last.Error(), false
	}
	return "", false
}
