package mastergrpc

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"weedd/cluster"
	"weedd/cluster/masterpb"
	"weedd/cluster/ring"
)

// Clients tracks the clients that are connected to the cluster.
type Clients interface {
	// Leads returns the leading master, and whether it is this one. It waits a moment until it has
	// heard from that leader since the call, because the known leader may be dead.
	Leads(ctx context.Context) (leader cluster.ViewMaster, self bool, err error)
	// Join records a client's connection to this master, which leads.
	Join(ctx context.Context, c ring.Client) (*ring.Connection, error)
	// List asks the leader for all clients of a type and group.
	List(ctx context.Context, kind, group string) ([]ring.Client, error)
}

// sendTimeout is how long a client may accept no messages. Then it is disconnected and has to start
// again, because what it knows about locks would be old.
const sendTimeout = 10 * time.Second

// KeepConnected tells a client where volumes are, who else is connected, and which filers share
// the locks, until one side ends the stream. Only the leader does this; other masters name the
// leader.
//
// Nothing is queued for a client. Its stream compares what it sent last with the current state. So
// a slow client gets fewer messages, and costs no memory.
func (s *Service) KeepConnected(stream grpc.BidiStreamingServer[masterpb.KeepConnectedRequest, masterpb.KeepConnectedResponse]) error {
	req, err := stream.Recv()
	if err != nil {
		return err
	}
	leader, self, err := s.opts.Clients.Leads(stream.Context())
	if err != nil {
		return s.statusError("KeepConnected", err)
	}
	if !self {
		return stream.Send(leaderHint(leader))
	}
	seat, err := s.opts.Clients.Join(stream.Context(), ring.Client{Type: req.ClientType, Group: req.FilerGroup, Address: req.ClientAddress,
		Version: req.Version, DataCenter: req.DataCenter, Rack: req.Rack})
	if err != nil {
		return s.statusError("KeepConnected", err)
	}
	defer seat.Leave()
	ctx, abort := context.WithCancelCause(stream.Context())
	defer abort(nil)
	go func() { // ends with the stream: clients send nothing more until they hang up
		for {
			if _, err := stream.Recv(); err != nil {
				abort(nil)
				return
			}
		}
	}()
	senderDone := make(chan struct{})
	go func() {
		defer close(senderDone)
		t := updateSender{service: s, seat: seat, stream: stream, abort: abort, members: map[member]bool{}}
		t.run(ctx, address(leader))
	}()
	select {
	case <-ctx.Done():
		return slowClientError(ctx)
	case <-seat.Over:
	}
	// This node no longer leads.
	abort(nil)
	select {
	case <-senderDone:
	case <-time.After(drainTimeout):
		return s.statusError("KeepConnected", &cluster.NotLeaderError{}) // the client accepts no messages, so it would not accept this one
	}
	next, cancel := context.WithTimeout(stream.Context(), nextLeaderTimeout)
	defer cancel()
	if leader, self, err := s.opts.Clients.Leads(next); err == nil && !self {
		return stream.Send(leaderHint(leader))
	}
	return s.statusError("KeepConnected", &cluster.NotLeaderError{})
}

const (
	// drainTimeout is how long the end of a stream waits for a message still being sent.
	drainTimeout = 100 * time.Millisecond
	// nextLeaderTimeout is how long it waits for the name of the next leader. After a hand-over that is
	// known immediately; a master that is cut off never learns it.
	nextLeaderTimeout = 300 * time.Millisecond
)

var errSlow = status.Error(codes.ResourceExhausted, "this client has read no messages for "+sendTimeout.String()+"; connect again")

// slowClientError returns errSlow if the stream was ended for that reason; nil if the client hung up.
func slowClientError(ctx context.Context) error {
	if err := context.Cause(ctx); errors.Is(err, errSlow) {
		return err
	}
	return nil
}

func leaderHint(leader cluster.ViewMaster) *masterpb.KeepConnectedResponse {
	return &masterpb.KeepConnectedResponse{VolumeLocation: &masterpb.VolumeLocation{Leader: address(leader)}}
}

// ListClusterNodes lists the connected filers, gateways or brokers of a group.
func (s *Service) ListClusterNodes(ctx context.Context, req *masterpb.ListClusterNodesRequest) (*masterpb.ListClusterNodesResponse, error) {
	clients, err := s.opts.Clients.List(ctx, req.ClientType, req.FilerGroup)
	if err != nil {
		return nil, s.statusError("ListClusterNodes", err)
	}
	if n := int(req.Limit); n > 0 && n < len(clients) {
		rand.Shuffle(len(clients), func(i, j int) { clients[i], clients[j] = clients[j], clients[i] })
		clients = clients[:n]
	}
	resp := &masterpb.ListClusterNodesResponse{}
	for _, c := range clients {
		resp.ClusterNodes = append(resp.ClusterNodes, &masterpb.ListClusterNodesResponse_ClusterNode{
			Address: c.Address, Version: c.Version, CreatedAtNs: c.Since, DataCenter: c.DataCenter, Rack: c.Rack})
	}
	return resp, nil
}
