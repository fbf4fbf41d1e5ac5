package volumepeer

import (
	"context"
	"fmt"

	"weedd/volume"
	"weedd/volume/erasure"
	"weedd/volume/server/holders"
)

// foreignShardResponse is holders.ForeignShardResponse on the wire.
type foreignShardResponse struct{ holders.ForeignShardResponse }

// Frame implements peercall.Framed.
func (a *foreignShardResponse) Frame() (header, payload []byte) {
	return jsonHeader(a.ForeignShardResponse), a.Data
}

// Unframe implements peercall.Framed.
func (a *foreignShardResponse) Unframe(b []byte) (err error) {
	*a = foreignShardResponse{}
	a.Data, err = parseJSONHeader(b, &a.ForeignShardResponse)
	return err
}

// handleForeignShards answers Client.ForeignShards. The bytes that it reads count against the budget
// for writes.
func (s *Service) handleForeignShards(ctx context.Context, req holders.ForeignShardRequest) (foreignShardResponse, error) {
	if r := req.Read; r != nil {
		if r.Length < 0 || r.Length > erasure.MaxPiece || r.At < 0 {
			return foreignShardResponse{}, fmt.Errorf("%w: invalid shard range: %d bytes at offset %d", volume.ErrBadRequest, r.Length, r.At)
		}
		memory, err := s.reserveMemory(ctx, int64(r.Length))
		if err != nil {
			return foreignShardResponse{}, err
		}
		defer memory.End()
	}
	a, err := s.node.ForeignShardsHere(req)
	return foreignShardResponse{a}, err
}

// ForeignShards asks node about SeaweedFS's shards of a volume. ctx sets
// the limit.
func (c *Client) ForeignShards(ctx context.Context, node volume.Node, req holders.ForeignShardRequest) (holders.ForeignShardResponse, error) {
	use := useControl
	if req.Read != nil {
		use = useStream
	}
	conn, err := c.conn(node, use)
	if err != nil {
		return holders.ForeignShardResponse{}, err
	}
	a, err := methodCoded.Download(ctx, conn, req)
	if err != nil {
		return holders.ForeignShardResponse{}, fmt.Errorf("query node %s about shards of volume %d: %w", node.ID, req.Volume, err)
	}
	return a.ForeignShardResponse, nil
}
