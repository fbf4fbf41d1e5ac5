package server

import (
	"context"
	"log/slog"
	"time"

	"weedd/volume"
	"weedd/volume/replica"
)

// volumeState is what this node knows of one volume, besides its files. The first two
// fields give the main state:
//
//	copy  lost  the volume here is
//	nil   nil   foreign, or not here; or its copy is being made, reopened or dropped
//	set   nil   served
//	nil   set   named by an entry, but missing; with join, being built from shards
//	set   set   served from another copy than the one that the entry names
//
// During a move to another directory, one of successor and lostSuccessor is set as well.
// The other fields are orders and marks, which may come on top of any state.
//
// The table's lock guards all fields, and what join, adoption and lock point to. Reports and
// drops are replaced, never changed.
type volumeState struct {
	copy *replica.Replica   // answers the requests
	lost *volume.CopyReport // why the copy that an entry names is not here

	successor     *replica.Replica   // will replace copy; until then it only follows
	lostSuccessor *volume.CopyReport // why the successor that an entry names does not run

	join     *joining     // the copy or the successor is being built from shards
	drop     *pendingDrop // ordered and not carried out
	adoption *adoption    // ordered and not carried out
	adopting bool         // an attempt runs, perhaps for an older order than adoption
	handOver volume.Epoch // the epoch in which the masters asked the primary to hand over; 0 for none
	lock     *keeping     // set while the volume is locked

	// superseded means that the cluster has a volume of its own with the number of the foreign
	// files here. It stays set, so that such files are not served if they come back with a disk.
	superseded bool
}

// keeping is the lock of one volume. It is held while an entry is obeyed, and while files
// are made, moved or removed. Each volume has its own, because a disk may be slow.
type keeping struct {
	done chan struct{} // closed by unlock
	next *volume.Entry // the newest entry that arrived meanwhile; it is obeyed afterwards
}

// joining is a copy that is being built from the shards of other copies. That may take hours,
// and orders are obeyed meanwhile. It ends when the copy is complete or no longer wanted.
// The ledger already lists the copy, so no later run of the process may create it.
type joining struct {
	id     volume.ID
	copy   volume.Holder
	beside bool // it will replace another copy of this node
	apart  bool // an old copy stays on a fenced disk; its shards are still read if they can be
	cancel context.CancelFunc

	// The table's lock guards these.
	entry   volume.Entry // the newest that names it
	spoiled bool         // damaged shards have ended the last attempt

	// Only the goroutine that builds the copy uses these.
	done   int64     // bytes fetched
	looked time.Time // when the masters were last asked for the entry
}

// adoption is an order to make a copy of ours out of foreign files.
type adoption struct {
	entry volume.Entry  // never changes
	due   time.Time     // of the next attempt
	wait  time.Duration // after the next failure
	never bool          // another attempt would fail in the same way
}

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
