package daemon

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"

	"weedd/cluster"
	"weedd/cluster/clock"
	"weedd/volume"
	"weedd/volume/peercall"
)

// nodeService answers other nodes, whatever the roles of this one.
const nodeService = "weedd.Node"

type (
	pingRequest struct{}
	pingAnswer  = clock.Reading
)

func (d *Daemon) registerNode(r grpc.ServiceRegistrar) {
	r.RegisterService(&grpc.ServiceDesc{
		ServiceName: nodeService, HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{
			peercall.Unary(nodeService, "Ping", func(*Daemon, context.Context, *pingRequest) (*pingAnswer, error) {
				r := d.clock.Read()
				return &r, nil
			}),
			peercall.Unary(nodeService, "History", (*Daemon).answerHistory),
			peercall.Unary(nodeService, "State", (*Daemon).state),
			peercall.Unary(nodeService, "Reach", (*Daemon).reach),
		},
	}, d)
}

// ping returns the time, in ns since 1970, of the node whose public address is target;
// public returns a node's address for the role in question. The target may include a
// gRPC port, as in host:9333.19333. volume.ErrNotFound: no node of the cluster has that
// address.
func (d *Daemon) ping(ctx context.Context, target string, public func(cluster.Node) string) (int64, error) {
	if colon := strings.LastIndexByte(target, ':'); colon >= 0 {
		port, _, _ := strings.Cut(target[colon:], ".")
		target = target[:colon] + port
	}
	for _, n := range d.mesh.Members() {
		if target == "" || public(n) != target {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, pingTime)
		defer cancel()
		a, err := d.readClock(ctx, n)
		if errors.Is(err, peercall.ErrUnknownCall) { // an older release: it is alive, but does not send its time
			return time.Now().UnixNano(), nil
		}
		if err != nil {
			return 0, err
		}
		return a.Now, nil
	}
	return 0, fmt.Errorf("%w: no node has the address %.100q", volume.ErrNotFound, target)
}

// pingTime is how long a node may take to answer.
const pingTime = 3 * time.Second

// pingFor is ping for gRPC clients, which name the kind of the target.
func (d *Daemon) pingFor(ctx context.Context, kind, target string) (int64, error) {
	switch kind {
	case "master":
		return d.ping(ctx, target, func(n cluster.Node) string { return n.MasterHTTP })
	case "volumeServer":
		return d.ping(ctx, target, func(n cluster.Node) string { return n.VolumeHTTP })
	}
	return 0, fmt.Errorf("%w: a node pings only masters and volume servers, not a %.100q", volume.ErrNotFound, kind)
}
