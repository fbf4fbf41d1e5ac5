package volumedir

import (
	"sync/atomic"
	"time"
)

// stallAfter is far less than ResponseLimit, because a stall fails nothing: it only makes a leading master test its disk.
const stallAfter = 400 * time.Millisecond

const (
	// seekTime is less than any sync of a hard disk takes, and more than most of an SSD.
	seekTime = 6 * time.Millisecond
	// maxSlowSyncs bounds Writes.slowSyncs.
	maxSlowSyncs = 8
)

// Writes follows the appends and syncs in a directory. Safe for concurrent use.
type Writes struct {
	slowSyncs atomic.Int32 // rises with each sync that takes seekTime, and falls twice as fast with the others
	hasSynced atomic.Bool
	syncedAt  atomic.Int64 // unix ns at which a volume was last synced without an error
	pending   atomic.Int32
	movedAt   atomic.Int64 // unix ns at which a write last ended, or began while none was pending
}

// Begin is called before a write or a sync, and End after it.
func (w *Writes) Begin() {
	if w.pending.Add(1) == 1 {
		w.movedAt.Store(time.Now().UnixNano())
	}
}

// End ends what Begin has begun.
func (w *Writes) End() {
	w.movedAt.Store(time.Now().UnixNano())
	w.pending.Add(-1)
}

// AreStalled reports whether writes are under way, and none has ended lately.
func (w *Writes) AreStalled() bool {
	return w.pending.Load() > 0 && time.Since(time.Unix(0, w.movedAt.Load())) > stallAfter
}

// NoteSync records how long a sync has taken. Of two concurrent calls one may be lost.
func (w *Writes) NoteSync(took time.Duration) {
	step := int32(-2)
	if took >= seekTime {
		step = 1
	}
	if isFirst := !w.hasSynced.Swap(true); isFirst { // a node that only reads has few syncs
		step *= maxSlowSyncs
	}
	w.slowSyncs.Store(min(max(w.slowSyncs.Load()+step, 0), maxSlowSyncs))
}

// AreSlow reports whether the latest syncs have taken as long as those of a hard disk.
func (w *Writes) AreSlow() bool { return w.slowSyncs.Load() > maxSlowSyncs/2 }

// NoteSuccess records that a volume was synced.
func (w *Writes) NoteSuccess() { w.syncedAt.Store(time.Now().UnixNano()) }

// haveJustWorked reports whether a hard disk has just shown that it accepts writes. A test write would cost it more seeks.
func (w *Writes) haveJustWorked() bool {
	return w.AreSlow() && time.Since(time.Unix(0, w.syncedAt.Load())) < CheckEvery
}
