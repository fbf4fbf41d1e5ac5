// Package membudget limits the memory that requests in progress may use. Uploads is the budget
// of uploads, a Gate that of reads or deletes, and Calls that of gRPC calls. A request is
// charged before it allocates.
package membudget

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
)

// Uploads limits the memory of the uploads that one process receives and stores at the same
// time: those of clients, at either role, and those that other nodes forward. An upload is
// charged for its buffer, which grows as its bytes arrive.
//
// A quarter is reserved for other nodes. Without that two nodes could wait for each other,
// as each forwards writes of its clients to the other. Half of the rest is given out step
// by step to any upload. Beyond that, an upload gets memory only if all that it still
// needs is available, so that it can finish and free it. An upload of unknown length cannot
// promise that: if all wait for one another, the slowest is aborted.
//
// An upload that needs over half of the budget is charged half of it, and only one such
// runs at a time.
//
// The share of clients is divided among owners; see Owner. A new upload does not wait behind those
// of an owner that holds more than its own.
//
// Backups and restores run in the background: they hold memory for long, so they use the
// share of clients, and no upload waits behind one that waits. Safe for concurrent use.
type Uploads struct {
	// Collect frees the memory of large buffers that are garbage. It is called when they may
	// take an eighth of the budget, one call at a time. nil leaves that to the runtime,
	// which lets garbage grow to the size of the memory in use.
	Collect func()

	work *Gate // see Borrow

	mu      sync.Mutex
	total   int64           // 0 for no limit
	hold    time.Duration   // how long a new upload may wait for memory
	used    [2]int64        // by uploadSource
	owned   holdings        // of used[fromClient]
	active  int             // uploads of clients that hold memory
	large   *UploadCharge   // the one that needs over half
	waiting []*UploadCharge // longest waiting first

	background int // charges in the background that hold memory; active counts them too

	garbage    int64 // bytes of buffers released since Collect was last called
	collecting bool
}

// Waiting is how many uploads wait for memory.
func (b *Uploads) Waiting() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return int64(b.countWaitingLocked())
}

// countWaitingLocked counts the uploads that wait. Backups and restores do not count.
func (b *Uploads) countWaitingLocked() (n int) {
	for _, c := range b.waiting {
		if !c.background {
			n++
		}
	}
	return n
}

// uploadSource is who sends an upload.
type uploadSource int

// The sources.
const (
	fromClient uploadSource = iota
	fromNode                // with the whole length of the upload as its first piece
)

// NewUploads makes a budget of total bytes, 0 for no limit. A new upload waits up to hold
// (limits.hold) for memory, and then gets volume.ErrBusy.
func NewUploads(total int64, hold time.Duration) *Uploads {
	return &Uploads{total: total, hold: hold, owned: holdings{}, work: NewGate(total/workShare, math.MaxInt64, nil)}
}

// Set changes what NewUploads was given. Uploads that have begun go on.
func (b *Uploads) Set(total int64, hold time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.total, b.hold = total, hold
	b.work.Set(total/workShare, math.MaxInt64)
	b.resumeWaitingLocked()
}

const (
	// requestCost is what an upload takes in addition to its bytes: buffers of its
	// connection, a stack, small things.
	requestCost = 32 << 10
	// FirstPiece is how much of a body is in memory before more is asked for.
	FirstPiece = 64 << 10
	// workShare is how many times the budget is larger than what uploads may borrow.
	workShare = 8
)

// noBuffer stands in place of the size of a buffer that was not granted.
const noBuffer = 0

// UploadCharge is one upload's share of the budget; nil means no limit. It is used by one
// goroutine.
type UploadCharge struct {
	budget     *Uploads
	ctx        context.Context // of the upload
	source     uploadSource
	owner      Owner
	background bool          // see AdmitBackground
	continues  bool          // see AdmitPiece
	gauge      *atomic.Int64 // shows the bytes held; nil for none
	startedAt  time.Time
	waited     time.Duration // time spent waiting for memory
	retained   int64         // bytes that stay in memory in addition to the buffer
	frame      *needle.Frame // the buffer; nil for a small one

	// Guarded by budget.mu.
	held       int64
	minBuffer  int64      // while it waits: the smallest buffer that lets it continue, in bytes
	fullBuffer int64      // while it waits: the buffer that lets it finish
	speed      float64    // bytes received per second, up to when it began to wait
	granted    chan int64 // size of the buffer that it may have, or noBuffer if it has to end
}

