package server

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
)

// How soon a broken heartbeat is retried. After all nodes have started, volumes here get
// no new ids until the heartbeat is up.
const (
	heartbeatRetryMin = 20 * time.Millisecond
	heartbeatRetryMax = 250 * time.Millisecond
)

// heartbeat keeps up the stream to the leader: reports go out, and orders come in.
type heartbeat struct {
	*env
	reporter *reporter
	obey     func(volume.Orders)
	restart  chan struct{} // there are copies here that the leader's orders did not consider

	// untaken has the copies of a full report that no stream took, as while no master leads. They
	// serve the next attempt unless something has changed.
	untaken  []volume.CopyReport
	failures uint64 // of the store, when all copies were last examined
}

// run keeps a stream of reports open to the leading master, until ctx ends. The pause before the next stream grows
// while they end quickly.
func (hb *heartbeat) run(ctx context.Context) {
	for wait := heartbeatRetryMin; ctx.Err() == nil; {
		began := time.Now()
		err := hb.runStream(ctx)
		if ctx.Err() != nil {
			return
		}
		hb.log.Debug("heartbeat ended", "err", err)
		if time.Since(began) > heartbeatRetryMax { // the stream has worked for a while
			wait = heartbeatRetryMin
		}
		pace.Sleep(ctx, wait)
		wait = pace.NextPause(wait, heartbeatRetryMin, heartbeatRetryMax)
	}
}

// runStream runs one stream: it sends a full report, then changes, and obeys the orders that
// arrive.
func (hb *heartbeat) runStream(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	hb.volumes.setConfirmedDecision(volume.NoDecisionYet)
	reports := make(chan volume.Report)
	var pump sync.WaitGroup
	pump.Go(func() {
		defer cancel()
		hb.sendReports(ctx, reports)
	})
	defer pump.Wait()
	defer cancel()
	return hb.opts.Master.Heartbeat(ctx, reports, hb.obey)
}

// sendReports sends a full report to out, and then reports of changes, until ctx ends or the heartbeat has to start
// over. A copy with news is reported at once. Everything else that changed, such as sizes, goes out with each beat,
// which is also the sign of life. A change in what is set aside or cut off causes another full report.
func (hb *heartbeat) sendReports(ctx context.Context, out chan<- volume.Report) {
	beat, sweep := pace.AfterTick(hb.opts.ReportEvery), hb.newSweep() // the sweep visits all volumes in turn, a few at each beat
	sent := map[volume.ID]volume.CopyReport{}                         // the last report of each volume on this stream
	rep := hb.fullReport()
	aside, cut := rep.Aside, rep.CutTails
	for {
		select {
		case out <- rep:
			hb.untaken = nil // the stream has taken the full report, so fullReport must not use it again
		case <-ctx.Done():
			return
		}
		for _, c := range rep.Copies {
			if was, ok := sent[c.Volume]; ok && was.Copy == c.Copy && was.Epoch < c.Epoch {
				hb.metrics.epochs.Inc()
			}
			sent[c.Volume] = c
		}
		select {
		case <-ctx.Done():
			return
		case <-hb.restart:
			return
		case <-hb.volumes.changed:
			rep = hb.changeReport(sent, nil) // only the volumes marked as changed
		case <-beat:
			beat = pace.AfterTick(hb.opts.ReportEvery)
			hb.markAllAfterFailure()
			activeOrSwept := hb.volumes.active.Pop(sweep.Next(hb.sweepSize)...)
			rep = hb.changeReport(sent, activeOrSwept)
			if rep.Disks == nil { // every beat reports the disks
				rep.Disks = hb.opts.Store.Disks()
			}
			if !slices.Equal(hb.listAside(), aside) || !slices.Equal(hb.opts.Store.CutTails(), cut) {
				rep = hb.fullReport() // only a full report can say that nothing is set aside any more
				aside, cut = rep.Aside, rep.CutTails
			}
		}
	}
}

