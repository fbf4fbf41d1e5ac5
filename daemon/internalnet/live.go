package internalnet

import (
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// lostAfter is how long a connection may receive nothing at all before it is given up and
// dialed again. The kernel would wait for a quarter of an hour, and retry ever more
// rarely: after a network failure of a minute, a connection could stay idle for another
// minute.
const lostAfter = 3 * time.Second

// keepAlive makes an idle host send a packet every second. This distinguishes a slow
// reader from a host that vanished. The kernel cannot: it probes a full receive window
// ever more rarely, and TCP_USER_TIMEOUT ignores the answers to those probes.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 3}

// liveConn is a TCP connection that fails when it has received nothing for lostAfter.
// Data that arrived before can still be read. It also fails if both hosts have full
// receive windows: they are silent, too, and would wait for each other for ever.
type liveConn struct {
	net.Conn
	socket syscall.RawConn
	heard  uint32 // segments received at the last look
	silent int    // looks since any were received; a time when this host was suspended does not count
	lost   atomic.Bool
}

// lookEvery is how often the connection is checked.
const lookEvery = lostAfter / 12

// mostUnsent is how many bytes may wait in a socket, besides those on their way. The kernel would
// take 4 MiB, and on a slow link every small message would wait for seconds behind them. In the
// process, the calls on a connection take turns.
const mostUnsent = 64 << 10

// dialLive connects to addr.
func dialLive(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: lostAfter, KeepAliveConfig: keepAlive}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return live(conn), nil
}

// live starts to watch a connection whose ends both use keepAlive.
func live(conn net.Conn) *liveConn {
	c := &liveConn{Conn: conn}
	c.socket, _ = conn.(*net.TCPConn).SyscallConn() // fails for nil only
	_ = c.socket.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, mostUnsent) // the connection works without it
	})
	time.AfterFunc(lookEvery, c.look)
	return c
}

// info returns the kernel's counters; nil if c is nil, or was closed by either end.
func (c *liveConn) info() (info *unix.TCPInfo) {
	if c == nil {
		return nil
	}
	var err error
	if cerr := c.socket.Control(func(fd uintptr) {
		info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	}); cerr != nil || err != nil || info.State != unix.BPF_TCP_ESTABLISHED {
		return nil
	}
	return info
}

// look runs until the connection is closed by either end.
func (c *liveConn) look() {
	info := c.info()
	if info == nil {
		return
	}
	c.silent++
	if info.Segs_in != c.heard {
		c.heard, c.silent = info.Segs_in, 0
	}
	if c.silent < int(lostAfter/lookEvery) {
		time.AfterFunc(lookEvery, c.look)
		return
	}
	c.lost.Store(true)
	_ = c.socket.Control(func(fd uintptr) {
		_ = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}) // discard unsent data: nobody is there to receive it
		_ = unix.Shutdown(int(fd), unix.SHUT_RDWR)
	})
}

// Read implements net.Conn.
func (c *liveConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	return n, c.reason("read", err)
}

// Write implements net.Conn.
func (c *liveConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	return n, c.reason("write", err)
}

// reason replaces the kernel's error for a connection that we have given up by a timeout.
func (c *liveConn) reason(op string, err error) error {
	if err == nil || !c.lost.Load() || !errors.Is(err, io.EOF) && !errors.Is(err, syscall.EPIPE) && !errors.Is(err, syscall.ECONNRESET) {
		return err
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: syscall.ETIMEDOUT}
}
