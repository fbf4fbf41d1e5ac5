package internalnet

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/peercall"
)

// pingAddress returns the time, in ns since 1970, of the node whose public address is target;
// public returns a node's address for the role in question. The target may include a
// gRPC port, as in host:9333.19333. The error is volume.ErrNotFound if no node of the cluster
// has that address.
func (c *Nodes) pingAddress(ctx context.Context, target string, public func(cluster.Node) string) (int64, error) {
	if host, ports, hasPort := strings.CutLast(target, ":"); hasPort {
		port, _, _ := strings.Cut(ports, ".")
		target = host + ":" + port
	}
	for _, n := range c.Members() {
		if target == "" || public(n) != target {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, nodePingTimeout)
		defer cancel()
		a, err := c.ReadClock(ctx, n)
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

// nodePingTimeout is how long a node may take to answer.
const nodePingTimeout = 3 * time.Second

// Ping serves the Ping of SeaweedFS's gRPC API. It returns the time of the master or volume server
// whose public address is target, in ns since 1970.
func (c *Nodes) Ping(ctx context.Context, kind, target string) (int64, error) {
	switch kind {
	case "master":
		return c.pingAddress(ctx, target, func(n cluster.Node) string { return n.MasterHTTP })
	case "volumeServer":
		return c.pingAddress(ctx, target, func(n cluster.Node) string { return n.VolumeHTTP })
	}
	return 0, fmt.Errorf("%w: a node pings only masters and volume servers, not a %.100q", volume.ErrNotFound, kind)
}
