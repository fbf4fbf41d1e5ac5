package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"weedd/volume"
	"weedd/volume/store"
)

const (
	// joinLook is how often a copy that is being made from shards checks whether it is still
	// wanted. Orders do not tell, as they only have entries that name this node.
	joinLook = 5 * time.Second
	// joinTold is how many bytes are fetched between two reports of progress.
	joinTold = 64 << 20
)

// joining is a copy that is being built from the shards of other copies. That may take hours,
// and orders are obeyed meanwhile. It ends when the copy is complete or no longer wanted.
// The ledger already lists the copy, so no later run of the process may create it.
type joining struct {
	copy   volume.Holder
	beside bool // it will replace another copy of this node
	apart  bool // an old copy stays on a fenced disk; its shards are still read if they can be
	cancel context.CancelFunc

	entry   volume.Entry // the newest that names it; guarded by Server.mu
	spoiled bool         // damaged shards have ended the last attempt; guarded by Server.mu
	done    int64        // bytes fetched; used only by the goroutine that makes the copy, like looked
	looked  time.Time
}

// join starts to make the copy h, which keeps shards by e. What is in its place is set
// aside.
func (s *Server) join(e volume.Entry, h volume.Holder) {
	next, moves := e.Successor(s.opts.Node)
	ctx, cancel := context.WithCancel(s.ctx)
	j := &joining{copy: h, beside: moves && next == h, cancel: cancel, entry: e, looked: time.Now()}
	err := error(nil)
	if j.beside {
		err = s.opts.Ledger.Make(e.Volume, h.Copy, e.Version)
	} else {
		j.apart, err = s.makeWay(e, h)
	}
	if err != nil {
		cancel()
		s.notMade(e, h, err)
		return
	}
	s.mu.Lock()
	if other := s.joins[e.Volume]; other != nil {
		other.cancel()
	}
	s.joins[e.Volume] = j
	s.mu.Unlock()
	s.tellJoin(j, nil)
	if !s.background(func() { s.runJoin(ctx, j) }) {
		cancel()
	}
}

// runJoin makes the copy. It retries for as long as it has to wait for other nodes.
func (s *Server) runJoin(ctx context.Context, j *joining) {
	defer j.cancel()
	for tries := 0; ; tries++ {
		made, err := s.makeOfShards(ctx, j)
		s.metrics.coded(CodingJoins, err)
		if err == nil || ctx.Err() != nil || !waits(err) {
			s.endJoin(ctx, j, made, err)
			return
		}
		s.tellJoin(j, err)
		for wait := codingPauseAfter(err, tries); wait > 0 && ctx.Err() == nil; wait -= codingWaits {
			select {
			case <-ctx.Done():
			case <-time.After(min(wait, codingWaits)):
				s.lookJoin(ctx, j)
			}
		}
	}
}

// endJoin runs the copy that was made, or removes it if it is not wanted any more. err
// says why there is none.
func (s *Server) endJoin(ctx context.Context, j *joining, made *store.Volume, err error) {
	id := j.entry.Volume
	k := s.keep(id)
	defer s.free(id, k)
	if s.ctx.Err() != nil {
		return // what is there is found at the next start
	}
	s.mu.Lock()
	last, e := s.joins[id] == j, j.entry
	if last {
		delete(s.joins, id)
	}
	s.mu.Unlock()
	switch wanted := last && ctx.Err() == nil; {
	case wanted && err != nil:
		s.notMade(e, j.copy, err)
		return
	case wanted && j.beside:
		s.run(e, made)
		return
	case wanted:
		s.serveMade(e, made)
		return
	}
	s.log.Info("copy being built from shards is no longer needed", "volume", id, "copy", j.copy.Copy)
	if made != nil {
		if err := s.opts.Store.Remove(id, j.copy.Copy); err != nil {
			s.log.Warn("cannot remove a copy that is no longer needed", "volume", id, "copy", j.copy.Copy, "err", err)
		}
	}
	switch {
	case !last:
	case j.beside:
		s.endSuccessor(id)
	default:
		s.reportGone(id)
	}
}

// learnJoin passes an entry to the copy that is being made, and cancels that if the entry
// does not want it any more. It reports whether the entry is outdated, and to be ignored.
func (s *Server) learnJoin(e volume.Entry) (old bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	j := s.joins[e.Volume]
	if j == nil || e.Version <= j.entry.Version {
		return j != nil && e.Version < j.entry.Version
	}
	if _, named := e.Names(j.copy); !named || e.Coding.Shards(j.copy.Copy) == 0 {
		j.cancel()
		return false
	}
	j.entry = e
	return false
}

// isJoining reports whether the copy h is being made of shards.
func (s *Server) isJoining(id volume.ID, h volume.Holder) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.joins[id] != nil && s.joins[id].copy == h
}

