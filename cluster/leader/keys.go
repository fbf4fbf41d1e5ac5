package leader

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// keyBlocks grants blocks of keys during one term (rule R1). Masters that were restored from a
// snapshot have forgotten their last grants. The keys in the copies reveal that, and the ceiling
// then jumps ahead. It is safe for concurrent use.
type keyBlocks struct {
	log Log
	now func() time.Time // the masters' time

	mu      sync.Mutex
	first   volume.Key // of the first block since the term began or the ceiling jumped; 0: none yet
	firstAt time.Time  // when that block was granted
}

// grant reserves a block of count keys in the catalog. It remembers the first block and its time, for
// highestUngranted.
func (k *keyBlocks) grant(ctx context.Context, count uint64) (catalog.Block, error) {
	res, err := k.log.Propose(ctx, catalog.Command{Keys: &catalog.Keys{Count: count}})
	if err := cmp.Or(err, res.Err); err != nil {
		return catalog.Block{}, fmt.Errorf("reserve a block of %d keys: %w", count, err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.hasGrantedLocked() {
		k.first, k.firstAt = res.Keys.From, k.now()
	}
	return res.Keys, nil
}

// highestUngranted returns the highest file key in the copies that the catalog had not granted when it was written; 0
// if there is none. Such a key shows that the masters have lost decisions, and could give it out a second time. Only
// volumes that get new file ids count, so foreign and adopted ones do not.
func (k *keyBlocks) highestUngranted(copies []volume.CopyReport) (highest volume.Key) {
	cat, _ := k.log.Catalog()
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, c := range copies {
		// A client of SeaweedFS may choose a key above LastRaisingKey. Skipping past it would use up the range of keys.
		if c.IsForeign() || c.MaxKey > catalog.LastRaisingKey {
			continue
		}
		writtenBeforeGrant := k.hasGrantedLocked() && c.MaxKey >= k.first && c.Modified.Before(k.firstAt)
		ungranted := c.MaxKey >= cat.Ceiling() || writtenBeforeGrant
		if !ungranted {
			continue
		}
		e, ok := cat.Volume(c.Volume)
		if getsNewIDs := ok && !e.Adopted() && (e.Restoring == nil || !e.Restoring.Adopted); getsNewIDs {
			highest = max(highest, c.MaxKey)
		}
	}
	return highest
}

// hasGrantedLocked reports whether a block was granted since the term began or the ceiling jumped.
func (k *keyBlocks) hasGrantedLocked() bool { return k.first != 0 }

// jump raises the ceiling far above key. Masters then discard the blocks that they have.
func (k *keyBlocks) jump(ctx context.Context, key volume.Key) error {
	if err := decide(ctx, k.log, catalog.Command{Keys: &catalog.Keys{Count: 1, Above: key}}); err != nil {
		return err
	}
	k.noteJump()
	return nil
}

// noteJump forgets the first block after the ceiling has jumped. The keys between that block and the new
// ceiling include some that other masters have granted, and those must not cause another jump.
func (k *keyBlocks) noteJump() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.first = 0
}

// skipUngrantedKeys makes new keys jump ahead if a node's full report shows a key that the catalog has not
// granted (rule R1). The node becomes ready for uploads only with the response to that report. So it never
// gets a key that it already has.
func (t *term) skipUngrantedKeys(r volume.Report) {
	key := t.keys.highestUngranted(r.Copies)
	if key == 0 {
		return
	}
	if err := t.keys.jump(t.ctx, key); err != nil { // this master no longer leads, or another runs an older build
		t.log.Debug("cannot skip keys", "err", err)
		return
	}
	t.log.Info("a volume has keys that the masters did not give out, or have forgotten; new file ids skip ahead",
		"peer", r.Node, "key", key)
}

// awaitFirstReports waits until all volume servers have reported or startupGrace is over, but only in a cluster with a
// single master. That master may have been restored from a snapshot, and only the reports tell it which keys are
// already in use.
func (t *term) awaitFirstReports(ctx context.Context) error {
	if time.Since(t.began) >= startupGrace {
		return nil
	}
	if masters, _ := t.opt.Masters(); len(masters) > 1 {
		return nil
	}
	for {
		observed := t.observed.Wait()
		if t.topo.AllReported() || time.Since(t.began) >= startupGrace {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: not all volume servers have reported yet: %w", volume.ErrUnavailable, ctx.Err())
		case <-observed:
		case <-time.After(roundInterval): // gossip may have changed
		}
	}
}
