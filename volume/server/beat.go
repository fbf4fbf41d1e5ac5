package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/store"
)

// How soon a broken heartbeat is retried. After all nodes have started, volumes here get
// no new ids until the heartbeat is up.
const (
	beatAgainFirst = 20 * time.Millisecond
	beatAgainLast  = 250 * time.Millisecond
)

// Run keeps up a heartbeat with the leading master and carries out its orders, until ctx
// ends. Then it returns nil. Only goroutines that wait for a disk that hangs may still run
// after that.
func (s *Server) Run(ctx context.Context) error {
	var work sync.WaitGroup
	defer func() {
		if err := inTime(func() error { work.Wait(); return nil }); err != nil {
			s.log.Error("stopping without waiting for unfinished disk operations", "err", err)
		}
	}()
	work.Go(func() { s.dropLoop(ctx) })
	work.Go(func() { s.adoptLoop(ctx) })
	work.Go(func() { s.handOverLoop(ctx) })
	work.Go(func() { s.replicationLoop(ctx) })
	work.Go(func() { s.merger.run(ctx) })
	work.Go(func() { (&reviver{s: s}).run(ctx) })
	work.Go(func() { s.scrubLoop(ctx) })
	work.Go(func() { s.mendLoop(ctx) })
	work.Go(func() { s.codedLoop(ctx) })
	work.Go(func() { s.codingLoop(ctx, false) })
	work.Go(func() { s.codingLoop(ctx, true) })
	work.Go(func() { s.opts.Store.Watch(ctx, s.disksChanged) })
	for _, d := range s.opts.Store.Disks() { // one for each, so that a disk that hangs delays no other
		work.Go(func() { s.flushLoop(ctx, d.Dir) })
	}
	for wait := beatAgainFirst; ctx.Err() == nil; {
		began := time.Now()
		err := s.beat(ctx)
		if ctx.Err() != nil {
			break
		}
		s.log.Debug("heartbeat ended", "err", err)
		if time.Since(began) > beatAgainLast {
			wait = beatAgainFirst
		}
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		}
		wait = min(2*wait, beatAgainLast)
	}
	return nil
}

// flushEvery is how often index rows are written to their files. If the process is killed,
// files acknowledged after the last flush can be read again only once the copy has reached
// its primary.
const flushEvery = time.Second

func (s *Server) flushLoop(ctx context.Context, dir string) {
	tick := time.NewTicker(flushEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for _, v := range append(s.opts.Store.Volumes(), s.opts.Store.Beside()...) {
			if v.Dir() != dir {
				continue
			}
			if err := v.Flush(); err != nil {
				s.log.Warn("cannot flush index rows; keeping them in memory for now", "volume", v.ID(), "err", err)
			}
		}
	}
}

// beat runs one stream: it sends a full report, then changes, and obeys the orders that
// arrive.
func (s *Server) beat(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	s.mu.Lock()
	s.knows = 1 // no orders of this leader yet
	s.mu.Unlock()
	reports := make(chan volume.Report)
	var pump sync.WaitGroup
	pump.Go(func() {
		defer cancel()
		s.pump(ctx, reports)
	})
	defer pump.Wait()
	defer cancel()
	return s.opts.Master.Beat(ctx, reports, s.obey)
}

// pump sends reports until ctx ends or the heartbeat has to start over. A copy with news
// is reported at once. Everything else that changed, such as sizes, goes out with each
// beat, which is also the sign of life.
func (s *Server) pump(ctx context.Context, out chan<- volume.Report) {
	tick := time.NewTicker(s.opts.Beat)
	defer tick.Stop()
	sent := map[volume.ID]volume.CopyReport{}
	rep := s.fullReport()
	aside := rep.Aside
	for {
		for _, c := range rep.Copies {
			if was, ok := sent[c.Volume]; ok && was.Copy == c.Copy && was.Epoch < c.Epoch {
				s.metrics.epochs.Inc()
			}
			sent[c.Volume] = c
		}
		select {
		case out <- rep:
		case <-ctx.Done():
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-s.beatAnew:
			return
		case <-s.changed:
			rep = s.changes(sent, false)
		case <-tick.C:
			if rep = s.changes(sent, true); !slices.Equal(s.aside(), aside) {
				rep = s.fullReport() // only a full report can say that nothing is set aside any more
				aside = rep.Aside
			}
		}
	}
}

func (s *Server) fullReport() volume.Report {
	s.mu.Lock()
	clear(s.dirty)
	s.gone = nil
	knows := s.knows
	s.mu.Unlock()
	return volume.Report{Node: s.opts.Node, Run: s.opts.Run, Build: s.opts.Version, Full: true, Codes: true,
		Copies: s.reports(), Disks: s.opts.Store.Disks(), Aside: s.aside(), Now: s.opts.HostNow(), Knows: knows}
}

