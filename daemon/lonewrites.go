package daemon

import (
	"context"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/volume/base/pace"
)

const (
	// loneWritesInterval is the shortest time between two announcements, each of which costs every master some work.
	loneWritesInterval = 2 * time.Second
	// loneWritesMemory is how long after the last lone write the announced count starts again.
	loneWritesMemory = time.Hour
)

// loneWrites counts the writes that this node has acknowledged with one copy, where the replication asks for more.
type loneWrites struct {
	total atomic.Uint64
	added chan struct{} // buffered, 1
}

func (w *loneWrites) add() {
	w.total.Add(1)
	pace.Wake(w.added)
}

// announce tells the other nodes the number of recent lone writes, for the status, until ctx ends.
func (w *loneWrites) announce(ctx context.Context, setSelf func(func(*cluster.Node))) {
	var announced, forgotten uint64
	var forget <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.added:
			announced, forget = w.total.Load(), time.After(loneWritesMemory)
		case <-forget:
			forgotten = announced
		}
		setSelf(func(n *cluster.Node) { n.LoneWrites = announced - forgotten })
		pace.Sleep(ctx, loneWritesInterval)
	}
}
