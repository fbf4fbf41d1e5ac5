package server

import (
	"math/bits"
	"slices"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/replica"
	"weedd/volume/store"
)

// frozenReason is what reports say of a frozen copy.
const frozenReason = "its disk is read-only; it serves reads, and a last copy continues once that disk is writable or its node has another directory with room"

// reporter describes the volumes on this node, for the leader, status pages and metrics.
type reporter struct {
	*env
	coder  *coder
	merger *merger

	lastSums   atomic.Pointer[copySums]
	changes    atomic.Uint64             // counts the reports to the leader with news
	comparedAt atomic.Pointer[time.Time] // when the heartbeat last checked for news
}

// reportAll returns a report on each copy of this node, lost ones included, and on each foreign volume, sorted
// by volume. It also refreshes the totals that sums returns.
func (rp *reporter) reportAll() []volume.CopyReport {
	var ids []volume.ID
	changes := rp.changes.Load() // read first, so that a change during this call makes the totals outdated
	for _, v := range rp.opts.Store.ForeignVolumes() {
		ids = append(ids, v.ID())
	}
	rp.volumes.updateAll(func(id volume.ID, st *volumeState) {
		if st.copy != nil || st.lost != nil {
			ids = append(ids, id)
		}
	})
	slices.Sort(ids)
	out := slices.Grow([]volume.CopyReport(nil), len(ids))
	for _, id := range slices.Compact(ids) {
		if c, ok := rp.report(id); ok {
			out = append(out, c)
		}
	}
	sums := sumCopies(out)
	sums.changes = changes
	rp.lastSums.Store(sums)
	return out
}

// report returns the report on one volume, or false if this node has nothing of it. If the copy that an entry
// names is lost, the report is about that copy, because the leader must hear of it. Another copy that is still
// here is then reported as beside it.
func (rp *reporter) report(id volume.ID) (volume.CopyReport, bool) {
	switch st := rp.volumes.state(id); {
	case st.lost != nil:
		lost := *st.lost
		lost.Beside = rp.besideReport(id)
		if lost.Beside == nil && st.copy != nil && st.copy.Self().Copy != lost.Copy {
			other := rp.servedReport(st.copy) // it may be the last one, on a disk from another node
			lost.Beside = &other
		}
		return lost, true
	case st.copy != nil:
		rep := rp.servedReport(st.copy)
		if v, err := rp.opts.Store.Volume(id); err == nil {
			rep = withSuperBlock(rep, v)
		}
		rep.Beside, rep.MergeErr = rp.besideReport(id), rp.merger.failure(id)
		return rep, true
	}
	if v, err := rp.opts.Store.Foreign(id); err == nil {
		return rp.scrubber.WithDamage(v.Report()), true
	}
	return volume.CopyReport{}, false
}

// servedReport is the report of the copy r, with its shards and the state of its disk.
func (rp *reporter) servedReport(r *replica.Replica) volume.CopyReport {
	return rp.withDiskState(rp.coder.withShards(r, r.Report()))
}

// withDiskState adds to a copy's own report the state of its disk and what scrubbing found. A copy on a fenced disk
// does not lead. If the disk cannot be reached either, the copy is reported lost until the disk is back. Only a
// failed copy that can still be read is not: it stays failed.
func (rp *reporter) withDiskState(rep volume.CopyReport) volume.CopyReport {
	health := rp.health(rep.Volume)
	rep.Dir, rep.NoRoom = rp.dir(rep.Volume), health.Full
	rep = rp.scrubber.WithDamage(rep)
	rep.Removed = health.Removed
	if health.Fenced != nil { // the disk accepts no writes
		rep.Leads = false
		failedAndUnreadable := rep.State == volume.CopyFailed && health.Unreadable
		if health.Lost && (rep.State == volume.CopyHealthy || failedAndUnreadable) {
			rep.State, rep.Reason = volume.CopyLost, "cannot reach its disk: "+health.Fenced.Error()
		}
	}
	if health.Failed != nil && rep.State == volume.CopyHealthy { // an idle copy has not noticed
		rep.State, rep.Reason = volume.CopyFailed, health.Failed.Error()
	}
	return rp.withFrozen(rep, health)
}

// withFrozen marks a report as frozen if the copy can be read but not written, so that the leader moves it to
// another directory. Either its disk was read-only when it was opened, or it is the only copy in sync and has
// failed on a disk that accepts no writes.
func (rp *reporter) withFrozen(rep volume.CopyReport, health store.Health) volume.CopyReport {
	if v, err := rp.opts.Store.Volume(rep.Volume); err == nil && v.Frozen() && v.CopyID() == rep.Copy {
		rep.Frozen, rep.Reason = true, frozenReason
	}
	if health.Failed != nil && health.Fenced != nil && !health.Unreadable {
		r := rp.volumes.Copy(rep.Volume)
		rep.Frozen = rep.Frozen || r != nil && r.Self().Copy == rep.Copy && rp.primaryToRescue(r.Entry()) != nil
	}
	return rep
}

