package server

import (
	"context"
	"errors"
	"fmt"

	"weedd/volume"
	"weedd/volume/erasure"
	"weedd/volume/store/foreign"
)

// A node with some of the shards creates a volume of ours out of one that SeaweedFS has
// erasure-coded. It reads the other shards, writes an ordinary volume, has all holders
// stop taking deletions, and learns from each what was deleted there.
//
// No acknowledged deletion is missed: a deletion is acknowledged once the nodes that may
// not know of it have too few shards to read the file, and the holders that are asked have
// enough. The new volume starts with all these deletions, and takes the later ones.

// resumeTimeout is how long to try to tell holders that they may take deletions again.
const resumeTimeout = 2 * holderTimeout

// decode fills in a for v, which is in shards of SeaweedFS.
func (fs *foreignShards) decode(ctx context.Context, v *foreign.Volume, a *foreign.Adoption) (err error) {
	if err := fs.resumeDeletions(ctx, v); err != nil { // an earlier attempt may have been interrupted
		return err
	}
	d := v.Decode(func(ctx context.Context) (erasure.Remote, error) { return fs.findShards(ctx, v, 0, true) }, fs.throttle.Wait)
	a.Fetch, a.StopDeletions = d.Record, func(ctx context.Context) error { return fs.pauseDeletions(ctx, v) }
	a.Picks, err = d.Picks(ctx)
	return err
}

// pauseDeletions makes every holder of v that can be reached stop taking deletions, and
// records here what was deleted there.
func (fs *foreignShards) pauseDeletions(ctx context.Context, v *foreign.Volume) error {
	r, err := fs.findShards(ctx, v, 0, true)
	if err != nil {
		return err
	}
	for _, h := range r.holders[1:] {
		a, err := fs.opts.Remote.ForeignShards(ctx, h.Node, ForeignShardRequest{Volume: v.ID(), Shards: r.own, Hold: fs.opts.Node})
		if err == nil && !a.Held {
			err = fmt.Errorf("%w: the node runs an older release that cannot pause deletions", volume.ErrUnavailable)
		}
		h.Shards = a.Shards
		if err == nil {
			err = fs.fetchDeletions(ctx, r, h)
		}
		if err != nil {
			return fmt.Errorf("node %s: %w", h.ID, err)
		}
	}
	return v.PauseDeletions(fs.opts.Node)
}

// resumeDeletions undoes pauseDeletions. It is only called while v is still in shards here, so
// no volume was created from them.
func (fs *foreignShards) resumeDeletions(ctx context.Context, v *foreign.Volume) error {
	if err := v.ResumeDeletions(fs.opts.Node); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resumeTimeout)
	defer cancel()
	r := fs.newShardSet(v, 0)
	known, _ := fs.router.locate(ctx, v.ID(), false) // what was known before will do
	fs.queryHolders(ctx, r, fs.router.otherHolders(known.entry, known.nodes), true)
	var errs []error
	for _, h := range r.holders[1:] {
		_, err := fs.opts.Remote.ForeignShards(ctx, h.Node, ForeignShardRequest{Volume: v.ID(), Shards: r.own, Release: fs.opts.Node})
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		fs.log.Warn("nodes with shards might refuse deletions until the volume is adopted", "volume", v.ID(), "err", err)
	}
	return nil
}
