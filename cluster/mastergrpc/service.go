// Package mastergrpc is the gRPC API of the master role: the calls by which SeaweedFS's filer, S3
// gateway, shell and tools use a master.
//
// It parses requests, calls the master, and encodes the responses, as masterhttp does for HTTP.
// Every master answers every call; what only the leader can do is forwarded below this package.
package mastergrpc

import (
	"context"
	"log/slog"

	"google.golang.org/grpc"

	"weedd/cluster"
	"weedd/cluster/master"
	"weedd/cluster/masterpb"
	"weedd/cluster/placement"
	"weedd/volume"
	"weedd/volume/web/access"
)

// Master is the master role as this API needs it. *master.Master is one. Safe for
// concurrent use.
type Master interface {
	Assign(ctx context.Context, req master.Request) (master.Assignment, error)
	AssignAt(ctx context.Context, req master.Request, patient bool) (master.Assignment, error)
	Lookup(ctx context.Context, id volume.ID, collection string) ([]volume.Node, error)
	Grow(ctx context.Context, req placement.GrowRequest) ([]*volume.Entry, error)
	Compact(ctx context.Context, what cluster.Compact) error
	Memo(ctx context.Context, q cluster.MemoryRequest) (cluster.MemoryResponse, error)
	DeleteCollection(ctx context.Context, name string) (away []string, err error)
	View(ctx context.Context) (cluster.View, error)
	// Summary is View with the totals of all volumes, and a list of those that q selects.
	Summary(ctx context.Context, q cluster.ViewQuery) (cluster.View, error)
	// Outline is View without the reports of copies.
	Outline(ctx context.Context) (cluster.View, error)
	Places() master.Places
}

// Options configure a Service. The comments say what zero values mean.
type Options struct {
	Master  Master
	Masters func() []cluster.ViewMaster // as this master itself knows them
	Clients Clients
	// Ping asks another node for its time in unix ns. kind is "master" or "volumeServer". For a
	// target outside the cluster the error is volume.ErrNotFound.
	Ping    func(ctx context.Context, kind, target string) (now int64, err error)
	Log     *slog.Logger
	Version string
	Access  access.Rules // for the tokens in responses

	DefaultReplication volume.Placement
	VolumeLimit        int64 // bytes of a full volume
}

// Service answers calls. Safe for concurrent use.
type Service struct {
	masterpb.UnimplementedSeaweedServer
	opts   Options
	missed misses
}

// New makes a Service. It starts no goroutines.
func New(o Options) *Service { return &Service{opts: o} }

// Register adds s to a server.
func (s *Service) Register(srv grpc.ServiceRegistrar) { masterpb.RegisterSeaweedServer(srv, s) }
