package volumepeer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"weedd/volume"
	"weedd/volume/base/bypass"
	"weedd/volume/base/peercall"
	"weedd/volume/base/progress"
)

// A caller that gets no response cannot tell a frozen node from a slow link. So when it has waited
// for a while, it sends the call Progress, again and again. The node responds whether the caller's
// messages are still arriving, and when the volume's writes last advanced. A frozen node does not
// respond, and an older build does not know the call; then the caller's time runs out.
//
// The request takes the same connection as the messages, and so proves that the connection works.
// It is all in the headers, because these do not wait for their turn among the streams.

const (
	callHeader     = "weedd-call"     // of a stream: its number, which the caller chooses at random
	progressHeader = "weedd-progress" // of Progress: that number, the messages sent, and the volume
	// pollEvery is the pause between a response and the next request.
	pollEvery = 250 * time.Millisecond
)

// progressResponse is the response to Progress.
type progressResponse struct {
	Arriving bool           `json:"arriving,omitempty"` // the node is reading the stream, and lacks some of the messages
	Ago      *time.Duration `json:"ago,omitempty"`      // since the volume's writes last advanced; nil if they never did
}

// call is the caller's side of a stream that can be asked about.
type call[Up, Down any] struct {
	grpc.BidiStreamingClient[Up, Down]
	conn   grpc.ClientConnInterface
	number uint64
	sent   atomic.Int64 // messages, including one that is being sent
}

// Send counts m and sends it.
func (c *call[Up, Down]) Send(m *Up) error {
	c.sent.Add(1)
	return c.BidiStreamingClient.Send(m)
}

// sendPayload sends the payload whose ticket was in the last message. It counts as a message.
func (c *call[Up, Down]) sendPayload(conn *bypass.Conn, payload []byte) error {
	c.sent.Add(1)
	return conn.Send(payload)
}

// watch reports the progress of the stream and of the writes to a volume, until stop is called.
// The caller ends ctx afterwards.
func (c *call[Up, Down]) watch(ctx context.Context, id volume.ID) (stop func()) {
	q := &progressPoller{ctx: ctx, conn: c.conn, call: c.number, volume: id, sent: c.sent.Load}
	return q.watch()
}

// open starts a stream and waits for its headers, which are the node's first sign of life. It gives up
// with volume.ErrUnavailable when no bytes have moved on the connection for c.signOfLife. The caller
// ends the stream by ending ctx.
func open[Up, Down any](ctx context.Context, c *Client, node volume.Node, method peercall.Stream[Up, Down], use string) (*call[Up, Down], error) {
	conn, err := c.conn(node, use)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	waiting, done := progress.Limit(ctx, c.signOfLife)
	defer done()
	stopTimeout := context.AfterFunc(waiting, cancel)
	path := peercall.PathOf(conn)
	sending := peercall.Sending(path)
	stopWatching := progress.Watch(waiting, func() time.Time { return progress.Latest(sending(), path.Received()) })
	defer stopWatching()
	number := rand.Uint64() | 1 // never 0, which names no call
	stream, err := method.Open(metadata.AppendToOutgoingContext(ctx, callHeader, strconv.FormatUint(number, 10)), conn)
	if err == nil {
		_, err = stream.Header()
	}
	waitEnded := !stopTimeout()
	if waitEnded && errors.Is(waiting.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("no response within %v", c.signOfLife)
	} else if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		cancel()
		return nil, fmt.Errorf("%w: %s at node %s: %w", volume.ErrUnavailable, method.Name(), node.ID, peercall.Error(err))
	}
	context.AfterFunc(stream.Context(), cancel) // ends with the stream; frees ctx
	return &call[Up, Down]{BidiStreamingClient: stream, conn: conn, number: number}, nil
}

// progressPoller asks a node about one call, for as long as somebody calls poll.
type progressPoller struct {
	ctx  context.Context // ends a request that gets no response
	conn grpc.ClientConnInterface
	call uint64       // 0 to ask only about the volume
	sent func() int64 // how many messages the response depends on; nil without a call

	mu          sync.Mutex
	volume      volume.ID
	inFlight    bool
	nextAt      time.Time        // no request before then
	unsupported bool             // the node does not know Progress
	idle        bool             // the last response showed no progress
	sending     func() time.Time // shows the request under way advancing in the socket; nil if that is no progress
	arrivingAt  time.Time
	advancedAt  time.Time
}

// watch reports what poll finds as progress of q.ctx, until stop is called.
func (q *progressPoller) watch() (stop func()) {
	q.nextAt = time.Now().Add(pollEvery)
	return progress.Watch(q.ctx, func() time.Time { return progress.Latest(q.poll()) })
}

// setVolume sets the volume whose writes are asked about.
func (q *progressPoller) setVolume(id volume.ID) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.volume = id
}

