package volumepeer

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"

	"weedd/volume"
	"weedd/volume/erasure"
	"weedd/volume/peercall"
	"weedd/volume/server"
)

// codedAnswer is server.ForeignShardResponse on the wire.
type codedAnswer struct{ server.ForeignShardResponse }

// Frame implements rpcwire.Framed.
func (a *codedAnswer) Frame() (header, payload []byte) {
	return frameWith(a.ForeignShardResponse), a.Data
}

// Unframe implements rpcwire.Framed.
func (a *codedAnswer) Unframe(b []byte) (err error) {
	*a = codedAnswer{}
	a.Data, err = unframeWith(b, &a.ForeignShardResponse)
	return err
}

// frameWith returns the header of an answer that is followed by data: the length of its
// JSON (4 bytes, big endian), and the JSON.
func frameWith(answer any) []byte {
	b, err := json.Marshal(answer)
	if err != nil {
		panic(fmt.Sprintf("volumerpc: cannot encode a response: %v", err))
	}
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)
}

// unframeWith reads such a header into answer, and returns the data.
func unframeWith(b []byte, answer any) (data []byte, err error) {
	if len(b) < 4 || uint64(binary.BigEndian.Uint32(b)) > uint64(len(b)-4) {
		return nil, fmt.Errorf("%w: truncated shard response (%d bytes)", volume.ErrBadRequest, len(b))
	}
	n := 4 + int(binary.BigEndian.Uint32(b))
	if err := json.Unmarshal(b[4:n], answer); err != nil {
		return nil, fmt.Errorf("%w: malformed shard response: %w", volume.ErrBadRequest, err)
	}
	return b[n:], nil
}

func (s *Service) coded(ctx context.Context, ask *server.ForeignShardRequest) (*codedAnswer, error) {
	if r := ask.Read; r != nil {
		if r.Length < 0 || r.Length > erasure.MaxPiece || r.At < 0 {
			return nil, fmt.Errorf("%w: invalid shard range: %d bytes at offset %d", volume.ErrBadRequest, r.Length, r.At)
		}
		room, err := s.room(ctx, int64(r.Length))
		if err != nil {
			return nil, err
		}
		defer room.End()
	}
	a, err := s.node.ForeignShardsHere(*ask)
	return &codedAnswer{a}, err
}

// ForeignShards asks node about shards of an erasure-coded volume that it may have. ctx
// sets the limit.
func (c *Client) ForeignShards(ctx context.Context, node volume.Node, ask server.ForeignShardRequest) (server.ForeignShardResponse, error) {
	use := useControl
	if ask.Read != nil {
		use = useStream
	}
	conn, err := c.conn(node, use)
	if err != nil {
		return server.ForeignShardResponse{}, err
	}
	a, err := peercall.Download[codedAnswer](ctx, conn, service, "Coded", &ask)
	if err != nil {
		return server.ForeignShardResponse{}, fmt.Errorf("query node %s about shards of volume %d: %w", node.ID, ask.Volume, err)
	}
	return a.ForeignShardResponse, nil
}
