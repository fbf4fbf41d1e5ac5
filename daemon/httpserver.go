package daemon

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"weedd/daemon/lane"
	"weedd/volume/iolock"
	"weedd/volume/progress"
)

// httpServer is a public port. Unlike http.Server's, its Close waits for handlers,
// because what they use is closed next.
type httpServer struct {
	*http.Server
	lane    *lane.Lane // serves plain requests before http.Server does
	handler http.Handler
	stall   time.Duration    // a client that neither sends nor receives for this long is dropped
	clients *clientAuthority // nil if clients need no certificates
	leaving atomic.Bool
	half    *halfClosing
	silent  newcomers

	running iolock.RWMutex // held for reading by each handler
	closed  bool           // guarded by running
}

func newHTTP(h http.Handler, log *slog.Logger) *httpServer {
	s := &httpServer{handler: progress.Handler(h), stall: time.Minute, half: newHalfClosing()}
	s.Server = &http.Server{
		Handler: s, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	s.lane = lane.New(s.Server)
	tellLane := s.ConnState
	s.ConnState = func(c net.Conn, state http.ConnState) {
		tellLane(c, state)
		if state == http.StateNew { // also while only the lane answers; it finishes its answer if it is closed
			s.silent.add(c)
		} else {
			s.silent.remove(c)
		}
	}
	return s
}

// Leave makes every answer from now on close its connection. So when Shutdown closes
// idle connections, few are left on which a client may be sending its next request,
// which would be lost.
func (s *httpServer) Leave() { s.leaving.Store(true) }

// ServeHTTP implements http.Handler.
func (s *httpServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.running.RLock()
	defer s.running.RUnlock()
	if s.closed { // on a connection that was accepted while Close ran
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	if s.leaving.Load() {
		w.Header().Set("Connection", "close")
	}
	r, done := s.half.allow(w, r)
	defer done()
	if r.ProtoMajor == 2 {
		answer := &slowAnswer{ResponseWriter: w, stream: http.NewResponseController(w), stall: s.stall}
		defer answer.await() // the last bytes are sent after the handler returns
		w = answer
	}
	if r.ContentLength != 0 && !lane.Arrived(r) {
		body := &slowBody{ReadCloser: r.Body, conn: http.NewResponseController(w), allowed: s.stall, stall: s.stall}
		body.await() // if the handler does not read it, http.Server does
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
func (s *httpServer) Shutdown(ctx context.Context) error {
	defer time.AfterFunc(firstRequest, s.silent.dismiss).Stop()
	return s.lane.Shutdown(ctx)
}

// firstRequest is how long Shutdown waits for the first request of a connection.
const firstRequest = time.Second

// Close closes all connections, which cancels the contexts of their requests,
// and waits for the handlers.
func (s *httpServer) Close() error {
	err := s.lane.Close()
	s.half.close()
	s.running.Lock()
	defer s.running.Unlock()
	s.closed = true
	return err
}
