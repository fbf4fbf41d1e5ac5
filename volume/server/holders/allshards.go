package holders

import (
	"context"
	"fmt"
	"slices"

	"weedd/volume"
	"weedd/volume/erasure"
	"weedd/volume/store"
)

// AllShards is store.Options.AllShards. It reads from any copy except the one that this node serves. That includes copies
// that no entry lists any more. To find those it asks all nodes, so it is only for the last attempt at a repair.
func (e *Elsewhere) AllShards(id volume.ID) erasure.Remote { return allShards{e, id} }

type allShards struct {
	elsewhere *Elsewhere
	id        volume.ID
}

// Has implements erasure.Remote.
func (allShards) Has(int) bool { return true }

// ReadShard implements erasure.Remote. It always has the bytes checked, so that a damaged copy does not hide a good one.
func (s allShards) ReadShard(ctx context.Context, p []byte, shard int, at int64, _ bool) error {
	hc := s.elsewhere.reader.Load()
	if hc == nil {
		return errStarting(s.id)
	}
	e := hc.router.NewestEntry(s.id)
	if e.Coding == nil {
		return fmt.Errorf("%w: volume %d is no longer in shards", volume.ErrStale, s.id)
	}
	req := NewShardRequest(e, RequestShard)
	req.Shard, req.At, req.Length, req.Check = shard, at, len(p), true
	if hc.ReadShardBeside(req, p) {
		return nil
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

// ReadShardBeside reads the piece of a shard that req names from a copy that this node has beside the one that it
// serves. It reports whether one had bytes that pass their check.
func (hc *Client) ReadShardBeside(req ShardRequest, p []byte) bool {
	return slices.ContainsFunc(hc.opts.Store.Beside(), func(v *store.Volume) bool {
		isUsable := v.ID() == req.Volume && !v.Health().Unreadable && req.Fits(store.NewestGeneration(v), v.Coding())
		return isUsable && v.Coder().ReadShard(p, req.Shard, req.At, true) == nil
	})
}
