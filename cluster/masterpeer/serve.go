package masterpeer

import (
	"context"
	"encoding/json"
	"errors"

	"google.golang.org/grpc"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/history"
	"weedd/cluster/placement"
	"weedd/volume"
	"weedd/volume/base/peercall"
)

// Register adds svc to srv.
func Register(srv *grpc.Server, svc Service) {
	methods := []grpc.MethodDesc{
		methodHandler(svc, methodAsk, serveRequest),
		methodHandler(svc, methodKeys, func(s Service, ctx context.Context, r keysRequest) (catalog.Block, error) {
			return s.ReserveKeys(ctx, r.Count)
		}),
		methodHandler(svc, methodGrow, serveGrow),
		methodHandler(svc, methodDeleteCollection, func(s Service, ctx context.Context, r collection) (collection, error) {
			away, err := s.DeleteCollection(requesterFrom(ctx), r.Name)
			return collection{Away: away}, err
		}),
		methodHandler(svc, methodEntry, func(s Service, ctx context.Context, r locateRequest) (volume.Entry, error) {
			return s.Entry(ctx, r.Volume)
		}),
		methodHandler(svc, methodCompact, func(s Service, ctx context.Context, r cluster.Compact) (empty, error) {
			return empty{}, s.Compact(requesterFrom(ctx), r)
		}),
		methodHandler(svc, methodOperate, func(s Service, ctx context.Context, r cluster.Operation) (cluster.Outcome, error) {
			return s.Operate(requesterFrom(ctx), r)
		}),
		methodHandler(svc, methodMemo, func(s Service, ctx context.Context, r cluster.MemoryRequest) (cluster.MemoryResponse, error) {
			return s.Memo(requesterFrom(ctx), r)
		}),
		methodHandler(svc, methodLocate, func(s Service, ctx context.Context, r locateRequest) (locateResponse, error) {
			e, nodes, err := s.Locate(ctx, r.Volume)
			return locateResponse{e, nodes}, err
		}),
		methodHandler(svc, methodDecided, func(s Service, ctx context.Context, _ empty) (decision, error) {
			decided, ago, err := s.Decided(ctx)
			return decision{decided, ago}, err
		}),
		methodHandler(svc, methodKnow, func(s Service, ctx context.Context, r decision) (empty, error) {
			return empty{}, s.AwaitDecision(ctx, r.Decided)
		}),
		methodHandler(svc, methodClients, func(s Service, ctx context.Context, r clientsRequest) (clientsResponse, error) {
			list, err := s.Clients(ctx, r.Type, r.Group)
			return clientsResponse{list}, err
		}),
		methodHandler(svc, methodTally, Service.AddToTally),
		methodHandler(svc, methodPace, Service.Pace),
		methodHandler(svc, methodHoldRing, Service.HoldRing),
		methodHandler(svc, methodNotes, Service.Notes),
		methodHandler(svc, methodHistory, func(s Service, _ context.Context, _ empty) (history.Points, error) {
			return s.History(), nil
		}),
		methodHandler(svc, methodWhoLeads, func(s Service, _ context.Context, _ empty) (LeaderInfo, error) {
			return s.WhoLeads(), nil
		}),
		methodHandler(svc, methodPromise, func(s Service, ctx context.Context, r promiseRequest) (empty, error) {
			return empty{}, s.Promise(ctx, r.Proposal)
		}),
	}
	peercall.Register(srv, service, methods,
		streamHandler(svc, streamBeat, serveHeartbeat),
		streamHandler(svc, streamPackedBeat, servePackedHeartbeat),
		streamHandler(svc, streamClaim, serveClaim),
		streamHandler(svc, streamView, serveView))
}

// methodHandler is method.Handler with errors that name the leader.
func methodHandler[Req, Resp any](s Service, method peercall.Method[Req, Resp], serve func(Service, context.Context, Req) (Resp, error)) grpc.MethodDesc {
	return method.Handler(func(ctx context.Context, req Req) (Resp, error) {
		resp, err := serve(s, ctx, req)
		return resp, encodeError(nameLeader(s, err))
	})
}

// streamHandler is method.Handler with errors that name the leader.
func streamHandler[Up, Down any](s Service, method peercall.Stream[Up, Down], serve func(Service, grpc.BidiStreamingServer[Up, Down]) error) grpc.StreamDesc {
	return method.Handler(func(stream grpc.BidiStreamingServer[Up, Down]) error {
		return encodeError(nameLeader(s, serve(s, stream)))
	})
}

// nameLeader replaces a "not the leader" error by one that says who leads. That may be this very
// master, elected but not at work yet; callers retry.
func nameLeader(s Service, err error) error {
	if !errors.Is(err, volume.ErrNotLeader) {
		return err
	}
	leader := s.WhoLeads()
	return &cluster.NotLeaderError{Leader: leader.ID, Internal: leader.Internal}
}

// encodeError puts the fields of a NotLeaderError into the text of its status, because only a
// code and a text cross the wire.
func encodeError(err error) error {
	var nl *cluster.NotLeaderError
	if !errors.As(err, &nl) {
		return err
	}
	b, jerr := json.Marshal(LeaderInfo{nl.Leader, nl.Internal})
	if jerr != nil {
		return err
	}
	return volume.FromCode(volume.Code(err), string(b))
}

// serveRequest answers the request of a copy. If the leader refuses it and knows the volume, the
// refusal travels in the response, because an error could not carry the current entry.
func serveRequest(s Service, ctx context.Context, req volume.Request) (entryResponse, error) {
	e, err := s.HandleRequest(ctx, req)
	err = nameLeader(s, err)
	if err != nil && e.Volume != 0 {
		return entryResponse{e, volume.Code(err), err.Error()}, nil
	}
	return entryResponse{Entry: e}, err
}

// serveGrow sends the leader's own volume.ErrUnavailable as a response, so that the client can
// tell it from a broken connection.
func serveGrow(s Service, ctx context.Context, req placement.GrowRequest) (growResponse, error) {
	es, err := s.Grow(requesterFrom(ctx), req)
	err = nameLeader(s, err)
	if req.Token != 0 && volume.Code(err) == volume.Code(volume.ErrUnavailable) {
		return growResponse{Refusal: err.Error()}, nil
	}
	return growResponse{Entries: es}, err
}

// servePackedHeartbeat serves one heartbeat stream, in the encoding of packed.go.
func servePackedHeartbeat(s Service, stream grpc.BidiStreamingServer[packedReport, packedOrders]) error {
	send := func(m *leaderMessage) error { return stream.Send((*packedOrders)(m)) }
	return s.ServeHeartbeat(stream.Context(),
		func() (volume.Report, error) {
			r, err := stream.Recv()
			if err != nil {
				return volume.Report{}, err
			}
			return volume.Report(*r), nil
		},
		func(o volume.Orders) error { return sendOrders(send, o) })
}

// serveHeartbeat serves the volume servers of older builds.
func serveHeartbeat(s Service, stream grpc.BidiStreamingServer[volume.Report, leaderMessage]) error {
	return s.ServeHeartbeat(stream.Context(),
		func() (volume.Report, error) {
			r, err := stream.Recv()
			if err != nil {
				return volume.Report{}, err
			}
			return *r, nil
		},
		func(o volume.Orders) error { return sendOrders(stream.Send, o) })
}
