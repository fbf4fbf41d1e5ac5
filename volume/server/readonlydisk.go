package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/store"
)

// A frozen copy is one whose disk was read-only at the start. It never leads. If no other copy
// in sync can, the masters order a successor on this node, which is filled from its files.
// See volume/DESIGN.md.

// frozenReason is what reports say of a frozen copy.
const frozenReason = "its disk is read-only; it serves reads, and a last copy continues once that disk is writable or its node has another directory with room"

const (
	// rescueStep is how many bytes are copied before newer entries of the volume get their turn.
	rescueStep = 64 << 20
	// rescueAgain is the pause after a step that has to be repeated.
	rescueAgain = time.Second
)

// askFor returns how the copy v puts requests to the leader. A frozen copy has none: its
// report says it all, and a request would present it as failed for good.
func (s *Server) askFor(v *store.Volume) func(context.Context, volume.Ask) (volume.Entry, error) {
	if !v.Frozen() {
		return s.opts.Master.Ask
	}
	return func(context.Context, volume.Ask) (volume.Entry, error) {
		return volume.Entry{}, fmt.Errorf("%w: its disk is read-only", volume.ErrUnavailable)
	}
}

// showAll publishes the pending records of a frozen copy that is the only one in sync. They
// may have been acknowledged, and no other copy can become the primary and cut them.
func (s *Server) showAll(e volume.Entry) {
	v, err := s.opts.Store.Volume(e.Volume)
	if err == nil && v.Frozen() && slices.Equal(e.InSync, []volume.Holder{{Node: s.opts.Node, Copy: v.CopyID()}}) {
		v.Publish(v.End())
	}
}

// stranded returns the copy here if e makes it the primary although it cannot lead, so that
// its successor has nobody to follow; else nil.
func (s *Server) stranded(e volume.Entry) *store.Volume {
	v, err := s.opts.Store.Volume(e.Volume)
	if err != nil || e.Primary != s.opts.Node || e.Coding != nil || !slices.Contains(e.InSync, volume.Holder{Node: s.opts.Node, Copy: v.CopyID()}) {
		return nil
	}
	if v.Frozen() || v.Failed() != nil && len(e.InSync) == 1 {
		return v
	}
	return nil
}

// rescue takes one step in filling the successor to from the stranded copy. When to has
// everything, the primary asks for it to be added, as in any move (rule R9). The volume is
// locked, so the entry that rescue obeys waits, and then leads to the next step.
func (s *Server) rescue(e volume.Entry, from, to *store.Volume) {
	h := volume.Holder{Node: s.opts.Node, Copy: to.CopyID()}
	done, err := to.TakeFrom(from, rescueStep)
	if err != nil && !done && !volume.IsAny(err, volume.ErrNoSpace, volume.ErrUnavailable) {
		s.loseSuccessor(e, h, volume.CopyFailed, err.Error())
		return
	}
	if done && err == nil {
		ctx, cancel := context.WithTimeout(s.ctx, 10*rescueAgain)
		defer cancel()
		var next volume.Entry
		next, err = s.opts.Master.Ask(ctx, volume.Ask{Kind: volume.AskAdd, Volume: e.Volume, Epoch: e.Epoch,
			From: volume.Holder{Node: s.opts.Node, Copy: from.CopyID()}, Copies: []volume.Holder{h}})
		if next.Version > e.Version {
			e, err = next, nil
		}
	}
	if err != nil {
		s.log.Warn("cannot move the volume off its read-only disk yet", "volume", e.Volume, "err", err)
		select {
		case <-s.ctx.Done():
		case <-time.After(rescueAgain):
		}
	}
	s.obeyEntry(e)
}

// thaw reopens the frozen copies whose disks can be written again, and reports whether there
// were any.
func (s *Server) thaw() (some bool) {
	for _, v := range s.opts.Store.Thawed() {
		k := s.keep(v.ID())
		if err := s.thawKept(v); err != nil {
			s.log.Error("cannot reopen a copy whose disk is writable again", "volume", v.ID(), "err", err)
		} else {
			some = true
		}
		s.free(v.ID(), k)
	}
	return some
}

func (s *Server) thawKept(v *store.Volume) error {
	fresh, err := s.opts.Store.Reopen(v)
	if err != nil {
		return err
	}
	if r := s.successor(v.ID()); r != nil && r.Self().Copy == v.CopyID() {
		s.endSuccessor(v.ID())
	}
	if r := s.copy(v.ID()); r != nil && r.Self().Copy == v.CopyID() {
		err = s.closeCopy(v.ID())
	}
	s.serveKept(fresh)
	return err
}
