package store

import (
	"context"
	"time"

	"weedd/volume/base/pace"
	"weedd/volume/store/volumedir"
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

// buildPace makes a compaction leave disk and processor to clients, as long as that keeps no upload
// waiting for room. So it rests only while others write to its disk, and while they write little. Uploads that
// another copy's full disk has stopped write nothing here, so each copy can decide that alone.
type buildPace struct {
	dir       *volumedir.Dir
	before    int64     // dir.Written when the build began
	byClients int64     // bytes since then
	clientsAt time.Time // when byClients last rose
	restedAt  time.Time
}

func newBuildPace(dir *volumedir.Dir) *buildPace {
	return &buildPace{dir: dir, before: dir.Written(), restedAt: time.Now()}
}

// yield rests if that is due. The build has passed so many bytes of the old files, and written so many.
func (p *buildPace) yield(ctx context.Context, passed, written int64) {
	worked := time.Since(p.restedAt)
	if worked < minWork {
		return
	}
	if n := p.dir.Written() - p.before - written; n > p.byClients {
		p.byClients, p.clientsAt = n, time.Now()
	}
	hasClients, keepsUp := time.Since(p.clientsAt) < clientsAwayAfter, passed > leadOverClients*p.byClients
	if hasClients && keepsUp && !p.dir.Health(nil, nil).Full {
		pace.Sleep(ctx, min(restFactor*worked, maxRest)) // the next record notices the end of ctx
	}
	p.restedAt = time.Now()
}
