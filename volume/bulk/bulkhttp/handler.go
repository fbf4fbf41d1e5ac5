package bulkhttp

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/progress"
	"weedd/volume/web"
)

// Handler serves calls. It checks no rights, and counts no request as a client's. Safe for concurrent
// use.
type Handler struct {
	Log *slog.Logger
	// Stopping is closed when a planned stop begins. All calls end then, since each could take hours.
	Stopping <-chan struct{}
}

// NodePath is where a volume server has its Handler, on the internal port.
const NodePath = "/volumes"

// Before returns a handler that serves the calls of node under NodePath, and passes all other requests to next.
func (h Handler) Before(next http.Handler, node Node) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path, ours := strings.CutPrefix(r.URL.Path, NodePath+"/")
		if !ours {
			next.ServeHTTP(w, r)
			return
		}
		id, name, _ := strings.Cut(path, "/")
		h.Serve(w, r, node, id, name)
	})
}

// maxStandstill is how long a call may neither move a byte nor report progress, as on a disk that hangs.
const maxStandstill = 5 * time.Minute

var (
	errStopping   = fmt.Errorf("%w: it is stopping", volume.ErrUnavailable)
	errStandstill = fmt.Errorf("%w: the node has made no progress for %v", volume.ErrUnavailable, maxStandstill)
)

// Serve answers one call. id and name are the last two parts of its path.
func (h Handler) Serve(w http.ResponseWriter, r *http.Request, node Node, id, name string) {
	h.ServeFunc(w, r, func(ctx context.Context, in io.Reader, out io.Writer) (any, error) {
		volumeID, err := volume.ParseID(id)
		if err != nil {
			return nil, err
		}
		handle, ok := callHandlers[name]
		if !ok {
			return nil, fmt.Errorf("%.40q is unknown to a node that %w", name, ErrUpgrade)
		}
		return handle(ctx, received{node: node, volume: volumeID, args: r.URL.Query().Get("args"), in: in, out: out})
	})
}

// Func makes a call with the streams of its request and its response, and returns its result.
type Func func(ctx context.Context, in io.Reader, out io.Writer) (any, error)

// ServeFunc answers a request with the call f.
func (h Handler) ServeFunc(w http.ResponseWriter, r *http.Request, f Func) {
	ctx, end := h.watch(w, r)
	defer end()
	in, out := &requestStream{ctx: ctx, body: r.Body}, &responseStream{ctx: ctx, w: w}
	buffered := bufferPool.Get().(*bufio.Writer)
	buffered.Reset(dataWriter{out})
	defer func() { buffered.Reset(nil); bufferPool.Put(buffered) }()

	result, err := h.call(r, func() (any, error) { return f(ctx, in, buffered) })
	if flushErr := buffered.Flush(); err == nil {
		err = flushErr
	}
	if err != nil && ctx.Err() != nil {
		err = whyEnded(ctx)
	}
	h.Log.Debug("bulk call", "path", r.URL.Path, "peer", r.RemoteAddr, "err", err)
	if err == nil && in.begun {
		_, _ = in.Read(make([]byte, 1)) // a call that knows the length stops before io.EOF
	}
	if r.ContentLength != 0 && in.err != io.EOF && r.ProtoMajor == 1 {
		w.Header().Set("Connection", "close") // or the server would wait for the rest of the body first
	}
	out.finish(r, result, err)
}

// bufferPool has the buffers that join small writes. A large write passes them without a copy.
var bufferPool = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, 64<<10) }}

// call checks the request's method and type, and then calls run. It turns a panic into an error.
func (h Handler) call(r *http.Request, run func() (any, error)) (result any, err error) {
	defer func() {
		if v := recover(); v != nil {
			h.Log.Error("request panicked", "method", r.Method, "path", r.URL.Path, "err", fmt.Sprint(v), "stack", string(debug.Stack()))
			err = errors.New("internal error")
		}
	}()
	if r.Method != http.MethodPost || r.Header.Get("Content-Type") != contentType {
		return nil, fmt.Errorf("%w: this route is for weedd's own commands, which send POST with Content-Type %s", volume.ErrBadRequest, contentType)
	}
	if pace.IsClosed(h.Stopping) {
		return nil, errStopping
	}
	return run()
}