// Admit waits until there is memory for the first piece of the body of r. maxInMemory is how many
// bytes of the body are in memory at a time. gauge shows the bytes held; it may be nil. The
// caller calls End.
func (b *Uploads) Admit(r *http.Request, maxInMemory int64, gauge *atomic.Int64) (*UploadCharge, error) {
	first, all := int64(FirstPiece), int64(FirstPiece)
	if r.ContentLength >= 0 {
		all = min(r.ContentLength, maxInMemory) + 1 // one byte more, so that the reader sees the end without a larger buffer
		first = min(first, all)
	}
	return b.admit(&UploadCharge{ctx: r.Context(), source: fromClient, gauge: gauge}, first, all)
}

// AdmitWhole waits until there is memory for all n bytes of an upload that another node
// forwards.
func (b *Uploads) AdmitWhole(ctx context.Context, n int64) (*UploadCharge, error) {
	return b.admit(&UploadCharge{ctx: ctx, source: fromNode}, n+1, n+1)
}

// AdmitPiece is Admit for one of the pieces in which a client's upload is stored. It waits for a buffer
// of first bytes, which may grow to all. A piece that continues an upload waits until ctx ends.
// The piece belongs to the owner of ctx.
func (b *Uploads) AdmitPiece(ctx context.Context, first, all int64, continues bool) (*UploadCharge, error) {
	return b.admit(&UploadCharge{ctx: ctx, source: fromClient, owner: ownerOf(ctx), continues: continues}, first, all)
}

// AdmitBackground waits until there is memory for n bytes of a backup or a restore, and no upload
// waits. Several of them share what is given out step by step. The wait ends only with ctx.
func (b *Uploads) AdmitBackground(ctx context.Context, n int64) (*UploadCharge, error) {
	return b.admit(&UploadCharge{ctx: ctx, source: fromClient, background: true}, n, n)
}

// admit starts c, and waits until there is memory for its first bytes, which may grow to all.
func (b *Uploads) admit(c *UploadCharge, first, all int64) (*UploadCharge, error) {
	c.budget, c.startedAt = b, time.Now()
	if _, err := c.reserve(first, all, 0); err != nil {
		return nil, err
	}
	return c, nil
}

// Grow waits until there is memory for a larger buffer, and returns its size: next, or else all. all is
// enough for the rest of the upload if its length is known, and else the same as next. read is how many
// bytes have arrived so far. An error is volume.ErrBusy, or that of the upload's context.
func (c *UploadCharge) Grow(next, all, read int64) (int64, error) {
	if c == nil {
		return all, nil
	}
	return c.reserve(next, all, read)
}

// Frame moves data to a buffer for n bytes, which Grow has allowed. The buffer is reused
// after the next Frame, Restart or End.
func (c *UploadCharge) Frame(data []byte, n int64) (*needle.Frame, []byte) {
	f, reused := needle.NewFrame(n)
	data = append(f.Data(), data...)
	if c != nil {
		c.frame.Release()
		c.frame = f
		if reused {
			c.budget.subtractGarbage(n)
		}
	}
	return f, data
}

// Borrow waits until there are n bytes for work on what has arrived, such as compressing it.
// The caller waits for no client or node until it calls done, so this wait needs no time
// limit. An error is that of the upload's context.
func (c *UploadCharge) Borrow(n int64) (done func(), err error) {
	if c == nil || n <= FirstPiece {
		return func() {}, nil
	}
	borrowed := c.budget.work.NewCharge()
	return borrowed.End, borrowed.Add(c.ctx, n)
}

// Retain says that n bytes of the present buffer stay in memory after the upload has gone on to another
// buffer. They are added to each later charge, and the present buffer is not reused.
func (c *UploadCharge) Retain(n int64) {
	if c != nil {
		c.retained += n
		c.frame = nil
	}
}

// Restart frees the buffer and lowers the charge to that of a first piece, before the upload reads into a
// new buffer.
func (c *UploadCharge) Restart() {
	if c == nil {
		return
	}
	c.frame.Release()
	c.frame = nil
	if first := requestCost + FirstPiece + c.retained; first < c.held {
		c.shrink(first)
	}
}

// End gives everything back.
func (c *UploadCharge) End() {
	c.frame.Release()
	c.frame = nil
	c.shrink(0)
}

// shrink lowers the charge to so many bytes, and lets waiting uploads have the rest.
func (c *UploadCharge) shrink(to int64) {
	b := c.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.large == c {
		b.large = nil
	}
	b.setHeldLocked(c, to)
	b.resumeWaitingLocked()
}

