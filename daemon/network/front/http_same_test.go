package front

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// talk is what a client sends, piece by piece. Each piece is sent when the server has
// finished all work on the earlier ones. An empty piece closes the sending direction.
type talk struct {
	pieces    []string
	pause     time.Duration // pause after each piece
	anew      bool          // when a connection ends, the client continues on a new one
	plainOnly bool          // it is not repeated with TLS, where it would cost much time and show nothing new
	secure    bool          // with TLS
}

// hear runs a talk on a connection in memory. It returns what came back and when, and
// what the handler recorded. The time is that of a fake clock, which only timers advance.
// prepare creates the handler under that clock.
func hear(t *testing.T, said talk, prepare func(*testing.T, *witness) http.Handler, edit func(*HTTP)) (heard string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var seen witness
		came := transcript{began: time.Now()}
		s := NewHTTP(prepare(t, &seen), slog.New(slog.DiscardHandler))
		if said.secure {
			s.UseTLS(serverTLS(), "")
		}
		edit(s)
		l := make(listener)
		served := make(chan error, 1)
		go func() { served <- serve(s, l) }()
		c := dial(&came, l, said)
		for _, piece := range said.pieces {
			if c.ended() && said.anew {
				c.wait(t)
				c = dial(&came, l, said)
			}
			c.sending <- piece
			synctest.Wait()
			time.Sleep(said.pause)
		}
		c.wait(t)
		if err := errors.Join(s.Close(), <-served); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second) // for loops that check at intervals whether anything is left
		heard = came.String() + seen.String()
	})
	return heard
}

// leaveToServer has http.Server do all the work, that of TLS too.
func leaveToServer(s *HTTP) {
	s.lane.Set(false)
	s.std.TLSConfig = s.tls
}

func serve(s *HTTP, l net.Listener) error {
	if s.std.TLSConfig != nil {
		return NilIfClosed(s.std.ServeTLS(slowListener{l, s.stall}, "", ""))
	}
	return s.Serve(l)
}

// client is one connection of a client.
type client struct {
	duplex
	sending chan string
	end     chan struct{} // closed when the server has ended the connection
}

func (c *client) ended() bool {
	select {
	case <-c.end:
		return true
	default:
		return false
	}
}

func dial(log *transcript, l listener, said talk) *client {
	ours, theirs := connect()
	c := &client{duplex: ours, sending: make(chan string, len(said.pieces)), end: make(chan struct{})}
	l <- theirs
	stream, endStream := net.Conn(ours), func() error { return nil }
	if said.secure {
		secure := tls.Client(ours, clientTLS())
		_ = secure.Handshake() // the first read would fail
		stream, endStream = secure, secure.CloseWrite
	}
	go func() {
		for piece := range c.sending { // after the end they are discarded
			if piece == "" {
				_, _ = endStream(), c.toOther.Close()
			}
			_, _ = io.WriteString(stream, piece)
		}
	}()
	go func() {
		defer close(c.end)
		for b := make([]byte, 4<<10); ; {
			n, err := stream.Read(b)
			log.add(b[:n], err != nil)
			if err != nil {
				return
			}
		}
	}()
	return c
}

// wait waits until the server ends the connection.
func (c *client) wait(t *testing.T) {
	select {
	case <-c.end:
	case <-time.After(time.Hour):
		t.Error("the connection is still there after an hour")
	}
	close(c.sending)
	_ = c.Close()
}

// transcript records what a client receives.
type transcript struct {
	strings.Builder
	began time.Time
	last  time.Duration // when the last data came, after began
}

func (g *transcript) add(b []byte, end bool) {
	const closingPause = 500 * time.Millisecond // only http.Server makes it, after a body that has not come
	if now := time.Since(g.began); now != g.last && !(end && len(b) == 0 && now == g.last+closingPause) {
		fmt.Fprintf(g, "\n[after %v]\n", now)
		g.last = now
	}
	g.Write(b)
	if end {
		g.WriteString("\n[end]\n")
	}
}

// duplex is one end of a connection in memory. Each direction can be closed separately.
type duplex struct{ fromOther, toOther net.Conn }

func connect() (client, server duplex) {
	a, b := net.Pipe()
	c, d := net.Pipe()
	return duplex{fromOther: a, toOther: c}, duplex{fromOther: d, toOther: b}
}
func (d duplex) Read(b []byte) (int, error)         { return d.fromOther.Read(b) }
func (d duplex) Write(b []byte) (int, error)        { return d.toOther.Write(b) }
func (d duplex) SetReadDeadline(t time.Time) error  { return d.fromOther.SetReadDeadline(t) }
func (d duplex) SetWriteDeadline(t time.Time) error { return d.toOther.SetWriteDeadline(t) }
func (d duplex) SetDeadline(t time.Time) error {
	return errors.Join(d.SetReadDeadline(t), d.SetWriteDeadline(t))
}
func (d duplex) Close() error         { return errors.Join(d.fromOther.Close(), d.toOther.Close()) }
func (d duplex) LocalAddr() net.Addr  { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 8080} }
func (d duplex) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 9), Port: 5} }

// listener accepts the connections that are sent to it.
type listener chan net.Conn

func (l listener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l listener) Close() error {
	close(l)
	return nil
}

func (l listener) Addr() net.Addr { return duplex{}.LocalAddr() }
