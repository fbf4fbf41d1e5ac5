// Package front serves the public ports of a node. It knows nothing of the roles.
//
// An HTTP port does what every API behind it needs: TLS, the fast path of package lane, limits for
// slow clients, and a stop that loses no request. A GRPC port serves SeaweedFS's programs. A Limit
// decides which accepted connections may stay.
package front

import (
	"context"
	"crypto/tls"
	"log/slog"
	"math"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"weedd/daemon/network/lane"
	"weedd/volume"
	"weedd/volume/base/iolock"
	"weedd/volume/base/progress"
)

// HTTP is the server of one port. Unlike http.Server's, its Close waits for handlers,
// because what they use is closed next.
type HTTP struct {
	std       *http.Server
	lane      *lane.Lane // serves plain requests before http.Server does
	handler   http.Handler
	stall     time.Duration // a client that neither sends nor receives for this long is dropped
	tls       *tls.Config   // nil for plain HTTP
	protocols []string      // of TLS, the preferred one first
	leaving   atomic.Bool
	newcomers newcomers
	fromNodes bool // the clients are other nodes, which close only to give up

	life context.Context // ends when the server is closed
	end  context.CancelFunc

	running iolock.RWMutex // held for reading by each handler
	closed  bool           // guarded by running
}

// NewHTTP returns a server for h. It serves nothing before Serve or ServeNodes.
func NewHTTP(h http.Handler, log *slog.Logger) *HTTP {
	s := &HTTP{handler: progress.Handler(h), stall: time.Minute, protocols: []string{http2, http1}}
	s.life, s.end = context.WithCancel(context.Background())
	s.std = &http.Server{
		Handler: s, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		MaxHeaderValueCount: math.MaxInt32, // the size limits them; user metadata alone may exceed the default
		ErrorLog:            slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	s.lane = lane.New(s.std)
	notifyLane := s.std.ConnState
	s.std.ConnState = func(c net.Conn, state http.ConnState) {
		notifyLane(c, state)
		if state == http.StateNew { // also while only the lane answers; it finishes its response if it is closed
			s.newcomers.Add(c)
		} else {
			s.newcomers.Remove(c)
		}
	}
	return s
}

// Serve serves clients until the server or l is closed.
func (s *HTTP) Serve(l net.Listener) error {
	l = slowListener{l, s.stall}
	if s.tls != nil {
		l = tlsListener{l, s.completeTLS(s.tls)}
	}
	return NilIfClosed(s.std.Serve(s.lane.Listener(l)))
}

// ServeNodes is Serve for other nodes. It sets no deadline for slow clients: the node that
// passes the response on does. (It could not be done here anyway: on a TLS connection, no write
// can follow one that ran into its deadline.)
func (s *HTTP) ServeNodes(l net.Listener) error {
	s.fromNodes = true
	return NilIfClosed(s.std.Serve(slowListener{l, 0}))
}

// NilIfClosed returns err, unless it only says that a server or its listener is closed.
func NilIfClosed(err error) error {
	if volume.IsAny(err, http.ErrServerClosed, grpc.ErrServerStopped, net.ErrClosed) {
		return nil
	}
	return err
}

// SetLane switches the fast path for plain requests on or off.
func (s *HTTP) SetLane(on bool) { s.lane.Set(on) }

// Leave makes every response from now on close its connection. So when Shutdown closes
// idle connections, few are left on which a client may be sending its next request,
// which would be lost.
func (s *HTTP) Leave() { s.leaving.Store(true) }

// ServeHTTP implements http.Handler. It runs the port's handler, with deadlines that drop a client
// who is too slow to send the body or to take the response.
func (s *HTTP) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.running.RLock()
	defer s.running.RUnlock()
	if s.closed { // on a connection that was accepted while Close ran
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	if s.leaving.Load() {
		w.Header().Set("Connection", "close")
	}
	r, done := s.allowHalfClose(w, r)
	defer done()
	if r.ProtoMajor == 2 {
		response := &slowResponse{ResponseWriter: w, stream: http.NewResponseController(w), stall: s.stall}
		defer response.extendDeadline() // the last bytes are sent after the handler returns
		w = response
	}
	if r.ContentLength != 0 && !lane.Arrived(r) {
		body := &slowBody{ReadCloser: r.Body, conn: http.NewResponseController(w), allowed: s.stall, stall: s.stall}
		body.extendDeadline() // if the handler does not read it, http.Server does
		// The new body goes into a copy of the request. http.Server looks at the body in its
		// own request to see whether the client waits for "100 Continue", or has too much left
		// to send to be worth reading.
		r = r.WithContext(r.Context())
		r.Body = body
		s.handler.ServeHTTP(w, r)
		s.linger(w, r, body)
		return
	}
	s.handler.ServeHTTP(w, r)
}

// Shutdown closes the port and waits for requests in flight.
func (s *HTTP) Shutdown(ctx context.Context) error {
	defer time.AfterFunc(firstRequestWait, s.newcomers.CloseAll).Stop()
	return s.lane.Shutdown(ctx)
}

// firstRequestWait is how long Shutdown waits for the first request of a connection.
const firstRequestWait = time.Second

// Close closes all connections, which cancels the contexts of their requests,
// and waits for the handlers.
func (s *HTTP) Close() error {
	err := s.lane.Close()
	s.end()
	s.running.Lock()
	defer s.running.Unlock()
	s.closed = true
	return err
}
