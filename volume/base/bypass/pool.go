// Package bypass carries the long payloads of gRPC streams on plain connections, since gRPC copies each byte four times.
//
// The stream stays in charge. Its message has a Ticket in place of the payload, and the receiver then reads that
// many bytes from the connection which the ticket names. So order, errors and deadlines are those of the stream.
// A sender that has no connection at hand leaves the payload in its message. That also serves older builds.
//
// On a connection, the receiver first sends its number (8 bytes). After that only payloads pass, without any framing.
package bypass

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/base/vnet"
)

const (
	// MinPayload is the length from which a payload is worth a connection.
	MinPayload = 256 << 10

	maxConns    = 32 // to one node
	dialTimeout = 5 * time.Second
	redialAfter = 5 * time.Second // a failure, as with an older build
	maxIdle     = 30 * time.Second
)

// Ticket stands for a payload in a message.
type Ticket struct {
	Conn   uint64 `json:"conn"`
	Length int64  `json:"length"`
}

// Pool has the connections on which this node sends. A nil Pool has none. Safe for concurrent use.
type Pool struct {
	dial    func(context.Context, volume.Node) (net.Conn, error)
	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	dialing sync.WaitGroup

	mu     sync.Mutex
	routes map[volume.NodeID]*route
}

// route is the connections to one node.
type route struct {
	conns     []*Conn // the idle one that was used last is the last
	isDialing bool
	redialAt  time.Time
}

// NewPool returns a Pool. dial connects to the Inbox of a node.
func NewPool(dial func(context.Context, volume.Node) (net.Conn, error)) *Pool {
	p := &Pool{dial: dial, routes: map[volume.NodeID]*route{}}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// Take returns an idle connection to node, which the caller must Release or Close. It never waits: if none is idle,
// it returns nil, and opens one for later.
func (p *Pool) Take(node volume.Node) *Conn {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.routes[node.ID]
	if r == nil {
		r = new(route)
		p.routes[node.ID] = r
	}
	for _, c := range slices.Backward(r.conns) {
		wasIdle := c.idle.Stop()
		switch {
		case wasIdle && hasEnded(c.socket):
			c.idle.Reset(0)
		case wasIdle:
			return c
		}
	}
	if !r.isDialing && len(r.conns) < maxConns && !time.Now().Before(r.redialAt) && p.ctx.Err() == nil {
		r.isDialing = true
		p.dialing.Go(func() { p.addConn(r, node) })
	}
	return nil
}

// addConn opens one more connection on a route.
func (p *Pool) addConn(r *route, node volume.Node) {
	conn, number, err := p.open(node)
	p.mu.Lock()
	defer p.mu.Unlock()
	r.isDialing = false
	if err != nil {
		r.redialAt = time.Now().Add(redialAfter)
		return
	}
	c := &Conn{pool: p, route: r, conn: conn, socket: vnet.SocketOf(conn), number: number}
	c.idle = time.AfterFunc(maxIdle, c.Close)
	r.conns = append(r.conns, c)
}

// open connects to node, and waits for the number that it gives the connection.
func (p *Pool) open(node volume.Node) (_ net.Conn, number uint64, err error) {
	ctx, cancel := context.WithTimeout(p.ctx, dialTimeout)
	defer cancel()
	conn, err := p.dial(ctx, node)
	if err != nil {
		return nil, 0, err
	}
	keep := context.AfterFunc(ctx, func() { conn.Close() })
	var b [8]byte
	if _, err := io.ReadFull(conn, b[:]); err != nil {
		return nil, 0, err
	}
	isKept := keep()
	if !isKept {
		return nil, 0, ctx.Err()
	}
	return conn, binary.BigEndian.Uint64(b[:]), nil
}

// Backlog is vnet.Backlog for all connections to node. On a slow link, messages wait behind their bytes.
func (p *Pool) Backlog(node volume.NodeID) (draining func() bool) {
	var sockets []vnet.Socket
	for _, c := range p.connsTo(node) {
		sockets = append(sockets, c.socket)
	}
	return vnet.Backlog(sockets...)
}

func (p *Pool) connsTo(node volume.NodeID) []*Conn {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if r := p.routes[node]; r != nil {
		return slices.Clone(r.conns)
	}
	return nil
}

// Close closes all connections.
func (p *Pool) Close() error {
	p.mu.Lock()
	p.cancel() // under the lock, so that no dial begins during the wait
	p.mu.Unlock()
	p.dialing.Wait()
	p.mu.Lock()
	var all []*Conn
	for _, r := range p.routes {
		all = append(all, r.conns...)
	}
	p.mu.Unlock()
	for _, c := range all {
		c.Close()
	}
	return nil
}

// Conn is a connection of a Pool. One stream at a time uses it.
type Conn struct {
	pool   *Pool
	route  *route
	conn   net.Conn
	socket vnet.Socket
	number uint64
	idle   *time.Timer // runs only while nobody has taken the connection, and then closes it
}

// Ticket returns what a message carries in place of payload.
func (c *Conn) Ticket(payload []byte) Ticket { return Ticket{c.number, int64(len(payload))} }

// Send writes a payload, and waits while the receiver does not read. Close ends that wait. After an
// error the connection is closed, so that the receiver does not wait either.
func (c *Conn) Send(payload []byte) error {
	if _, err := c.conn.Write(payload); err != nil {
		c.Close()
		return fmt.Errorf("%w: send a payload: %w", volume.ErrUnavailable, err)
	}
	return nil
}

// Release makes c idle. The receiver must have shown that it has read all payloads. Otherwise the
// next stream would get their bytes.
func (c *Conn) Release() {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	if i := slices.Index(c.route.conns, c); i >= 0 { // else it was closed
		c.route.conns = append(slices.Delete(c.route.conns, i, i+1), c)
		c.idle.Reset(maxIdle)
	}
}

// Close ends c, and discards what has not been sent. It does not wait, and may be called twice.
func (c *Conn) Close() {
	c.pool.mu.Lock()
	c.route.conns = slices.DeleteFunc(c.route.conns, func(other *Conn) bool { return other == c })
	c.idle.Stop()
	c.pool.mu.Unlock()
	abort(c.conn)
}

// hasEnded reports whether either end has closed a connection, even if bytes are unread.
func hasEnded(s vnet.Socket) bool { return s.Peek() != nil || s.PeerHasClosed() }

// abort closes conn without waiting. A plain Close would queue the end behind bytes that nobody reads.
func abort(conn net.Conn) {
	vnet.SocketOf(conn).Abort()
	conn.Close()
}
