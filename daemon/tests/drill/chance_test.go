//go:build e2e

package drill

import (
	"context"
	"crypto/sha256"
	"fmt"
	oldrand "math/rand"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"testing/cryptotest"
	"time"

	"weedd/volume/base/vfs"
)

// Go's runtime orders the goroutines of one instant differently in each run. This file keeps what matters most from
// depending on that order.

// seedGlobals seeds the generators that all daemons share. Raft and memberlist use that of math/rand.
func seedGlobals(t *testing.T, seed uint64) {
	cryptotest.SetGlobalRandom(t, seed)
	//lint:ignore SA1019 these libraries take no generator
	oldrand.Seed(int64(seed))
}

// giveNodeID gives an empty data directory an id that follows from the seed. Ids decide who founds the cluster, and
// where copies go.
func (h *host) giveNodeID() {
	if h.nodeID() != "" {
		return
	}
	h.nodeIDs++
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s %d", h.w.shape.seed, h, h.nodeIDs))
	h.w.must(vfs.Replace(h.root, filepath.Join(h.dataDir(), "node-id"), fmt.Appendf(nil, "%x\n", sum[:8])))
}

// keepActing calls act until ctx ends, with pauses of up to longest milliseconds. The times and the random numbers of the calls follow
// from r alone. So a request that ends otherwise, or later, changes no other than those that it makes the client miss.
func keepActing(ctx context.Context, r *rand.Rand, longest int, act func(*rand.Rand)) {
	const missedAfter = 100 * time.Millisecond
	due := time.Now().Add(time.Duration(r.Int64N(int64(time.Millisecond)))) // no two clients share an instant
	for {
		own := rand.New(rand.NewPCG(r.Uint64(), 0))
		time.Sleep(time.Until(due))
		if ctx.Err() != nil {
			return
		}
		if time.Since(due) < missedAfter {
			act(own)
		}
		due = due.Add(time.Duration(1+r.IntN(oneOf(r, 5, 500, longest))) * time.Millisecond)
	}
}
