package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"weedd/cluster"
	"weedd/daemon/checkup"
	"weedd/volume"
)

// These are a node's answers to `weedd doctor`, run on its own host or on another.

type (
	stateRequest struct{}
	reachRequest struct {
		Node string `json:"node"` // a member of the cluster; callers cannot name addresses
	}
	reachAnswer struct {
		Ways []checkup.Way `json:"ways"`
	}
)

func (d *Daemon) state(context.Context, *stateRequest) (*checkup.State, error) {
	s := &checkup.State{
		Now: time.Now().UnixNano(), Node: string(d.dir.Node()), Release: d.opts.Version, ClusterID: d.dir.ClusterID(),
		Reasons: d.Reasons(), Strangers: d.mesh.Strangers(), Limits: checkup.OwnLimits(d.opts.Memory),
	}
	for _, r := range d.disks() {
		if trouble := r.Trouble(); trouble != "" && !r.Full { // doctor measures free space itself
			s.Disks = append(s.Disks, trouble)
		}
	}
	for _, n := range d.mesh.Members() {
		s.Members = append(s.Members, memberOf(n))
	}
	return s, nil
}

func memberOf(n cluster.Node) checkup.Member {
	return checkup.Member{ID: string(n.ID), Internal: n.Internal, Gossip: n.Gossip, Master: n.MasterHTTP, Volume: n.VolumeHTTP,
		Expect: n.Expect, ClusterID: n.ClusterID, Stopped: !n.Alive && !n.Ready}
}

// reachTime is how long a port may take to answer: a lost packet is sent again after a
// second.
const reachTime = 2 * time.Second

// reach tries the ports of a member from here, at the addresses known by gossip.
func (d *Daemon) reach(ctx context.Context, req *reachRequest) (*reachAnswer, error) {
	n, ok := d.mesh.Node(volume.NodeID(req.Node))
	if !ok {
		return nil, fmt.Errorf("%w: no node has the id %.40q", volume.ErrNotFound, req.Node)
	}
	return &reachAnswer{tryPorts(ctx, memberOf(n), d.dialer().Probe, func(ctx context.Context) error { return d.mesh.Ping(ctx, n) })}, nil
}

// tryPorts connects to the ports of a member and hangs up. ping tries the gossip port
// by UDP; it may be nil.
func tryPorts(ctx context.Context, m checkup.Member, connect func(ctx context.Context, addr string) error, ping func(context.Context) error) []checkup.Way {
	ctx, cancel := context.WithTimeout(ctx, reachTime)
	defer cancel()
	ways := []checkup.Way{
		{Use: "internal.port", Net: "tcp", Addr: m.Internal}, {Use: "gossip.port", Net: "tcp", Addr: m.Gossip},
		{Use: "master.http", Net: "tcp", Addr: m.Master}, {Use: "volume.http", Net: "tcp", Addr: m.Volume},
	}
	if ping != nil {
		ways = append(ways, checkup.Way{Use: "gossip.port", Net: "udp", Addr: m.Gossip})
	}
	ways = slices.DeleteFunc(ways, func(w checkup.Way) bool { return w.Addr == "" })
	var all sync.WaitGroup
	for i := range ways {
		w := &ways[i]
		all.Go(func() {
			if w.Net == "udp" {
				if ping(ctx) != nil {
					w.How = checkup.WaySilent
				}
				return
			}
			w.How = howOf(connect(ctx, w.Addr))
		})
	}
	all.Wait()
	return ways
}

// howOf translates a connection error into what it says about the port.
func howOf(err error) string {
	switch {
	case err == nil:
		return checkup.WayOpen
	case errors.Is(err, syscall.ECONNREFUSED):
		return checkup.WayRefused
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EACCES), errors.Is(err, syscall.EPERM):
		return checkup.WayBarred
	}
	return checkup.WaySilent // timeouts, too
}
