package holders

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/store"
)

// Shards are read from the holders in the newest entry. They need not be in sync, because
// shards never change. A holder that looks dead, or was slow recently, is only queried for
// data that cannot be computed without it.

const (
	// slowShardRead is how long a holder may take for a piece of a shard. A slower one is avoided,
	// as long as the others suffice, until it is fast again. slowProbeEvery is how often that is
	// tested.
	slowShardRead  = 200 * time.Millisecond
	slowProbeEvery = time.Second
	StallTimeout   = 5 * time.Second // without progress, for any response
	// slowProbeSize is how much such a test reads.
	slowProbeSize = 4 << 10
)

// isResponsive reports whether a node is expected to answer quickly.
func (hc *Client) isResponsive(n volume.NodeID) bool {
	_, slow := hc.slow.Load(n)
	return hc.opts.Peers.Alive(n) && !slow
}

// ShouldRequestShard reports whether to ask another node for a shard, instead of computing its data from other
// shards. here are the shards on this node.
//
// It is true if a responsive node stores the shard, or is in sync and keeps the whole data, from which it can
// supply any shard. A shard on a slow node is requested only if the responsive nodes have too few to compute
// it.
func (hc *Client) ShouldRequestShard(e volume.Entry, shard int, here uint32) bool {
	responsive, slow := here, uint32(0)
	for i, h := range slices.Concat(e.InSync, e.Joining) {
		switch stored := e.Coding.Shards(h.Copy); {
		case h.Node == hc.opts.Node:
		case !hc.isResponsive(h.Node):
			slow |= stored
		case volume.HasShard(stored, shard), e.Coding.Keeps(h.Copy) && i < len(e.InSync):
			return true
		default:
			responsive |= stored
		}
	}
	return volume.HasShard(slow, shard) && bits.OnesCount32(responsive) < e.Coding.Data
}

// ReadShard reads a piece of a shard from another node. It asks those that store the shard, the responsive ones
// first, and then those that still have the whole data, from which they can compute it.
func (hc *Client) ReadShard(ctx context.Context, e volume.Entry, p []byte, shard int, at int64, check bool) error {
	var withShard, withPrefix []volume.Holder
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		switch responsive := hc.isResponsive(h.Node); {
		case h.Node == hc.opts.Node:
		case volume.HasShard(e.Coding.Shards(h.Copy), shard) && responsive:
			withShard = slices.Insert(withShard, 0, h)
		case volume.HasShard(e.Coding.Shards(h.Copy), shard):
			withShard = append(withShard, h)
		case e.Coding.Keeps(h.Copy) && responsive:
			withPrefix = append(withPrefix, h)
		}
	}
	req := NewShardRequest(e, RequestShard)
	req.Shard, req.At, req.Length, req.Check = shard, at, len(p), check
	var errs []error
	for _, h := range append(withShard, withPrefix...) {
		a, err := hc.RequestShards(ctx, h, req)
		if err == nil && len(a.Bytes) != len(p) {
			err = fmt.Errorf("%w: received %d bytes, expected %d", volume.ErrBadRequest, len(a.Bytes), len(p))
		}
		if err == nil {
			copy(p, a.Bytes)
			return nil
		}
		errs = append(errs, err)
		if ctx.Err() != nil {
			break
		}
	}
	if len(errs) == 0 {
		errs = append(errs, errors.New("none has it"))
	}
	return fmt.Errorf("%w: volume %d: shard %d cannot be read from another node: %w", volume.ErrUnavailable, e.Volume, shard, errors.Join(errs...))
}

// ReadRows reads from the index of what is in shards, at the first holder in sync that responds.
func (hc *Client) ReadRows(ctx context.Context, e volume.Entry, p []byte, at int64) (n int, err error) {
	req := NewShardRequest(e, RequestRows)
	req.At, req.Length = at, len(p)
	err = errors.New("there is none to ask")
	for _, h := range e.InSync {
		var a ShardResponse
		a, err = hc.RequestShards(ctx, h, req)
		if err == nil {
			return copy(p, a.Bytes), nil
		}
	}
	return 0, fmt.Errorf("%w: no copy in sync returned the index of volume %d: %w", volume.ErrUnavailable, e.Volume, err)
}

// FetchSeed asks the holders in sync, one after another, until one that has created its shards returns the seed,
// from which a new copy is started.
func (hc *Client) FetchSeed(ctx context.Context, e volume.Entry) (store.Seed, error) {
	err := fmt.Errorf("%w: volume %d: no other copy is in sync", volume.ErrUnavailable, e.Volume)
	for _, h := range e.InSync {
		var a ShardResponse
		a, err = hc.RequestShards(ctx, h, NewShardRequest(e, RequestSeed))
		if err == nil && a.Seed != nil {
			return *a.Seed, nil
		}
		if err == nil {
			err = fmt.Errorf("node %s sent no seed", h.Node)
		}
	}
	return store.Seed{}, fmt.Errorf("%w: no copy in sync has created its shards yet: %w", volume.ErrUnavailable, err)
}

