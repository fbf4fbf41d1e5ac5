package metagroup

import (
	"context"
	"fmt"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/positional"
	"weedd/volume"
	"weedd/volume/base/peercall"
)

// maxBatch is the most queries in one call.
const maxBatch = 128

// Batch is queries for the leader from one member. Package positional encodes it, with its Founding and its
// Responses. So these types may only grow at their ends.
type Batch struct {
	Founding Founding
	Queries  []metadata.Query // at most maxBatch
	// The sender's member had this raft id and this term after all the queries had arrived.
	RaftID string
	Term   uint64
}

// roomPerQuery is enough for a usual query, and for its response.
const roomPerQuery = 384

func (s peerServer) serveBatch(ctx context.Context, m peercall.Bytes) (peercall.Bytes, error) {
	var req Batch
	if err := positional.Decode(m, &req); err != nil {
		return nil, fmt.Errorf("%w: a batch of queries: %v", volume.ErrBadRequest, err)
	}
	if len(req.Queries) > maxBatch {
		return nil, fmt.Errorf("%w: a batch has %d queries; the limit is %d", volume.ErrTooLarge, len(req.Queries), maxBatch)
	}
	responses, err := s.service.ServeBatch(ctx, req)
	if err != nil {
		return nil, err
	}
	body := positional.Append(make([]byte, 0, roomPerQuery*len(responses)), &responses)
	return body, checkSize(kindAnswer, body)
}

// ServeBatch sends a batch once, and returns a response for each query. An older
// master refuses with peercall.ErrUnknownCall.
func (c *PeerClient) ServeBatch(ctx context.Context, to Peer, b Batch) ([]Response, error) {
	req := positional.Append(make([]byte, 0, roomPerQuery*len(b.Queries)), &b)
	if err := checkSize(kindQuery, req); err != nil {
		return nil, err
	}
	m, err := methodServeBatch.Call(ctx, c.conn(to), req)
	if err != nil {
		return nil, err
	}
	var responses []Response
	if err := positional.Decode(m, &responses); err != nil {
		return nil, fmt.Errorf("the responses to a batch of queries: %w", err)
	}
	if len(responses) != len(b.Queries) {
		return nil, fmt.Errorf("a batch of %d queries got %d responses", len(b.Queries), len(responses))
	}
	return responses, nil
}
