package volumepeer

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/base/bypass"
	"weedd/volume/base/iolock"
	"weedd/volume/base/peercall"
	"weedd/volume/needle"
	"weedd/volume/replica"
)

// linkMessage is a message from a primary. If its bytes take a bypass, it begins on the wire with
// ticketMark and the two numbers of its ticket (8 bytes each).
type linkMessage struct {
	*replica.Message
	ticket bypass.Ticket
}

const (
	ticketMark   = 0xff // no replica.Kind
	ticketLength = 1 + 2*8
)

// Frame implements peercall.Framed.
func (m *linkMessage) Frame() (header, payload []byte) {
	header, payload = m.Message.Frame()
	if m.ticket.Length == 0 {
		return header, payload
	}
	b := binary.BigEndian.AppendUint64([]byte{ticketMark}, m.ticket.Conn)
	b = binary.BigEndian.AppendUint64(b, uint64(m.ticket.Length))
	return append(b, header...), nil
}

// Unframe implements peercall.Framed.
func (m *linkMessage) Unframe(b []byte) error {
	*m = linkMessage{Message: new(replica.Message)}
	if len(b) > ticketLength && b[0] == ticketMark {
		m.ticket = bypass.Ticket{Conn: binary.BigEndian.Uint64(b[1:]), Length: int64(binary.BigEndian.Uint64(b[9:]))}
		b = b[ticketLength:]
	}
	if m.ticket.Length < 0 || m.ticket.Length > replica.MaxMessageBytes {
		return fmt.Errorf("%w: a batch of %d bytes", volume.ErrBadRequest, m.ticket.Length)
	}
	return m.Message.Unframe(b)
}

// Dial opens a stream to the copy on node. ctx bounds only the opening.
func (c *Client) Dial(ctx context.Context, node volume.Node) (replica.Link, error) {
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	detach := context.AfterFunc(ctx, cancel)
	defer detach()
	stream, err := open(life, c, node, streamReplicate, useStream)
	if err != nil {
		cancel()
		return nil, err
	}
	l := &clientLink{
		stream: stream, close: cancel, node: node, bypasses: c.bypasses,
		poller: progressPoller{ctx: life, conn: stream.conn, call: stream.number, sent: stream.sent.Load},
	}
	context.AfterFunc(stream.Context(), l.closeBypass)
	return l, nil
}

// clientLink is the primary's side of a stream.
type clientLink struct {
	stream   *call[linkMessage, replica.Message]
	close    context.CancelFunc
	poller   progressPoller
	node     volume.Node
	bypasses *bypass.Pool

	mu        sync.Mutex
	bypass    *bypass.Conn // nil unless the follower may still have to read from it
	bypassSeq uint64       // of the last batch that took it
}

// Send implements replica.Link.
func (l *clientLink) Send(m *replica.Message) error {
	if m.Kind == replica.KindHello {
		l.poller.setVolume(m.Entry.Volume)
	}
	conn := l.bypassFor(m)
	if conn == nil {
		return peercall.Error(l.stream.Send(&linkMessage{Message: m}))
	}
	memory := *m.Memory()
	defer memory.Release()
	*m.Memory() = nil // gRPC must not release it too
	if err := l.stream.Send(&linkMessage{m, conn.Ticket(m.Bytes)}); err != nil {
		return peercall.Error(err)
	}
	return l.stream.sendPayload(conn, m.Bytes)
}

// bypassFor returns the connection for the bytes of m; nil if they stay in the message.
func (l *clientLink) bypassFor(m *replica.Message) *bypass.Conn {
	if len(m.Bytes) < bypass.MinPayload {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bypass == nil && l.stream.Context().Err() == nil { // after its end nobody would close the connection
		l.bypass = l.bypasses.Take(l.node)
	}
	l.bypassSeq = m.Seq
	return l.bypass
}

// releaseBypass leaves the connection to other streams, if the batches up to acknowledged are all that it has carried.
func (l *clientLink) releaseBypass(acknowledged uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bypass != nil && acknowledged >= l.bypassSeq {
		l.bypass.Release()
		l.bypass = nil
	}
}

func (l *clientLink) closeBypass() {
	l.mu.Lock()
	held := l.bypass
	l.bypass = nil
	l.mu.Unlock()
	if held != nil {
		held.Close()
	}
}

// Progress implements replica.ProgressLink.
func (l *clientLink) Progress() (arriving, advanced time.Time) { return l.poller.poll() }

// Recv implements replica.Link.
func (l *clientLink) Recv() (*replica.Message, error) {
	m, err := l.stream.Recv()
	if err == nil && m.Kind == replica.KindAck {
		l.releaseBypass(m.Seq)
	}
	return m, peercall.Error(err)
}

// Close implements replica.Link.
func (l *clientLink) Close() { l.close() }

// handleReplicate gives a primary's stream to the copy on this node. The first message names the volume.
func (s *Service) handleReplicate(stream *countingStream[linkMessage, replica.Message]) error {
	hello, err := receiveRequest(stream)
	if err != nil {
		return err
	}
	if hello.Kind != replica.KindHello {
		return fmt.Errorf("%w: the stream does not begin with a hello", volume.ErrBadRequest)
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	return s.node.Follow(ctx, hello.Entry.Volume, &serverLink{stream: stream, ctx: ctx, close: cancel, hello: hello.Message})
}

// serverLink is the follower's side of a stream. In gRPC, a server can end a Recv
// only by returning from its handler.
type serverLink struct {
	stream *countingStream[linkMessage, replica.Message]
	ctx    context.Context
	close  context.CancelFunc
	hello  *replica.Message // the first message, until Recv has returned it
	sendMu iolock.Mutex
}

// Send implements replica.Link.
func (l *serverLink) Send(m *replica.Message) error {
	l.sendMu.Lock()
	defer l.sendMu.Unlock()
	if err := l.ctx.Err(); err != nil {
		return fmt.Errorf("send on a closed stream: %w", err)
	}
	return peercall.Error(l.stream.Send(m))
}

// Recv implements replica.Link.
func (l *serverLink) Recv() (*replica.Message, error) {
	if m := l.hello; m != nil {
		l.hello = nil
		return m, nil
	}
	m, err := l.stream.Recv()
	if err != nil {
		return nil, peercall.Error(err)
	}
	if m.ticket.Length > 0 {
		*m.Memory(), m.Bytes = needle.Borrow(int(m.ticket.Length))
		err = l.stream.receivePayload(m.ticket, m.Bytes, func([]byte) {})
	}
	return m.Message, err
}

// Close implements replica.Link.
func (l *serverLink) Close() { l.close() }
