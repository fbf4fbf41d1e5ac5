package holders

import (
	"context"
	"fmt"

	"weedd/volume"
	"weedd/volume/erasure"
	"weedd/volume/store"
)

// AllShards reads the shards of a volume from any copy except the one that this node serves. That includes copies that
// no entry lists any more. To find those it asks all nodes, so it is only for the last attempt at a repair.
func (hc *Client) AllShards(id volume.ID) erasure.Remote { return allShards{hc, id} }

type allShards struct {
	client *Client
	id     volume.ID
}

// Has implements erasure.Remote.
func (allShards) Has(int) bool { return true }

// ReadShard implements erasure.Remote. It always has the bytes checked, so that a damaged copy does not hide a good one.
func (s allShards) ReadShard(ctx context.Context, p []byte, shard int, at int64, _ bool) error {
	hc := s.client
	e := hc.router.NewestEntry(s.id)
	if e.Coding == nil {
		return fmt.Errorf("%w: volume %d is no longer in shards", volume.ErrStale, s.id)
	}
	req := NewShardRequest(e, RequestShard)
	req.Shard, req.At, req.Length, req.Check = shard, at, len(p), true
	for _, v := range hc.opts.Store.Beside() {
		isUsable := v.ID() == s.id && !v.Health().Unreadable && req.Fits(store.NewestGeneration(v), v.Coding())
		if isUsable && v.Coder().ReadShard(p, shard, at, true) == nil {
			return nil
		}
	}
	for _, node := range hc.opts.Peers.Servers() {
		if node == hc.opts.Node || !hc.opts.Peers.Alive(node) {
			continue
		}
		if a, err := hc.RequestShards(ctx, volume.Holder{Node: node}, req); err == nil && len(a.Bytes) == len(p) {
			copy(p, a.Bytes)
			return nil
		}
	}
	return fmt.Errorf("%w: volume %d: no other copy has shard %d", volume.ErrUnavailable, s.id, shard)
}
