package master

import (
	"context"
	"fmt"
	"sync"
	"time"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// keyAllocator hands out file keys from blocks that the leader granted to this process (rule
// R1). A block is only in memory, and the rest of it is never used after the process ends.
type keyAllocator struct {
	fetch func(ctx context.Context, count uint64) (catalog.Block, error)
	start func(f func(ctx context.Context))
	floor func() volume.Key // see catalog.KeyFloor

	mu        sync.Mutex
	active    catalog.Block // in use
	next      catalog.Block // in reserve; empty if From == To
	size      uint64        // of the next block to ask for
	fetchedAt time.Time     // when the last block came
	fetching  chan struct{} // closed when the fetch under way has ended; nil if none
	err       error         // of the last fetch
}

// A block lasts about half a minute at the current rate, so that ids can still be handed out while
// there is no leader.
const (
	firstBlock = 1 << 14
	maxBlock   = 1 << 24
	blockLasts = 30 * time.Second
	maxCount   = 1 << 20 // ids in one assignment
	// fetchTimeout limits one request for a block. It is below the usual Options.Hold, so that
	// waiting requests learn why there is none.
	fetchTimeout = 5 * time.Second
)

// tryAllocate is allocate without waiting.
func (k *keyAllocator) tryAllocate(count uint64) (first volume.Key, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.allocateLocked(count)
}

// allocateLocked returns the first of count consecutive keys, or false if no block has that
// many. It starts to fetch the next block when the active one runs low.
func (k *keyAllocator) allocateLocked(count uint64) (first volume.Key, ok bool) {
	if floor := k.floor(); k.active.From < floor {
		k.active = catalog.Block{}
		if k.next.From < floor {
			k.next = catalog.Block{}
		}
	}
	if keysLeft(k.active) < count && keysLeft(k.next) >= count {
		k.active, k.next = k.next, catalog.Block{} // the rest of the old block is never used
	}
	if keysLeft(k.active) < count {
		return 0, false
	}
	first = k.active.From
	k.active.From += volume.Key(count)
	if keysLeft(k.next) == 0 && keysLeft(k.active) < k.size/2 {
		k.fetchLocked(count)
	}
	return first, true
}

// allocate returns the first of count consecutive keys. It waits for a block as long as ctx allows.
func (k *keyAllocator) allocate(ctx context.Context, count uint64) (volume.Key, error) {
	for {
		k.mu.Lock()
		first, ok := k.allocateLocked(count)
		if ok {
			k.mu.Unlock()
			return first, nil
		}
		wait, err := k.fetchLocked(count), k.err
		k.mu.Unlock()
		if err != nil && isPermanent(err) {
			return 0, fmt.Errorf("no file ids: %w", err)
		}
		select {
		case <-wait:
		case <-ctx.Done():
			return 0, errGaveUp(ctx, err, "no file ids")
		}
	}
}

func keysLeft(b catalog.Block) uint64 { return uint64(b.To - b.From) }

// fetchLocked starts a fetch unless one is under way, and returns a channel that is closed when it
// has ended.
func (k *keyAllocator) fetchLocked(count uint64) <-chan struct{} {
	if k.fetching != nil {
		return k.fetching
	}
	switch {
	case k.size == 0:
		k.size = firstBlock
	case k.err == nil && time.Since(k.fetchedAt) < blockLasts && k.size < maxBlock:
		k.size *= 2
	}
	want, done := max(k.size, count), make(chan struct{})
	k.fetching = done
	k.start(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
		defer cancel()
		b, err := k.fetch(ctx, want)
		if err == nil && keysLeft(b) < count {
			err = fmt.Errorf("%w: requested %d keys, got %d", volume.ErrBadRequest, want, keysLeft(b))
		}
		if err != nil {
			sleep(ctx, retryPause) // waiting requests try again when this fetch has ended
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		if k.err = err; err == nil {
			k.next, k.fetchedAt = b, time.Now()
		}
		k.fetching = nil
		close(done)
	})
	return done
}