// poll returns when messages were last known to be arriving, and when the volume's writes last
// advanced. It sends the next request if that is due.
func (q *progressPoller) poll() (arriving, advanced time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.inFlight && !q.unsupported && !time.Now().Before(q.nextAt) {
		if time.Since(q.nextAt) > time.Second { // nobody has polled for a while, so the last response was about other messages
			q.idle = false
		}
		// The request may wait behind much data. That counts as progress, but not for ever: a node
		// whose disk hangs could sit behind a busy link.
		q.inFlight = true
		if !q.idle {
			q.sending = peercall.Sending(peercall.PathOf(q.conn))
		}
		go q.request(q.volume)
	}
	if q.sending != nil {
		q.arrivingAt = progress.Latest(q.arrivingAt, q.sending())
	}
	return q.arrivingAt, q.advancedAt
}

// request sends the call Progress once, and records the response for poll.
func (q *progressPoller) request(id volume.ID) {
	ctx, cancel := context.WithCancel(q.ctx)
	defer cancel()
	sent := int64(0)
	if q.sent != nil {
		sent = q.sent()
	}
	ctx = metadata.AppendToOutgoingContext(ctx, progressHeader, fmt.Sprintf("%d %d %d", q.call, sent, uint32(id)))
	var a *progressResponse
	stream, err := streamProgress.Open(ctx, q.conn)
	if err == nil {
		a, err = stream.Recv()
	}
	now := time.Now()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inFlight, q.sending = false, nil
	q.nextAt = now.Add(pollEvery)
	q.idle = true
	if err != nil {
		q.unsupported = errors.Is(peercall.Error(err), peercall.ErrUnknownCall)
		return
	}
	if a.Arriving {
		q.arrivingAt, q.idle = now, false
	}
	if a.Ago != nil {
		q.advancedAt = now.Add(-max(*a.Ago, 0))
		q.idle = q.idle && *a.Ago > pollEvery
	}
}

// arrival is how far the messages of one stream have arrived.
type arrival struct {
	received atomic.Int64
	reading  atomic.Bool
}

// countingStream is the server's side of a stream that can be asked about.
type countingStream[Up, Down any] struct {
	grpc.BidiStreamingServer[Up, Down]
	arrival
	inbox *bypass.Inbox
}

// Recv receives a message and counts it.
func (c *countingStream[Up, Down]) Recv() (*Up, error) {
	c.reading.Store(true)
	defer c.reading.Store(false)
	defer c.received.Add(1)
	return c.BidiStreamingServer.Recv()
}

// receivePayload receives the payload whose ticket was in the last message, and counts it; see bypass.Inbox.Read.
func (c *countingStream[Up, Down]) receivePayload(t bypass.Ticket, payload []byte, onStep func(arrived []byte)) error {
	c.reading.Store(true)
	defer c.reading.Store(false)
	defer c.received.Add(1)
	return c.inbox.Read(c.Context(), t, payload, onStep)
}

// withProgress wraps serve, so that the messages of each stream are counted while it lasts. handleProgress
// answers from that count.
func withProgress[Up, Down any](s *Service, serve func(*countingStream[Up, Down]) error) func(grpc.BidiStreamingServer[Up, Down]) error {
	return func(stream grpc.BidiStreamingServer[Up, Down]) error {
		c := &countingStream[Up, Down]{BidiStreamingServer: stream, inbox: &s.inbox}
		number, err := strconv.ParseUint(header(stream, callHeader), 10, 64)
		if err != nil { // an older build
			return serve(c)
		}
		s.arrivals.Store(number, &c.arrival)
		defer s.arrivals.Delete(number)
		return serve(c)
	}
}

// header returns a header of the call, or "".
func header(stream grpc.ServerStream, name string) string {
	if values := metadata.ValueFromIncomingContext(stream.Context(), name); len(values) > 0 {
		return values[0]
	}
	return ""
}

// isArriving reports whether a stream is being read, and has received fewer messages than were sent.
func (s *Service) isArriving(number uint64, sent int64) bool {
	stream, _ := s.arrivals.Load(number)
	a, ok := stream.(*arrival)
	return ok && a.reading.Load() && a.received.Load() < sent
}

// handleProgress tells a waiting caller whether the messages of its stream are still arriving, and how
// long ago the writes to its volume advanced.
func (s *Service) handleProgress(stream grpc.BidiStreamingServer[struct{}, progressResponse]) error {
	var number uint64
	var sent int64
	var id uint32
	if _, err := fmt.Sscanf(header(stream, progressHeader), "%d %d %d", &number, &sent, &id); err != nil {
		return fmt.Errorf("%w: malformed question about progress: %w", volume.ErrBadRequest, err)
	}
	a := &progressResponse{Arriving: s.isArriving(number, sent)}
	if at := s.node.AdvancedHere(volume.ID(id)); !at.IsZero() {
		a.Ago = new(time.Since(at))
	}
	return stream.Send(a)
}
