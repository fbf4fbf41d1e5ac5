package internalnet

import (
	"context"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"weedd/volume/iolock"
)

// SetCut makes this node lose what it sends to the addresses for which cut currently
// returns true, and what comes back over the connections that it made to them. It acts
// like a network that drops all packets: no connection is refused or reset. As with TCP,
// lost data is delivered when the network is back in time; after lostAfter both sides
// give the connection up. SetCut is for tests, and must be called before any dial.
func (t *Trust) SetCut(cut func(addr string) bool) { t.cut = cut }

// resend is how often lost data is sent again.
const resend = 20 * time.Millisecond

// dial opens the TCP connection for Dial.
func (d Dialer) dial(ctx context.Context, addr string) (net.Conn, error) {
	if d.Trust.cut == nil {
		return dialLive(ctx, d.Net, addr)
	}
	cut := func() bool { return d.Trust.cut(addr) }
	if !mended(cut, time.Now().Add(lostAfter), ctx.Done()) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ETIMEDOUT}
	}
	conn, err := dialLive(ctx, d.Net, addr)
	if err != nil {
		return nil, err
	}
	return &cutConn{Conn: conn, cut: cut, closed: make(chan struct{})}, nil
}

// mended waits until cut returns false. It returns false if that takes until the
// deadline, or if stop is closed first.
func mended(cut func() bool, deadline time.Time, stop <-chan struct{}) bool {
	for cut() {
		left := time.Until(deadline)
		if left <= 0 {
			return false
		}
		select {
		case <-time.After(min(resend, left)):
		case <-stop:
			return false
		}
	}
	return true
}

// cutConn is a connection that delivers nothing while it is cut.
type cutConn struct {
	net.Conn
	cut    func() bool
	closed chan struct{}
	once   sync.Once

	mu     iolock.Mutex
	unsent []byte // lost, to be sent again

	unread []byte                    // arrived while it was cut; the reader's own
	until  atomic.Pointer[time.Time] // the reader's deadline
}

// Write implements net.Conn. It succeeds even if the data is lost.
func (c *cutConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.unsent) == 0 && !c.cut() {
		return c.Conn.Write(b)
	}
	if c.unsent = append(c.unsent, b...); len(c.unsent) == len(b) {
		go c.resend(time.Now().Add(lostAfter))
	}
	return len(b), nil
}

func (c *cutConn) resend(deadline time.Time) {
	if !mended(c.cut, deadline, c.closed) {
		c.Close()
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.unsent
	c.unsent = nil
	if _, err := c.Conn.Write(b); err != nil {
		c.Close()
	}
}

// Read implements net.Conn.
func (c *cutConn) Read(b []byte) (int, error) {
	if len(c.unread) == 0 {
		n, err := c.Conn.Read(b)
		if err != nil || !c.cut() {
			return n, err
		}
		c.unread = append(c.unread, b[:n]...)
	}
	deadline, err := time.Now().Add(lostAfter), error(syscall.ETIMEDOUT)
	if until := c.until.Load(); until != nil && !until.IsZero() && until.Before(deadline) {
		deadline, err = *until, os.ErrDeadlineExceeded
	}
	if !mended(c.cut, deadline, c.closed) {
		if err == syscall.ETIMEDOUT {
			c.Close()
		}
		return 0, &net.OpError{Op: "read", Net: "tcp", Err: err}
	}
	n := copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// SetDeadline implements net.Conn.
func (c *cutConn) SetDeadline(t time.Time) error {
	c.until.Store(&t)
	return c.Conn.SetDeadline(t)
}

// SetReadDeadline implements net.Conn.
func (c *cutConn) SetReadDeadline(t time.Time) error {
	c.until.Store(&t)
	return c.Conn.SetReadDeadline(t)
}

// Close implements net.Conn.
func (c *cutConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}
