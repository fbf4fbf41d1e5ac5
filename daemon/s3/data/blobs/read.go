package blobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/progress"
	"weedd/volume/blobpeer"
)

const (
	// hedgeAfter is how long a copy may take to begin its response before the next one is asked, too. Slow disks get longer.
	hedgeAfter = 250 * time.Millisecond
	// firstRound is how long a silent copy is awaited at first, if another may answer a second attempt.
	firstRound = time.Second
	retryPause = 50 * time.Millisecond
	// sparePause is how long a spare that has failed is not asked for the same blob.
	sparePause = time.Second
)

// A read asks the holders first, which are the nodes with a copy in sync. Every other living volume server is a spare.
// It may have a copy that is behind, and its bytes are as good, because blobs never change. Its errors mean nothing.

type onlyInSyncKey struct{}

// OnlyInSync returns a context whose reads ask no spare.
func OnlyInSync(ctx context.Context) context.Context {
	return context.WithValue(ctx, onlyInSyncKey{}, true)
}

var errNoHolder = errors.New("no node with a copy in sync is known")

// Read implements Store.
func (c *Cluster) Read(ctx context.Context, w io.Writer, blobs []metadata.Blob, offset, length int64) error {
	d := download{opts: &c.opts, keys: c.keys(), reads: c.reads, hold: c.reads.Stretch(c.limits.Load().Hold), out: countingWriter{w: w}}
	for _, b := range blobs { // before the first byte, after which a client could not be told why
		if b.IsSealed() && !d.keys.Has(b.Seal.Key) {
			return &seal.MissingKeyError{ID: b.Seal.Key}
		}
	}
	for _, b := range blobs {
		if length == 0 {
			break
		}
		if offset >= b.Size {
			offset -= b.Size
			continue
		}
		part := blobRange{blob: b, offset: offset, length: min(length, b.Size-offset)}
		if err := d.copyRange(ctx, part); err != nil {
			return cmp.Or(d.out.err, ctx.Err(), fmt.Errorf("read blob %s: %w", b.ID, err))
		}
		offset = 0
		length -= part.length
	}
	if length > 0 {
		return fmt.Errorf("%w: the range ends %d bytes after the last blob", volume.ErrBadRequest, length)
	}
	return nil
}

// download reads the blobs of one response. It remembers the nodes that have failed it, so that each
// delays it once, and not for every blob.
type download struct {
	opts     *Options
	keys     *seal.Keys
	reads    *progress.Yardstick
	hold     time.Duration
	out      countingWriter
	failures map[volume.NodeID]int
	helpers  map[volume.ID]volume.NodeID // the spare that has last served each volume
}

// blobRange is the plain bytes of one blob that are still to be sent.
type blobRange struct {
	blob           metadata.Blob
	offset, length int64
	refuted        []volume.NodeID // whose copies have failed authentication at offset
	// failedAt is when each spare has last failed to open it.
	failedAt map[volume.NodeID]time.Time
}

// countingWriter tells the client's errors from those of a copy.
type countingWriter struct {
	w       io.Writer
	written int64
	err     error
}

// Write implements io.Writer.
func (c *countingWriter) Write(p []byte) (n int, err error) {
	n, c.err = c.w.Write(p)
	c.written += int64(n)
	return n, c.err
}

// copyRange writes a range of one blob to the client. Whenever an attempt fails, even in the middle, the next one asks
// the holders for the rest. It gives up when the client's writer fails, ctx ends, all copies refuse for good, or no
// byte has come for the duration d.hold.
func (d *download) copyRange(ctx context.Context, part blobRange) error {
	deadline := time.Now().Add(d.hold)
	// round is how long an attempt waits for the other copies once one has failed. It grows with each attempt.
	for round := firstRound; ; round = pace.NextPause(round, firstRound, d.hold) {
		before := d.out.written
		attempt := &race{node: d.opts.Node, reads: d.reads, patience: time.Until(deadline), round: round, results: make(chan opened)}
		final, err := d.copyOnce(ctx, attempt, &part)
		n := d.out.written - before
		part.offset += n
		part.length -= n
		if part.length == 0 || d.out.err != nil {
			return d.out.err
		}
		if n > 0 { // a copy with one bad frame may have the next ones intact
			part.refuted = nil
		}
		switch {
		case final || ctx.Err() != nil:
			return err
		case errors.Is(err, seal.ErrNotAuthentic): // that copy has answered, so the wait begins again
			part.refuted = append(part.refuted, attempt.winner)
			deadline = time.Now().Add(d.hold)
		case n > 0: // progress restarts the wait
			deadline = time.Now().Add(d.hold)
		case time.Until(deadline) <= retryPause:
			return fmt.Errorf("%w: no copy has answered for %v: %v", volume.ErrUnavailable, d.hold, err)
		default:
			pace.Sleep(ctx, retryPause)
		}
	}
}

