package front

import (
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"weedd/volume/base/vnet"
)

// minBodyRate is how many bytes of a body a client must send per second, on average after
// the first minute. A client that trickles would hold memory for hours.
const minBodyRate = 1 << 10

// slowBody is a request body that drops the connection when nothing arrives for the
// time of stall, or too little for longer. Only time spent reading counts.
// http.Server.ReadTimeout would count from the start of the request, and so limit the
// size of files and the time of handlers.
type slowBody struct {
	io.ReadCloser
	conn    *http.ResponseController
	stall   time.Duration
	allowed time.Duration // how long reads may still take
	begun   bool          // Read was called
	ended   bool          // a read has failed, or reached the end
}

// extendDeadline moves the connection's read deadline. http.Server clears it once the whole body
// is read, and sets the one for the next request.
func (b *slowBody) extendDeadline() {
	// A ResponseWriter without deadlines, as in tests, has no client that could stall.
	_ = b.conn.SetReadDeadline(time.Now().Add(min(b.stall, b.allowed)))
}

// Read implements io.Reader.
func (b *slowBody) Read(p []byte) (int, error) {
	b.extendDeadline()
	began := time.Now()
	n, err := b.ReadCloser.Read(p)
	b.begun = true
	b.ended = b.ended || err != nil
	b.allowed += time.Duration(n)*time.Second/minBodyRate - time.Since(began)
	return n, err
}

// slowResponse is an HTTP/2 response whose stream is dropped when the client takes less
// than a piece of it within stall. slowConn cannot notice this: such a client still
// reads from the connection, just nothing of this stream.
type slowResponse struct {
	http.ResponseWriter
	stream *http.ResponseController
	stall  time.Duration
}

// Unwrap is for http.ResponseController.
func (a *slowResponse) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// extendDeadline restarts the client's time.
func (a *slowResponse) extendDeadline() { _ = a.stream.SetWriteDeadline(time.Now().Add(a.stall)) }

// Write implements http.ResponseWriter.
func (a *slowResponse) Write(b []byte) (int, error) {
	defer func() { _ = a.stream.SetWriteDeadline(time.Time{}) }() // time spent in the handler is not the client's
	return inPieces(b, func(b []byte) (int, error) {
		a.extendDeadline()
		return a.ResponseWriter.Write(b)
	})
}

// slowListener is a listener that drops connections whose client takes less than a
// piece within stall; 0 means no limit.
type slowListener struct {
	net.Listener
	stall time.Duration
}

// Accept implements net.Listener.
func (l slowListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	trackReader(c)
	return &slowConn{Conn: c, stall: l.stall}, nil
}

// trackReader makes a write return once the client has taken all but about a piece of
// the data before. By default the kernel accepts more only when a third of its buffer
// is free, which is megabytes: slow clients would seem to take nothing for minutes.
func trackReader(c net.Conn) { vnet.SocketOf(c).SetUnsentLimit(pieceSize) }

// slowConn is a connection with cheap deadlines. http.Server sets a read deadline five
// times a request, and each write has its own. Few ever pass, but each costs a timer.
// So the connection keeps an earlier deadline; when that passes, the one really wanted
// is checked.
type slowConn struct {
	net.Conn
	stall time.Duration
	armed atomic.Bool // the connection has a write deadline set by us
	// expired says that the caller has set a write deadline in the past, to end the write under way.
	expired atomic.Bool

	mu        sync.Mutex
	wanted    time.Time // read deadline as last set by the caller
	effective time.Time // read deadline of the connection: never after wanted
}

// Socket is for vnet.SocketOf.
func (c *slowConn) Socket() vnet.Socket { return vnet.SocketOf(c.Conn) }

// rearmInterval is how far ahead a read deadline is kept: no further than that for headers,
// which is set once a request.
const rearmInterval = 5 * time.Second

// SetDeadline implements net.Conn.
func (c *slowConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn. It only notes a deadline that is later than the one in
// effect; Read sets it when the earlier one passes.
func (c *slowConn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wanted = t
	if !c.effective.IsZero() && (t.IsZero() || !t.Before(c.effective)) {
		return nil
	}
	c.effective = t
	return c.Conn.SetReadDeadline(t)
}

// Read implements net.Conn.
func (c *slowConn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if err == nil || !errors.Is(err, os.ErrDeadlineExceeded) || !c.rearmIfEarly() {
			return n, err
		}
	}
}

// rearmIfEarly reports whether the connection's read deadline passed before the wanted one. If
// so, it sets the next.
func (c *slowConn) rearmIfEarly() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if !c.wanted.IsZero() && !c.wanted.After(now) {
		return false
	}
	c.effective = now.Add(rearmInterval)
	if !c.wanted.IsZero() && c.wanted.Before(c.effective) {
		c.effective = c.wanted
	}
	return c.Conn.SetReadDeadline(c.effective) == nil
}

// SetWriteDeadline implements net.Conn. It applies until the next write. One in the past ends the
// write under way.
func (c *slowConn) SetWriteDeadline(t time.Time) error {
	c.expired.Store(!t.IsZero() && time.Until(t) < 0)
	c.armed.Store(false)
	return c.Conn.SetWriteDeadline(t)
}

// pieceSize is how much is sent before the client must show progress.
const pieceSize = 256 << 10

// Write implements net.Conn.
func (c *slowConn) Write(b []byte) (int, error) {
	if c.stall == 0 {
		return c.Conn.Write(b)
	}
	return inPieces(b, c.writePiece)
}

// inPieces passes b to write in pieces of at most pieceSize, until an error. It calls write once
// even if b is empty.
func inPieces(b []byte, write func([]byte) (int, error)) (sent int, err error) {
	for first := true; err == nil && (first || len(b) > 0); first = false {
		var n int
		n, err = write(b[:min(pieceSize, len(b))])
		sent += n
		b = b[n:]
	}
	return sent, err
}

// writePiece sends b within the time of stall. To save a timer it keeps the deadline of an earlier
// write, and sets its own only when that one has passed.
func (c *slowConn) writePiece(b []byte) (sent int, err error) {
	for end := time.Now().Add(c.stall); ; {
		if !c.armed.Swap(true) {
			if err := c.Conn.SetWriteDeadline(end); err != nil {
				return sent, err
			}
		}
		n, err := c.Conn.Write(b[sent:])
		sent += n
		if err == nil || !errors.Is(err, os.ErrDeadlineExceeded) || c.expired.Load() || !time.Now().Before(end) {
			return sent, err
		}
		c.armed.Store(false) // the deadline was left from an earlier write
	}
}
