package master

import (
	"context"
	"fmt"
	"sync"
	"time"

	"weedd/cluster/catalog"
	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/progress"
)

// keyAllocator hands out file keys from blocks that the leader granted to this process (rule
// R1). A block is only in memory, and the rest of it is never used after the process ends.
type keyAllocator struct {
	fetch func(ctx context.Context, count uint64) (catalog.Block, error)
	start func(f func(ctx context.Context))
	floor func() volume.Key   // see catalog.KeyFloor
	now   func() time.Time    // the masters' time
	disks *progress.Yardstick // stretches fetchTimeout; may be nil
	// maxAge is how long a block may be used; 0 is for ever. The next one is fetched after half of it.
	maxAge time.Duration

	mu        sync.Mutex
	active    block         // in use
	next      block         // in reserve; empty if From == To
	size      uint64        // of the next block to ask for
	fetchedAt time.Time     // when the last block came
	fetching  chan struct{} // closed when the fetch under way has ended; nil if none
	err       error         // of the last fetch
}

// block is keys that the leader has granted.
type block struct {
	catalog.Block
	askedAt, askedAtMasters time.Time // by this host's monotonic clock, and by the masters' time
}

// isOlder reports whether b has keys left, and is older than age by this host's clock or by the masters' time.
// The latter counts because the floor of S3's metadata follows it, also when it jumps.
func (k *keyAllocator) isOlder(b block, age time.Duration) bool {
	return keysLeft(b.Block) > 0 && max(time.Since(b.askedAt), k.now().Round(0).Sub(b.askedAtMasters)) > age
}

// blobKeysLast is how long a block of keys is used for S3's blobs. The metadata refuses keys below its
// floor, which follows the ceiling with a delay of many hours (rule N6).
const blobKeysLast = time.Hour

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

func (k *keyAllocator) tryAllocate(count uint64) (first volume.Key, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.allocateLocked(count)
}

// allocateLocked returns the first of count consecutive keys, or false if no block has that
// many. It starts to fetch the next block when the active one runs low.
func (k *keyAllocator) allocateLocked(count uint64) (first volume.Key, ok bool) {
	if floor := k.floor(); k.active.From < floor { // the ceiling has jumped, and older blocks are void
		k.active = block{}
		if k.next.From < floor {
			k.next = block{}
		}
	}
	if k.maxAge > 0 {
		k.dropOldLocked(count)
	}
	if keysLeft(k.active.Block) < count && keysLeft(k.next.Block) >= count {
		k.active, k.next = k.next, block{} // the rest of the old block is never used
	}
	if keysLeft(k.active.Block) < count {
		return 0, false
	}
	first = k.active.From
	k.active.From += volume.Key(count)
	if keysLeft(k.next.Block) == 0 && keysLeft(k.active.Block) < k.size/2 {
		k.fetchLocked(count)
	}
	return first, true
}

// dropOldLocked drops the blocks of keys that are older than maxAge. At half that age it starts to fetch the next
// block, of at least count keys, so that requests need not wait for one.
func (k *keyAllocator) dropOldLocked(count uint64) {
	if k.isOlder(k.next, k.maxAge) {
		k.next = block{}
	}
	switch {
	case k.isOlder(k.active, k.maxAge):
		k.active = block{}
	case k.isOlder(k.active, k.maxAge/2) && keysLeft(k.next.Block) == 0:
		k.fetchLocked(count)
	}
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
		wait := k.fetchLocked(count)
		err := k.err // of the fetch before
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

// fetchLocked starts to fetch a block of at least count keys, unless a fetch is under way. It returns a
// channel that is closed when the fetch has ended. Blocks double in size while they are used up faster than
// blockLasts.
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
		ctx, cancel := context.WithTimeout(ctx, k.disks.Stretch(fetchTimeout))
		defer cancel()
		askedAt, askedAtMasters := time.Now(), k.now()
		b, err := k.fetch(ctx, want)
		if err == nil && keysLeft(b) < count {
			err = fmt.Errorf("%w: requested %d keys, got %d", volume.ErrBadRequest, want, keysLeft(b))
		}
		if err != nil {
			pace.Sleep(ctx, retryPause) // waiting requests start the next fetch as soon as this one has ended
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		k.err = err
		if err == nil {
			k.next, k.fetchedAt = block{b, askedAt, askedAtMasters}, time.Now()
		}
		k.fetching = nil
		close(done)
	})
	return done
}