// RequestShards sends req to the copy h. If the request for a piece of a shard fails after a long time, or the
// node is unavailable, readers avoid that node for a while. A request that is slow and succeeds does not count,
// so nobody is avoided if all nodes are slow.
func (hc *Client) RequestShards(ctx context.Context, h volume.Holder, req ShardRequest) (ShardResponse, error) {
	if h.Node == hc.opts.Node {
		return hc.local.ShardsHere(req)
	}
	n, err := hc.router.FindNode(ctx, req.Volume, h.Node)
	if err != nil {
		return ShardResponse{}, err
	}
	began := time.Now()
	limited, cancel := progress.LimitBy(ctx, hc.shardReads, StallTimeout)
	defer cancel()
	a, err := hc.opts.Remote.Shards(limited, n, req)
	if err == nil && req.Kind == RequestShard {
		hc.shardReads.Note(began)
	}
	if err == nil {
		return a, nil
	}
	unavailable := ctx.Err() == nil && errors.Is(err, volume.ErrUnavailable)
	if req.Kind == RequestShard && (unavailable || time.Since(began) > slowShardRead) {
		hc.avoidSlowNode(n, req)
	}
	if limited.Err() != nil {
		return a, fmt.Errorf("%w: node %s does not answer: %w", volume.ErrUnavailable, h.Node, err)
	}
	return a, err
}

// avoidSlowNode makes readers avoid a node until it has responded to the same request quickly.
func (hc *Client) avoidSlowNode(n volume.Node, req ShardRequest) {
	if _, known := hc.slow.LoadOrStore(n.ID, true); known {
		return // it is being probed already
	}
	hc.log.Debug("node is slow to serve shards; computing their data from other shards instead", "node", n.ID, "volume", req.Volume)
	req.Length = min(req.Length, slowProbeSize)
	started := hc.volumes.Background(func() {
		tick := time.Tick(slowProbeEvery)
		for quick := false; !quick; {
			select {
			case <-hc.ctx.Done():
				return
			case <-tick:
			}
			if !hc.opts.Peers.Alive(n.ID) {
				break // gossip knows now that the node is down, and will notice when it is back
			}
			ctx, cancel := context.WithTimeout(hc.ctx, slowShardRead)
			_, err := hc.opts.Remote.Shards(ctx, n, req)
			quick = ctx.Err() == nil && !errors.Is(err, volume.ErrUnavailable)
			cancel()
		}
		hc.slow.Delete(n.ID)
	})
	if !started {
		hc.slow.Delete(n.ID)
	}
}

// shardCensus is what the holders of a volume in shards say that they have.
type shardCensus struct {
	mu     sync.Mutex
	coding *volume.Coding
	shards uint32 // that exist, or may turn up in a moment
	down   int    // holders
}

// CheckEnoughShards returns an error if so few shards of a volume are left that a read is not worth holding. It
// asks the holders what they have. The shards of a holder that looks alive and does not answer count as
// present, since it may be starting. While this node is itself starting, every holder is taken for alive.
func (hc *Client) CheckEnoughShards(ctx context.Context, e volume.Entry) error {
	if e.Coding == nil || e.Coding.Stage == volume.CodingBegun {
		return nil
	}
	if v, err := hc.opts.Store.Volume(e.Volume); err != nil || v.Coding().End == 0 || v.Coding().Whole {
		return nil // no copy here depends on shards
	}
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	starting := time.Since(hc.startedAt) < time.Duration(hc.router.hold.Load())
	c := &shardCensus{coding: e.Coding, shards: hc.LocalShards(e.Volume)}
	var requests sync.WaitGroup
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		switch {
		case h.Node == hc.opts.Node:
		case !hc.opts.Peers.Alive(h.Node) && !starting:
			c.down++
		default:
			requests.Go(func() {
				a, err := hc.RequestShards(ctx, h, NewShardRequest(e, RequestState))
				c.add(h, a, err)
			})
		}
	}
	requests.Wait()
	if n := bits.OnesCount32(c.shards); n < e.Coding.Data {
		return fmt.Errorf("%w: volume %d is in shards, and a read needs %d, but only %d of %d are left (%d of its nodes are down); see weedd status",
			volume.ErrUnavailable, e.Volume, e.Coding.Data, n, e.Coding.Data+e.Coding.Parity, c.down)
	}
	return nil
}

// add counts the shards of the holder h. Those of one that did not respond may still turn up.
func (c *shardCensus) add(h volume.Holder, a ShardResponse, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case errors.Is(err, volume.ErrNoVolume): // its copy is lost, or still being built
	case c.coding.Keeps(h.Copy): // it keeps the whole data, and so can supply every shard
		c.shards = c.coding.All()
	case err != nil:
		c.shards |= c.coding.Shards(h.Copy)
	default:
		c.shards |= a.Shards
	}
}

// LocalShards returns the shards of a volume that are on this node, a bit for each.
func (hc *Client) LocalShards(id volume.ID) uint32 {
	v, err := hc.opts.Store.Volume(id)
	if err != nil || v.Health().Unreadable {
		return 0
	}
	return v.Coding().Here
}