// copyOnce looks up the holders of the blob, lets them race, and writes to the client what the winner sends of part.
// It notes a failure for each node that was asked before the winner, or for all that were asked if none has won, so
// that later attempts ask them last. final means that another attempt would not help.
func (d *download) copyOnce(ctx context.Context, r *race, part *blobRange) (final bool, err error) {
	vol := part.blob.ID.Volume
	holders, err := d.lookup(ctx, vol)
	if err != nil {
		return volume.IsAny(err, volume.ErrNoVolume, volume.ErrClosed), err
	}
	r.holders = slices.DeleteFunc(d.inOrder(holders), func(id volume.NodeID) bool { return slices.Contains(part.refuted, id) })
	r.first = r.holders
	if helper, ok := d.helpers[vol]; ok && part.mayAsk(helper) && !slices.Contains(r.holders, helper) {
		r.first = slices.Concat([]volume.NodeID{helper}, r.holders) // so a silent holder delays one blob, and not each
	}
	var out io.Writer = &d.out
	r.part = blobpeer.Range{Blob: part.blob.ID, Size: part.blob.StoredSize(), Offset: part.offset, Length: part.length}
	if part.blob.IsSealed() { // each attempt begins at the start of a frame, so no frame is joined from two copies
		opener, err := d.keys.NewOpener(out, part.blob.Seal, part.blob.Size, part.offset, part.length)
		if err != nil {
			return true, err
		}
		defer opener.Close() // the caller sees whether bytes are missing
		out = opener
		r.part.Offset, r.part.Length = opener.Stored()
	}
	winner, final, err := r.run(ctx, func() []volume.NodeID { return d.spares(ctx, part) })
	r.winner = winner.node
	part.noteFailedSpares(r.failedSpares)
	for _, id := range r.started {
		if id == winner.node {
			break
		}
		d.noteFailure(id)
	}
	if allRefuted := len(r.holders) == 0 && len(holders) > 0; allRefuted && err != nil {
		return true, fmt.Errorf("%w at byte %d, on the nodes %v", seal.ErrNotAuthentic, part.offset, part.refuted)
	}
	if err != nil {
		return final, err
	}
	defer winner.close()
	delete(d.helpers, vol)
	if err = winner.stream.CopyTo(out); err != nil {
		d.noteFailure(winner.node)
	} else if !slices.Contains(r.holders, winner.node) {
		d.noteHelper(vol, winner.node)
	}
	return false, err
}

func (d *download) noteHelper(vol volume.ID, spare volume.NodeID) {
	if d.helpers == nil {
		d.helpers = map[volume.ID]volume.NodeID{}
	}
	d.helpers[vol] = spare
}

// lookup returns the holders of a volume, in any collection. It does not wait if none is known, since a spare may answer.
func (d *download) lookup(ctx context.Context, id volume.ID) ([]volume.Node, error) {
	if _, holders, ok := d.opts.Master.Locate(ctx, id); ok {
		return holders, nil
	}
	return d.opts.Master.Lookup(ctx, id, "")
}

// spares returns the nodes to ask for part after its holders, which may be among them.
func (d *download) spares(ctx context.Context, part *blobRange) []volume.NodeID {
	if ctx.Value(onlyInSyncKey{}) != nil {
		return nil
	}
	return slices.DeleteFunc(d.opts.Master.LivingServers(part.blob.ID.Volume), func(id volume.NodeID) bool { return !part.mayAsk(id) })
}

func (p *blobRange) mayAsk(spare volume.NodeID) bool {
	return !slices.Contains(p.refuted, spare) && time.Since(p.failedAt[spare]) >= sparePause
}

func (p *blobRange) noteFailedSpares(spares []volume.NodeID) {
	for _, id := range spares {
		if p.failedAt == nil {
			p.failedAt = map[volume.NodeID]time.Time{}
		}
		p.failedAt[id] = time.Now()
	}
}

func (d *download) noteFailure(id volume.NodeID) {
	if d.failures == nil {
		d.failures = map[volume.NodeID]int{}
	}
	d.failures[id]++
}

// inOrder returns the holders in the order to ask them: those that have failed least first, among
// these this node, and the others at random. A hard disk is slower than the network, so with one this node is not preferred.
func (d *download) inOrder(holders []volume.Node) []volume.NodeID {
	ids := make([]volume.NodeID, len(holders))
	for i, at := range rand.Perm(len(holders)) {
		ids[i] = holders[at].ID
	}
	if i := slices.Index(ids, d.opts.Self); i > 0 && !d.opts.hasSlowDisk() {
		ids[0], ids[i] = ids[i], ids[0]
	}
	slices.SortStableFunc(ids, func(a, b volume.NodeID) int { return cmp.Compare(d.failures[a], d.failures[b]) })
	return ids
}

