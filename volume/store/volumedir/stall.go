package volumedir

import (
	"sync/atomic"
	"time"
)

// stallAfter is far less than ResponseLimit, because a stall fails nothing: it only makes a leading master test its disk.
const stallAfter = 400 * time.Millisecond

// Writes follows the appends and syncs in a directory. Safe for concurrent use.
type Writes struct {
	pending atomic.Int32
	movedAt atomic.Int64 // unix ns at which a write last ended, or began while none was pending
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