// lookJoin asks the masters for the newest entry, at most once every joinLook.
func (s *Server) lookJoin(ctx context.Context, j *joining) {
	if time.Since(j.looked) < joinLook {
		return
	}
	j.looked = time.Now()
	switch e, _, err := s.opts.Master.Locate(ctx, j.entry.Volume, 0); {
	case err == nil:
		s.learnJoin(e)
	case errors.Is(err, volume.ErrNoVolume):
		j.cancel()
	}
}

// tellJoin reports the progress of the copy. err, if set, says why it is stalled.
func (s *Server) tellJoin(j *joining, err error) {
	s.mu.Lock()
	rep := volume.CopyReport{Volume: j.entry.Volume, Copy: j.copy.Copy, Spec: j.entry.Spec, State: volume.CopyHealthy,
		Reason: fmt.Sprintf("%s, %d MiB so far", codingWords[CodingJoins], j.done/joinTold*joinTold>>20)}
	if err != nil {
		rep.Reason = fmt.Sprintf("%s is stalled: %v", codingWords[CodingJoins], err)
	}
	j.spoiled = spoiled(err) || j.spoiled && err == nil
	rep.Stalled, rep.Spoiled = err != nil || j.spoiled, j.spoiled
	if s.joins[rep.Volume] == j && j.beside {
		s.next[rep.Volume] = successor{lost: rep}
	} else if s.joins[rep.Volume] == j {
		s.lost[rep.Volume] = rep
	}
	s.mu.Unlock()
	s.touch(rep.Volume)
}

// makeOfShards tries once to make the copy, by the newest entry.
func (s *Server) makeOfShards(ctx context.Context, j *joining) (*store.Volume, error) {
	s.mu.Lock()
	e := j.entry
	s.mu.Unlock()
	seed, err := s.fetchSeed(ctx, e)
	if err != nil {
		return nil, err
	}
	select {
	case s.codings.token <- struct{}{}:
		defer func() { <-s.codings.token }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return s.opts.Store.CreateCoded(ctx, e.Volume, s.specHere(e), j.copy.Copy, seed, e.Coding.Shards(j.copy.Copy), &joinSource{s, j, e}, j.beside || j.apart)
}

// fetchSeed asks the holders in sync, one after another, until one that has made its
// shards returns the seed.
func (s *Server) fetchSeed(ctx context.Context, e volume.Entry) (store.Seed, error) {
	err := fmt.Errorf("%w: volume %d: no other copy is in sync", volume.ErrUnavailable, e.Volume)
	for _, h := range e.InSync {
		var a PartAnswer
		if a, err = s.askPart(ctx, h, AskOf(e, PartSeed)); err == nil && a.Seed != nil {
			return *a.Seed, nil
		}
	}
	return store.Seed{}, fmt.Errorf("%w: no copy in sync has created its shards yet: %w", volume.ErrUnavailable, err)
}

// joinSource is a store.Source that reads from the holders in an entry. These may include
// another copy on this node.
type joinSource struct {
	s *Server
	j *joining
	e volume.Entry
}

// Has implements erasure.Far.
func (f *joinSource) Has(shard int) bool {
	here := f.s.shardsHere(f.e.Volume)
	return here>>shard&1 != 0 || f.s.hasPart(f.e, shard, here)
}

// ReadShard implements erasure.Far.
func (f *joinSource) ReadShard(ctx context.Context, p []byte, shard int, at int64, check bool) error {
	if f.s.shardsHere(f.e.Volume)>>shard&1 != 0 {
		if v, err := f.s.inShards(f.e.Volume); err == nil && v.ShardAt(p, shard, at, check) == nil {
			return nil
		}
	}
	return f.s.readPart(ctx, f.e, p, shard, at, check)
}

// Rows implements store.Source.
func (f *joinSource) Rows(ctx context.Context, p []byte, at int64) (n int, err error) {
	ask := AskOf(f.e, PartRows)
	ask.At, ask.Length = at, len(p)
	for _, h := range f.e.InSync {
		var a PartAnswer
		if a, err = f.s.askPart(ctx, h, ask); err == nil {
			return copy(p, a.Bytes), nil
		}
	}
	return 0, fmt.Errorf("%w: no copy in sync returned the index of volume %d: %w", volume.ErrUnavailable, f.e.Volume, err)
}

// Pace implements store.Source.
func (f *joinSource) Pace(ctx context.Context, n int) error {
	before := f.j.done / joinTold
	if f.j.done += int64(n); f.j.done/joinTold != before {
		f.s.tellJoin(f.j, nil)
	}
	f.s.lookJoin(ctx, f.j)
	f.s.pace.Wait(ctx, int64(n))
	return ctx.Err()
}
