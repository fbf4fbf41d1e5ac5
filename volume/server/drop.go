package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/store"
)

const (
	// A drop that fails is retried after a pause that doubles. The first attempt fails in most
	// moves, because the order arrives before the other copies have entered its epoch.
	dropAgainFirst = 50 * time.Millisecond
	dropAgainLast  = 10 * time.Second
	// dropExpires is how long an order holds. The leader repeats a valid one sooner.
	dropExpires = 25 * time.Second
	// dropWarnAfter is how long a drop fails before each warning. It is longer than dropExpires,
	// so that an outdated order causes none.
	dropWarnAfter = 30 * time.Second
)

// pendingDrop is an order to drop that has not been carried out.
type pendingDrop struct {
	volume.Drop
	ordered time.Time     // when the leader last sent it
	quiet   time.Time     // failures before this time are not worth a warning
	due     time.Time     // of the next attempt
	pause   time.Duration // before due
}

// order returns the state after the leader has sent d. A repeated order keeps its pause.
func (p pendingDrop) order(d volume.Drop, now time.Time) pendingDrop {
	if p.ordered.IsZero() {
		p.quiet = now.Add(dropWarnAfter)
	}
	if p.Copy != d.Copy || p.Epoch != d.Epoch || p.Ended() != d.Ended() {
		p.due, p.pause = time.Time{}, 0
	}
	p.Drop, p.ordered = d, now
	return p
}

// failed returns the state after a failed attempt, and the level at which to log it.
func (p pendingDrop) failed(now time.Time) (pendingDrop, slog.Level) {
	p.pause = min(max(2*p.pause, dropAgainFirst), dropAgainLast)
	p.due = now.Add(p.pause)
	if now.Before(p.quiet) {
		return p, slog.LevelDebug
	}
	p.quiet = now.Add(dropWarnAfter)
	return p, slog.LevelWarn
}

// expired reports whether the leader no longer wants the drop. The end of a volume is final.
func (p pendingDrop) expired(now time.Time) bool {
	return !p.Ended() && now.Sub(p.ordered) > dropExpires
}

// revokedBy reports whether e, which the leader has sent after the order, names the copy again.
func (p pendingDrop) revokedBy(e volume.Entry, self volume.NodeID) bool {
	_, named := e.Names(volume.Holder{Node: self, Copy: p.Copy})
	return named && !p.Ended()
}

// dropLoop carries out orders to delete, one at a time for each directory. Comparing
// copies may take long and must not delay other orders. A disk that hangs must not delay
// the drops on other disks.
func (s *Server) dropLoop(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // or the wait would hold up a panic
	ended := make(chan string)
	busy := map[string]bool{}
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.dropNow:
		case <-again:
		case dir := <-ended:
			delete(busy, dir)
		}
		due, next := s.pendingDrops(time.Now())
		if again = nil; !next.IsZero() {
			again = time.After(max(time.Until(next), dropAgainFirst))
		}
		for dir, drops := range due {
			if busy[dir] {
				continue
			}
			busy[dir] = true
			work.Go(func() {
				s.dropAll(ctx, drops)
				select {
				case ended <- dir:
				case <-ctx.Done():
				}
			})
		}
	}
}

func (s *Server) wakeDrops() {
	select {
	case s.dropNow <- struct{}{}:
	default:
	}
}

// pendingDrops lists the orders that are due, by the directory of the copy; "" for copies
// that are not here. next is when the first of the others is due. Expired orders are discarded.
func (s *Server) pendingDrops(now time.Time) (due map[string][]volume.Drop, next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	due = map[string][]volume.Drop{}
	for id, p := range s.drops {
		switch {
		case p.expired(now):
			delete(s.drops, id)
		case !p.due.After(now):
			dir := s.dir(id)
			if v := s.beside(id, p.Copy); v != nil {
				dir = v.Dir()
			}
			due[dir] = append(due[dir], p.Drop)
		case next.IsZero() || p.due.Before(next):
			next = p.due
		}
	}
	return due, next
}

func (s *Server) dropAll(ctx context.Context, drops []volume.Drop) {
	for _, d := range drops {
		err := s.drop(ctx, d)
		if ctx.Err() != nil {
			return
		}
		level := slog.LevelDebug
		s.mu.Lock()
		switch p, pending := s.drops[d.Volume]; {
		case !pending || p.Copy != d.Copy || p.Epoch != d.Epoch: // the order has expired or was replaced
		case err == nil:
			delete(s.drops, d.Volume)
		default:
			s.drops[d.Volume], level = p.failed(time.Now())
		}
		s.mu.Unlock()
		if err != nil {
			s.log.Log(ctx, level, "cannot drop a copy yet", "volume", d.Volume, "copy", d.Copy, "epoch", d.Epoch, "err", err)
		}
	}
}

