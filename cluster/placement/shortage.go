package placement

import (
	"cmp"
	"fmt"
	"slices"

	"weedd/cluster"
	"weedd/volume"
)

const (
	// A disk is short of space if less is free than shortFactor times the room for its largest
	// compaction, and shortMargin. That is before an overwrite of its largest file can be refused.
	shortFactor = 3
	shortMargin = 128 << 20
	// shortThresholdDivisor divides master.garbage_threshold on such a disk.
	shortThresholdDivisor = 3
	// maxCompaction is more than any compaction writes.
	maxCompaction = 64 << 30
)

// Shortage is a directory that is short of space.
type Shortage struct {
	Node    volume.NodeID
	Disk    volume.DiskReport
	Stored  int64     // bytes of all copies on its file system
	OfS3    int64     // the part of that in volumes of S3
	Garbage []Garbage // of the volumes there that are worth a compaction, the most first
	// LacksCopies says that nearly all data there is in volumes that lack a copy. Deleting that frees no room.
	LacksCopies bool
	// Stranded is the garbage there in volumes that have a holder down or missing. Much of it may free no room.
	Stranded int64
}

// Garbage is the garbage of one volume.
type Garbage struct {
	Volume *Volume
	Bytes  int64
	Obstacle
}

// Obstacle says why a volume cannot be compacted. The zero value means that it can.
type Obstacle struct {
	Why       string
	LacksCopy bool // that is the reason
	// Lacks is how many bytes are missing on the disk At, if that is the reason.
	Lacks int64
	At    Location
}

// storedCopy is a copy in a directory.
type storedCopy struct {
	vol    *Volume
	report *volume.CopyReport
}

// Shortages lists the directories of alive nodes that are short of space. Such a directory is full, or has less free
// than shortFactor times the compacted size of its largest copy, plus a margin. For each it lists the garbage that is
// worth a compaction. threshold is master.garbage_threshold.
func Shortages(v View, settings Settings, threshold float64) (out []Shortage) {
	settings = settings.WithDefaults()
	c := newCandidates(View{Nodes: v.Nodes})
	copies, strayBytes := c.copiesOnTightDisks(v), c.bytesOfStrays(v.Strays)
	for _, s := range c.all {
		for _, d := range s.Disks {
			copiesHere, mayBeShort := copies[fileSystemOf(s.ID, d)] // copies has a key for each such file system
			if !mayBeShort || !s.Alive {
				continue
			}
			storedBytes, largestCompaction := strayBytes[fileSystemOf(s.ID, d)], int64(0)
			for _, held := range copiesHere {
				storedBytes += held.report.OnDisk()
				largestCompaction = max(largestCompaction, held.report.Stats().CompactedSize())
			}
			if d.Full || d.FreeB < shortBelow(d, largestCompaction) {
				garbage := c.garbageOf(copiesHere, d, settings, threshold)
				out = append(out, Shortage{Node: s.ID, Disk: d, Stored: storedBytes, OfS3: bytesOfS3(copiesHere),
					Garbage: garbage, LacksCopies: c.mostlyLackCopies(copiesHere), Stranded: c.strandedGarbage(copiesHere)})
			}
		}
	}
	return out
}

func bytesOfS3(copies []storedCopy) (bytes int64) {
	for _, held := range copies {
		if volume.IsReserved(held.vol.Entry.Spec.Collection) {
			bytes += held.report.OnDisk()
		}
	}
	return bytes
}

func (c *candidates) strandedGarbage(copies []storedCopy) (bytes int64) {
	for _, held := range copies {
		if e := held.vol.Entry; len(c.withoutDown(e.InSync)) < e.Copies() {
			bytes += int64(held.vol.GarbageShare() * float64(held.report.OnDisk()))
		}
	}
	return bytes
}

// mostlyLackCopies reports whether over seven eighths of these bytes are in volumes that lack a copy.
func (c *candidates) mostlyLackCopies(copies []storedCopy) bool {
	var all, whole int64
	for _, held := range copies {
		all += held.report.OnDisk()
		if !c.lacksCopiesToCompact(held.vol) {
			whole += held.report.OnDisk()
		}
	}
	return 8*whole < all
}

// S3MostlyLacksCopies is Shortage.LacksCopies for all volumes of S3.
func S3MostlyLacksCopies(v View) bool {
	var copies []storedCopy
	for i, vol := range v.Volumes {
		for _, c := range vol.Copies {
			if c.Report != nil && volume.IsReserved(vol.Entry.Spec.Collection) {
				copies = append(copies, storedCopy{&v.Volumes[i], c.Report})
			}
		}
	}
	return newCandidates(View{Nodes: v.Nodes}).mostlyLackCopies(copies)
}

