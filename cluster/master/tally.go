package master

import (
	"context"
	"maps"
	"sync"
	"time"

	"weedd/volume"
)

const (
	// A gateway prefers volumes that its own node leads, which could fill that node first. So it does that only while the
	// node's lead over others is at most the largest count divided by leadDivisor. The balancer ignores so small a difference.
	leadDivisor = 32
	// tallyWindow is the count at which all counts are halved, so that the distant past fades.
	tallyWindow = 16 << 30
	// A master sends its new counts to the leader when they reach the allowed lead divided by untoldDivisor, and
	// at least minUntold. So the bytes that other masters do not know of stay few, however fast the uploads are.
	untoldDivisor = 4
	minUntold     = 64 << 10
	tellTimeout   = time.Second
)

// Tally is how many bytes of S3's blobs each node has lately got. It is only a hint for choosing volumes.
type Tally = map[volume.NodeID]int64

// tallySnapshot is the tally at one moment.
type tallySnapshot struct{ counts Tally }

// excess returns how many more bytes the nodes of volume a have got than those of b.
func (s *tallySnapshot) excess(a, b *volume.Entry) (bytes int64) {
	for _, h := range a.InSync {
		bytes += s.counts[h.Node]
	}
	for _, h := range b.InSync {
		bytes -= s.counts[h.Node]
	}
	return bytes
}

func largestCount(t Tally) (bytes int64) {
	for _, n := range t {
		bytes = max(bytes, n)
	}
	return bytes
}

// allowedLead returns by how many bytes the nodes of a local volume may be ahead of those of another, and still be preferred.
func allowedLead(t Tally) int64 { return largestCount(t) / leadDivisor }

// tallyKeeper has the tally as far as this master knows it. That of the leader is complete, because the others
// add their counts to it. Safe for concurrent use.
type tallyKeeper struct {
	mu      sync.Mutex
	known   Tally
	untold  Tally // the part of known that the leader lacks
	telling bool  // a call to the leader is under way

	streakSeed  uint64
	streakTally *tallySnapshot // known, when the streak with that seed began
}

// snapshot returns the tally for one upload. Uploads with one seed (see streaks) get the same, and so choose the same volume.
func (k *tallyKeeper) snapshot(seed uint64) *tallySnapshot {
	k.mu.Lock()
	defer k.mu.Unlock()
	if seed == 0 {
		return &tallySnapshot{maps.Clone(k.known)}
	}
	if seed != k.streakSeed {
		k.streakSeed, k.streakTally = seed, &tallySnapshot{maps.Clone(k.known)}
	}
	return k.streakTally
}

func (k *tallyKeeper) addLocked(counts Tally) {
	for node, bytes := range counts {
		k.known[node] += bytes
	}
	if largestCount(k.known) >= tallyWindow {
		for node := range k.known {
			k.known[node] /= 2
		}
	}
}

// AddToTally adds the counts of another master to this one's tally, and returns the sums.
func (m *Master) AddToTally(counts Tally) Tally {
	k := &m.tally
	k.mu.Lock()
	defer k.mu.Unlock()
	k.addLocked(counts)
	return maps.Clone(k.known)
}

// countUpload counts bytes that are about to be sent to a volume, and tells the leader in the background if that is due.
func (m *Master) countUpload(id volume.ID, bytes int) {
	e, ok := m.choices().cat.Volume(id)
	if !ok {
		return
	}
	k := &m.tally
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, h := range e.InSync {
		k.addLocked(Tally{h.Node: int64(bytes)})
		k.untold[h.Node] += int64(bytes)
	}
	if k.telling || largestCount(k.untold) < max(minUntold, allowedLead(k.known)/untoldDivisor) {
		return
	}
	counts := k.untold
	k.untold, k.telling = Tally{}, true
	m.start(func(ctx context.Context) { m.tellLeader(ctx, counts) })
}

// tellLeader adds counts to the leader's tally, and adopts the sums. Without an answer this master goes on with
// what it knows, and so spreads its own uploads evenly.
func (m *Master) tellLeader(ctx context.Context, counts Tally) {
	var sums Tally
	if m.opt.AddToTally != nil && m.opt.Decisions.Leads() != m.opt.Self {
		ctx, cancel := context.WithTimeout(ctx, tellTimeout)
		defer cancel()
		sums, _ = m.opt.AddToTally(ctx, counts) // none after an error
	}
	k := &m.tally
	k.mu.Lock()
	defer k.mu.Unlock()
	k.telling = false
	if len(sums) > 0 {
		k.known = sums
		k.addLocked(k.untold)
	}
}
