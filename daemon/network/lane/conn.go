package lane

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"weedd/volume/base/vnet"
)

// conn is a connection that passes on to the server the requests that the lane does not
// answer. Only one goroutine at a time calls Read.
type conn struct {
	net.Conn
	lane   *Lane
	socket vnet.Socket
	remote string
	tls    *tls.ConnectionState                                        // nil without TLS
	values context.Context                                             // parent context of all requests
	derive func(context.Context) (context.Context, context.CancelFunc) // await

	active        bool  // the server is handling a request
	handedOver    bool  // the server keeps the connection from now on
	serverMayRead int64 // bytes of its request that the server may still read
	used          bool  // it brought a request before
	posted        bool  // the last request was a POST

	failed error // read error, returned once the buffer is empty

	buf  []byte // buf[from:to] was read but not yet used
	from int
	to   int
	head head

	response response
	state    atomic.Int32
	waiter   atomic.Pointer[waiter] // waits for the end of the current request
	halfOpen atomic.Bool            // see AllowHalfClose
}

// States of a connection in the lane.
const (
	idle    int32 = iota // nothing to do: the connection is new, or the server has it
	waiting              // waiting for the next request after one that the lane answered
	busy                 // answering
	ending               // answering, and closing the connection afterwards
	closed               // a request that was read just before is not answered
)

// Read implements net.Conn for the server. Between the server's requests it first lets the lane
// answer all that it can. It then returns only the bytes of the next request that is left to the
// server, unless the server has taken over the connection.
func (c *conn) Read(p []byte) (n int, err error) {
	if !c.handedOver && c.serverMayRead == 0 {
		if c.active {
			return 0, c.awaitClient()
		}
		if err := c.serve(); err != nil {
			return 0, err
		}
	}
	if !c.handedOver {
		p = p[:min(int64(len(p)), c.serverMayRead)]
	}
	n, err = c.readBuffered(p)
	c.serverMayRead -= int64(n)
	return n, err
}

// readBuffered reads from the buffer, or from the connection if that is empty.
func (c *conn) readBuffered(p []byte) (n int, err error) {
	if c.from == c.to && c.failed != nil {
		return 0, c.failed
	}
	if c.from == c.to {
		return c.Conn.Read(p)
	}
	n = copy(p, c.buf[c.from:c.to])
	c.from += n
	return n, nil
}

// awaitClient waits for the client to hang up or send its next request, while the server
// answers the current one.
func (c *conn) awaitClient() (err error) {
	if c.from == c.to {
		c.from = 0
		c.to, err = c.Conn.Read(c.buf)
	}
	if c.to > c.from { // TLS may return its end together with the next request, and then repeats it
		return nil
	}
	return err
}

// noteState takes the state that the server reports.
func (c *conn) noteState(state http.ConnState) {
	c.active = state == http.StateActive
	if state == http.StateHijacked {
		c.handedOver = true
	}
}

// serve answers requests until one comes that the server has to answer. An error ends the
// connection.
func (c *conn) serve() error {
	if c.buf == nil {
		c.buf = make([]byte, maxHead)
		// http.Server would close an unused connection after its header timeout. But clients keep spare ones
		// in their pools, and an upload that they send at that moment fails.
		if err := c.setReadTimeout(c.lane.server.IdleTimeout); err != nil {
			return err
		}
	}
	for {
		v, err := c.readHead()
		if err != nil {
			return err
		}
		if v == unsupported || c.lane.off.Load() {
			c.handedOver = true
			c.state.Store(idle)
			return nil
		}
		c.posted = string(c.buf[c.from:c.from+c.head.method.to]) == http.MethodPost
		if v == special {
			c.serverMayRead = int64(c.head.size) + c.head.length
			c.state.Store(idle)
			return nil
		}
		if !c.respond() {
			return io.EOF
		}
		if err := c.setReadTimeout(c.lane.server.IdleTimeout); err != nil {
			return err
		}
	}
}

// setReadTimeout sets how long the client may take to send something.
func (c *conn) setReadTimeout(d time.Duration) error {
	if d <= 0 {
		return c.SetReadDeadline(time.Time{})
	}
	return c.SetReadDeadline(time.Now().Add(d))
}

// readHead reads until it has a whole request head, or knows that the lane cannot use it, and
// returns who must answer. Like http.Server, it allows the idle timeout until 4 bytes have arrived,
// and then the header timeout. For the first request of a connection, one byte is enough.
func (c *conn) readHead() (verdict, error) {
	begun, hasIdleTimeout := !c.used, true
	c.used = true
	for {
		begun = begun || c.to-c.from >= 4
		if begun && c.posted { // some old clients end a body with an empty line
			c.posted = false
			for end := c.from + 4; c.from < end && (c.buf[c.from] == '\r' || c.buf[c.from] == '\n'); {
				c.from++
			}
		}
		v := more
		if begun && c.from < c.to {
			v = c.head.parse(c.buf[c.from:c.to])
		}
		if v == more && c.to-c.from == len(c.buf) {
			v = unsupported
		}
		if v == plain || v == special {
			return v, nil
		}
		if begun && c.to > 0 && hasIdleTimeout {
			hasIdleTimeout = false
			if err := c.setReadTimeout(c.lane.server.ReadHeaderTimeout); err != nil {
				return unsupported, err
			}
		}
		if v == unsupported {
			return unsupported, nil
		}
		c.to = copy(c.buf, c.buf[c.from:c.to])
		c.from = 0
		n, err := c.Conn.Read(c.buf[c.to:])
		c.to += n
		if n == 0 && err != nil {
			if begun && c.to > 0 { // the server answers an incomplete head
				c.failed = err
				return unsupported, nil
			}
			return unsupported, err
		}
	}
}

// Close implements net.Conn. If the lane is answering, the connection closes after the
// answer, however often Close is called.
func (c *conn) Close() error {
	for {
		switch was := c.state.Load(); was {
		case busy, ending:
			if c.state.CompareAndSwap(was, ending) {
				return nil
			}
		default:
			if c.state.CompareAndSwap(was, closed) {
				defer c.lane.forget(c)
				return c.Conn.Close()
			}
		}
	}
}

// abort closes the connection immediately and cancels its request.
func (c *conn) abort() {
	_ = c.Conn.Close()
	if w := c.waiter.Load(); w != nil {
		w.end()
	}
	c.lane.forget(c)
}
