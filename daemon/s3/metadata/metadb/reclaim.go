package metadb

import (
	"bytes"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"weedd/volume/base/pace"
)

// A deleted row gives its room back in three steps: its tombstone is flushed, a compaction drops both, and a new
// checkpoint releases the old table. Pebble and raft take these steps only for later writes, which a full disk refuses.
const (
	// reclaimEvery is how often an engine that deletes rows looks whether a flush or a compaction is due.
	reclaimEvery = 15 * time.Second
	// A step is due if it frees minReclaim bytes, and a reclaimShare-th of those that it touches.
	minReclaim   = 1 << 20
	reclaimShare = 10
	// typicalValue stands for the size of a deleted row's value, which the batch does not know.
	typicalValue = 100

	// With less room than tightRoom, and than a sixth of the disk, a compaction is followed by tightRest.
	tightRoom = 256 << 20
	tightRest = 2 * time.Second
)

func isWorthwhile(freed, touched uint64) bool { return freed >= max(minReclaim, touched/reclaimShare) }

func (e *engine) noteDeleted(bytes int64) {
	e.deleted.Add(bytes)
	pace.Wake(e.tombstones.deleted)
}

// findGarbage returns a span that is worth a compaction, and for whose new tables the disk has room. It also has
// recent tombstones flushed, so that a later call finds them.
func (e *engine) findGarbage() (garbage span, found bool) {
	_ = e.use(func() error {
		if e.deleted.Load() >= minReclaim {
			e.deleted.Store(0)
			if _, err := e.db.AsyncFlush(); err != nil {
				return err
			}
		}
		levels, err := e.db.SSTables(pebble.WithProperties())
		if err != nil {
			return err
		}
		tables := slices.Concat(levels...)
		for i, t := range slices.Concat(levels[:len(levels)-1]...) { // Pebble drops the tombstones of the last level by itself
			freed := t.TableStats.PointDeletionsBytesEstimate + t.TableStats.RangeDeletionsBytesEstimate
			if i < len(levels[0]) && t.Properties.NumRangeDeletions > 0 { // Pebble's estimate leaves out the other flushes that wait
				freed += sizeWithin(levels[0], spanOf(t)) - t.Size
			}
			if freed < minReclaim {
				continue
			}
			s := spanOf(t)
			if touched := sizeWithin(tables, s); isWorthwhile(freed, touched) && e.hasRoomFor(touched-min(freed, touched)) {
				garbage, found = s, true
				break
			}
		}
		return nil
	})
	return garbage, found
}

func spanOf(t pebble.SSTableInfo) span {
	return span{bytes.Clone(t.Smallest.UserKey), append(bytes.Clone(t.Largest.UserKey), 0)}
}

// sizeWithin returns the bytes of the tables that overlap s.
func sizeWithin(tables []pebble.SSTableInfo, s span) (size uint64) {
	for _, t := range tables {
		if s.overlaps(spanOf(t)) {
			size += t.Size
		}
	}
	return size
}

// hasRoomFor reports whether the disk has room for new tables of that size. It asks for twice as much, since size is an estimate.
func (e *engine) hasRoomFor(size uint64) bool {
	disk, err := e.fs.GetDiskUsage(e.dir)
	return err != nil || 2*size < disk.AvailBytes
}

// restIfTight pauses after a compaction if the disk is nearly full. The tables that the compaction has replaced stay on
// disk until the member renews its checkpoint, so several compactions in a row would use up the remaining room.
func (e *engine) restIfTight() {
	if disk, err := e.fs.GetDiskUsage(e.dir); err == nil && disk.AvailBytes < min(tightRoom, disk.TotalBytes/6) {
		pace.Sleep(e.ctx, tightRest)
	}
}

// IsCheckpointStale reports whether a new checkpoint would free room, since the rows no longer use many of its tables.
func (db *DB) IsCheckpointStale() bool {
	inUse, e := map[string]bool{}, db.engine.Load()
	err := e.use(func() error {
		levels, err := e.db.SSTables()
		for _, t := range slices.Concat(levels...) {
			inUse[t.BackingSSTNum.String()+".sst"] = true
		}
		return err
	})
	var stale, all uint64
	for _, f := range db.checkpoints.newest().Files {
		all += uint64(f.Size)
		if isTable(f.Name) && !inUse[f.Name] {
			stale += uint64(f.Size)
		}
	}
	return err == nil && isWorthwhile(stale, all)
}
