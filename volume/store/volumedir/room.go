package volumedir

import (
	"math"

	"weedd/volume"
	"weedd/volume/base/pace"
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

// measureRoom notes in c what the compactions of all copies on the file system of d ask of it: the most
// space that one of them needs (c.largest), what running ones have written (c.built), and the garbage that
// worthwhile ones with enough space will free (c.garbage). It also sets c.headroom. It does nothing if the
// free space is unknown or ample.
func (d *Dir) measureRoom(c *condition) {
	if d.opts.Demands == nil || !c.knowsSpace() || c.space.Free >= ampleSpace {
		return
	}
	if d.opts.Headroom != nil { // what new files must leave to others, beyond MinFree
		c.headroom = max(d.opts.Headroom(c.space), d.opts.MinFree) - d.opts.MinFree
	}
	var onThisDisk []Demand
	for _, demand := range d.opts.Demands() {
		if demand.Dir == d || demand.Dir.latest.Load().isOn(c.space.Device) {
			onThisDisk = append(onThisDisk, demand)
			c.built += demand.Written
		}
	}
	minGarbage := volume.MinGarbage(d.volumeLimit(c))
	for _, demand := range onThisDisk {
		d.keepRoom(c, demand.Needs)                                   // raises c.largest
		worthwhile := demand.Frees >= max(minGarbage, demand.Needs/9) // Needs is the live data, so a tenth of the volume is garbage
		if worthwhile && demand.Needs <= d.freeBeforeCompaction(c) {
			c.garbage += demand.Frees
		}
	}
}

// freeBeforeCompaction estimates the free space without the new files of a compaction under way.
func (d *Dir) freeBeforeCompaction(c *condition) int64 {
	return int64(min(d.estimateFree(c), math.MaxInt64/2)) + c.built
}

// keepsRoomFor reports whether the disk keeps space free for a compaction that needs n bytes. It
// always does for a volume of up to a quarter of the disk, and for a larger one only while the space
// is there.
func (d *Dir) keepsRoomFor(c *condition, n int64) bool {
	return uint64(n) <= c.space.All/alwaysKeptDivisor || n <= d.freeBeforeCompaction(c)
}

// KeepRoom notes that a copy has grown, so that its compaction needs n bytes.
func (d *Dir) KeepRoom(n int64) {
	if c := d.latest.Load(); c != nil && c.knowsSpace() {
		d.wakeIfFills(c, func() { d.keepRoom(c, n) })
	}
}

// keepRoom raises c.largest, the space that is kept free for the largest compaction, to n bytes. It does
// not if the disk is too small or too full to keep that much. Several writers may call it at once.
func (d *Dir) keepRoom(c *condition, n int64) {
	for {
		was := c.largest.Load()
		if n <= was || !d.keepsRoomFor(c, n) {
			return
		}
		if c.largest.CompareAndSwap(was, n) {
			return
		}
	}
}

// kept returns how many free bytes new files must leave besides MinFree: what the largest compaction
// has yet to write, and the headroom for others.
func (c *condition) kept() uint64 { return uint64(max(c.largest.Load()-c.built, 0)) + c.headroom }

// Kept returns how many free bytes of d new files must leave, besides MinFree.
func (d *Dir) Kept() int64 {
	if c := d.latest.Load(); c != nil {
		return int64(c.kept())
	}
	return 0
}

// Headroom returns the part of Kept that is left to others.
func (d *Dir) Headroom() int64 {
	if c := d.latest.Load(); c != nil {
		return int64(c.headroom)
	}
	return 0
}

// Room returns how many bytes of uploads a copy can take, now and once the garbage on its disk is
// compacted. own is the space that the copy's own compaction needs now. After the uploads there must be
// space for the largest compaction on the disk, the headroom, and a quarter of MinFree for deletions. The copy's own
// compaction must still fit, too; for that each uploaded byte counts twice, as the compaction copies it.
// Taken is set if half of the room that is kept is gone, or another program has filled the disk.
func (d *Dir) Room(own int64) volume.Room {
	c := d.latest.Load()
	if c == nil || !c.knowsSpace() || d.estimateFree(c) >= ampleSpace {
		return volume.Room{} // no limit: the space is unknown or ample
	}
	free, largest := d.freeBeforeCompaction(c), c.largest.Load()
	keepsOwn := d.keepsRoomFor(c, own) // false if the copy is too large for the disk to keep room for it
	uploadsThatFit := func(free int64) int64 {
		free -= int64(d.opts.MinFree / 4)
		fit := free - largest - int64(c.headroom)
		if keepsOwn {
			fit = min(fit, (free-own)/2)
		}
		return max(fit, 0)
	}
	halfIsGone := free < max(largest/2, int64(d.opts.MinFree/8))           // less than half of what is kept for a compaction, or for deletions
	filledByOthers := c.squeezed && free < largest+int64(d.opts.MinFree/2) // squeezed: another program has filled the disk at a stroke
	return volume.Room{Limited: true, Now: uploadsThatFit(free), Soon: uploadsThatFit(free + c.garbage), Taken: halfIsGone || filledByOthers,
		MaxVolume: int64(c.space.All / alwaysKeptDivisor), InReserve: c.headroom > 0 && d.estimateFree(c) < d.opts.MinFree+c.headroom}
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
func (d *Dir) CheckSoon() { pace.Wake(d.wakeup) }
