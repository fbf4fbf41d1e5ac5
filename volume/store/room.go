package store

import (
	"sync/atomic"

	"weedd/volume"
	"weedd/volume/store/volumedir"
)

// buildSize is what a compaction under way takes of its disk.
type buildSize struct {
	leftOut int64 // bytes of the old .dat that it does not copy; later garbage is copied with the tail
	written atomic.Int64
}

// demandLocked returns what a compaction of v asks of its disk.
func (v *Volume) demandLocked() volumedir.Demand {
	stats := v.counts.Stats(v.end, v.modified, v.super.Revision)
	d := volumedir.Demand{Dir: v.dir, Needs: stats.CompactedSize(), Frees: stats.Garbage()}
	if b := v.compactor.building.Load(); b != nil {
		d.Needs += d.Frees - b.leftOut // the garbage that came after the build began is copied, too
		d.Written = b.written.Load()
	}
	return d
}

func (v *Volume) demand() volumedir.Demand {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.demandLocked()
}

// demands lists what the compaction of each served copy of ours would ask of its disk. It asks the
// copies after it has released the lock of the store.
func (s *Store) demands() []volumedir.Demand {
	s.mu.Lock()
	copies := make([]*Volume, 0, len(s.volumes))
	for _, served := range s.volumes {
		if v, ok := served.(*Volume); ok {
			copies = append(copies, v)
		}
	}
	s.mu.Unlock()
	list := make([]volumedir.Demand, len(copies))
	for i, v := range copies {
		list[i] = v.demand()
	}
	return list
}

// Room returns how many bytes of uploads v can take. It sets no limit if the directory is not
// monitored. It does no I/O.
func (v *Volume) Room() volume.Room { return v.dir.Room(v.demand().Needs) }

// ReachedLimit reports whether v, with so many more bytes, is too large for new files. The limit follows from the size of its
// disk. It does no I/O.
func (v *Volume) ReachedLimit(pending int64) bool { return v.End()+pending >= v.dir.VolumeLimit() }