// reserve is Grow, also for the first buffer. It gets the memory at once if that is free and no upload has
// to go first. Otherwise it joins the queue, with its speed so far, by which abortSlowestLocked chooses.
func (c *UploadCharge) reserve(next, all, read int64) (int64, error) {
	b := c.budget
	b.mu.Lock()
	c.minBuffer, c.fullBuffer = next, max(next, all)
	begun := c.held > 0
	if begun || !b.hasQueueLocked(c) {
		if n := b.grantLocked(c); n != noBuffer {
			b.mu.Unlock()
			return n, nil
		}
	}
	since := time.Now()
	c.speed = float64(read) / max(since.Sub(c.startedAt)-c.waited, 1).Seconds()
	c.granted = make(chan int64, 1)
	b.waiting = append(b.waiting, c)
	hold := b.hold
	b.resumeWaitingLocked()
	b.mu.Unlock()
	n, err := c.awaitGrant(begun, hold)
	c.waited += time.Since(since)
	return n, err
}

// awaitGrant waits in the queue, and returns the size of the buffer that c may have. Only a client's new
// upload gives up after hold. All others wait until their context ends, or the budget aborts them.
func (c *UploadCharge) awaitGrant(begun bool, hold time.Duration) (n int64, err error) {
	var timeout <-chan time.Time
	if !begun && c.source == fromClient && !c.background && !c.continues {
		t := time.NewTimer(hold)
		defer t.Stop()
		timeout = t.C
	}
	select {
	case n = <-c.granted:
	case <-timeout:
		n = c.stopWaiting()
		err = fmt.Errorf("%w: not enough memory for another upload", volume.ErrBusy)
	case <-c.ctx.Done():
		n = c.stopWaiting()
		err = c.ctx.Err()
	}
	if n != noBuffer {
		return n, nil
	}
	if err == nil {
		err = fmt.Errorf("%w: all uploads were waiting for memory, so the slowest was aborted", volume.ErrBusy)
	}
	return 0, err
}

// stopWaiting takes c out of the queue, and returns noBuffer. If the budget has decided meanwhile, it
// returns that decision instead.
func (c *UploadCharge) stopWaiting() int64 {
	b := c.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.Index(b.waiting, c); i >= 0 {
		b.waiting = slices.Delete(b.waiting, i, i+1)
		b.resumeWaitingLocked()
		return noBuffer
	}
	return <-c.granted
}

// setHeldLocked sets what c holds to n bytes, and updates all counts that include c.
func (b *Uploads) setHeldLocked(c *UploadCharge, n int64) {
	if c.source == fromClient {
		change := 0
		switch {
		case c.held == 0 && n > 0:
			change = 1
		case c.held > 0 && n == 0:
			change = -1
		}
		b.active += change
		if c.background {
			b.background += change
		}
		b.owned.add(c.owner, n-c.held)
	}
	if n != c.held && c.held > largeBuffer { // a buffer that grows is replaced by a new one
		b.addGarbageLocked(c.held)
	}
	b.used[c.source] += n - c.held
	if c.gauge != nil {
		c.gauge.Add(n - c.held)
	}
	c.held = n
}

// largeBuffer is the size from which on it pays to collect a buffer early.
const largeBuffer = 1 << 20

// subtractGarbage notes that n bytes of garbage are used again.
func (b *Uploads) subtractGarbage(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.garbage = max(b.garbage-n, 0)
}

// addGarbageLocked notes that a large buffer of n bytes is garbage now. If there is enough garbage, it calls
// Collect in the background, unless that runs already.
func (b *Uploads) addGarbageLocked(n int64) {
	b.garbage += n
	if b.Collect == nil || b.collecting || !b.needsCollectionLocked() {
		return
	}
	b.collecting = true
	go func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		for b.needsCollectionLocked() { // more may come meanwhile
			b.garbage = 0
			b.mu.Unlock()
			b.Collect()
			b.mu.Lock()
		}
		b.collecting = false
	}()
}

func (b *Uploads) needsCollectionLocked() bool { return b.total > 0 && b.garbage >= b.total/8 }

// grantLocked charges c for its smallest buffer, or else for the one that lets it finish, and returns
// that buffer's size. The larger one may fit where the smaller does not, because an upload that can finish
// may use more of the budget. The result is noBuffer if neither fits.
func (b *Uploads) grantLocked(c *UploadCharge) int64 {
	unlimited := b.total == 0
	for _, n := range []int64{c.minBuffer, c.fullBuffer} {
		cost := requestCost + n + c.retained
		if !unlimited && cost > b.total/2 {
			if b.large != nil && b.large != c { // only one such upload runs at a time
				return noBuffer
			}
			cost = b.total / 2
		}
		step := n < c.fullBuffer || c.background && b.background > 0
		if more := cost - c.held; unlimited || more <= 0 || b.fitsLocked(c, more, step) {
			if !unlimited && cost == b.total/2 {
				b.large = c
			}
			b.setHeldLocked(c, max(cost, c.held))
			return n
		}
	}
	return noBuffer
}

