package internalnet

import (
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
)

// channel is a gRPC connection of a Pool. It implements peercall.Path with the kernel's counters.
type channel struct {
	*grpc.ClientConn
	addr string
	tcp  atomic.Pointer[liveConn] // the one dialed last; nil before the first
}

// Received implements peercall.Path. A new connection counts as something received.
func (c *channel) Received() time.Time {
	stats, ok := c.tcp.Load().stats()
	if !ok {
		return time.Time{}
	}
	return time.Now().Add(-stats.SinceData)
}

// Backlog implements peercall.Path. It notes how much was written to the connection so far.
// draining then reports whether the peer has acknowledged more of that since the last call, but not
// yet all of it.
func (c *channel) Backlog() (draining func() bool) {
	tcp := c.tcp.Load()
	stats, _ := tcp.stats()
	acked, end := stats.Acked, stats.Written
	return func() bool {
		stats, ok := tcp.stats()
		if !ok || stats.Acked == acked {
			return false
		}
		acked = stats.Acked
		return acked < end
	}
}