// drop deletes exactly the copy that d names, if rule R14 allows it. An error
// says why it is still there; nil also when there was nothing to do.
func (s *Server) drop(ctx context.Context, d volume.Drop) error {
	if v := s.beside(d.Volume, d.Copy); v != nil {
		return s.dropBeside(ctx, d, v)
	}
	v, err := s.opts.Store.Volume(d.Volume)
	switch {
	case errors.Is(err, volume.ErrNoVolume):
		if d.Ended() {
			s.forget(ended(d.Volume))
		}
		s.reportGone(d.Volume)
		return nil
	case err != nil:
		return fmt.Errorf("find its files: %w", err)
	case d.Copy == 0 && v.Foreign():
		return s.leave(ctx, d, v)
	case d.Copy == 0 || foreign(v) || v.CopyID() != d.Copy:
		s.log.Warn("ignored an order to drop a copy that is not on this node", "volume", d.Volume, "copy", d.Copy)
		return nil
	}
	e, end, err := s.mayEnd(ctx, d, v)
	if err != nil {
		return err
	}
	k := s.keep(d.Volume)
	defer s.free(d.Volume, k)
	if r := s.copy(d.Volume); r != nil && !d.Ended() {
		if h, _, ok := r.Entry().Holder(s.opts.Node); ok && h.Copy == d.Copy && r.Entry().Epoch >= d.Epoch {
			return fmt.Errorf("%w: the volume's entry lists the copy again", volume.ErrStale)
		}
	}
	if err := s.closeCopy(d.Volume); err != nil {
		return err
	}
	if err := end(d); err != nil {
		s.serveKept(v) // only a copy that runs is reported, and the leader must keep ordering its drop
		return err
	}
	s.forget(e)
	if left, err := s.opts.Store.Volume(d.Volume); err == nil { // another copy, which was beside it
		s.serveKept(left)
		return nil
	}
	s.reportGone(d.Volume)
	return nil
}

// ended returns the final entry of a volume that was deleted: it names no copy, and no
// version is newer.
func ended(id volume.ID) volume.Entry { return volume.Entry{Volume: id, Version: math.MaxUint64} }

// mayEnd returns how the copy v is to be removed by order d, and the entry that allows it.
// An error says why the copy has to stay for now.
func (s *Server) mayEnd(ctx context.Context, d volume.Drop, v *store.Volume) (e volume.Entry, end func(volume.Drop) error, err error) {
	switch {
	case d.Forgotten:
		return ended(d.Volume), s.putAside(errForgotten), nil
	case d.Deleted && !s.opts.Ledger.Ordered(d.Volume, d.Copy):
		return ended(d.Volume), s.putAside(errFound), nil
	case d.Deleted:
		return ended(d.Volume), s.remove, nil
	}
	e, err = s.spare(ctx, d, v)
	switch {
	case otherBytes(err) && s.contests(e, v):
		return e, nil, fmt.Errorf("%w: it has committed data that the other copies lack, and is to join them again", volume.ErrStale)
	case otherBytes(err):
		return e, s.putAside(err), nil
	}
	return e, s.remove, err
}

func (s *Server) remove(d volume.Drop) error {
	if err := s.opts.Store.Remove(d.Volume, d.Copy); err != nil {
		return fmt.Errorf("remove its files: %w", err)
	}
	s.log.Info("copy dropped", "volume", d.Volume, "copy", d.Copy, "epoch", d.Epoch, "deleted", d.Deleted)
	return nil
}

// putAside returns a function that sets a copy's files aside instead of deleting them. It
// is for unwanted copies whose content may exist nowhere else.
func (s *Server) putAside(why error) func(volume.Drop) error {
	return func(d volume.Drop) error {
		if err := s.opts.Store.SetAsideCopy(d.Volume, d.Copy, why.Error()); err != nil {
			return fmt.Errorf("set its files aside: %w", err)
		}
		s.log.Warn("copy set aside instead of deleted", "volume", d.Volume, "copy", d.Copy, "epoch", d.Epoch, "err", why)
		return nil
	}
}

// errOther says that the copies that stay are healthy, and have other bytes than the copy
// to be dropped.
var errOther = errors.New("this copy differs from the remaining copies")

// missedCompaction tells an operator whether such a copy is worth keeping.
const missedCompaction = "it missed a compaction, so its bytes cannot be compared. The volume has all its files, " +
	"unless data was restored from a snapshot or given up by a command while this copy was away, or the disk is from another cluster"

