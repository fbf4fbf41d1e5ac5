package store

import (
	"context"
	"time"

	"weedd/volume/base/pace"
)

const (
	// A compaction that yields rests restFactor times as long as it has worked, after each minWork.
	restFactor = 3
	minWork    = time.Millisecond
	maxRest    = time.Second
	// clientsAwayAfter is how long after their last write clients count as gone.
	clientsAwayAfter = time.Second
	// leadOverClients is how many bytes a compaction must pass for each that clients write. It then frees as
	// much as they take, even if only a tenth is garbage.
	leadOverClients = 10
)

// buildPace makes a compaction leave disk and processor to clients. It rests only while they store something
// on this node, and while that is little: a node compacts one volume at a time for all its disks. Deletions do not
// count, since they go on while uploads wait for room on another copy's disk.
type buildPace struct {
	*env
	before    int64     // Options.stored when the build began
	byClients int64     // bytes since then
	clientsAt time.Time // when byClients last rose
	restedAt  time.Time
}

func newBuildPace(e *env) *buildPace {
	return &buildPace{env: e, before: e.opts.stored.Load(), restedAt: time.Now()}
}

// yield rests if that is due. The build has passed so many bytes of the old files.
func (p *buildPace) yield(ctx context.Context, passed int64) {
	worked := time.Since(p.restedAt)
	if worked < minWork {
		return
	}
	if n := p.opts.stored.Load() - p.before; n > p.byClients {
		p.byClients, p.clientsAt = n, time.Now()
	}
	hasClients, keepsUp := time.Since(p.clientsAt) < clientsAwayAfter, passed > leadOverClients*p.byClients
	if hasClients && keepsUp && !p.dir.Health(nil, nil).Full {
		pace.Sleep(ctx, min(restFactor*worked, maxRest)) // the next record notices the end of ctx
	}
	p.restedAt = time.Now()
}
