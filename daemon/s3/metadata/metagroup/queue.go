package metagroup

import (
	"context"
	"fmt"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// The limits of group commit. A command that is larger than an entry gets one to itself.
const (
	maxEntryBytes    = 256 << 10
	maxEntryCommands = 1024
	maxQueueBytes    = 16 << 20
	maxQueueCommands = 8192
	largeEntryBytes  = 16 << 10 // about 75 new objects
)

var errQueueFull = fmt.Errorf("%w: more changes of S3's metadata wait than the masters' disks can store in time", volume.ErrBusy)

// proposal is a command that waits for its entry.
type proposal struct {
	ctx        context.Context // of its sender
	command    []byte
	changedKey string        // the name of the key that the command is about, if any
	allowsUses bool          // it changes a key in a way that needs metadata.LastUseVersion
	time       time.Time     // at which it arrived, as term.now tells it
	done       chan struct{} // closed once resp or err is set
	resp       Response
	err        error
}

// newProposal encodes c. It refuses what a member could not decode, since that would stop them all
// (rule N9).
func newProposal(ctx context.Context, c metadata.Command) (*proposal, error) {
	b, err := metadata.EncodeCommand(c)
	if err != nil {
		return nil, err
	}
	if _, err := metadata.Decode[metadata.Command](b); err != nil {
		return nil, fmt.Errorf("%w: %w", volume.ErrBadRequest, err)
	}
	p := &proposal{ctx: ctx, command: b, changedKey: changedKey(c), done: make(chan struct{})}
	p.allowsUses = p.changedKey != "" && c.Version() >= metadata.LastUseVersion
	return p, nil
}

func changedKey(c metadata.Command) string {
	switch {
	case c.PutKey != nil:
		return c.PutKey.Key.Name
	case c.DeleteKey != nil:
		return *c.DeleteKey
	case c.AddAccessKey != nil:
		return c.AddAccessKey.Key
	case c.SetAccessKey != nil:
		return c.SetAccessKey.Key
	case c.DeleteAccessKey != nil:
		return c.DeleteAccessKey.Key
	}
	return ""
}

func (p *proposal) finish(resp Response, err error) {
	p.resp, p.err = resp, err
	close(p.done)
}

// queue holds the commands that wait for an entry, in the order of their arrival.
type queue struct {
	added cluster.Signal
	large cluster.Signal // raised while largeEntryBytes wait

	mu      sync.Mutex
	waiting []*proposal
	bytes   int
	closed  bool
}

// add queues p. After an error, p is in no entry.
func (q *queue) add(p *proposal) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.closed:
		return errNotLeader
	case len(q.waiting) >= maxQueueCommands || q.bytes+len(p.command) > maxQueueBytes:
		return errQueueFull
	}
	q.waiting = append(q.waiting, p)
	q.bytes += len(p.command)
	q.added.Raise()
	if q.bytes >= largeEntryBytes {
		q.large.Raise()
	}
	return nil
}

// next waits for commands, and returns as many as fit an entry. It returns none when ctx ends.
func (q *queue) next(ctx context.Context) []*proposal { return q.await(ctx, &q.added, 0) }

// nextLarge is next, but waits until there are commands of largeEntryBytes.
func (q *queue) nextLarge(ctx context.Context) []*proposal {
	return q.await(ctx, &q.large, largeEntryBytes)
}

// await waits until commands of at least minBytes are queued, and removes those for one entry. It
// looks again whenever signal is raised, and returns nil when ctx ends.
func (q *queue) await(ctx context.Context, signal *cluster.Signal, minBytes int) []*proposal {
	for ctx.Err() == nil {
		added := signal.Wait()
		if batch := q.removeBatch(minBytes); len(batch) > 0 {
			return batch
		}
		select {
		case <-added:
		case <-ctx.Done():
		}
	}
	return nil
}

// removeBatch removes the commands for one entry, unless less than minBytes wait. It drops those whose senders have given up.
func (q *queue) removeBatch(minBytes int) (batch []*proposal) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes < minBytes {
		return nil
	}
	for size := 0; len(q.waiting) > 0 && len(batch) < maxEntryCommands; {
		p := q.waiting[0]
		if len(batch) > 0 && size+len(p.command) > maxEntryBytes {
			break
		}
		q.waiting[0] = nil
		q.waiting = q.waiting[1:]
		q.bytes -= len(p.command)
		if p.ctx.Err() == nil {
			batch = append(batch, p)
			size += len(p.command)
		}
	}
	return batch
}

// close refuses the commands that wait, and all later ones.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, p := range q.waiting {
		p.finish(Response{}, errNotLeader)
	}
	q.waiting, q.bytes, q.closed = nil, 0, true
}
