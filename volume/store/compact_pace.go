package store

import (
	"context"
	"time"

	"weedd/volume/base/pace"
	"weedd/volume/base/vfs"
)

const (
	// A compaction that yields rests restFactor times as long as it has worked, after each minWork.
	restFactor = 3
	minWork    = time.Millisecond
	maxRest    = time.Second
	// gentleSync is how many bytes a compaction that yields writes between syncs. Clients wait behind each sync.
	gentleSync = 2 << 20
	// clientsAwayAfter is how long after their last request clients count as gone.
	clientsAwayAfter = time.Second
	// leadOverClients is how many bytes a compaction must pass for each that clients write. It then frees as
	// much as they take, even if only a tenth is garbage.
	leadOverClients = 10
	// The first maxBurst bytes of clients need no such lead. On a small disk it is this fraction of a volume.
	maxBurst     = 64 << 20
	burstDivisor = 8
)

// YieldToReader makes a compaction on this node rest for a client that reads. The caller must know that no
// upload waits for room on another node's disk: reads go on meanwhile, and rests would prolong the wait.
func (s *Store) YieldToReader() {
	if !s.opts.read.Load() { // a write would move the cache line between cores
		s.opts.read.Store(true)
	}
}

// HurryCompactions sets whether compactions rest for no client, because uploads wait for the room that they free.
func (s *Store) HurryCompactions(on bool) { s.opts.hurried.Store(on) }

// buildPace makes a compaction leave disk and processor to clients. It rests only while they read or store something
// on this node, and while they store little: a node compacts one volume at a time for all its disks. Deletions do not
// count, since they go on while uploads wait for room on another copy's disk.
type buildPace struct {
	*env
	burst     int64     // bytes of clients for which the build need not hurry
	before    int64     // Options.stored when the build began
	byClients int64     // bytes since then
	clientsAt time.Time // when a client last read, or byClients rose
	restedAt  time.Time
}

func newBuildPace(e *env) *buildPace {
	e.opts.read.Store(false) // that read may be long ago
	return &buildPace{env: e, burst: min(maxBurst, e.dir.VolumeLimit()/burstDivisor), before: e.opts.stored.Load(), restedAt: time.Now()}
}

// yield rests if that is due. The build has passed so many bytes of the old files, and writes to out.
func (p *buildPace) yield(ctx context.Context, passed int64, out *vfs.Output) error {
	if time.Since(p.restedAt) < minWork {
		return nil
	}
	if p.mayRest(passed) {
		if err := out.SyncAfter(gentleSync); err != nil {
			return err
		}
		pace.Sleep(ctx, min(restFactor*time.Since(p.restedAt), maxRest)) // the next record notices the end of ctx
	}
	p.restedAt = time.Now()
	return nil
}

// mayRest reports whether there are clients, and none of them needs the build to hurry.
func (p *buildPace) mayRest(passed int64) bool {
	if n := p.opts.stored.Load() - p.before; n > p.byClients {
		p.byClients, p.clientsAt = n, time.Now()
	}
	if p.opts.read.Swap(false) {
		p.clientsAt = time.Now()
	}
	hasClients, keepsUp := time.Since(p.clientsAt) < clientsAwayAfter, passed > leadOverClients*(p.byClients-p.burst)
	return hasClients && keepsUp && !p.opts.hurried.Load() && !p.dir.Health(nil, nil).Full
}
