package volumepeer

import (
	"context"
	"encoding/binary"
	"encoding/json"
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

// jsonHeader returns the header of a message that is followed by data: the length of its
// JSON (4 bytes, big endian), and the JSON.
func jsonHeader(message any) []byte {
	b, err := json.Marshal(message)
	if err != nil {
		panic(fmt.Sprintf("volumepeer: cannot encode a header: %v", err))
	}
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)
}

// parseJSONHeader decodes a header that jsonHeader has made into response, and returns the data after it.
func parseJSONHeader(b []byte, response any) (data []byte, err error) {
	if len(b) < 4 || uint64(binary.BigEndian.Uint32(b)) > uint64(len(b)-4) {
		return nil, fmt.Errorf("%w: truncated shard response (%d bytes)", volume.ErrBadRequest, len(b))
	}
	n := 4 + int(binary.BigEndian.Uint32(b))
	if err := json.Unmarshal(b[4:n], response); err != nil {
		return nil, fmt.Errorf("%w: malformed shard response: %w", volume.ErrBadRequest, err)
	}
	return b[n:], nil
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
