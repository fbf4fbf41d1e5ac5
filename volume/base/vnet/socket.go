package vnet

import (
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"weedd/volume/base/kernel"

	"golang.org/x/sys/unix"
)

// Socket is the kernel's side of a TCP connection. No method waits. The options are hints: a
// connection works without them.
type Socket interface {
	// Descriptor returns the number of the file descriptor; 0 if there is none.
	Descriptor() uint64
	// Stats returns the counters. ok is false once either end has closed the connection, and on other systems than Linux.
	Stats() (s Stats, ok bool)
	// Peek returns the error that a read would return now. It consumes no data.
	Peek() error
	// PeerHasClosed reports whether the other end has closed its sending side or reset the connection,
	// even if data is still to be read.
	PeerHasClosed() bool
	// Abort gives the connection up. Reads end with io.EOF after what has arrived, writes fail,
	// and unsent data is discarded. The connection must still be closed.
	Abort()
	// SetUnsentLimit makes writes wait while about that many bytes are unsent (TCP_NOTSENT_LOWAT).
	SetUnsentLimit(bytes int)
	// SetUserTimeout fails the connection if data is unacknowledged for d (TCP_USER_TIMEOUT).
	SetUserTimeout(d time.Duration)
}

// Stats are the counters of a TCP connection.
type Stats = kernel.TCPStats

// Backlog notes how much was written to the sockets so far. draining then reports whether the peer of any has
// acknowledged more of that since the last call, but not yet all of it.
func Backlog(sockets ...Socket) (draining func() bool) {
	noted := make([]Stats, len(sockets))
	for i, s := range sockets {
		noted[i], _ = s.Stats()
	}
	return func() (isDraining bool) {
		for i, s := range sockets {
			if now, ok := s.Stats(); ok && now.Acked != noted[i].Acked {
				noted[i].Acked = now.Acked
				isDraining = isDraining || now.Acked < noted[i].Written
			}
		}
		return isDraining
	}
}

// SocketOf returns the socket of c. A connection that is not the host's, or that wraps another,
// provides it with a method Socket. Otherwise the result knows nothing and does nothing.
func SocketOf(c net.Conn) Socket {
	switch c := c.(type) {
	case interface{ Socket() Socket }:
		return c.Socket()
	case syscall.Conn:
		if raw, err := c.SyscallConn(); err == nil {
			return osSocket{raw}
		}
	}
	return osSocket{}
}

// osSocket is a Socket of the host's kernel.
type osSocket struct {
	raw syscall.RawConn // nil if there is no descriptor
}

// control calls f with the descriptor. It fails if that is closed.
func (s osSocket) control(f func(fd int)) error {
	if s.raw == nil {
		return nil
	}
	return s.raw.Control(func(fd uintptr) { f(int(fd)) })
}

func (s osSocket) Descriptor() (number uint64) {
	_ = s.control(func(fd int) { number = uint64(fd) })
	return number
}

func (s osSocket) Stats() (stats Stats, ok bool) {
	_ = s.control(func(fd int) { stats, ok = kernel.StatsOf(fd) })
	return stats, ok
}

func (s osSocket) Peek() (failed error) {
	err := s.control(func(fd int) {
		var b [1]byte
		switch n, _, err := unix.Recvfrom(fd, b[:], unix.MSG_PEEK|unix.MSG_DONTWAIT); {
		case err == nil && n == 0:
			failed = io.EOF
		case !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR):
			failed = err
		}
	})
	if err != nil {
		return err
	}
	return failed
}

func (s osSocket) PeerHasClosed() (closed bool) {
	_ = s.control(func(fd int) {
		ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: kernel.PeerClosed}}, 0) // -1 if it is interrupted
		closed = ready > 0
	})
	return closed
}

func (s osSocket) Abort() {
	_ = s.control(func(fd int) {
		_ = unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}) // so that closing discards unsent data
		_ = unix.Shutdown(fd, unix.SHUT_RDWR)
	})
}

func (s osSocket) SetUnsentLimit(bytes int) {
	_ = s.control(func(fd int) { _ = kernel.SetUnsentLimit(fd, bytes) })
}

func (s osSocket) SetUserTimeout(d time.Duration) {
	_ = s.control(func(fd int) { _ = kernel.SetUserTimeout(fd, d) })
}
