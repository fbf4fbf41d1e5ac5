package volumepeer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/base/iolock"
	"weedd/volume/base/peercall"
	"weedd/volume/base/progress"
	"weedd/volume/needle"
)

// Small new files are frequent, and opening a Write for each would cost more than everything
// else. So all those for one node share a long-lived stream, a Store. It does not show whether
// the node is alive: a file that is on its way when the node dies has an unknown outcome. Its id
// is new, so the sender retries with another id.

const (
	maxSmallFile     = 64 << 10 // most bytes of a file in a Store
	parallelNewFiles = 1 << 10  // files of one Store that are stored at a time
	reopenAfter      = time.Second
	upgradeAfter     = time.Minute     // a build that does not know Store may have been replaced by then
	storeTimeout     = 5 * time.Second // for one file that makes no progress; callers wait less
)

// errNoStore says that there is no Store to a node at the moment, and that
// nothing was sent.
var errNoStore = errors.New("no stream for new files")

// storeStream is the client's side of a Store. While it is being opened, files are sent by Write.
type storeStream struct {
	client  *Client
	sending iolock.Mutex // held for Send
	wait    progress.SharedTimer

	mu          sync.Mutex
	stream      *call[newFile, newFileResponse] // nil while there is none
	cancel      context.CancelFunc              // of stream
	opening     bool
	retryAt     time.Time // no new stream is opened before then
	lastNumber  uint64    // of the file that was registered last
	waiting     map[uint64]chan *newFileResponse
	silentSince time.Time // since when responses have been due without any arriving; zero if none are due
}

// storeStreamTo returns the Store to node.
func (c *Client) storeStreamTo(node volume.NodeID) *storeStream {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.stores[node]
	if s == nil {
		s = &storeStream{client: c, lastNumber: readsAloneIn | readsNoThirdIn, waiting: map[uint64]chan *newFileResponse{}}
		c.stores[node] = s
	}
	return s
}

// put asks node to store n. After errNoStore the caller uses Write instead.
func (s *storeStream) put(ctx context.Context, node volume.Node, id volume.ID, n *needle.Needle) (volume.PutResult, error) {
	f, err := encodeNewFile(id, n)
	if err != nil {
		return volume.PutResult{}, err
	}
	response, stream := s.register(node, f)
	if response == nil {
		return volume.PutResult{}, errNoStore
	}
	s.sending.Lock()
	_ = stream.Send(f) // if it fails, run reports why
	sent := stream.sent.Load()
	s.sending.Unlock()
	var a *newFileResponse
	select {
	case a = <-response:
	case <-s.wait.Expired():
		a = awaitResponse(ctx, response, &progressPoller{conn: stream.conn, call: stream.number, volume: id, sent: func() int64 { return sent }})
		if a == nil {
			s.abandon(f.number())
			a = &newFileResponse{err: context.Cause(ctx)}
		}
	}
	if a.err == nil || a.err == errNoStore || a.isRefusal() {
		return a.put, a.err
	}
	return a.put, fmt.Errorf("%w: a write was sent to node %s for volume %d, but got no response: %w", volume.ErrOutcomeUnknown, node.ID, id, a.err)
}

// awaitResponse waits for a response that takes long, and reports the progress that q finds. It returns nil
// if ctx ends first.
func awaitResponse(ctx context.Context, response <-chan *newFileResponse, q *progressPoller) *newFileResponse {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	q.ctx = ctx
	stopWatching := q.watch()
	defer stopWatching()
	select {
	case a := <-response:
		return a
	case <-ctx.Done():
		return nil
	}
}

// register numbers f, and returns the channel for its response and the stream to send it on. Both
// are nil if the stream has been silent for too long, or if there is none. In that case register
// starts to open one, when that is due.
func (s *storeStream) register(node volume.Node, f *newFile) (chan *newFileResponse, *call[newFile, newFileResponse]) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stream == nil {
		if !s.opening && now.After(s.retryAt) {
			s.opening = true
			go s.run(node)
		}
		return nil, nil
	}
	if s.silentSince.IsZero() {
		s.silentSince = now
	} else if now.Sub(s.silentSince) > s.client.signOfLife/2 {
		return nil, nil
	}
	s.lastNumber++
	f.setNumber(s.lastNumber)
	response := make(chan *newFileResponse, 1)
	s.waiting[s.lastNumber] = response
	return response, s.stream
}