// changes reports the copies that differ from what was sent: of those that called touch
// or, with all, of all copies. The disks are included with all, and whenever a copy was
// made or has gone. Otherwise the leader would count a newly reported copy as part of the
// old DiskReport.Used, and give its slot away again.
func (s *Server) changes(sent map[volume.ID]volume.CopyReport, all bool) volume.Report {
	rep := volume.Report{Node: s.opts.Node, Run: s.opts.Run, Now: s.opts.HostNow()}
	s.mu.Lock()
	dirty := s.dirty
	s.dirty = map[volume.ID]bool{}
	rep.Gone, s.gone = s.gone, nil
	all, s.disks = all || s.disks, false
	rep.Knows = s.knows
	rep.Gone = slices.DeleteFunc(rep.Gone, func(id volume.ID) bool { return s.copies[id] != nil }) // recreated since
	s.mu.Unlock()
	for _, id := range rep.Gone {
		delete(sent, id)
	}
	if all {
		rep.Disks = s.opts.Store.Disks()
		rep.Copies = s.reports()
	} else {
		for id := range dirty {
			if c, ok := s.reportOf(id); ok {
				rep.Copies = append(rep.Copies, c)
			}
		}
	}
	rep.Copies = slices.DeleteFunc(rep.Copies, func(c volume.CopyReport) bool { return sameReport(sent[c.Volume], c) })
	moved := func(c volume.CopyReport) bool {
		was := sent[c.Volume]
		return was.Copy != c.Copy || was.State != c.State || (was.Beside == nil) != (c.Beside == nil)
	}
	if !all && (len(rep.Gone) > 0 || slices.ContainsFunc(rep.Copies, moved)) {
		rep.Disks = s.opts.Store.Disks()
	}
	return rep
}

// reports lists, sorted by volume, all copies that entries may name, lost ones included,
// and the foreign volumes.
func (s *Server) reports() []volume.CopyReport {
	var ids []volume.ID
	for _, v := range s.foreignVolumes() {
		ids = append(ids, v.ID())
	}
	s.mu.Lock()
	for id := range s.copies {
		ids = append(ids, id)
	}
	for id := range s.lost {
		ids = append(ids, id)
	}
	s.mu.Unlock()
	slices.Sort(ids)
	var out []volume.CopyReport
	for _, id := range slices.Compact(ids) {
		if c, ok := s.reportOf(id); ok {
			out = append(out, c)
		}
	}
	s.metrics.sum(out)
	return out
}

// reportOf reports on one volume. A lost copy is reported even if another one is still
// there: the leader must hear of it.
func (s *Server) reportOf(id volume.ID) (volume.CopyReport, bool) {
	s.mu.Lock()
	lost, isLost := s.lost[id]
	r := s.copies[id]
	s.mu.Unlock()
	switch {
	case isLost:
		if lost.Beside = s.besideReport(id); lost.Beside == nil && r != nil && r.Self().Copy != lost.Copy {
			other := s.reached(s.codingReport(r, r.Report())) // it may be the last one, on a disk from another node
			lost.Beside = &other
		}
		return lost, true
	case r != nil:
		rep := s.reached(s.codingReport(r, r.Report()))
		if v, err := s.opts.Store.Volume(id); err == nil {
			rep = withSuper(rep, v)
		}
		rep.Beside, rep.MergeErr = s.besideReport(id), s.merger.why(id)
		return rep, true
	}
	if v, err := s.opts.Store.Volume(id); err == nil && foreign(v) {
		return s.damaged(foreignReport(v)), true
	}
	return volume.CopyReport{}, false
}

// foreignReason says why a foreign volume is read-only.
const foreignReason = "created or changed by a program other than weedd: served for reads only"

// readOnlyReason is foreignReason with what is special about v.
func readOnlyReason(v *store.Volume) string {
	if v.Coded() {
		s, also := v.Shards(), " and deletions"
		if v.Marked() {
			also = ", because it is marked read-only in SeaweedFS"
		}
		return fmt.Sprintf("erasure-coded by SeaweedFS: served for reads only%s; shards %v of %d are here", also, volume.ShardNames(s.Here), s.Data+s.Parity)
	}
	if fixed := v.Fixed(); fixed != "" {
		return foreignReason + "; " + fixed
	}
	if v.Marked() {
		return foreignReason + "; it is marked read-only in SeaweedFS"
	}
	return foreignReason
}

// foreignVolumes lists the volumes that have no files of ours.
func (s *Server) foreignVolumes() []*store.Volume {
	return slices.DeleteFunc(slices.Clone(s.opts.Store.Volumes()), func(v *store.Volume) bool { return !foreign(v) })
}

func foreign(v *store.Volume) bool { return v.Foreign() || v.CopyID() == 0 }

// foreignReport describes a volume that is only read. It has no copy id.
func foreignReport(v *store.Volume) volume.CopyReport {
	stats := v.Stats()
	return volume.CopyReport{
		Volume: v.ID(), Spec: v.Spec(), State: volume.CopyHealthy, Reason: readOnlyReason(v), Committed: stats.Size,
		Version:  int(v.Version()),
		ReadOnly: true, Adoptable: v.Adoptable() == nil, Marked: v.Marked() && (v.Fixed() == "" || v.Coded()) && !v.Disowned(), Changed: v.Disowned(), Dir: v.Dir(), Shards: v.Shards(),
	}.With(stats)
}

// aside lists what is not served, sorted.
func (s *Server) aside() []volume.SetAside {
	list := slices.Clone(s.opts.Store.Aside())
	slices.SortFunc(list, func(a, b volume.SetAside) int { return cmp.Compare(a.Path, b.Path) })
	return list
}

// Copy reports on the copy of a volume on this node; false if there is none.
func (s *Server) Copy(id volume.ID) (volume.CopyReport, bool) {
	c, ok := s.reportOf(id)
	return c, ok && c.State != volume.CopyLost
}

// Disks reports on the directories of this node.
func (s *Server) Disks() []volume.DiskReport { return s.opts.Store.Disks() }

// Status lists what this node has, for its status page.
func (s *Server) Status() Status {
	return Status{Disks: s.opts.Store.Disks(), Copies: s.reports()}
}
