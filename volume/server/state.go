package server

import (
	"context"
	"log/slog"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/replica"
)

// volumeState is what this node knows of one volume, besides its files. The first two
// fields give the main state:
//
//	copy  lost  the volume here is
//	nil   nil   foreign, or not here; or its copy is being created, reopened or dropped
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

	join     *shardJoin   // the copy or the successor is being built from shards
	drop     *pendingDrop // ordered and not carried out
	adoption *adoption    // ordered and not carried out
	adopting bool         // an attempt runs, perhaps for an older order than adoption
	handOver volume.Epoch // the epoch in which the masters asked the primary to hand over; 0 for none
	lock     *volumeLock  // set while the volume is locked

	// superseded means that the cluster has a volume of its own with the number of the foreign
	// files here. It stays set, so that such files are not served if they come back with a disk.
	superseded bool
}

// lacks reports whether an entry has named this copy, and it is not here.
func (st *volumeState) lacks(id volume.CopyID) bool {
	return st.lost != nil && st.lost.Copy == id || st.lostSuccessor != nil && st.lostSuccessor.Copy == id
}

// isRestoredBy reports whether e shows that the volume, which still counts as deleted here, has been restored
// from a backup. Such an entry has an Origin, and names none of the copies from before the deletion.
func (st *volumeState) isRestoredBy(e volume.Entry, self volume.NodeID) bool {
	if st.drop == nil || !st.drop.VolumeRemoved() || st.drop.volumeRestored() || e.Origin == "" {
		return false
	}
	_, named := e.Names(volume.Holder{Node: self, Copy: st.drop.Copy})
	if st.copy != nil && !named {
		_, named = e.Names(st.copy.Self())
	}
	return !named
}

// volumeLock is the lock of one volume. It is held while an entry is obeyed, and while files
// are created, moved or removed. Each volume has its own, because a disk may be slow.
type volumeLock struct {
	done      chan struct{} // closed by unlock
	postponed *volume.Entry // the newest entry that arrived meanwhile; it is obeyed afterwards
}

// shardJoin is a copy that is being built from the shards of other copies. That may take hours,
// and orders are obeyed meanwhile. It ends when the copy is complete or no longer wanted.
// The ledger already lists the copy, so no later run of the process may create it.
type shardJoin struct {
	id           volume.ID
	copy         volume.Holder
	isSuccessor  bool // it will replace another copy of this node
	oldCopyStays bool // an old copy stays on a fenced disk; its shards are still read if they can be
	cancel       context.CancelFunc

	// The table's lock guards these.
	entry        volume.Entry // the newest that names it
	unrepairable bool         // damaged shards have ended the last attempt

	// Only the goroutine that builds the copy uses these.
	written   int64     // bytes of shards, in this attempt
	checkedAt time.Time // when the masters were last asked for the entry
}

// adoption is an order to create a copy of ours out of foreign files.
type adoption struct {
	entry    volume.Entry // never changes
	backoff  pace.Backoff
	hopeless bool // another attempt would fail in the same way
}

const (
	// A drop that fails is retried after a pause that doubles. The first attempt fails in most
	// moves, because the order arrives before the other copies have entered its epoch.
	dropRetryMin = 50 * time.Millisecond
	dropRetryMax = 10 * time.Second
	// dropExpires is how long an order holds. The leader repeats a valid one sooner.
	dropExpires = 25 * time.Second
	// dropWarnAfter is how long a drop fails before each warning. It is longer than dropExpires,
	// so that an outdated order causes none.
	dropWarnAfter = 30 * time.Second
)

// pendingDrop is an order to drop that has not been carried out.
type pendingDrop struct {
	volume.Drop
	orderedAt   time.Time // when the leader last sent it
	silentUntil time.Time // failures before this time are not worth a warning
	backoff     pace.Backoff
	restoredIn  uint64       // the version of an entry that has restored the removed volume; 0 for none
	next        *volume.Drop // the order for another copy of the removed volume on this node
}

// volumeRestored reports whether the removed volume was restored from a backup since the order.
func (p pendingDrop) volumeRestored() bool { return p.restoredIn != 0 }

// order returns the pending drop that results when the leader sends d while p is pending; p may be the zero value. d
// always becomes the current order. If d only repeats p, the pause before the next attempt is kept. If d names another
// copy, the order of p is forgotten, unless both are for a removed volume: then it is queued in next.
func (p pendingDrop) order(d volume.Drop, now time.Time) pendingDrop {
	if p.orderedAt.IsZero() { // nothing was pending
		p.silentUntil = now.Add(dropWarnAfter)
	}
	if p.Copy != d.Copy {
		displaced := p.Drop
		p.next = nil
		if p.VolumeRemoved() && d.VolumeRemoved() {
			p.next = &displaced
		}
		p.restoredIn = 0 // a restore that followed the old order does not undo the new one
	}
	if p.Copy != d.Copy || p.Epoch != d.Epoch || p.VolumeRemoved() != d.VolumeRemoved() {
		p.backoff = pace.Backoff{}
	}
	p.Drop, p.orderedAt = d, now
	return p
}

// done returns the drop that is pending once p is carried out, or nil. There is one if the node has a second
// copy of a removed volume. That copy is served from then on, and its pending drop makes it refuse requests.
func (p pendingDrop) done(now time.Time) *pendingDrop {
	if p.next == nil || p.volumeRestored() {
		return nil
	}
	next := pendingDrop{}.order(*p.next, now)
	return &next
}

// failed returns the state after a failed attempt, and the level at which to log it.
func (p pendingDrop) failed(now time.Time) (pendingDrop, slog.Level) {
	p.backoff = p.backoff.Failed(now, dropRetryMin, dropRetryMax)
	if now.Before(p.silentUntil) {
		return p, slog.LevelDebug
	}
	p.silentUntil = now.Add(dropWarnAfter)
	return p, slog.LevelWarn
}

// expired reports whether the leader has not repeated the order for so long that it no longer holds. The order
// for a removed volume never expires.
func (p pendingDrop) expired(now time.Time) bool {
	return !p.VolumeRemoved() && now.Sub(p.orderedAt) > dropExpires
}

// revokedBy reports whether e, which the leader has sent after the order, names the copy again.
func (p pendingDrop) revokedBy(e volume.Entry, self volume.NodeID) bool {
	_, named := e.Names(volume.Holder{Node: self, Copy: p.Copy})
	return named && !p.VolumeRemoved()
}