// errFound says that no entry has named this node's copy of a deleted volume. The copy came
// with a disk, perhaps from another cluster that uses the same volume number.
var errFound = errors.New("the volume was deleted, and this copy was not created on this node")

// errForgotten says that a copy came back after its volume was declared lost.
var errForgotten = errors.New("the volume was declared lost (weedd forget) before this copy came back")

func (s *Server) reportGone(id volume.ID) {
	s.codings.forget(id)
	s.mu.Lock()
	delete(s.lost, id)
	if !slices.Contains(s.gone, id) {
		s.gone = append(s.gone, id)
	}
	s.mu.Unlock()
	s.wake()
}

// spare checks that the copy v can be spared, by the current entry of the masters and by
// what the copies that stay say now. It returns that entry, also with errOther.
func (s *Server) spare(ctx context.Context, d volume.Drop, v *store.Volume) (e volume.Entry, err error) {
	e, _, err = s.opts.Master.Locate(ctx, d.Volume, 0)
	if err != nil {
		return e, fmt.Errorf("get the volume's entry: %w", err)
	}
	mine := Verification{Committed: v.Committed(), Size: v.End(), Generation: generation(v)}
	if r := s.copy(d.Volume); r != nil {
		if known := r.Entry(); known.Version > e.Version {
			e = known
		}
		if r.Self().Copy == d.Copy {
			mine.Generation = r.Report().Generation
		}
	}
	mine.At, mine.Shed = mine.Committed, v.Coding().End != 0 && s.opts.Ledger.Ordered(d.Volume, d.Copy)
	if mine.Checksum, err = v.Checksum(mine.At); err != nil && !errors.Is(err, volume.ErrCorrupt) { // damaged bytes match no other copy, so the comparison below fails by itself
		return e, fmt.Errorf("checksum of its first %d bytes: %w", mine.At, err)
	}
	sparing, err := newSparing(d, s.opts.Node, e, mine)
	if err != nil {
		return e, err
	}
	got, errs := make([]Verification, len(sparing.Ask())), make([]error, len(sparing.Ask()))
	for i, h := range sparing.Ask() {
		if got[i], errs[i] = s.verifyAt(ctx, d.Volume, h, mine.At); errs[i] == nil && compactedFrom(got[i], mine, v) {
			sparing.compactedTo = got[i].Generation
		}
	}
	for i, h := range sparing.Ask() {
		sparing.Heard(h, got[i], errs[i])
	}
	return e, sparing.Verdict()
}

// compactedFrom reports whether the files of another copy were compacted from a log that had
// all committed bytes of v, which mine describes.
func compactedFrom(other, mine Verification, v *store.Volume) bool {
	return slices.ContainsFunc(other.Former, func(p store.Prefix) bool {
		if p.Generation != mine.Generation || p.Length < mine.Committed {
			return false
		}
		sum, err := v.Checksum(p.Length) // it fails if v is shorter
		return err == nil && sum == p.Checksum
	})
}

func (s *Server) verifyAt(ctx context.Context, id volume.ID, h volume.Holder, at int64) (Verification, error) {
	if h.Node == s.opts.Node {
		return s.VerifyHere(ctx, id, h.Copy, at)
	}
	n, err := s.node(ctx, id, h.Node)
	if err != nil {
		return Verification{}, err
	}
	return s.opts.Remote.Verify(ctx, n, id, h.Copy, at)
}

// sparing decides whether a node may delete one of its copies (rule R14). The entry must be
// of the order's epoch or later, and must not name the copy. As many copies in sync as the
// placement requires must confirm now that they have reached that epoch and have the same
// bytes. They must be whole copies or, if the volume is in shards, have every shard between
// them. sparing does no I/O, and is not safe for concurrent use.
type sparing struct {
	want   Verification
	left   bool // the copy consists of SeaweedFS's files, whose bytes are not compared
	ask    []volume.Holder
	need   int // how many more copies must have the same bytes
	coding *volume.Coding
	shards uint32 // that the copies with the same bytes have together
	whole  int    // how many more of them must have the beginning whole; with coding, all shards together do as well
	others int    // copies that answered and have other bytes
	errs   []error

	compactedTo uint32 // a generation that was compacted from the copy's bytes; 0 if none is known
	compacted   bool   // one of the others is of a later generation
}

