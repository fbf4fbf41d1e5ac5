package volumepeer

import (
	"context"
	"fmt"

	"weedd/volume"
	"weedd/volume/erasure"
	"weedd/volume/peercall"
	"weedd/volume/server"
)

// partAnswer is server.ShardResponse on the wire.
type partAnswer struct{ server.ShardResponse }

// Frame implements rpcwire.Framed.
func (a *partAnswer) Frame() (header, payload []byte) { return frameWith(a.ShardResponse), a.Bytes }

// Unframe implements rpcwire.Framed.
func (a *partAnswer) Unframe(b []byte) (err error) {
	*a = partAnswer{}
	a.Bytes, err = unframeWith(b, &a.ShardResponse)
	return err
}

func (s *Service) part(ctx context.Context, ask *server.ShardRequest) (*partAnswer, error) {
	if ask.At < 0 || ask.Length < 0 || ask.Length > erasure.MaxPiece {
		return nil, fmt.Errorf("%w: invalid range of a volume in shards: %d bytes at offset %d", volume.ErrBadRequest, ask.Length, ask.At)
	}
	room, err := s.room(ctx, int64(ask.Length))
	if err != nil {
		return nil, err
	}
	defer room.End()
	a, err := s.node.ShardsHere(*ask)
	return &partAnswer{a}, err
}

// Shards asks node about its part of a volume whose beginning is in shards. ctx sets
// the limit.
func (c *Client) Shards(ctx context.Context, node volume.Node, ask server.ShardRequest) (server.ShardResponse, error) {
	use := useControl
	if ask.Length > 0 {
		use = useStream
	}
	conn, err := c.conn(node, use)
	if err != nil {
		return server.ShardResponse{}, err
	}
	a, err := peercall.Download[partAnswer](ctx, conn, service, "Part", &ask)
	if err != nil {
		return server.ShardResponse{}, fmt.Errorf("query node %s for its part of volume %d: %w", node.ID, ask.Volume, err)
	}
	return a.ShardResponse, nil
}
