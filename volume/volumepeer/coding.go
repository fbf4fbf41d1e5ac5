package volumepeer

import (
	"context"
	"fmt"

	"weedd/volume"
	"weedd/volume/erasure"
	"weedd/volume/peercall"
	"weedd/volume/server"
)

// partAnswer is server.PartAnswer on the wire.
type partAnswer struct{ server.PartAnswer }

// Frame implements rpcwire.Framed.
func (a *partAnswer) Frame() (header, payload []byte) { return frameWith(a.PartAnswer), a.Bytes }

// Unframe implements rpcwire.Framed.
func (a *partAnswer) Unframe(b []byte) (err error) {
	*a = partAnswer{}
	a.Bytes, err = unframeWith(b, &a.PartAnswer)
	return err
}

func (s *Service) part(ctx context.Context, ask *server.PartAsk) (*partAnswer, error) {
	if ask.At < 0 || ask.Length < 0 || ask.Length > erasure.MaxPiece {
		return nil, fmt.Errorf("%w: invalid range of a volume in shards: %d bytes at offset %d", volume.ErrBadRequest, ask.Length, ask.At)
	}
	room, err := s.room(ctx, int64(ask.Length))
	if err != nil {
		return nil, err
	}
	defer room.End()
	a, err := s.node.PartHere(*ask)
	return &partAnswer{a}, err
}

// Part asks node about its part of a volume whose beginning is in shards. ctx sets
// the limit.
func (c *Client) Part(ctx context.Context, node volume.Node, ask server.PartAsk) (server.PartAnswer, error) {
	use := useControl
	if ask.Length > 0 {
		use = useStream
	}
	conn, err := c.conn(node, use)
	if err != nil {
		return server.PartAnswer{}, err
	}
	a, err := peercall.Download[partAnswer](ctx, conn, service, "Part", &ask)
	if err != nil {
		return server.PartAnswer{}, fmt.Errorf("query node %s for its part of volume %d: %w", node.ID, ask.Volume, err)
	}
	return a.PartAnswer, nil
}