// nodeReserveLocked returns the part of the budget that only the uploads from other nodes may use.
func (b *Uploads) nodeReserveLocked() int64 { return b.total / 4 }

// fitsLocked reports whether the budget allows c more bytes. step is true if they do not let c finish.
// Steps may fill only half of the clients' share, so that the other half lets some upload finish.
func (b *Uploads) fitsLocked(c *UploadCharge, more int64, step bool) bool {
	nodes, clients := b.used[fromNode], b.used[fromClient]
	if c.source == fromClient && !step { // steps get no discount: they must leave room for uploads to finish
		clients -= discount(clients - b.owned[c.owner])
	}
	clientShare := b.total - b.nodeReserveLocked()
	switch {
	case c.source == fromNode && nodes+more <= b.nodeReserveLocked():
		return true
	case nodes+clients+more > b.total:
		return false
	case c.source == fromNode: // beyond its reserve, it must not take what a begun upload waits for
		return b.countStuckLocked() == 0
	case step:
		return clients+more <= clientShare/2
	}
	return clients+more <= clientShare
}

// countStuckLocked counts the uploads that have begun and wait.
func (b *Uploads) countStuckLocked() (n int) {
	for _, c := range b.waiting {
		if c.held > 0 {
			n++
		}
	}
	return n
}

// hasQueueLocked reports whether the new upload c has to wait behind others. In the background it waits
// behind all. Otherwise it waits behind those from the same source that are not in the background, unless
// its owner holds less than their bar.
func (b *Uploads) hasQueueLocked(c *UploadCharge) bool {
	owned := b.owned[c.owner]
	return slices.ContainsFunc(b.waiting, func(w *UploadCharge) bool {
		return c.background || !w.background && w.source == c.source && owned >= b.barLocked(w)
	})
}

// noBar lets every new upload start.
const noBar = math.MaxInt64

// barLocked returns the bar that w sets while it waits: a new upload may overtake it only if its
// owner holds less than that. None overtakes an upload without an owner, which may be so large
// that pieces would never leave room for it.
func (b *Uploads) barLocked(w *UploadCharge) int64 {
	if w.owner == "" {
		return 0
	}
	return b.owned[w.owner]
}

// resumeWaitingLocked resumes the waiting uploads that now fit. Those that have begun
// come first, and may overtake each other. New ones keep their order, and those of clients
// stay behind those that have begun, unless they are below the bar. Those in the background come last.
func (b *Uploads) resumeWaitingLocked() {
	if len(b.waiting) == 0 {
		return
	}
	bar := b.grantWaitingLocked(noBar, func(c *UploadCharge) bool { return c.held > 0 })
	b.grantWaitingLocked(noBar, func(c *UploadCharge) bool { return c.held == 0 && c.source == fromNode })
	b.grantWaitingLocked(bar, func(c *UploadCharge) bool { return c.held == 0 && c.source == fromClient && !c.background })
	if stuck := b.countStuckLocked(); stuck > 0 && stuck == b.active && b.used[fromNode] <= b.nodeReserveLocked() { // nobody will give anything back
		b.abortSlowestLocked()
	}
	if b.countWaitingLocked() == 0 {
		b.grantWaitingLocked(noBar, func(c *UploadCharge) bool { return c.background })
	}
}

// abortSlowestLocked ends the slowest of the uploads that have begun and wait, so that its memory lets
// others go on. There must be one.
func (b *Uploads) abortSlowestLocked() {
	slowest := -1
	for i, c := range b.waiting {
		if c.held > 0 && (slowest < 0 || c.speed < b.waiting[slowest].speed) {
			slowest = i
		}
	}
	b.waiting[slowest].granted <- noBuffer
	b.waiting = slices.Delete(b.waiting, slowest, slowest+1)
}

// grantWaitingLocked goes through the selected waiting uploads in their order, and resumes those that fit. A
// new upload is passed over unless its owner holds less than the bar; see barLocked. The bar begins at
// firstBar, and each upload that does not fit lowers it to its own. The result is the last bar.
func (b *Uploads) grantWaitingLocked(firstBar int64, selected func(*UploadCharge) bool) int64 {
	bar := firstBar
	b.waiting = slices.DeleteFunc(b.waiting, func(c *UploadCharge) bool {
		if !selected(c) || c.held == 0 && b.owned[c.owner] >= bar {
			return false
		}
		n := b.grantLocked(c)
		if n == noBuffer {
			bar = min(bar, b.barLocked(c))
			return false
		}
		c.granted <- n
		return true
	})
	return bar
}
