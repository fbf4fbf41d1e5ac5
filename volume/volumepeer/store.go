package volumepeer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"

	"weedd/volume"
	"weedd/volume/iolock"
	"weedd/volume/lazy"
	"weedd/volume/needle"
	"weedd/volume/peercall"
	"weedd/volume/progress"
)

// Small new files are frequent, and opening a Write for each would cost more than everything
// else. So all those for one node share a long-lived stream, a Store. It does not show whether
// the node is alive: a file that is on its way when the node dies has an unknown outcome. Its id
// is new, so the sender retries with another id.

const (
	smallFile    = 64 << 10 // most bytes of a file in a Store
	mostAtOnce   = 1 << 10  // files of one Store that are stored at a time
	reopenAfter  = time.Second
	upgradeAfter = time.Minute     // a build that does not know Store may have been replaced by then
	storeLimit   = 5 * time.Second // for one file that makes no progress; callers wait less
)

// errNoStore says that there is no Store to a node at the moment, and that
// nothing was sent.
var errNoStore = errors.New("no stream for new files")

// storing is the client's side of a Store. While it is being opened, files are sent by Write.
type storing struct {
	client  *Client
	sending iolock.Mutex // held for Send
	wait    lazy.Patience

	mu      sync.Mutex
	stream  *call[newFile, newAnswer] // nil while there is none
	cancel  context.CancelFunc        // of stream
	opening bool
	retry   time.Time // no new stream is opened before then
	last    uint64    // number of a file
	waiting map[uint64]chan *newAnswer
	silent  time.Time // since when answers have been due without any arriving; zero if none are due
}

// storeAt returns the Store to node.
func (c *Client) storeAt(node volume.NodeID) *storing {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.stores[node]
	if s == nil {
		s = &storing{client: c, waiting: map[uint64]chan *newAnswer{}}
		c.stores[node] = s
	}
	return s
}

// put asks node to store n. After errNoStore the caller uses Write instead.
func (s *storing) put(ctx context.Context, node volume.Node, id volume.ID, n *needle.Needle) (volume.PutResult, error) {
	f, err := newNewFile(id, n)
	if err != nil {
		return volume.PutResult{}, err
	}
	answer, stream := s.begin(node, f)
	if answer == nil {
		return volume.PutResult{}, errNoStore
	}
	s.sending.Lock()
	_ = stream.Send(f) // if it fails, run reports why
	sent := stream.sent.Load()
	s.sending.Unlock()
	var a *newAnswer
	select {
	case a = <-answer:
	case <-s.wait.End():
		if a = await(ctx, answer, &inquiry{conn: stream.conn, call: stream.number, volume: id, sent: func() int64 { return sent }}); a == nil {
			s.giveUp(f.number())
			a = &newAnswer{err: context.Cause(ctx)}
		}
	}
	if a.err == nil || a.err == errNoStore || a.number > 0 && volume.Code(a.err) != "" { // an error of the other side itself
		return a.put, a.err
	}
	return a.put, fmt.Errorf("%w: a write was sent to node %s for volume %d, but got no response: %w", volume.ErrOutcomeUnknown, node.ID, id, a.err)
}

// await waits for an answer that takes long, and reports the progress that q finds. It returns nil
// if ctx ends first.
func await(ctx context.Context, answer <-chan *newAnswer, q *inquiry) *newAnswer {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	q.ctx = ctx
	defer q.watch()()
	select {
	case a := <-answer:
		return a
	case <-ctx.Done():
		return nil
	}
}

// begin numbers f, and returns the channel for its answer and the stream to send it on. Both
// are nil if there is no stream, or if it has been silent for too long.
func (s *storing) begin(node volume.Node, f *newFile) (chan *newAnswer, *call[newFile, newAnswer]) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stream == nil {
		if !s.opening && now.After(s.retry) {
			s.opening = true
			go s.run(node)
		}
		return nil, nil
	}
	if s.silent.IsZero() {
		s.silent = now
	} else if now.Sub(s.silent) > s.client.first/2 {
		return nil, nil
	}
	s.last++
	f.setNumber(s.last)
	answer := make(chan *newAnswer, 1)
	s.waiting[s.last] = answer
	return answer, s.stream
}

// giveUp forgets a file. If the node has been silent for too long, it may be frozen. The stream is
// ended then, so that senders do not wait for it.
func (s *storing) giveUp(number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.waiting, number)
	if s.stream != nil && !s.silent.IsZero() && time.Since(s.silent) > s.client.first {
		s.cancel()
	}
}

// run opens a stream and reads answers to its end.
func (s *storing) run(node volume.Node) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	stream, err := open[newFile, newAnswer](ctx, s.client, node, "Store", useWrite)
	s.mu.Lock()
	s.stream, s.cancel, s.opening, s.silent = stream, cancel, false, time.Time{}
	s.mu.Unlock()
	for err == nil {
		var a *newAnswer
		if a, err = stream.Recv(); err == nil {
			s.answer(a)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stream, s.retry = nil, time.Now().Add(reopenAfter)
	err = peercall.Error(err)
	if errors.Is(err, peercall.ErrUnknownCall) {
		err, s.retry = errNoStore, time.Now().Add(upgradeAfter)
	}
	for _, answer := range s.waiting {
		answer <- &newAnswer{err: err}
	}
	clear(s.waiting)
}

func (s *storing) answer(a *newAnswer) {
	s.mu.Lock()
	answer := s.waiting[a.number]
	delete(s.waiting, a.number)
	if s.silent = time.Now(); len(s.waiting) == 0 {
		s.silent = time.Time{}
	}
	s.mu.Unlock()
	if answer != nil { // else its caller gave up
		answer <- a
	}
}

// store is the server's side of a Store.
func (s *Service) store(stream grpc.BidiStreamingServer[newFile, newAnswer]) error {
	if err := alive(stream); err != nil {
		return err
	}
	var sending iolock.Mutex
	var work sync.WaitGroup
	defer work.Wait()
	places := make(chan struct{}, mostAtOnce)
	for {
		f, err := stream.Recv()
		if err != nil {
			return err
		}
		places <- struct{}{}
		work.Go(func() {
			defer func() { <-places }()
			a := &newAnswer{number: f.number()}
			a.put, a.err = s.putNew(stream.Context(), f)
			sending.Lock()
			defer sending.Unlock()
			_ = stream.Send(a) // if it fails, Recv does, too
		})
	}
}

func (s *Service) putNew(ctx context.Context, f *newFile) (volume.PutResult, error) {
	n, err := f.needle()
	if err != nil {
		return volume.PutResult{}, err
	}
	if size, limit := int64(len(n.Data)), s.file.Load(); size > limit {
		return volume.PutResult{}, fmt.Errorf("%w: the file has %d bytes; the limit is %d", volume.ErrTooLarge, size, limit)
	}
	ctx, cancel := lazy.Context(ctx, func(ctx context.Context) (context.Context, context.CancelFunc) {
		return progress.Limit(ctx, storeLimit)
	})
	defer cancel()
	room, err := s.room(ctx, int64(len(n.Data)))
	if err != nil {
		return volume.PutResult{}, err
	}
	defer room.End()
	return s.node.PutHere(ctx, volume.FileID{Volume: f.volume(), Key: n.Key, Cookie: n.Cookie}, n, true, 0)
}
