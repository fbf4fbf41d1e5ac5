package server

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/volume"
	"weedd/volume/replica"
)

// handOverAgain is how often this node checks for primaries that have to hand over before
// they can leave. It also does when an entry changes.
const handOverAgain = 2 * time.Second

// handOverTime limits one hand-over, as writes wait meanwhile.
const handOverTime = 5 * time.Second

// drain learns which part of this node is being drained. The masters move the copies. This
// node makes no new ones there, and its primaries hand over once they can be spared.
func (s *Server) drain(d volume.DrainOrder) {
	s.opts.Store.Avoid(d.Dirs)
	s.mu.Lock()
	s.draining = d
	s.mu.Unlock()
	s.wakeHandOver()
}

func (s *Server) wakeHandOver() {
	select {
	case s.handOverNow <- struct{}{}:
	default:
	}
}

// handOverLoop hands over volumes whose primary is on this node, in two cases: the copy here
// has to go and enough other copies are in sync, or the masters want the primary on another
// node. Without a hand-over, writes under way would be interrupted when the masters remove
// the primary.
func (s *Server) handOverLoop(ctx context.Context) {
	tick := time.NewTicker(handOverAgain)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.handOverNow:
		case <-tick.C:
		}
		var g errgroup.Group
		g.SetLimit(handOvers)
		for _, r := range s.spareLeads() {
			g.Go(func() error {
				ctx, cancel := context.WithTimeout(ctx, handOverTime)
				defer cancel()
				if err := r.Yield(ctx); err != nil && ctx.Err() == nil {
					s.log.Warn("cannot hand over a volume yet", "volume", r.Entry().Volume, "err", err)
				}
				return nil
			})
		}
		g.Wait() // no error: the next look tries again
	}
}

// spareLeads lists the primaries here that handOverLoop has to hand over now.
func (s *Server) spareLeads() (out []*replica.Replica) {
	s.mu.Lock()
	d, all, yields := s.draining, s.allLocked(), s.yields
	s.yields = map[volume.ID]volume.Epoch{}
	s.mu.Unlock()
	for _, r := range all {
		e := r.Entry()
		if epoch, wished := yields[e.Volume]; wished && epoch == e.Epoch && e.Primary == s.opts.Node {
			out = append(out, r)
			continue
		}
		if e.Primary != s.opts.Node || len(e.InSync) <= e.Spec.Placement.Copies() {
			continue
		}
		if h, _, _ := e.Holder(s.opts.Node); slices.Contains(e.Leaving, h) || d.Has(s.dir(e.Volume)) {
			out = append(out, r)
		}
	}
	return out
}