// besideReport reports on a second copy of a volume on this node, beside the served one. If the volume is moving to
// another directory, that is the successor, whether it runs or is lost. Otherwise it is the first copy that is left
// over. The result is nil if there is none.
func (rp *reporter) besideReport(id volume.ID) *volume.CopyReport {
	st := rp.volumes.state(id)
	if st.lostSuccessor != nil {
		lost := *st.lostSuccessor
		return &lost
	}
	hasSuccessor := st.successor != nil
	for _, v := range rp.opts.Store.Beside() {
		if v.ID() != id || hasSuccessor && v.CopyID() != st.successor.Self().Copy {
			continue
		}
		rep := withIdleShards(idleCopyReport(v), v.Coding()) // from the files, as no replica runs on them
		if hasSuccessor {
			rep = st.successor.Report()
		}
		rep = withSuperBlock(rep, v)
		health := v.Health()
		rep.Dir, rep.NoRoom = v.Dir(), health.Full
		if health.Lost { // even a failed copy counts as lost then, since it cannot be dropped
			rep.State, rep.Reason = volume.CopyLost, "cannot reach its disk: "+health.Fenced.Error()
		}
		return &rep
	}
	return nil
}

// idleCopyReport describes a copy that has no runtime.
func idleCopyReport(v *store.Volume) volume.CopyReport {
	rep := volume.CopyReport{Volume: v.ID(), Copy: v.CopyID(), Spec: v.Spec(), State: volume.CopyHealthy, Epoch: store.NewestEpoch(v), Generation: store.NewestGeneration(v),
		Committed: v.Committed()}.With(v.Stats())
	rep.WrittenIn = replica.WrittenIn(v.Epochs(), rep.Size)
	if err := v.Failed(); err != nil {
		rep.State, rep.Reason = volume.CopyFailed, err.Error()
	}
	return rep
}

// withIdleShards adds its shards to the report of a copy that has no runtime. Without them it would
// count as a whole copy.
func withIdleShards(rep volume.CopyReport, st store.CodingState) volume.CopyReport {
	if isCoded(st) && st.Whole {
		rep.Whole = wholeWithoutCoding
	}
	return WithCodingState(rep, volume.Entry{}, st, false)
}

// withSuperBlock adds the replication in the super block of v, if it differs from the present one. Masters that
// take the volume over need it to create further copies with the same bytes.
func withSuperBlock(rep volume.CopyReport, v *store.Volume) volume.CopyReport {
	if super := v.SuperBlockPlacement(); super != rep.Spec.Placement {
		rep.Super = super.String()
	}
	return rep
}

// copySums are totals over the copies of this node. They hold until the heartbeat finds news,
// so that a scrape need not ask thousands of idle copies again.
type copySums struct {
	computedAt  time.Time
	changes     uint64 // of the reporter, before that
	roles       map[string]int
	bytes       int64
	bad, shards int
	usedByDir   map[string]int64 // bytes on disk, by directory
}

// sumCopies adds up the reports on this node's copies for the metrics. A copy beside another counts only for the space
// in its directory.
func sumCopies(copies []volume.CopyReport) *copySums {
	sums := &copySums{computedAt: time.Now(), roles: map[string]int{"leading": 0, "following": 0, "failed": 0, "lost": 0}, usedByDir: map[string]int64{}}
	for i := range copies {
		c := &copies[i]
		sums.bytes += c.Size
		sums.bad += c.Damaged
		if c.Copy != volume.ForeignCopy {
			sums.shards += bits.OnesCount32(c.Shards.Here)
		}
		switch {
		case c.State == volume.CopyLost:
			sums.roles["lost"]++
		case c.State == volume.CopyFailed:
			sums.roles["failed"]++
		case c.Leads:
			sums.roles["leading"]++
		default:
			sums.roles["following"]++
		}
		for ; c != nil; c = c.Beside {
			if c.Dir != "" {
				sums.usedByDir[c.Dir] += c.OnDisk()
			}
		}
	}
	return sums
}

// noteCompared notes that the heartbeat has checked the copies for news.
func (rp *reporter) noteCompared(news bool) {
	if news {
		rp.changes.Add(1)
	}
	now := time.Now()
	rp.comparedAt.Store(&now)
}

// sums returns the totals over the copies. The last totals are reused while the heartbeat has found no
// news since, provided that they are recent or that the heartbeat is still comparing.
func (rp *reporter) sums() *copySums {
	isRecent := func(t *time.Time) bool { return t != nil && time.Since(*t) <= 3*rp.opts.ReportEvery }
	last := rp.lastSums.Load()
	valid := last != nil && last.changes == rp.changes.Load() && (isRecent(&last.computedAt) || isRecent(rp.comparedAt.Load()))
	if !valid {
		rp.reportAll() // it stores new totals
	}
	return rp.lastSums.Load()
}
