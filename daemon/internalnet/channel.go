package internalnet

import (
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
)

// Channel is a gRPC connection of a Pool. It implements rpcwire.Path with the kernel's counters.
type Channel struct {
	*grpc.ClientConn
	tcp atomic.Pointer[liveConn] // the one dialed last; nil before the first
}

// dialed notes the connection that the channel uses from now on.
func (c *Channel) dialed(conn net.Conn) {
	if cut, ok := conn.(*cutConn); ok {
		conn = cut.Conn
	}
	c.tcp.Store(conn.(*liveConn))
}

// Received implements rpcwire.Path. A new connection counts as something received.
func (c *Channel) Received() time.Time {
	info := c.tcp.Load().info()
	if info == nil {
		return time.Time{}
	}
	return time.Now().Add(-time.Duration(info.Last_data_recv) * time.Millisecond)
}

// Backlog implements rpcwire.Path.
func (c *Channel) Backlog() (draining func() bool) {
	tcp := c.tcp.Load()
	var acked, end uint64
	if info := tcp.info(); info != nil {
		acked, end = info.Bytes_acked, info.Bytes_sent-info.Bytes_retrans+uint64(info.Notsent_bytes)
	}
	return func() bool {
		info := tcp.info()
		if info == nil || info.Bytes_acked == acked {
			return false
		}
		acked = info.Bytes_acked
		return acked < end
	}
}