// watch returns the context of a call, which ends at a planned stop and after maxStandstill. Until
// then the client's inquiries are told that the call is alive. The caller calls end before it returns.
func (h Handler) watch(w http.ResponseWriter, r *http.Request) (_ context.Context, end func()) {
	stoppable, stop := context.WithCancelCause(r.Context())
	ctx, cancel := progress.Limit(stoppable, maxStandstill)
	unwatch := progress.Watch(stoppable, func() time.Time {
		if ctx.Err() != nil {
			return time.Time{}
		}
		return time.Now()
	})
	ended := make(chan struct{})
	var watcher sync.WaitGroup
	watcher.Go(func() {
		select {
		case <-h.Stopping:
			stop(errStopping)
			interruptUntil(ended, http.NewResponseController(w))
		case <-ended:
		}
	})
	return ctx, func() {
		close(ended)
		watcher.Wait()
		unwatch()
		cancel()
		stop(nil)
	}
}

// stopGrace is how long a client has to accept the news of a planned stop.
const stopGrace = 200 * time.Millisecond

// interruptUntil ends the reads and writes that wait for a slow client. It repeats that, because each
// of them begins with a new deadline.
func interruptUntil(ended <-chan struct{}, conn *http.ResponseController) {
	for {
		select {
		case <-ended:
			return
		case <-time.After(stopGrace):
			past := time.Now().Add(-time.Second)
			_, _ = conn.SetReadDeadline(past), conn.SetWriteDeadline(past) // a writer without deadlines has no slow client
		}
	}
}

// whyEnded returns the error of a call whose context has ended.
func whyEnded(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return errStandstill
	}
	return context.Cause(ctx)
}

// requestStream is the stream that a call reads. One that breaks off never reaches io.EOF.
type requestStream struct {
	ctx   context.Context
	body  io.Reader
	begun bool
	err   error // repeated from then on
}

func (s *requestStream) Read(b []byte) (int, error) {
	if s.err == nil && s.ctx.Err() != nil {
		s.err = whyEnded(s.ctx)
	}
	if s.err != nil {
		return 0, s.err
	}
	s.begun = true
	n, err := s.body.Read(b)
	progress.Made(s.ctx)
	s.err = err
	if err != nil && err != io.EOF {
		// The cause is not wrapped: io.ErrUnexpectedEOF would pass for a record that is too short.
		s.err = fmt.Errorf("%w: the request broke off: %v", volume.ErrUnavailable, err)
	}
	return n, s.err
}

// responseStream writes the frames of a response.
type responseStream struct {
	ctx   context.Context
	w     http.ResponseWriter
	begun bool
	err   error // of a write
}

func (s *responseStream) Write(b []byte) (int, error) {
	if !s.begun {
		s.begun = true
		s.w.Header().Set("Content-Type", contentType)
		s.w.Header().Set("X-Accel-Buffering", "no") // nginx would spool the stream to its disk
	}
	n, err := s.w.Write(b)
	progress.Made(s.ctx)
	if err != nil {
		s.err = fmt.Errorf("%w: the client is gone: %v", volume.ErrUnavailable, err)
	}
	return n, s.err
}

// finish ends the response with the result or the error of the call. An error is sent as a plain HTTP error if
// nothing was written yet, and otherwise as the last frame.
func (s *responseStream) finish(r *http.Request, result any, err error) {
	kind := byte(frameResult)
	if err != nil {
		f := failureOf(err)
		if !s.begun {
			status, _ := web.StatusOf(err)
			s.w.Header().Set(volume.HeaderCode, f.Code)
			web.WriteErrorStatus(s.w, r, status, f.Text)
			return
		}
		kind, result = frameError, f
	}
	// If either fails, the response has no last frame, which tells the client enough.
	if payload, err := json.Marshal(result); err == nil && s.err == nil {
		_ = writeFrame(s, kind, payload)
	}
}
