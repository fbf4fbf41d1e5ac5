package faultnet

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

const (
	backlog    = 4096 // connections that wait for Accept; further dials get no answer
	synRetries = 6    // after 1 s, 2 s, 4 s and so on: a dial times out after 127 s
)

// listener is a TCP port.
type listener struct {
	descriptor
	addr      netip.AddrPort
	keepAlive net.KeepAliveConfig
	pending   queue[*stream]
	acceptors waiter
}

// Listen implements vnet.Net.
func (h *Host) Listen(addr string, keepAlive net.KeepAliveConfig) (net.Listener, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	at, err := bind(h, addr, h.machine.listeners)
	if err != nil {
		return nil, opError("listen", nil, net.TCPAddrFromAddrPort(at), err)
	}
	l := &listener{host: h, addr: at, keepAlive: keepAlive}
	l.acceptors.init(h.net)
	h.machine.listeners[at.Port()], h.sockets[l] = l, struct{}{}
	return l, nil
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	l.lock()
	defer l.unlock()
	for !l.unusable() {
		if l.pending.len() > 0 && !l.host.frozen() {
			return l.host.newConn(l.pending.pop()), nil
		}
		l.acceptors.wait()
	}
	return nil, opError("accept", nil, l.Addr(), net.ErrClosed)
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

// Close implements net.Listener.
func (l *listener) Close() error { return opError("close", nil, l.Addr(), l.close(l)) }

func (l *listener) wake() { l.acceptors.wake() }

func (l *listener) release() {
	delete(l.host.machine.listeners, l.addr.Port())
	for l.pending.len() > 0 {
		l.pending.pop().abort()
	}
}

// DialContext is Dial for an http.Transport. The network must be "tcp".
func (h *Host) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	if network != "tcp" && network != "tcp4" {
		return nil, &net.OpError{Op: "dial", Net: network, Err: net.UnknownNetworkError(network)}
	}
	return h.Dial(ctx, addr, net.KeepAliveConfig{})
}

// Dial implements vnet.Net. It takes one round trip.
func (h *Host) Dial(ctx context.Context, addr string, keepAlive net.KeepAliveConfig) (net.Conn, error) {
	to, err := h.resolve(addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	c, err := h.dial(ctx, to, keepAlive)
	return c, opError("dial", nil, net.TCPAddrFromAddrPort(to), err)
}

// dial connects to a listener. Like Linux, it sends its SYN again after ever longer pauses while the link is
// cut or loses it, or the backlog is full.
func (h *Host) dial(ctx context.Context, to netip.AddrPort, keepAlive net.KeepAliveConfig) (net.Conn, error) {
	out, back := h.net.path(h.IP(), to.Addr()), h.net.path(to.Addr(), h.IP())
	for try := range synRetries + 1 {
		retry := time.Now().Add(time.Second << try)
		if err := h.sleep(ctx, out.Delay+back.Delay); err != nil {
			return nil, err
		}
		if out.open() && back.open() && !out.loses() && !back.loses() {
			l := out.to.listeners[to.Port()]
			if l == nil {
				return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
			}
			if l.pending.len() < backlog {
				from := netip.AddrPortFrom(h.IP(), h.machine.freePort(&h.machine.dialed))
				ours, theirs := h.net.newStream(from, to, keepAlive), h.net.newStream(to, from, l.keepAlive)
				ours.peer, theirs.peer = theirs, ours
				l.pending.push(theirs)
				l.wake()
				return h.newConn(ours), nil
			}
		}
		if err := h.sleep(ctx, time.Until(retry)); err != nil {
			return nil, err
		}
	}
	return nil, os.NewSyscallError("connect", syscall.ETIMEDOUT)
}

// sleep releases the lock for d, and after that for as long as the process is frozen.
func (h *Host) sleep(ctx context.Context, d time.Duration) error {
	for {
		switch err := ctx.Err(); {
		case h.killed():
			return net.ErrClosed
		case errors.Is(err, context.DeadlineExceeded):
			return dialTimeout{}
		case err != nil:
			return err
		case d <= 0 && !h.frozen():
			return nil
		}
		var passed <-chan time.Time
		thawed := h.thawed
		if d > 0 {
			passed, thawed = time.After(d), nil
			d = 0 // later rounds wait only for the thaw
		}
		h.net.mu.Unlock()
		select {
		case <-passed:
		case <-thawed:
		case <-h.dead:
		case <-ctx.Done():
		}
		h.net.mu.Lock()
	}
}

// dialTimeout is the error of package net for a dial whose context has expired.
type dialTimeout struct{}

func (dialTimeout) Error() string     { return "i/o timeout" }
func (dialTimeout) Timeout() bool     { return true }
func (dialTimeout) Temporary() bool   { return true }
func (dialTimeout) Is(err error) bool { return err == context.DeadlineExceeded }
