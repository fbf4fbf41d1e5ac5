// Package collector deletes the blobs that no object or open upload refers to.
//
// Garbage is content whose object was deleted or replaced; its blobs are deleted when it is old enough, and then
// its rows. Orphans are blobs that never got a row, because their gateway died. The sweep finds them
// below the floor, a key under which the metadata accepts no new blob (rule N6). Store.Step does an
// operator's work: it compares the metadata with the blobs, or sweeps with the operator's consent.
//
// The leader of the metadata runs a Collector. Safety does not rest on that: garbage stays garbage and an
// orphan stays one, so a master that only believes that it leads does no harm.
package collector

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/blobpeer"
)

// Volumes is the reserved collection of one store. Its calls end in bounded time. Safe for concurrent
// use.
type Volumes interface {
	// Ceiling returns a key above all that were given out some moments ago.
	Ceiling() volume.Key
	// List returns the volumes, by id, as the confirmed leader of the catalog knows them.
	List(ctx context.Context) ([]volume.ID, error)
	// Keys returns a page of the files of a volume, with everything that was acknowledged before the call.
	// Its error, like that of Delete, is volume.ErrNoVolume only if the confirmed catalog has no such
	// volume in this collection.
	Keys(ctx context.Context, id volume.ID, from volume.Key) (blobpeer.KeyPage, error)
	// Delete returns an outcome for each file.
	Delete(ctx context.Context, d volume.Deletions) ([]volume.Deleted, error)
	// Damaged returns the files, without their cookies, of which the scrub has found no good bytes. A copy
	// names only its first few.
	Damaged(ctx context.Context) (map[volume.FileID]bool, error)
	// Unreadable returns the volumes that have too few shards for a read. Their indexes may still answer.
	Unreadable(ctx context.Context) ([]volume.ID, error)
	// OutOfReach returns cluster.View.OutOfReach.
	OutOfReach(ctx context.Context) (string, error)
	// Space describes the disks of the cluster. It is zero while they are not known.
	Space(ctx context.Context) Space
	// LacksOpenVolume reports whether there are volumes, and none takes uploads or is being created. It asks no
	// other node.
	LacksOpenVolume() bool
}

// Space is what the disks of a cluster have for blobs.
type Space struct {
	All, Free   int64 // bytes, divided by the number of copies; Free leaves out the reserves
	HasFullDisk bool
}

// Store is the two halves of one store.
type Store struct {
	Metadata metadata.Store
	Volumes  Volumes
}

func (s Store) ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	q.Caller.Admin = true
	return s.Metadata.Ask(ctx, q)
}

func (s Store) do(ctx context.Context, c metadata.Command) error {
	c.Caller.Admin = true
	_, err := s.Metadata.Do(ctx, c)
	return err
}

func (s Store) summary(ctx context.Context) (metadata.Summary, error) {
	a, err := s.ask(ctx, metadata.Query{Summary: new(struct{})})
	if err != nil {
		return metadata.Summary{}, fmt.Errorf("read the metadata: %w", err)
	}
	return *a.Summary, nil
}

// Options configure a Collector.
type Options struct {
	GarbageAfter time.Duration    // s3.garbage_after
	Now          func() time.Time // the masters' time; it only says when to ask, and the store's time decides
	Log          *slog.Logger
}

// Collector does the work of the metadata's leader on blobs. It outlives terms. Safe for concurrent use.
type Collector struct {
	opts      Options
	roomEvery time.Duration // how often makeRoom looks; a field for tests
	metrics   metrics

	stateMu sync.Mutex
	state   State
}

// New returns a Collector. It starts nothing.
func New(o Options) *Collector {
	c := &Collector{opts: o, roomEvery: time.Second}
	c.metrics = newMetrics(c.State)
	return c
}

// pollEvery returns how often the metadata is asked whether there is work. That writes nothing. It is also the first
// pause after work has failed, as it may in a new leader's first seconds.
func (c *Collector) pollEvery() time.Duration { return min(time.Minute, c.opts.GarbageAfter) }

// Run works on a store until ctx ends. Calls must not overlap.
func (c *Collector) Run(ctx context.Context, store Store) {
	c.updateState(func(s *State) { *s = State{Running: true} })
	defer c.updateState(func(s *State) { *s = State{} })
	garbage := &garbageLoop{Collector: c, store: store}
	floor := &floorLoop{store: store, now: c.opts.Now}
	sweep := &sweepLoop{Collector: c, store: store}
	var wg sync.WaitGroup
	wg.Go(func() { c.repeat(ctx, "collect garbage", garbage.step) })
	wg.Go(func() { garbage.makeRoom(ctx) })
	wg.Go(func() { c.repeat(ctx, "raise the floor", floor.step) })
	wg.Go(func() { c.repeat(ctx, "sweep", sweep.step) })
	wg.Wait()
}

// repeat runs step again and again, with a pause before each call, until ctx ends. It logs errors only
// for debugging, since they come from the metadata or the catalog, which report their own trouble.
func (c *Collector) repeat(ctx context.Context, what string, step func(context.Context) error) {
	for pace.Sleep(ctx, c.pollEvery()) {
		if err := step(ctx); err != nil && ctx.Err() == nil {
			c.opts.Log.Debug("cannot "+what+" now", "err", err)
		}
	}
}

// maxBackoff is the longest pause between attempts at work that keeps failing.
const maxBackoff = time.Hour