// abandon forgets a file. If the node has been silent for too long, it may be frozen. The stream is
// ended then, so that senders do not wait for it.
func (s *storeStream) abandon(number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.waiting, number)
	if s.stream != nil && !s.silentSince.IsZero() && time.Since(s.silentSince) > s.client.signOfLife {
		s.cancel()
	}
}

// run opens a stream, and delivers its responses until it breaks. Then it fails the files that still
// wait, and sets the time at which the next stream may be opened.
func (s *storeStream) run(node volume.Node) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	stream, err := open(ctx, s.client, node, streamStore, useWrite)
	s.mu.Lock()
	s.stream, s.cancel = stream, cancel
	s.opening, s.silentSince = false, time.Time{}
	s.mu.Unlock()
	for err == nil {
		var a *newFileResponse
		a, err = stream.Recv()
		if err == nil {
			s.deliver(a)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stream, s.retryAt = nil, time.Now().Add(reopenAfter)
	err = peercall.Error(err)
	if errors.Is(err, peercall.ErrUnknownCall) { // an older build, which has stored nothing
		err = errNoStore
		s.retryAt = time.Now().Add(upgradeAfter)
	}
	for _, response := range s.waiting {
		response <- &newFileResponse{err: err}
	}
	clear(s.waiting)
}

// deliver passes a response to the put that waits for it, and notes that the node is not silent.
func (s *storeStream) deliver(a *newFileResponse) {
	s.mu.Lock()
	response := s.waiting[a.number]
	delete(s.waiting, a.number)
	s.silentSince = time.Now()
	if len(s.waiting) == 0 {
		s.silentSince = time.Time{}
	}
	s.mu.Unlock()
	if response != nil { // else its caller gave up
		response <- a
	}
}

// handleStore is the server's side of a Store. It stores up to parallelNewFiles files at a time, and
// responds for each as soon as it is done.
func (s *Service) handleStore(stream *countingStream[newFile, newFileResponse]) error {
	if err := sendSignOfLife(stream); err != nil {
		return err
	}
	var sending iolock.Mutex
	var work sync.WaitGroup
	defer work.Wait()
	slots := make(chan struct{}, parallelNewFiles)
	for {
		f, err := stream.Recv()
		if err != nil {
			return err
		}
		slots <- struct{}{}
		work.Go(func() {
			defer func() { <-slots }()
			a := &newFileResponse{number: f.number()}
			a.put, a.err = s.putNew(stream.Context(), f)
			sending.Lock()
			defer sending.Unlock()
			_ = stream.Send(a) // if it fails, Recv does, too
		})
	}
}

// putNew stores one file of a Store. The stream has no deadline, so each file gets storeTimeout.
func (s *Service) putNew(ctx context.Context, f *newFile) (volume.PutResult, error) {
	n, err := f.needle()
	if err != nil {
		return volume.PutResult{}, err
	}
	if size, limit := int64(len(n.Data)), s.fileLimit.Load(); size > limit {
		return volume.PutResult{}, fmt.Errorf("%w: the file has %d bytes; the limit is %d", volume.ErrTooLarge, size, limit)
	}
	ctx, cancel := progress.LazyContext(ctx, func(ctx context.Context) (context.Context, context.CancelFunc) {
		return progress.Limit(ctx, storeTimeout)
	})
	defer cancel()
	memory, err := s.reserveMemory(ctx, int64(len(n.Data)))
	if err != nil {
		return volume.PutResult{}, err
	}
	defer memory.End()
	return s.node.PutHere(ctx, volume.FileID{Volume: f.volume(), Key: n.Key, Cookie: n.Cookie}, n, true, 0)
}
