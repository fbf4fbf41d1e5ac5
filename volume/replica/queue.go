package replica

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/base/trace"
	"weedd/volume/needle"
)

// writeOp is one write under way. The writer decides it and appends its records. It
// is finished when every copy that counts has what the result depends on.
type writeOp struct {
	key          volume.Key
	multiDelete  bool  // it deletes several files, of which key is one
	length       int64 // of the records that it may append
	inFrame      bool  // its record is encoded in its needle's frame, and appended alone
	createOnly   bool
	stopsAtLimit bool // it is refused if the volume has reached its size limit
	rule         volume.DeleteRule
	after        volume.Epoch     // 0, or see Put
	done         chan writeResult // one result, buffered
	span         *trace.Span      // nil without a trace

	// claimed is set by the writer or by a caller that gives up, whichever comes
	// first. Only that one may use the needle, and drops it when done: an op may stay
	// for as long as a disk hangs, and must not keep its data in memory.
	claimed atomic.Bool
	needle  *needle.Needle
	targets []deleteTarget // files to delete; then there is no needle

	recordBytes    int   // bytes appended for it; 0 for none
	refused        bool  // res is an error that depends on no record
	needsCommitted int64 // the committed length that the result depends on
	appendedAt     time.Time
	res            writeResult
}

type writeResult struct {
	put     volume.PutResult
	deleted []volume.Deleted
	err     error
	retry   bool // nothing was done, and this copy is about to accept writes
	// lacksRoom says that nothing was done, because a disk keeps its free space for compactions.
	lacksRoom    bool
	reachedLimit bool // nothing was done, because of writeOp.stopsAtLimit
}

// minLong is the length from which copying a record costs more than a write or a goroutine of its
// own.
const minLong = 256 << 10

func newPutOp(n *needle.Needle) *writeOp {
	length := n.RecordLength()
	return &writeOp{needle: n, key: n.Key, length: length, inFrame: length >= minLong && n.InFrame(), done: make(chan writeResult, 1)}
}

func (o *writeOp) isLong() bool { return o.length >= minLong }

// goesAlone reports whether o needs an append of its own. Either its record lies in its own frame, or it
// deletes several files, whose keys are not compared with those of other ops.
func (o *writeOp) goesAlone() bool { return o.inFrame || o.multiDelete }

func (o *writeOp) finish(res writeResult) {
	select {
	case o.done <- res:
	default: // finished already
	}
}

// acknowledge finishes o with its result, which every copy in sync of e has.
func (o *writeOp) acknowledge(e *volume.Entry) {
	res := o.res
	if res.err == nil && e.LacksSecondCopy() {
		res.put.AloneIn = e.Epoch
	}
	if res.err == nil && e.LacksThirdCopy() {
		res.put.NoThirdIn = e.Epoch
	}
	o.finish(res)
}

func (o *writeOp) releaseData() { o.needle, o.targets = nil, nil }

func (o *writeOp) refuse(err error) { o.res, o.refused = writeResult{err: err}, true }

// writeQueue holds the ops that the writer has not begun with, and knows whether a writer runs.
type writeQueue struct {
	writers *sync.WaitGroup // counts the writer while it runs

	mu         sync.Mutex // no other lock is taken under it
	ops        []*writeOp
	closed     bool
	writing    bool      // a writer is running
	longQueued broadcast // wakes awaitLong
}

// push adds o to the queue; ok is false if that is closed. start means that no writer was running, and that the
// caller must start one.
func (q *writeQueue) push(o *writeOp) (ok, start bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return false, false
	}
	q.ops = append(q.ops, o)
	if o.isLong() {
		q.longQueued.notify()
	}
	start = !q.writing
	if start {
		q.writing = true
		q.writers.Add(1)
	}
	return true, start
}

// endIfEmpty reports whether nothing is queued. The writer must end then: the next push starts another.
func (q *writeQueue) endIfEmpty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.writing = len(q.ops) > 0
	return !q.writing
}

// busy reports whether the writer still has work.
func (q *writeQueue) busy() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.writing
}

// pop removes and returns all ops.
func (q *writeQueue) pop() []*writeOp {
	q.mu.Lock()
	defer q.mu.Unlock()
	ops := q.ops
	q.ops = nil
	return ops
}

// awaitLong waits until a long record is queued, and then removes and returns all ops. It returns nil if stop is
// closed first.
func (q *writeQueue) awaitLong(stop <-chan struct{}) []*writeOp {
	q.mu.Lock()
	found, queued := slices.ContainsFunc(q.ops, (*writeOp).isLong), q.longQueued.next()
	q.mu.Unlock()
	if !found {
		select {
		case <-queued:
		case <-stop:
			return nil
		}
	}
	return q.pop()
}

// close refuses all queued ops, and all later ones.
func (q *writeQueue) close() {
	q.mu.Lock()
	ops := q.ops
	q.ops, q.closed = nil, true
	q.mu.Unlock()
	for _, o := range ops {
		o.finish(writeResult{err: volume.ErrClosed})
	}
}

// broadcast wakes all goroutines that wait for something. Its owner's lock guards it.
type broadcast struct{ c chan struct{} } // nil while nobody waits

// next returns a channel that the next notify closes.
func (b *broadcast) next() <-chan struct{} {
	if b.c == nil {
		b.c = make(chan struct{})
	}
	return b.c
}

func (b *broadcast) notify() {
	if b.c != nil {
		close(b.c)
		b.c = nil
	}
}
