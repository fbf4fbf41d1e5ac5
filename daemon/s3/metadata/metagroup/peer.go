package metagroup

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/peercall"
)

// This file carries the calls of the metadata between masters. On the server side, Register
// adds a Service to a gRPC server. On the other side, a PeerClient calls one master. Finding the
// leader and retrying are the caller's job.
//
// Errors keep their identity: errors.Is works for the sentinels of package volume.

const (
	serviceName = "weedd.Names"
	// use names the connection of these calls, so that they do not delay the catalog's (rule N11).
	use = "names"
)

const (
	methodServe      peercall.Method[message[requestHeader], message[responseHeader]] = serviceName + "/Serve"
	methodServeBatch peercall.Method[peercall.Bytes, peercall.Bytes]                  = serviceName + "/ServeBatch"
	methodHealth     peercall.Method[Founding, Health]                                = serviceName + "/Health"
)

// Founding names one life of a store. Each founding and each recovery has its own number.
type Founding struct {
	Store  string `json:"store"`
	Number uint64 `json:"number"`
}

func (f Founding) String() string { return fmt.Sprintf("store %s, founding %d", f.Store, f.Number) }

// Request is a command or a query for the leader. With neither, it asks only for Response.Index.
type Request struct {
	Founding Founding
	Relay    bool // a master that does not lead may pass it on, once
	Repeated bool // an earlier attempt may have taken effect
	Command  *metadata.Command
	Query    *metadata.Query
}

// Response comes from a confirmed leader (rule N8).
type Response struct {
	Index   uint64           // of an applied entry; it covers all that was acknowledged before the request
	Outcome metadata.Outcome // of a command, or the refusal of a query
	Answer  metadata.Answer
}

// Health is what the leader needs to know about the host of a member.
type Health struct {
	Full  bool      `json:"full,omitempty"` // its disk is nearly full
	Disk  uint64    `json:"disk,omitempty"` // the size of that; 0 from 0.4.0
	Clock time.Time `json:"clock"`
}

// Service is what a master answers. It refuses calls for another founding.
type Service interface {
	Serve(ctx context.Context, r Request) (Response, error)
	// ServeBatch returns a response for each query, or none. It relays nothing.
	ServeBatch(ctx context.Context, b Batch) ([]Response, error)
	Health(ctx context.Context, f Founding) (Health, error)
}

// Register adds svc to srv.
func Register(srv grpc.ServiceRegistrar, svc Service) {
	s := peerServer{svc}
	peercall.Register(srv, serviceName, []grpc.MethodDesc{
		methodServe.Handler(s.serve), methodServeBatch.Handler(s.serveBatch), methodHealth.Handler(svc.Health),
	})
}

// peerServer decodes the requests for a Service, and encodes its responses.
type peerServer struct{ service Service }

func (s peerServer) serve(ctx context.Context, m message[requestHeader]) (message[responseHeader], error) {
	req, err := decodeRequest(&m)
	if err != nil {
		return message[responseHeader]{}, err
	}
	resp, err := s.service.Serve(ctx, req)
	if err != nil {
		return message[responseHeader]{}, err
	}
	encoded, err := encodeResponse(req, resp)
	return *encoded, err
}

// Peer is a master.
type Peer struct {
	Internal string        // its address
	Node     volume.NodeID // "" if it is not known
}

// PeerClient calls masters. It is safe for concurrent use.
type PeerClient struct{ conns peercall.Conns }

// NewPeerClient makes a PeerClient. It does not connect yet.
func NewPeerClient(conns peercall.Conns) *PeerClient { return &PeerClient{conns} }

// Serve sends a request once. It reports to package progress while bytes are on their way.
func (c *PeerClient) Serve(ctx context.Context, to Peer, r Request) (Response, error) {
	req, err := encodeRequest(r)
	if err != nil {
		return Response{}, err
	}
	m, err := methodServe.Download(ctx, c.conn(to), *req)
	if err != nil {
		return Response{}, err
	}
	return decodeResponse(&m)
}

// Health asks a member about its host.
func (c *PeerClient) Health(ctx context.Context, to Peer, f Founding) (Health, error) {
	return methodHealth.Call(ctx, c.conn(to), f)
}

func (c *PeerClient) conn(to Peer) grpc.ClientConnInterface {
	return peercall.Connect(c.conns, to.Internal, to.Node, use)
}
