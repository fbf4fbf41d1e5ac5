package scrub

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/progress"
	"weedd/volume/replica"
	"weedd/volume/store"
)

// RepairLater queues the record that a read found damaged. If the queue is full, the next
// read or pass will find it again.
func (sc *Scrubber) RepairLater(id volume.ID, err error) {
	if bad, ok := errors.AsType[*volume.CorruptError](err); ok {
		sc.queueRepair(store.BadPlace{Volume: id, Offset: bad.Offset})
	}
}

// queueRepair queues a repair, unless it is queued already or the queue is full.
func (sc *Scrubber) queueRepair(q store.BadPlace) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.repairing[q] {
		return
	}
	select {
	case sc.repairs <- q:
		sc.repairing[q] = true
	default:
	}
}

// RunRepairs repairs the records that reads found damaged. It retries failed repairs, soon
// at first and then less and less often.
func (sc *Scrubber) RunRepairs(ctx context.Context) {
	retry, backoff := time.NewTimer(repairRetryMin), repairRetryMin
	retry.Stop() // until there is something
	defer retry.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-sc.retry:
			backoff = repairRetryMin
			retry.Reset(backoff)
		case <-retry.C:
			failed := sc.failedRepairs() // the node with good bytes may have been down
			for _, q := range failed {
				sc.queueRepair(q)
			}
			if len(failed) > 0 {
				backoff = pace.NextPause(backoff, repairRetryMin, repairRetryMax)
				retry.Reset(backoff)
			}
		case q := <-sc.opts.Store.BadPlaces():
			sc.queueRepair(q)
			if v, err := sc.opts.Store.Volume(q.Volume); err == nil {
				sc.ExamineFirst(v) // now, or the next order to compact would be ignored, and count as failed
			}
		case q := <-sc.repairs:
			sc.repair(ctx, q, nil)
			sc.mu.Lock()
			delete(sc.repairing, q)
			sc.mu.Unlock()
		}
	}
}

// Source returns the good bytes of a record, or nil.
type Source func(ctx context.Context, offset, length int64) []byte

// RepairFrom retries the failed repairs of a volume's records now, and asks from before the other copies.
func (sc *Scrubber) RepairFrom(ctx context.Context, id volume.ID, from Source) {
	for _, q := range sc.failedRepairs() {
		if q.Volume == id && q.File == "" {
			sc.repair(ctx, q, from)
		}
	}
}

// failedRepairs lists the damaged records and blocks of shards whose repair has failed and can be retried. It skips
// damage that was found in another copy or generation than the one that is here now.
func (sc *Scrubber) failedRepairs() (list []store.BadPlace) {
	sc.mu.Lock()
	all := maps.Clone(sc.bad)
	sc.mu.Unlock()
	for id, b := range all {
		if r := sc.volumes.Copy(id); r == nil || r.Report().Copy != b.copy || r.Report().Generation != b.generation {
			continue
		}
		sc.mu.Lock()
		for at, p := range b.at {
			if p.retry {
				list = append(list, store.BadPlace{Volume: id, Place: at})
			}
		}
		sc.mu.Unlock()
	}
	return list
}

// repair checks the place q, where a read or an earlier repair has failed, and replaces damaged bytes there by good
// ones from another copy. It records the outcome. If the record at q turns out good, or cannot be checked, there are
// two explanations. Known damage in a record that is read from shards has gone with their repair, and is forgotten.
// Otherwise the index may point to a wrong record, so a scrub of the whole volume is requested, unless one has just
// ended. from may be nil.
func (sc *Scrubber) repair(ctx context.Context, q store.BadPlace, from Source) {
	sc.repairMu.Lock()
	defer sc.repairMu.Unlock()
	ctx, cancel := progress.Limit(ctx, RepairTimeout)
	defer cancel()
	v, err := sc.opts.Store.Volume(q.Volume)
	if err != nil {
		return
	}
	knownBad := sc.isKnownBad(q)
	foundBad, err := v.Scrubber().RepairAt(ctx, q.Place, sc.scrubOptions(q.Volume, from, func(d store.Damage) {
		if d.Repaired || !knownBad { // a retry that fails again is not logged
			sc.logDamage(q.Volume, d)
		}
		sc.recordDamage(v, d)
		if d.Repaired {
			sc.markProblemRepaired(q)
		}
	}))
	isGood, inDat := err == nil && !foundBad, q.File == "" // File names a shard
	coding := v.Coding()
	readFromShards := inDat && q.Offset < coding.End && !coding.Whole
	if knownBad && isGood && readFromShards {
		sc.forgetDamage(q)
		return
	}
	if (err != nil || isGood) && inDat && sc.opts.Now().Sub(v.ScrubState().Done) >= scrubRetryAfter {
		if err := sc.Request(q.Volume); err != nil {
			sc.log.Debug("cannot start a scrub after a failed read", "volume", q.Volume, "err", err)
		}
	}
}

// readBeside reads a record of the served copy from a second copy of the volume on this node, such as one that was left
// on a failing disk after a move. That copy must be readable and of this cluster, and by their epochs both logs must be
// the same up to the end of the record. The result is nil if no such copy has a good record.
func (sc *Scrubber) readBeside(id volume.ID, offset, length int64) []byte {
	served, err := sc.opts.Store.Volume(id)
	if err != nil {
		return nil
	}
	for _, v := range sc.opts.Store.Beside() {
		if v.ID() != id || v.Health().Unreadable || !sc.opts.Ledger.IsOfCluster(id, v.CopyID()) ||
			replica.CommonEnd(served.Epochs(), served.End(), v.Epochs(), v.End()) < offset+length {
			continue
		}
		if rec, err := v.Scrubber().ReadRecord(store.NewestGeneration(served), offset, length); err == nil {
			return rec
		}
	}
	return nil
}

// forgetDamage removes a place that is good again from the report of its copy.
func (sc *Scrubber) forgetDamage(q store.BadPlace) {
	sc.mu.Lock()
	delete(sc.bad[q.Volume].at, q.Place)
	sc.mu.Unlock()
	sc.volumes.MarkChanged(q.Volume)
}

// markProblemRepaired marks the place q as repaired in the report of the last pass, if that lists it.
func (sc *Scrubber) markProblemRepaired(q store.BadPlace) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	r := sc.lastPass[q.Volume]
	r.Problems = slices.Clone(r.Problems)
	for i, p := range r.Problems {
		if p.Place == q.Place && !p.Repaired {
			r.Problems[i].Repaired, r.Problems[i].Err = true, ""
			r.Repaired++
		}
	}
	sc.lastPass[q.Volume] = r
}
