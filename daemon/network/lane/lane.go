// Package lane answers plain requests faster than http.Server does. It works next to the
// server and uses the same handler.
//
// A lane stands between a listener and an http.Server, and wraps the connections. When
// the server reads the next request from a connection, the lane reads it first. If the
// head is simple in every respect, the lane calls the server's handler with an ordinary
// http.Request and an http.ResponseWriter that writes head and body together. The server
// does not notice: its Read just takes longer, until a request comes that the lane leaves
// to it. The server then gets exactly the bytes of that request, and the lane looks at
// the next one again. If the end or the meaning of a request is uncertain, the server
// keeps the connection.
//
// So both ways use one handler. All that a lane knows of HTTP is how to read a plain
// head, count a body of known length, and write a response.
//
// It relies on these facts about http.Server (go 1.27, net/http/server.go):
//   - ConnState is called with StateActive after a head was read, or found to be bad,
//     and with StateIdle after the response, always before the next Read.
//   - Between the two, after the whole body, connReader.backgroundRead reads one byte, to
//     notice a client that hangs up. If it gets 0 bytes and no error, it stops. The lane
//     returns that when a client has already sent its next request.
//   - It never reads more for one head or body than the lane gives it.
//   - It calls a connection's HandshakeContext and ConnectionState, if it has them, before the first Read.
//   - A panic in Read ends the connection and is logged, like a panic in a handler.
package lane

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"weedd/volume/base/vnet"
)

// Lane answers plain requests for an http.Server.
type Lane struct {
	server  *http.Server
	off     atomic.Bool
	leaving atomic.Bool // Shutdown was called
	date    date
	watched atomic.Bool // watch is running

	mu      sync.Mutex
	conns   map[*conn]struct{} // all open connections
	drained chan struct{}      // closed when leaving and no connection is left
}

// New returns a lane for a server that has not started to serve. The lane uses the
// server's ConnState. Call the lane's Shutdown and Close, not the server's.
func New(server *http.Server) *Lane {
	l := &Lane{server: server, conns: map[*conn]struct{}{}, drained: make(chan struct{})}
	server.ConnState = func(c net.Conn, state http.ConnState) {
		switch c := c.(type) {
		case *conn:
			c.noteState(state)
		case secureConn:
			c.noteState(state)
		}
	}
	server.RegisterOnShutdown(l.closeIdle)
	return l
}

// Set switches the lane on or off. While it is off the server answers all requests.
func (l *Lane) Set(on bool) { l.off.Store(!on) }

// Listener passes the connections of inner to the server, through the lane.
// Those with TLS must have the methods of withTLS.
func (l *Lane) Listener(inner net.Listener) net.Listener { return listener{inner, l} }

type listener struct {
	net.Listener
	lane *Lane
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	inner, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := l.lane.wrap(inner)
	if inner, ok := inner.(withTLS); ok {
		return secureConn{c, inner}, nil
	}
	return c, nil
}

// withTLS is what http.Server uses of a connection with TLS.
type withTLS interface {
	HandshakeContext(context.Context) error
	ConnectionState() tls.ConnectionState
	CloseWrite() error
}

// secureConn is a conn with TLS.
type secureConn struct {
	*conn
	withTLS
}

// ConnectionState gives the requests of the lane the same state as those of the server.
// It leaves HTTP/2 to the server.
func (c secureConn) ConnectionState() tls.ConnectionState {
	c.tls = new(c.withTLS.ConnectionState())
	c.handedOver = c.tls.NegotiatedProtocol == "h2"
	return *c.tls
}

func (l *Lane) wrap(inner net.Conn) *conn {
	c := &conn{Conn: inner, lane: l, socket: vnet.SocketOf(inner), remote: inner.RemoteAddr().String()}
	c.values = context.WithValue(context.WithValue(context.Background(), http.ServerContextKey, l.server), http.LocalAddrContextKey, inner.LocalAddr())
	c.derive = c.await
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns[c] = struct{}{}
	return c
}

// forget removes a closed connection.
func (l *Lane) forget(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, c)
	l.wakeShutdownLocked()
}

// wakeShutdownLocked wakes Shutdown when all connections are closed. mu must be held.
func (l *Lane) wakeShutdownLocked() {
	if !l.leaving.Load() || len(l.conns) > 0 {
		return
	}
	select {
	case <-l.drained:
	default:
		close(l.drained)
	}
}

// openConns returns all open connections.
func (l *Lane) openConns() (list []*conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.conns {
		list = append(list, c)
	}
	return list
}

// closeIdle closes the connections that wait for their next request in the lane. The server
// treats them as new connections, and would wait some seconds for them.
func (l *Lane) closeIdle() {
	l.leaving.Store(true)
	for _, c := range l.openConns() {
		if c.state.Load() == waiting {
			_ = c.Close()
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wakeShutdownLocked()
}

// Shutdown shuts down the server, and also waits for the requests in the lane.
func (l *Lane) Shutdown(ctx context.Context) error {
	if err := l.server.Shutdown(ctx); err != nil {
		return err
	}
	select {
	case <-l.drained:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close closes the server and all connections, which cancels the contexts of all
// requests.
func (l *Lane) Close() error {
	err := l.server.Close()
	for _, c := range l.openConns() {
		c.abort()
	}
	return err
}