// shortBelow returns the free bytes below which d is short of space, if its largest compaction writes so many.
func shortBelow(d volume.DiskReport, largestCompaction int64) uint64 {
	margin := min(shortMargin, d.AllB/4)
	return uint64(shortFactor*largestCompaction) + margin
}

// fileSystemOf returns a key that is the same for all directories on one file system. A directory whose device
// is not known counts as a file system of its own.
func fileSystemOf(node volume.NodeID, d volume.DiskReport) string {
	return cmp.Or(d.Device, string(node)+"\n"+d.Dir)
}

// bytesOfStrays adds up the copies that no entry names, by file system.
func (c *candidates) bytesOfStrays(strays []Stray) map[string]int64 {
	bytes := map[string]int64{}
	for _, s := range strays {
		if d, ok := c.diskAt(Location{Node: s.Node, Dir: s.Report.Dir}); ok {
			bytes[fileSystemOf(s.Node, d)] += s.Report.OnDisk()
		}
	}
	return bytes
}

// copiesOnTightDisks lists the copies on each file system that may be short of space, by the key of fileSystemOf. It
// leaves out the file systems with so much free that no compaction could make them short.
func (c *candidates) copiesOnTightDisks(v View) map[string][]storedCopy {
	copies, fileSystemAt := map[string][]storedCopy{}, map[Location]string{}
	for _, s := range c.all {
		for _, d := range s.Disks {
			isWritable := d.AllB > 0 && d.Fenced == "" // and its size is known
			if d.Full || isWritable && d.FreeB < shortFactor*maxCompaction {
				fileSystem := fileSystemOf(s.ID, d)
				copies[fileSystem] = nil // it is listed even if it has no copies
				fileSystemAt[Location{Node: s.ID, Dir: d.Dir}] = fileSystem
			}
		}
	}
	if len(fileSystemAt) == 0 {
		return nil
	}
	for i := range v.Volumes {
		for _, held := range v.Volumes[i].Copies {
			if fileSystem, ok := fileSystemAt[Location{Node: held.Node, Dir: held.Report.Dir}]; ok {
				copies[fileSystem] = append(copies[fileSystem], storedCopy{&v.Volumes[i], held.Report})
			}
		}
	}
	return copies
}

// garbageOf lists the volumes with a copy on the short disk d whose garbage is worth a compaction, the most garbage
// first. The garbage must have a minimum size. Unless d is full, it must also reach a lowered threshold. A volume in
// shards always needs a large share: with less, its compacted whole copies would take more space than its shards.
func (c *candidates) garbageOf(
	copies []storedCopy, d volume.DiskReport, settings Settings, threshold float64,
) (out []Garbage) {
	minBytes, listed := volume.MinGarbage(d.VolumeLimit(settings.VolumeLimit)), map[volume.ID]bool{}
	for _, stored := range copies {
		vol, garbageBytes := stored.vol, stored.report.Stats().Garbage()
		thresholdBytes := threshold / shortThresholdDivisor * float64(stored.report.Size)
		isWorth := d.Full || float64(garbageBytes) >= thresholdBytes
		if vol.Entry.Coding != nil {
			isWorth = c.isWorthARewriteForSpace(vol, threshold)
		}
		if isWorth && garbageBytes >= minBytes && !listed[vol.Entry.Volume] {
			listed[vol.Entry.Volume] = true
			out = append(out, Garbage{Volume: vol, Bytes: garbageBytes, Obstacle: c.obstacleToCompaction(vol)})
		}
	}
	slices.SortFunc(out, func(a, b Garbage) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Volume.Entry.Volume, b.Volume.Entry.Volume))
	})
	return out
}

// CompactableForRoom lists the volumes that may be compacted now to end the shortages, those with the
// most garbage first. It includes those whose last attempt has failed.
func CompactableForRoom(v View, shortages []Shortage) []Volume {
	if len(shortages) == 0 {
		return nil
	}
	wanted, listed := View{Nodes: v.Nodes, Strays: v.Strays}, map[volume.ID]bool{}
	for _, s := range shortages {
		for _, g := range s.Garbage {
			if id := g.Volume.Entry.Volume; g.Lacks == 0 && !listed[id] { // no disk lacks room for the compaction
				listed[id] = true
				wanted.Volumes = append(wanted.Volumes, *g.Volume)
			}
		}
	}
	return Compactable(wanted, 0) // any share of garbage will do, since Shortages has judged that
}

