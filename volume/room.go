package volume

// A disk keeps the room to compact its largest volume. So that this room is small, a volume takes new
// files only up to a share of its disk. STORAGE.md has the whole argument.

const (
	volumesPerDisk = 16      // a volume is full at this fraction of its disk
	minVolumeLimit = 1 << 20 // however small the disk is
	// minGarbageDivisor divides the limit of a volume. Less garbage is not worth a compaction, even on
	// a full disk.
	minGarbageDivisor = 100

	// A compaction leaves maxSpare free, or this fraction of a smaller disk.
	maxSpare     = 8 << 20
	spareDivisor = 64

	recordOverhead = 28 // bytes of a record that DeletedB does not count: header, checksum and time
	indexRowSize   = 16
)

// VolumeLimit returns the size at which a volume on this disk stops taking new files: a fixed share of the
// disk, and at most the configured limit. A directory with few slots gets larger volumes, or it could not be
// filled.
func (d DiskReport) VolumeLimit(configured int64) int64 {
	if d.AllB == 0 || d.Max <= 0 {
		return configured
	}
	share := d.AllB / uint64(min(volumesPerDisk, d.Max))
	return int64(min(max(share, minVolumeLimit), uint64(configured)))
}

// MinGarbage returns the least garbage for which a volume of this limit is compacted to make room.
func MinGarbage(limit int64) int64 { return limit / minGarbageDivisor }

// SpaceToCompact returns how many bytes must be free to compact a volume into new files of the given size, on a
// disk of the given capacity. That is the size plus a small margin. The margin is small because a compaction is
// what frees space on a nearly full disk.
func SpaceToCompact(size int64, disk uint64) uint64 {
	return uint64(size) + min(uint64(size), maxSpare, disk/spareDivisor)
}

// Stats returns the figures of r.
func (r *CopyReport) Stats() Stats {
	return Stats{Files: r.Files, Deleted: r.Deleted, DeletedB: r.DeletedB, MaxKey: r.MaxKey, Size: r.Size, Modified: r.Modified, Revision: r.Revision}
}

// Garbage returns how many bytes a compaction frees at least.
func (s Stats) Garbage() int64 { return min(s.DeletedB+int64(s.Deleted)*recordOverhead, s.Size) }

// CompactedSize returns how many bytes a compaction writes at most, with the index. No deletion
// raises it.
func (s Stats) CompactedSize() int64 {
	return s.Size - s.Garbage() + int64(s.Files-min(s.Deleted, s.Files))*indexRowSize
}

// Room says how many bytes of uploads a copy can take, so that its disk still has the room to compact
// each of its volumes. The zero value sets no limit.
type Room struct {
	Limited bool
	Now     int64
	Soon    int64 // once the garbage on its disk is compacted
	// Taken says that another program has filled the disk at a stroke, or that half of that room is gone. Uploads
	// that were admitted at the same time take less, and a volume that is half garbage still fits then.
	Taken bool
	// MaxVolume is the size up to which the disk always keeps the room for a volume.
	MaxVolume int64
	// InReserve says that no more is free than what volumes must leave to the metadata of S3.
	InReserve bool
}
