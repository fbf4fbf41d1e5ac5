package placement

import (
	"cmp"
)

// A compaction writes all the live files of a volume again. So it waits while the disks have room to spare: much of
// what is live now will be garbage too by then.
const (
	// patientThreshold is the share of garbage from which a volume is compacted even then.
	patientThreshold = 0.9
	// patienceFrom is the share of a disk in use from which compaction waits less. At lowWatermark it does not wait.
	patienceFrom = 0.78
	// patienceSlack is the share of all disks that must be free beyond one disk's data for compaction to wait in full.
	patienceSlack = 0.06
	// smallVolumeDivisor divides the size limit. The compaction of a smaller volume is cheap, and does not wait.
	smallVolumeDivisor = 16
)

// GarbageRule says from which share of garbage volumes are compacted while no disk is short of space.
type GarbageRule struct {
	Threshold float64 // master.garbage_threshold; 0 is never
	MayWait   bool    // the operator has not set it
	patience  float64 // from 0 to 1
	largeFrom int64   // the size from which a volume waits
}

// At returns r for the disks as they are in v. Compaction waits only while the data of any one disk fits on the others,
// because garbage cannot be freed once a copy is lost. It does not wait if other programs use much of a disk.
func (r GarbageRule) At(v View, settings Settings) GarbageRule {
	if !r.MayWait {
		return r
	}
	type fileSystem struct{ all, used, room, stored int64 }
	disks, at := map[string]*fileSystem{}, map[Location]*fileSystem{}
	limit := settings.WithDefaults().VolumeLimit
	for _, n := range v.Nodes {
		for _, d := range n.Disks {
			if d.AllB == 0 || d.Missing || !n.Ready || n.Drain.Has(d.Dir) || n.Drain.Node {
				continue
			}
			name := fileSystemOf(n.ID, d)
			disks[name] = cmp.Or(disks[name], &fileSystem{all: int64(d.AllB), used: int64(d.AllB) - int64(d.FreeB), room: max(roomBeside(d, 1), 0)})
			at[Location{Node: n.ID, Dir: d.Dir}], limit = disks[name], d.VolumeLimit(limit)
		}
	}
	for vol := range v.eachVolume {
		for _, c := range vol.Copies {
			if fs := at[Location{Node: c.Node, Dir: c.Report.Dir}]; fs != nil {
				fs.stored += c.Report.OnDisk()
			}
		}
	}
	var all, room int64
	for _, fs := range disks {
		all, room = all+fs.all, room+fs.room
	}
	r.patience, r.largeFrom = min(float64(len(disks)), 1), limit/smallVolumeDivisor
	for _, fs := range disks {
		ofDisk := (lowWatermark - float64(fs.used)/float64(fs.all)) / (lowWatermark - patienceFrom)
		afterItsLoss := float64(room-fs.room-fs.stored) / float64(all) / patienceSlack
		r.patience = max(min(r.patience, ofDisk, afterItsLoss), 0)
		if isShared := fs.used-fs.stored >= fs.all/4; isShared {
			r.patience = 0
		}
	}
	return r
}

// IsDue reports whether vol has enough garbage to be compacted.
func (r GarbageRule) IsDue(vol *Volume) bool {
	from := r.Threshold
	switch {
	case from == 0:
		return false
	case vol.Entry.Coding != nil && r.MayWait:
		from = max(from, minShardGarbage)
	case vol.Entry.Coding != nil:
		from = max(from, shardGarbageThreshold)
	}
	if vol.size() >= r.largeFrom {
		from += r.patience * (patientThreshold - from)
	}
	return vol.GarbageShare() >= from
}

// growsByRewrite reports whether the whole copies of the live files of vol take more space than its shards.
func (vol *Volume) growsByRewrite() bool {
	e := vol.Entry
	return (1-vol.GarbageShare())*float64(e.Spec.Placement.Copies()*e.Coding.Data) > float64(e.Coding.Data+e.Coding.Parity)
}
