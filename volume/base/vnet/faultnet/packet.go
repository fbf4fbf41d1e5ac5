package faultnet

import (
	"bytes"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

const (
	maxPacket = 65507
	// maxPackets is how many may wait to be read. Further ones are dropped.
	maxPackets = 1024
	// maxQueueing is how long a packet may wait for a link with a Rate before it is dropped.
	maxQueueing = time.Second
)

// packetConn is a UDP port.
type packetConn struct {
	descriptor
	addr             netip.AddrPort
	unread           queue[packet]
	readers, writers waiter // writes never wait, but have a deadline
}

type packet struct {
	from netip.AddrPort
	data []byte
}

// ListenPacket implements vnet.Net.
func (h *Host) ListenPacket(addr string) (net.PacketConn, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	at, err := bind(h, addr, h.machine.packets)
	if err != nil {
		return nil, opError("listen", nil, net.UDPAddrFromAddrPort(at), err)
	}
	c := &packetConn{host: h, addr: at}
	c.readers.init(h.net)
	c.writers.init(h.net)
	h.machine.packets[at.Port()], h.sockets[c] = c, struct{}{}
	return c, nil
}

func (c *packetConn) fail(op string, err error) error { return opError(op, nil, c.LocalAddr(), err) }

// ReadFrom implements net.PacketConn.
func (c *packetConn) ReadFrom(b []byte) (int, net.Addr, error) {
	c.lock()
	defer c.unlock()
	for {
		switch {
		case c.unusable():
			return 0, nil, c.fail("read", net.ErrClosed)
		case c.readers.expired():
			return 0, nil, c.fail("read", os.ErrDeadlineExceeded)
		case c.unread.len() > 0 && !c.host.frozen():
			p := c.unread.pop()
			return copy(b, p.data), net.UDPAddrFromAddrPort(p.from), nil
		}
		c.readers.wait()
	}
}

// WriteTo implements net.PacketConn.
func (c *packetConn) WriteTo(b []byte, addr net.Addr) (int, error) {
	c.lock()
	defer c.unlock()
	udp, ok := addr.(*net.UDPAddr)
	switch {
	case c.unusable():
		return 0, c.fail("write", net.ErrClosed)
	case c.writers.expired():
		return 0, c.fail("write", os.ErrDeadlineExceeded)
	case !ok:
		return 0, c.fail("write", syscall.EINVAL)
	case len(b) > maxPacket:
		return 0, c.fail("write", syscall.EMSGSIZE)
	}
	to, p := udp.AddrPort(), packet{c.addr, bytes.Clone(b)}
	c.host.do(func() { c.host.net.sendPacket(p, to) })
	return len(b), nil
}

func (n *Network) sendPacket(p packet, to netip.AddrPort) {
	out := n.path(p.from.Addr(), to.Addr())
	if !out.open() || out.loses() || out.Rate > 0 && time.Until(out.busy) > maxQueueing {
		return
	}
	// A process starts in no time here. A real one would miss what was sent before, so a later socket gets nothing.
	c := out.to.packets[to.Port()]
	out.send(len(p.data), func() {
		if c != nil && c == out.to.packets[to.Port()] && c.unread.len() < maxPackets {
			c.unread.push(p)
			c.readers.wake()
		}
	})
}

// Close implements net.PacketConn.
func (c *packetConn) Close() error { return c.fail("close", c.close(c)) }

// LocalAddr implements net.PacketConn.
func (c *packetConn) LocalAddr() net.Addr { return net.UDPAddrFromAddrPort(c.addr) }

// SetDeadline implements net.PacketConn.
func (c *packetConn) SetDeadline(t time.Time) error {
	return c.fail("set", c.setDeadline(t, &c.readers, &c.writers))
}

// SetReadDeadline implements net.PacketConn.
func (c *packetConn) SetReadDeadline(t time.Time) error {
	return c.fail("set", c.setDeadline(t, &c.readers))
}

// SetWriteDeadline implements net.PacketConn.
func (c *packetConn) SetWriteDeadline(t time.Time) error {
	return c.fail("set", c.setDeadline(t, &c.writers))
}

func (c *packetConn) wake()    { c.readers.reset() }
func (c *packetConn) release() { delete(c.host.machine.packets, c.addr.Port()) }
