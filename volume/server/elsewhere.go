package server

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/erasure"
	"weedd/volume/progress"
)

// Elsewhere lets the volumes of a store read shards on other nodes. The store is opened
// before the Server that can ask them; until New has run, there are no shards elsewhere.
type Elsewhere struct {
	reader  atomic.Pointer[shardReader]
	arrived atomic.Pointer[time.Time] // see lastArrived
}

// shardReader is erasure.Far for all volumes.
type shardReader interface {
	hasRemoteShard(id volume.ID, shard int) bool
	readRemoteShard(ctx context.Context, id volume.ID, p []byte, shard int, at int64, check bool) error
}

// lastArrived returns when a slow read of a shard on another node last made progress. It stands for
// all reads, because the store does not tell for which request it reads.
func (e *Elsewhere) lastArrived() time.Time {
	if at := e.arrived.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// Far is store.Options.Far.
func (e *Elsewhere) Far(id volume.ID) erasure.Far { return &far{from: e, id: id} }

// far reads the shards of one volume from other nodes.
type far struct {
	from *Elsewhere
	id   volume.ID
}

// Has implements erasure.Far.
func (f *far) Has(shard int) bool {
	reader := f.from.reader.Load()
	return reader != nil && (*reader).hasRemoteShard(f.id, shard)
}

// ReadShard implements erasure.Far.
func (f *far) ReadShard(ctx context.Context, p []byte, shard int, at int64, check bool) error {
	reader := f.from.reader.Load()
	if reader == nil {
		return fmt.Errorf("%w: volume %d: this node is starting and cannot query other nodes yet", volume.ErrUnavailable, f.id)
	}
	ctx = progress.Notify(ctx, func(at time.Time) {
		if at.After(f.from.lastArrived()) {
			f.from.arrived.Store(&at)
		}
	})
	return (*reader).readRemoteShard(ctx, f.id, p, shard, at, check)
}