// ObstacleToCompaction says why vol cannot be compacted until something changes.
func ObstacleToCompaction(v View, vol *Volume) Obstacle {
	return newCandidates(View{Nodes: v.Nodes}).obstacleToCompaction(vol)
}

// obstacleToCompaction says why vol cannot be compacted: a copy is missing, the volume is read-only, a disk lacks room
// for the new files, or the last attempt has failed. It returns the zero Obstacle if there is none.
func (c *candidates) obstacleToCompaction(vol *Volume) Obstacle {
	e, primary := vol.Entry, vol.reportFrom(vol.Entry.Primary)
	switch {
	case primary == nil || e.Unsure || c.lacksCopiesToCompact(vol):
		return Obstacle{Why: "a copy is down or not in sync", LacksCopy: true}
	case !e.State.Changeable():
		return Obstacle{Why: "it is read-only"}
	case primary.Compacting: // it is being compacted already
		return Obstacle{}
	}
	fullDisks := c.disksWithoutRoom(vol, primary.Stats().CompactedSize())
	writingCopies := len(e.InSync)
	if e.Coding != nil { // only the copies that are to become whole write new files
		writingCopies = e.Wholes()
	}
	if copiesWithRoom := len(c.withoutDown(e.InSync)) - len(fullDisks); copiesWithRoom < writingCopies {
		return fullDisks[0]
	}
	if primary.Compaction != "" { // none is running, so this says why the last one was abandoned
		return Obstacle{Why: "the last attempt was " + primary.Compaction}
	}
	return Obstacle{}
}

// lacksCopiesToCompact reports whether a copy of vol is missing, joining, down or bad. A volume in shards is rewritten
// without the holders that are down, since their shards may have no other place until a disk is replaced.
func (c *candidates) lacksCopiesToCompact(vol *Volume) bool {
	e := vol.Entry
	inSync, joining, needed := e.InSync, e.Joining, e.Wholes()
	if isInShards(e) && !c.hasTooFewShards(vol) && !vol.hasUnrepairableShards() {
		inSync, joining = c.withoutDown(inSync), c.withoutDown(joining)
	} else {
		needed = max(needed, e.Copies())
	}
	isUnusable := func(h volume.Holder) bool { return !c.isAlive(h) || vol.isBad(h) }
	return len(joining) > 0 || len(inSync) < needed || slices.ContainsFunc(inSync, isUnusable)
}

func (c *candidates) withoutDown(holders []volume.Holder) []volume.Holder {
	return slices.DeleteFunc(slices.Clone(holders), func(h volume.Holder) bool { return !c.isAlive(h) })
}

// disksWithoutRoom returns an obstacle for each copy of vol in sync whose disk lacks the room to compact it into files
// of size bytes. A disk whose size is not known is no obstacle.
func (c *candidates) disksWithoutRoom(vol *Volume, size int64) (out []Obstacle) {
	for _, h := range c.withoutDown(vol.Entry.InSync) {
		d, ok := c.diskOfCopy(vol, h)
		if needs := volume.SpaceToCompact(size, d.AllB); ok && d.AllB > 0 && d.FreeB < needs {
			why := fmt.Sprintf("that needs %s in %s of node %s, and %s are free",
				cluster.Bytes(needs), d.Dir, h.Node, cluster.Bytes(d.FreeB))
			out = append(out, Obstacle{Why: why, Lacks: int64(needs - d.FreeB), At: Location{Node: h.Node, Dir: d.Dir}})
		}
	}
	return out
}

func (c *candidates) diskOfCopy(vol *Volume, h volume.Holder) (volume.DiskReport, bool) {
	if r := vol.reportFrom(h.Node); r != nil {
		return c.diskAt(Location{Node: h.Node, Dir: r.Dir})
	}
	return volume.DiskReport{}, false
}

func (c *candidates) diskAt(at Location) (volume.DiskReport, bool) {
	if s := c.byID[at.Node]; s != nil {
		if i := slices.IndexFunc(s.Disks, func(d volume.DiskReport) bool { return d.Dir == at.Dir }); i >= 0 {
			return s.Disks[i], true
		}
	}
	return volume.DiskReport{}, false
}

// sizeLimit returns the size from which vol takes no new files: the smallest limit of its disks.
func (p *planner) sizeLimit(vol *Volume) int64 {
	limit := p.settings.VolumeLimit
	if p.smallestLimit >= limit { // no disk of the cluster has a lower one
		return limit
	}
	for _, h := range vol.Entry.InSync {
		if d, ok := p.diskOfCopy(vol, h); ok {
			limit = d.VolumeLimit(limit)
		}
	}
	return limit
}
