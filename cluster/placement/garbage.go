package placement

import (
	"cmp"
	"math/bits"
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
	disks, volumeLimit := measureFileSystems(v, settings.WithDefaults().VolumeLimit)
	r.patience, r.largeFrom = patienceOf(disks), volumeLimit/smallVolumeDivisor
	return r
}

// fileSystemUse has the bytes of one file system.
type fileSystemUse struct {
	all, used int64
	room      int64 // for further copies, see roomBeside
	stored    int64 // in copies of volumes
}

// measureFileSystems returns the file systems that take copies, and the size limit of a volume on the smallest of
// them. That is limit at most.
func measureFileSystems(v View, limit int64) (disks map[string]*fileSystemUse, volumeLimit int64) {
	disks = map[string]*fileSystemUse{}
	byDir := map[Location]*fileSystemUse{}
	for _, n := range v.Nodes {
		for _, d := range n.Disks {
			if d.AllB == 0 || d.Missing || !n.Ready || n.Drain.Has(d.Dir) || n.Drain.Node {
				continue
			}
			name := fileSystemOf(n.ID, d)
			room := max(roomBeside(d, minimalUploads), 0)
			use := &fileSystemUse{all: int64(d.AllB), used: int64(d.AllB) - int64(d.FreeB), room: room}
			disks[name] = cmp.Or(disks[name], use) // directories may share a file system; the first report counts
			byDir[Location{Node: n.ID, Dir: d.Dir}] = disks[name]
			limit = d.VolumeLimit(limit)
		}
	}
	for vol := range v.eachVolume {
		for _, c := range vol.Copies {
			if fs := byDir[Location{Node: c.Node, Dir: c.Report.Dir}]; fs != nil {
				fs.stored += c.Report.OnDisk()
			}
		}
	}
	return disks, limit
}

// patienceOf returns how far compactions may wait, from 0 (not at all) to 1 (in full). That is the least that any of
// the disks allows.
func patienceOf(disks map[string]*fileSystemUse) float64 {
	if len(disks) == 0 {
		return 0
	}
	var total fileSystemUse
	for _, fs := range disks {
		total.all += fs.all
		total.room += fs.room
	}
	patience := 1.0
	for _, fs := range disks {
		if fs.isSharedWithOthers() {
			return 0
		}
		patience = min(patience, fs.patienceByFullness(), fs.patienceAfterLoss(total))
	}
	return max(patience, 0)
}

// patienceByFullness falls from 1 at patienceFrom to 0 at lowWatermark.
func (fs *fileSystemUse) patienceByFullness() float64 {
	usedShare := float64(fs.used) / float64(fs.all)
	return (lowWatermark - usedShare) / (lowWatermark - patienceFrom)
}

// patienceAfterLoss is 0 if the copies of fs would just fit on the other disks, and 1 with patienceSlack to spare.
func (fs *fileSystemUse) patienceAfterLoss(total fileSystemUse) float64 {
	roomLeft := total.room - fs.room - fs.stored
	return float64(roomLeft) / float64(total.all) / patienceSlack
}

func (fs *fileSystemUse) isSharedWithOthers() bool {
	ofOtherPrograms := fs.used - fs.stored
	return ofOtherPrograms >= fs.all/4
}

// IsDue reports whether vol has enough garbage to be compacted. That takes a share of r.Threshold, but may take more
// for a volume in shards, and for a large volume while the disks have room to spare (see At).
func (r GarbageRule) IsDue(vol *Volume) bool {
	neededShare := r.Threshold
	switch {
	case neededShare == 0: // automatic compaction is off
		return false
	case vol.Entry.Coding != nil && r.MayWait: // the threshold is the default, not an operator's
		neededShare = max(neededShare, minShardGarbage)
	case vol.Entry.Coding != nil:
		neededShare = max(neededShare, shardGarbageThreshold)
	}
	if vol.size() >= r.largeFrom { // patience moves the share towards patientThreshold
		neededShare += r.patience * (patientThreshold - neededShare)
	}
	return vol.GarbageShare() >= neededShare
}

// growsByRewrite reports whether the whole copies of the live files of vol take more space than its shards.
func (vol *Volume) growsByRewrite() bool { return vol.copiesOutgrow(vol.Entry.Coding.All()) }

// copiesOutgrow is growsByRewrite for the shards in a bit mask.
func (vol *Volume) copiesOutgrow(shards uint32) bool {
	e := vol.Entry
	liveShare := 1 - vol.GarbageShare()
	inCopies := liveShare * float64(e.Spec.Placement.Copies()*e.Coding.Data) // counted in shards
	return inCopies > float64(bits.OnesCount32(shards))
}