// markAllAfterFailure makes the next heartbeat examine every copy, if the store has counted a new failure. The
// store does not say which copy has failed, and an idle copy does not notice it.
func (hb *heartbeat) markAllAfterFailure() {
	if now := hb.opts.Store.Failures(); now != hb.failures {
		hb.failures = now
		hb.volumes.active.Add(hb.servedIDs()...)
	}
}

// markBusy makes the next heartbeat examine the copies that are being compacted or have a copy beside them.
// Their reports change without anything marking them.
func (hb *heartbeat) markBusy(copies []volume.CopyReport) {
	for _, c := range copies {
		if c.Compacting || c.Beside != nil {
			hb.volumes.MarkActive(c.Volume)
		}
	}
}

// fullReport describes all copies and disks, and what is set aside. If no stream took the last full report, as while
// no master leads, its list of copies is used again unless something has changed.
func (hb *heartbeat) fullReport() volume.Report {
	hb.markAllAfterFailure()
	unsent := hb.volumes.popChanges()
	active := hb.volumes.active.Pop()
	anyChange := len(active)+len(unsent.volumes)+len(unsent.gone) > 0 || unsent.disks
	if anyChange || hb.untaken == nil {
		hb.untaken = hb.reporter.reportAll()
		hb.markBusy(hb.untaken)
	}
	return volume.Report{Node: hb.opts.Node, Run: hb.opts.Run, Build: hb.opts.Version, Full: true, SupportsShards: true,
		Copies: hb.untaken, Disks: hb.opts.Store.Disks(), Aside: hb.listAside(), CutTails: hb.opts.Store.CutTails(), Now: hb.opts.HostNow(), ConfirmedDecision: unsent.confirmed}
}

// changeReport returns a report of the copies that differ from what was last sent for them. It examines the
// volumes that were marked as changed and those in more, or all volumes if a disk has changed. Volumes that are
// gone are removed from sent.
//
// The report includes the disks if one has changed, or if a copy was created or removed. Otherwise the leader
// would count a new copy as part of the old DiskReport.Used, and give its slot away again.
func (hb *heartbeat) changeReport(sent map[volume.ID]volume.CopyReport, more []volume.ID) volume.Report {
	rep := volume.Report{Node: hb.opts.Node, Run: hb.opts.Run, Now: hb.opts.HostNow()}
	unsent := hb.volumes.popChanges()
	rep.RemovedVolumes, rep.ConfirmedDecision = unsent.gone, unsent.confirmed
	for _, id := range rep.RemovedVolumes {
		delete(sent, id)
	}
	if unsent.disks {
		rep.Copies = hb.reporter.reportAll()
	} else {
		for _, id := range more {
			unsent.volumes[id] = true
		}
		for _, id := range slices.Sorted(maps.Keys(unsent.volumes)) {
			if c, ok := hb.reporter.report(id); ok {
				rep.Copies = append(rep.Copies, c)
			}
		}
	}
	hb.markBusy(rep.Copies)
	rep.Copies = slices.DeleteFunc(rep.Copies, func(c volume.CopyReport) bool { return sameReport(sent[c.Volume], c) })
	hb.reporter.noteCompared(len(rep.Copies)+len(rep.RemovedVolumes) > 0)
	changesSlots := func(c volume.CopyReport) bool {
		was := sent[c.Volume]
		return was.Copy != c.Copy || was.State != c.State || (was.Beside == nil) != (c.Beside == nil)
	}
	if unsent.disks || len(rep.RemovedVolumes) > 0 || slices.ContainsFunc(rep.Copies, changesSlots) || slices.ContainsFunc(rep.Copies, hasShards) {
		rep.Disks = hb.opts.Store.Disks()
	}
	return rep
}

// sameReport compares two reports, including those on a copy beside.
func sameReport(a, b volume.CopyReport) bool {
	x, y := a.Beside, b.Beside
	a.Beside, b.Beside = nil, nil
	return a == b && (x == y || x != nil && y != nil && *x == *y)
}

// hasShards reports whether c has shards. The leader stops reserving their room once they are reported, so it needs the
// disk's free space in the same report.
func hasShards(c volume.CopyReport) bool { return c.Shards.Here != 0 }