// race opens a range at the first copy that answers.
type race struct {
	node     func(volume.NodeID) blobpeer.Node
	reads    *progress.Yardstick // is told how long the winner has taken
	part     blobpeer.Range
	patience time.Duration // how long it waits while no copy makes progress
	round    time.Duration // how long it waits once a copy has failed that may answer next time
	results  chan opened
	holders  []volume.NodeID
	first    []volume.NodeID // the holders in their order, perhaps after one spare

	progressAt atomic.Int64 // nanoseconds from the start to the last progress of a copy
	started    []volume.NodeID
	cancels    []context.CancelFunc // of the started ones
	winner     volume.NodeID        // "" unless a copy has answered

	failedSpares []volume.NodeID
}

// opened is the response of one copy.
type opened struct {
	node    volume.NodeID
	stream  blobpeer.Stream // nil with err
	cancel  context.CancelFunc
	askedAt time.Time
	err     error
}

func (o opened) close() {
	o.stream.Close()
	o.cancel()
}

// run asks r.first and then the spares, and returns the first that opens the range. It starts the next node when one
// fails, or after hedgeAfter, and keeps the earlier ones running. It gives up when all have failed, none has made
// progress for r.patience, or r.round has passed since a holder's first temporary error. final means that all holders
// have refused for good; err is that of the last one to fail, if any has.
func (r *race) run(ctx context.Context, spares func() []volume.NodeID) (winner opened, final bool, err error) {
	defer func() { r.cancelLosers(winner.node) }()
	began := time.Now()
	// A holder that is at work reports progress through ctx, and each report restarts the patience.
	ctx = progress.Notify(ctx, func(time.Time) { r.progressAt.Store(int64(time.Since(began))) })
	patienceLeft := func() time.Duration { return time.Duration(r.progressAt.Load()) + r.patience - time.Since(began) }
	nextAfter := r.reads.Hedge(hedgeAfter)
	hedge := time.NewTimer(min(nextAfter, r.patience))
	defer hedge.Stop()
	var roundEnds <-chan time.Time // nil until the first temporary error
	final = len(r.holders) > 0     // until then
	awaited := len(r.holders)
	r.startNext(ctx, spares)
	for answered := 0; answered < len(r.started); {
		select {
		case <-hedge.C: // time to start the next node, unless patience has run out
			left := patienceLeft()
			if left <= 0 {
				return opened{}, final && awaited == 0, cmp.Or(err, fmt.Errorf("waited %v", r.patience))
			}
			hedge.Reset(min(nextAfter, left))
		case <-roundEnds:
			return opened{}, false, err
		case <-ctx.Done():
			return opened{}, false, cmp.Or(err, context.Cause(ctx))
		case o := <-r.results:
			answered++
			if o.err == nil {
				r.reads.Note(o.askedAt)
				return o, false, nil
			}
			if !slices.Contains(r.holders, o.node) {
				r.failedSpares = append(r.failedSpares, o.node)
				break
			}
			awaited--
			err = fmt.Errorf("node %s: %w", o.node, o.err)
			final = final && isFinal(o.err)
			if !final && roundEnds == nil {
				roundEnds = time.After(r.round)
			}
		}
		// A holder that is merely slow must not make each read call all nodes at once.
		if isDue := time.Duration(len(r.started))*nextAfter <= time.Since(began); isDue || awaited == 0 || len(r.started) < len(r.first) {
			r.startNext(ctx, spares)
		}
	}
	return opened{}, final, cmp.Or(err, errNoHolder)
}

// startNext asks one more node, if there is any.
func (r *race) startNext(ctx context.Context, spares func() []volume.NodeID) {
	if len(r.started) < len(r.first) {
		r.start(ctx, r.first[len(r.started)])
		return
	}
	for _, id := range spares() {
		if !slices.Contains(r.started, id) {
			r.start(ctx, id)
			return
		}
	}
}

// isFinal reports whether a copy would give the same error again. A node that lacks memory has waited
// for it already.
func isFinal(err error) bool {
	return volume.IsAny(err, volume.ErrNotFound, volume.ErrCorrupt, volume.ErrBadRequest, volume.ErrBusy)
}

// start asks one node. A response that comes too late is closed.
func (r *race) start(ctx context.Context, id volume.NodeID) {
	ctx, cancel := context.WithCancel(ctx)
	r.started = append(r.started, id)
	r.cancels = append(r.cancels, cancel)
	go func() {
		o := opened{node: id, cancel: cancel, askedAt: time.Now()}
		o.stream, o.err = r.node(id).Open(ctx, r.part)
		select {
		case r.results <- o:
		case <-ctx.Done():
			if o.err == nil {
				o.close()
			}
		}
	}()
}

func (r *race) cancelLosers(winner volume.NodeID) {
	for i, id := range r.started {
		if id != winner {
			r.cancels[i]()
		}
	}
}
