package faultnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"weedd/volume/base/vnet"
)

// conn is the descriptor of a stream. It is a net.Conn and a vnet.Socket.
type conn struct {
	descriptor
	*stream
	writing bool // a Write is under way; those of others must not get in between
	shut    bool // CloseWrite or Abort was called
	aborted bool
}

func (h *Host) newConn(s *stream) *conn {
	c := &conn{host: h, stream: s}
	h.sockets[c] = struct{}{}
	return c
}

func (c *conn) fail(op string, err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	return opError(op, c.LocalAddr(), c.RemoteAddr(), err)
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (n int, err error) {
	c.lock()
	defer c.unlock()
	for {
		if !c.unusable() && c.readers.expired() {
			return 0, c.fail("read", os.ErrDeadlineExceeded)
		}
		if err := c.readError(); err != nil {
			if _, once := err.(syscall.Errno); once {
				c.err = 0
			}
			return 0, c.fail("read", err)
		}
		if len(b) == 0 || c.unread.len() > 0 && !c.host.frozen() {
			break
		}
		c.readers.wait()
	}
	for n < len(b) && c.unread.len() > 0 {
		next := c.unread.first()
		copied := copy(b[n:], *next)
		n += copied
		*next = (*next)[copied:]
		if len(*next) == 0 {
			c.unread.pop()
		}
	}
	c.read += n
	c.peer.writers.wake()
	return n, nil
}

// readError returns what a read fails with; nil if it gets data or waits.
func (c *conn) readError() error {
	switch {
	case c.unusable():
		return net.ErrClosed
	case c.aborted && (c.unread.len() == 0 || c.host.frozen()): // gRPC spins while writes fail and a read waits
		return io.EOF
	case c.unread.len() > 0 || c.host.frozen():
		return nil
	case c.err != 0 && !c.eof:
		return c.err
	case c.eof || c.ended:
		return io.EOF
	}
	return nil
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (n int, err error) {
	c.lock()
	defer c.unlock()
	for c.writing {
		c.writers.wait() // the other Write ends by the same deadline
	}
	c.writing = true
	defer func() {
		c.writing = false
		c.writers.wake()
	}()
	for {
		if err := c.writeError(); err != nil {
			return n, c.fail("write", err)
		}
		if size := min(len(b)-n, c.room()); size > 0 {
			data := bytes.Clone(b[n : n+size])
			n += size
			c.written += size
			c.host.do(func() {
				c.unsent.push(data)
				c.transmit()
			})
		} else if n < len(b) {
			c.writers.wait()
		}
		if n == len(b) {
			return n, nil
		}
	}
}

// writeError returns what a write fails with, or nil. As in Linux, only one call gets the reason why the
// stream has ended, and later writes get EPIPE.
func (c *conn) writeError() error {
	switch {
	case c.unusable():
		return net.ErrClosed
	case c.writers.expired():
		return os.ErrDeadlineExceeded
	case c.shut:
		return syscall.EPIPE
	case !c.ended || c.host.frozen():
		return nil
	case c.err != 0:
		err := c.err
		c.err = 0
		return err
	}
	return syscall.EPIPE
}

// CloseWrite closes the sending side, like that of a *net.TCPConn.
func (c *conn) CloseWrite() error {
	c.lock()
	defer c.unlock()
	if c.unusable() {
		return c.fail("close", net.ErrClosed)
	}
	c.shut = true
	c.writers.wake()
	c.host.do(c.finish)
	return nil
}

// Close implements net.Conn.
func (c *conn) Close() error { return c.fail("close", c.close(c)) }

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return net.TCPAddrFromAddrPort(c.local) }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	return c.fail("set", c.setDeadline(t, &c.readers, &c.writers))
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error { return c.fail("set", c.setDeadline(t, &c.readers)) }

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error {
	return c.fail("set", c.setDeadline(t, &c.writers))
}

// Socket is for vnet.SocketOf.
func (c *conn) Socket() vnet.Socket { return c }

// Descriptor implements vnet.Socket. It is the number that the newest socket of the process would
// have if there were no gaps and no files.
func (c *conn) Descriptor() uint64 { return uint64(c.host.Sockets()) }

// Stats implements vnet.Socket.
func (c *conn) Stats() (vnet.Stats, bool) {
	c.lock()
	defer c.unlock()
	if c.unusable() || c.shut || c.eof || c.ended {
		return vnet.Stats{}, false
	}
	c.countProbes()
	return vnet.Stats{Segments: c.segments, SinceData: time.Since(c.lastData), Written: uint64(c.written), Acked: uint64(c.acked)}, true
}

// Peek implements vnet.Socket.
func (c *conn) Peek() error {
	c.lock()
	defer c.unlock()
	return c.readError()
}

// PeerHasClosed implements vnet.Socket.
func (c *conn) PeerHasClosed() bool {
	c.lock()
	defer c.unlock()
	return !c.host.frozen() && (c.eof || c.ended)
}

// Abort implements vnet.Socket.
func (c *conn) Abort() {
	c.lock()
	defer c.unlock()
	if !c.unusable() {
		c.shut, c.aborted = true, true
		c.wake()
		c.host.do(c.abort)
	}
}

// SetUnsentLimit implements vnet.Socket.
func (c *conn) SetUnsentLimit(bytes int) {
	c.lock()
	defer c.unlock()
	c.unsentLimit = bytes
}

// SetUserTimeout implements vnet.Socket.
func (c *conn) SetUserTimeout(d time.Duration) {
	c.lock()
	defer c.unlock()
	c.userTimeout = d
}
