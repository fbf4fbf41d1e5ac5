package server

import (
	"context"
	"errors"
	"fmt"

	"weedd/volume"
	"weedd/volume/erasure"
	"weedd/volume/store"
)

// A node with some of the shards makes a volume of ours out of one that SeaweedFS has
// erasure-coded. It reads the other shards, writes an ordinary volume, has all holders
// stop taking deletions, and learns from each what was deleted there.
//
// No acknowledged deletion is missed: a deletion is acknowledged once the nodes that may
// not know of it have too few shards to read the file, and the holders that are asked have
// enough. The new volume starts with all these deletions, and takes the later ones.

// releaseLimit is how long to try to tell holders that they may take deletions again.
const releaseLimit = 2 * codedLimit

// decode fills in a for v, which is in shards of SeaweedFS.
func (s *Server) decode(ctx context.Context, v *store.Volume, a *store.Adoption) (err error) {
	if err := s.releaseShards(ctx, v); err != nil { // an earlier attempt may have been interrupted
		return err
	}
	d := v.Decode(func(ctx context.Context) (erasure.Far, error) { return s.findShards(ctx, v, 0, true) }, s.Paced)
	a.Fetch, a.Settle = d.Record, func(ctx context.Context) error { return s.holdShards(ctx, v) }
	a.Picks, err = d.Picks(ctx)
	return err
}

// holdShards makes every holder of v that can be reached stop taking deletions, and
// records here what was deleted there.
func (s *Server) holdShards(ctx context.Context, v *store.Volume) error {
	r, err := s.findShards(ctx, v, 0, true)
	if err != nil {
		return err
	}
	for _, h := range r.nodes[1:] {
		a, err := s.opts.Remote.Coded(ctx, h.Node, CodedAsk{Volume: v.ID(), Shards: r.own, Hold: s.opts.Node})
		if err == nil && !a.Held {
			err = fmt.Errorf("%w: the node runs an older release that cannot pause deletions", volume.ErrUnavailable)
		}
		h.Shards = a.Shards
		if err == nil {
			err = s.learnDeleted(ctx, r, h)
		}
		if err != nil {
			return fmt.Errorf("node %s: %w", h.ID, err)
		}
	}
	return v.Hold(s.opts.Node)
}

// releaseShards undoes holdShards. It is only called while v is still in shards here, so
// no volume was made from them.
func (s *Server) releaseShards(ctx context.Context, v *store.Volume) error {
	if err := v.Release(s.opts.Node); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseLimit)
	defer cancel()
	r := s.ownShards(v, 0)
	known, _ := s.locate(ctx, v.ID(), false) // what was known before will do
	s.askHolders(ctx, r, s.others(known.entry, known.nodes), true)
	var errs []error
	for _, h := range r.nodes[1:] {
		_, err := s.opts.Remote.Coded(ctx, h.Node, CodedAsk{Volume: v.ID(), Shards: r.own, Release: s.opts.Node})
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		s.log.Warn("nodes with shards might refuse deletions until the volume is adopted", "volume", v.ID(), "err", err)
	}
	return nil
}

// errMoved refuses to delete from shards that the cluster has replaced by a volume of its
// own.
var errMoved = fmt.Errorf("%w: the volume is no longer in shards", volume.ErrStale)

// whyNoShards returns the error for a deletion from v when other nodes have its files, but
// no shards. Either the shards were not distributed yet, or the volume is about to be the
// cluster's own.
func (s *Server) whyNoShards(v *store.Volume) error {
	if known, _ := s.routes.get(v.ID()); v.Held() || known.entry.Adopted() {
		return fmt.Errorf("%w: volume %d is being adopted", volume.ErrUnavailable, v.ID())
	}
	return errForeign(v.ID())
}

// movedOn reports whether the shards of v are not read any more, as the cluster has made
// the volume its own, here or elsewhere. While deletions are held it asks a master, as the
// new volume may take them by now.
func (s *Server) movedOn(ctx context.Context, v *store.Volume) bool {
	id := v.ID()
	if s.coded(id) == v && v.Held() {
		ctx, cancel := context.WithTimeout(ctx, locateLimit)
		defer cancel()
		if known, err := s.locate(ctx, id, true); err == nil && !known.entry.Foreign() && !known.entry.Adopting() {
			s.takenOver(known.entry)
		}
	}
	return s.coded(id) != v
}