// newSparing begins the decision on the order d to node self, by the newest entry known.
// mine describes all committed bytes of the copy there. An error means that it may not be
// deleted now, whatever the other copies say.
func newSparing(d volume.Drop, self volume.NodeID, e volume.Entry, mine Verification) (*sparing, error) {
	_, _, here := e.Holder(self)
	_, named := e.Names(volume.Holder{Node: self, Copy: d.Copy})
	need, left := e.Wholes(), d.Copy == 0
	if left { // the leader knows when there cannot be more copies
		need = max(len(d.Keep), 1)
	}
	switch {
	case e.Epoch < d.Epoch:
		return nil, fmt.Errorf("%w: the newest known entry, of epoch %d, is older than the order", volume.ErrStale, e.Epoch)
	case e.Unsure:
		return nil, fmt.Errorf("%w: the masters do not know yet which copies of the volume are the newest", volume.ErrUnavailable)
	case named, left && here:
		return nil, fmt.Errorf("%w: the entry of epoch %d lists a copy on this node", volume.ErrStale, e.Epoch)
	case len(e.InSync) < need:
		return nil, fmt.Errorf("%w: %s in sync, %d needed", volume.ErrUnavailable, volume.Count(len(e.InSync), "copy"), need)
	}
	s := &sparing{want: mine, left: left, need: need, whole: need}
	if !left {
		s.coding = e.Coding
	}
	s.want.Epoch = d.Epoch
	for _, keep := range d.Keep {
		if (keep.Node != self || !left) && slices.Contains(e.InSync, keep) {
			s.ask = append(s.ask, keep)
		}
	}
	return s, nil
}

// Ask lists the copies to ask for a Verification up to the committed length.
func (s *sparing) Ask() []volume.Holder { return s.ask }

// replacedBy reports whether a copy of this generation has everything of the one to be
// deleted, without a comparison of their bytes. A copy in shards that this node has made is
// replaced by any later generation, since a rewrite drops it (rule R23).
func (s *sparing) replacedBy(generation uint32) bool {
	return s.want.Size == store.SuperBlockSize || s.compactedTo != 0 && generation == s.compactedTo || s.want.Shed && generation > s.want.Generation
}

// Heard takes the answer of one copy, or the error. Unless replacedBy holds, a copy of another
// generation counts as one with other bytes: the copy here may have writes that it lacks, or
// come from another cluster that uses the same volume number. So does one that is too short.
func (s *sparing) Heard(h volume.Holder, got Verification, err error) {
	want := s.want
	got.Former = nil // too long for an error
	switch {
	case err != nil:
		err = fmt.Errorf("node %s: %w", h.Node, err)
	case s.left && got.Epoch >= want.Epoch:
		s.need--
		return
	case s.replacedBy(got.Generation) && got.Epoch >= want.Epoch && (!got.Shed || s.coding != nil):
		s.confirmed(got)
		return
	case got.Epoch >= want.Epoch && (got.Generation != want.Generation || got.Size != 0 && got.Size < want.Committed || got.At == want.At && got.Committed >= want.Committed && got.Checksum != want.Checksum):
		s.others++
		s.compacted = s.compacted || got.Generation > want.Generation
		err = fmt.Errorf("node %s has other bytes", h.Node)
	case got.Epoch < want.Epoch || got.Committed < want.Committed || got.At != want.At:
		err = fmt.Errorf("%w: node %s has %+v, expected %+v", volume.ErrStale, h.Node, got, want)
	case got.Shed && s.coding == nil:
		err = fmt.Errorf("%w: node %s has the beginning of the volume only as shards", volume.ErrStale, h.Node)
	default:
		s.confirmed(got)
		return
	}
	s.errs = append(s.errs, err)
}

// confirmed counts a copy that has everything of the one to be deleted.
func (s *sparing) confirmed(got Verification) {
	s.need--
	if s.shards |= got.Shards; !got.Shed {
		s.whole--
	}
}

// Verdict returns nil if the copy may be deleted. If otherBytes is true of the error, the
// copy is set aside instead; after any other error the order waits.
func (s *sparing) Verdict() error {
	switch {
	case s.need > 0 && s.others >= s.need && s.compacted:
		return fmt.Errorf("%w: %s", errOther, missedCompaction)
	case s.need > 0 && s.others >= s.need:
		return fmt.Errorf("%w; it has %d bytes of generation %d", errOther, s.want.Committed, s.want.Generation)
	case s.need > 0:
		return fmt.Errorf("%w: %s must confirm having the same data: %v", volume.ErrUnavailable, volume.Count(s.need, "more copy"), errors.Join(s.errs...))
	case s.coding != nil && s.whole > 0 && s.shards&s.coding.All() != s.coding.All():
		return fmt.Errorf("%w: no remaining copy confirmed that it has shards %v: %v", volume.ErrUnavailable,
			volume.ShardNames(s.coding.All()&^s.shards), errors.Join(s.errs...))
	}
	return nil
}

// otherBytes reports whether a Verdict says that enough copies are healthy, and have other
// bytes than the copy to be deleted.
func otherBytes(err error) bool { return errors.Is(err, errOther) }
