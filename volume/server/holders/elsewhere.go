package holders

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/erasure"
)

// Elsewhere lets the volumes of a store read shards on other nodes. The store is opened
// before the Client that can ask them exists. Until Connect is called, there are no shards elsewhere.
type Elsewhere struct {
	reader     atomic.Pointer[Client]
	progressAt atomic.Pointer[time.Time] // see LastProgress
}

// Connect makes e read through c from now on.
func (e *Elsewhere) Connect(c *Client) { e.reader.Store(c) }

// LastProgress returns when a slow read of a shard on another node last made progress. It stands for
// all reads, because the store does not tell for which request it reads.
func (e *Elsewhere) LastProgress() time.Time {
	if at := e.progressAt.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// RemoteShards is store.Options.RemoteShards.
func (e *Elsewhere) RemoteShards(id volume.ID) erasure.Remote {
	return &remoteShards{elsewhere: e, id: id}
}

// remoteShards reads the shards of one volume from other nodes.
type remoteShards struct {
	elsewhere *Elsewhere
	id        volume.ID
}

// Has implements erasure.Remote. It reports whether a reader should ask another node for this shard.
func (f *remoteShards) Has(shard int) bool {
	reader := f.elsewhere.reader.Load()
	if reader == nil {
		return false
	}
	e := reader.router.NewestEntry(f.id)
	return e.Coding != nil && reader.ShouldRequestShard(e, shard, reader.LocalShards(f.id))
}

// Yardstick implements erasure.TimedRemote.
func (f *remoteShards) Yardstick() *progress.Yardstick {
	if reader := f.elsewhere.reader.Load(); reader != nil {
		return reader.Yardstick()
	}
	return nil
}

// ReadShard implements erasure.Remote. It goes by the newest entry known.
func (f *remoteShards) ReadShard(ctx context.Context, p []byte, shard int, at int64, check bool) error {
	reader := f.elsewhere.reader.Load()
	if reader == nil {
		return errStarting(f.id)
	}
	ctx = progress.Notify(ctx, func(at time.Time) {
		if at.After(f.elsewhere.LastProgress()) {
			f.elsewhere.progressAt.Store(&at)
		}
	})
	e := reader.router.NewestEntry(f.id)
	if e.Coding == nil {
		return fmt.Errorf("%w: volume %d: the holders of its shards are not known", volume.ErrUnavailable, f.id)
	}
	reader.opts.RemoteReads.Inc()
	return reader.ReadShard(ctx, e, p, shard, at, check)
}

func errStarting(id volume.ID) error {
	return fmt.Errorf("%w: volume %d: this node is starting and cannot query other nodes yet", volume.ErrUnavailable, id)
}
