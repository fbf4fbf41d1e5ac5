package volumedir

import (
	"math"

	"weedd/volume"
)

// Demand is what the compaction of one copy asks of its disk, in bytes.
type Demand struct {
	Dir     *Dir
	Needs   int64 // for the new files
	Written int64 // of these, by a compaction under way
	Frees   int64
}

const (
	// ampleSpace is free space with which any volume can be compacted, and any upload stored. Copies
	// are not examined while there is that much.
	ampleSpace = 128 << 30
	// alwaysKeptDivisor divides the size of a disk. The room for a larger volume is kept only while it
	// is there: a disk that an earlier build has filled would otherwise refuse uploads for nothing.
	alwaysKeptDivisor = 4
)

// measureRoom notes in c what the copies on the file system of d ask of it.
func (d *Dir) measureRoom(c *condition) {
	if d.opts.Demands == nil || c.space.All == 0 || c.space.Free >= ampleSpace {
		return
	}
	if d.opts.Headroom != nil {
		c.headroom = max(d.opts.Headroom(c.space), d.opts.MinFree) - d.opts.MinFree
	}
	var here []Demand
	for _, demand := range d.opts.Demands() {
		if other := demand.Dir.latest.Load(); demand.Dir == d || other != nil && c.space.Device != "" && other.space.Device == c.space.Device {
			here = append(here, demand)
			c.built += demand.Written
		}
	}
	minGarbage := volume.MinGarbage(d.volumeLimit(c))
	for _, demand := range here {
		d.keepRoom(c, demand.Needs)
		if demand.Frees >= max(minGarbage, demand.Needs/9) && demand.Needs <= d.freeBeforeCompaction(c) { // a tenth of the volume
			c.garbage += demand.Frees
		}
	}
}

// freeBeforeCompaction estimates the free space without the new files of a compaction under way.
func (d *Dir) freeBeforeCompaction(c *condition) int64 {
	return int64(min(d.estimateFree(c), math.MaxInt64/2)) + c.built
}

// keepsRoomFor reports whether the disk keeps the room for a compaction that needs n bytes.
func (d *Dir) keepsRoomFor(c *condition, n int64) bool {
	return uint64(n) <= c.space.All/alwaysKeptDivisor || n <= d.freeBeforeCompaction(c)
}

// KeepRoom notes that a copy has grown, so that its compaction needs n bytes.
func (d *Dir) KeepRoom(n int64) {
	if c := d.latest.Load(); c != nil && c.space.All > 0 {
		d.wakeIfFills(c, func() { d.keepRoom(c, n) })
	}
}

func (d *Dir) keepRoom(c *condition, n int64) {
	for was := c.largest.Load(); n > was && d.keepsRoomFor(c, n) && !c.largest.CompareAndSwap(was, n); {
		was = c.largest.Load()
	}
}

// kept returns how many of the free bytes new files must leave, besides MinFree.
func (c *condition) kept() uint64 { return uint64(max(c.largest.Load()-c.built, 0)) + c.headroom }

// Kept returns how many free bytes of d new files must leave, besides MinFree.
func (d *Dir) Kept() int64 {
	if c := d.latest.Load(); c != nil {
		return int64(c.kept())
	}
	return 0
}

// Room returns the room of a copy whose compaction needs own bytes. An upload takes its bytes twice
// if it makes that copy the largest. A quarter of MinFree stays for deletions.
func (d *Dir) Room(own int64) volume.Room {
	c := d.latest.Load()
	if c == nil || c.space.All == 0 || d.estimateFree(c) >= ampleSpace {
		return volume.Room{}
	}
	free, largest, keepsOwn := d.freeBeforeCompaction(c), c.largest.Load(), d.keepsRoomFor(c, own)
	uploads := func(free int64) int64 {
		free -= int64(d.opts.MinFree / 4)
		if keepsOwn {
			return max(min(free-largest, (free-own)/2), 0)
		}
		return max(free-largest, 0)
	}
	taken := free < max(largest/2, int64(d.opts.MinFree/8)) || c.squeezed && free < largest+int64(d.opts.MinFree/2)
	return volume.Room{Limited: true, Now: uploads(free), Soon: uploads(free + c.garbage), Taken: taken, MaxVolume: int64(c.space.All / alwaysKeptDivisor)}
}

// VolumeLimit returns the size from which a volume in d takes no new files, unless the masters have
// a lower limit.
func (d *Dir) VolumeLimit() int64 {
	if c := d.latest.Load(); c != nil {
		return d.volumeLimit(c)
	}
	return math.MaxInt64
}

func (d *Dir) volumeLimit(c *condition) int64 {
	r := volume.DiskReport{AllB: c.space.All, Max: d.Max}
	if d.Max == 0 {
		r.Max = volume.SpareSlots
	}
	return r.VolumeLimit(math.MaxInt64)
}

// wakeIfFills calls change. If that fills the disk the next check comes immediately, so that the
// masters hear of it.
func (d *Dir) wakeIfFills(c *condition, change func()) {
	was := d.isFull(c)
	change()
	if !was && d.isFull(c) {
		d.CheckSoon()
	}
}

// CheckSoon has the directory checked at once, because its free space has changed.
func (d *Dir) CheckSoon() {
	select {
	case d.wakeup <- struct{}{}:
	default:
	}
}
