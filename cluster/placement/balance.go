package placement

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"weedd/cluster"
	"weedd/volume"
)

// BalancePlan is a plan to make disks equally full.
type BalancePlan struct {
	Moves  []cluster.ViewMove   // in order, until no further move helps; at most maxPlannedMoves
	Spread []cluster.ViewSpread // how evenly the disks are filled, by type
}

const (
	// minImbalance is the difference between two disks from which a move is worth it, as a share
	// of how full all disks are together.
	minImbalance = 0.05
	// minMoveDivisor and minGapDivisor divide the limit of a volume: a volume smaller than
	// limit/minMoveDivisor is not worth moving, and a difference smaller than
	// limit/minGapDivisor is not worth a move. Small disks lower the limit.
	minMoveDivisor = 1024
	minGapDivisor  = 8
	// maxPlannedMoves bounds a plan.
	maxPlannedMoves = 1000
)

// disk stands for all directories of one disk type that a node has on one file system. They
// share the free space, so it does not matter which of them a copy is in.
type disk struct {
	node        *candidate
	diskType    volume.DiskType
	dirs        []volume.DiskReport
	fs          *fileSystem
	volumeBytes int64         // bytes of volumes, with incoming copies and without leaving ones
	copies      []movableCopy // see largestFirst
	sorted      bool
	barred      map[*candidate]bool // nodes that may hold none of its copies
}

// fileSystem is shared by disks of one node, or of several nodes on one host.
type fileSystem struct {
	disks            int
	copyBytes        int64 // bytes of copies that are there now
	freeBytes        int64
	totalBytes       int64
	pendingFreeBytes int64 // bytes that will be free, less those that will be taken
	minFreeBytes     int64 // see volume.DiskReport.MinFreeB
	largestCopy      int64 // in bytes, with those that are coming
	isFull           bool
}

// expect counts a copy that is on its way to fs. It will have finalSize bytes, of which arrived are there already.
func (fs *fileSystem) expect(finalSize, arrived int64) {
	fs.pendingFreeBytes -= max(finalSize-arrived, 0)
	fs.largestCopy = max(fs.largestCopy, finalSize)
}

// movableCopy is a copy that may move.
type movableCopy struct {
	id         volume.ID
	vol        *Volume
	holder     volume.Holder
	size       int64
	indexBytes int64
	weight     float64 // see moveWeight
	moved      bool    // a copy of its volume moves
}

// largestFirst returns the copies that may move, the largest first. It sorts them at the first call, because
// most plans never ask.
func (d *disk) largestFirst() []movableCopy {
	if !d.sorted {
		slices.SortFunc(d.copies, func(a, b movableCopy) int {
			if a.size != b.size {
				return cmp.Compare(b.size, a.size)
			}
			return cmp.Compare(a.id, b.id)
		})
		d.sorted = true
	}
	return d.copies
}

// capacity returns how many bytes of volumes the disk can hold. Disks on one file system share
// it in equal parts.
func (d *disk) capacity() float64 {
	usable := max(d.fs.freeBytes-d.fs.minFreeBytes, 0)
	return max(float64(d.fs.copyBytes+usable)/float64(d.fs.disks), 1)
}

// fullnessWith returns how full the disk would be with n more bytes.
func (d *disk) fullnessWith(n int64) float64 { return float64(d.volumeBytes+n) / d.capacity() }

// fsUsageWith returns the share of the file system that would be in use with n more bytes, the
// files of other programs included.
func (d *disk) fsUsageWith(n int64) float64 {
	if d.fs.totalBytes <= 0 {
		return 0
	}
	return 1 - float64(d.fs.freeBytes+d.fs.pendingFreeBytes-n)/float64(d.fs.totalBytes)
}

func (d *disk) acceptsCopy() bool {
	return d.node.hasFreeSlot(d.diskType) && slices.ContainsFunc(d.dirs, d.node.dirTakesCopies)
}

// nextDir returns the directory where a new copy would be put.
func (d *disk) nextDir() string {
	best := slices.MinFunc(d.dirs, func(a, b volume.DiskReport) int {
		return cmp.Or(cmp.Compare(a.Used, b.Used), cmp.Compare(a.Dir, b.Dir))
	})
	return best.Dir
}

// balancer plans moves.
type balancer struct {
	*planner
	disks   []*disk
	disksOf map[volume.NodeID][]*disk
	// forRepairs has the bytes of absent copies that each node may have to take. No move takes their room.
	forRepairs map[*candidate]int64
}

// PlanBalance plans the moves that make disks equally full, whatever their size, within the
// placement of each volume. It also reports how even they are now. The caller decides whether
// a move may begin.
func PlanBalance(v View, settings Settings) BalancePlan {
	b := newBalancer(v, settings)
	out := BalancePlan{Spread: b.fullnessByType()}
	for len(out.Moves) < maxPlannedMoves {
		m, ok := b.planNextMove()
		if !ok {
			break
		}
		out.Moves = append(out.Moves, m)
	}
	return out
}

// newBalancer groups the usable directories of the live nodes into disks and file systems. It
// counts the bytes on each, and lists the copies that may move.
func newBalancer(v View, settings Settings) *balancer {
	b := &balancer{
		planner:    newPlanner(v, settings),
		disksOf:    map[volume.NodeID][]*disk{},
		forRepairs: map[*candidate]int64{},
	}
	b.groupDirs()
	var incoming []*Volume
	for vol := range v.eachVolume {
		if allReported := b.countStoredCopies(vol); !allReported {
			incoming = append(incoming, vol)
		}
		b.countAbsentCopies(vol)
	}
	b.countStrays(v.Strays)
	for _, vol := range incoming { // last, because their disks are chosen by what is stored
		b.countIncomingCopies(vol)
	}
	return b
}

// groupDirs makes the disks and their file systems.
func (b *balancer) groupDirs() {
	shared := map[string]*fileSystem{}
	for _, s := range b.all {
		if !s.Alive {
			continue
		}
		for _, r := range s.Disks {
			if r.Missing || r.AllB == 0 || s.Drain.Has(r.Dir) {
				continue
			}
			name := fileSystemOf(s.ID, r)
			fs := shared[name]
			if fs == nil {
				fs = &fileSystem{freeBytes: math.MaxInt64, totalBytes: int64(r.AllB)}
				shared[name] = fs
			}
			fs.takeWorstOf(r)
			b.addDir(s, r, fs)
		}
	}
}

// takeWorstOf adds the report of one more directory. Where the reports differ, the one with less room counts.
func (fs *fileSystem) takeWorstOf(r volume.DiskReport) {
	fs.freeBytes = min(fs.freeBytes, int64(r.FreeB))
	fs.minFreeBytes = max(fs.minFreeBytes, int64(r.MinFreeB))
	fs.isFull = fs.isFull || r.Full
	fs.largestCopy = max(fs.largestCopy, int64(r.KeptB)) // for shards, a disk keeps the room of their whole volume
}

// addDir adds the directory r of node s to the disk of its type on fs. It creates that disk if there is none yet.
func (b *balancer) addDir(s *candidate, r volume.DiskReport, fs *fileSystem) {
	i := slices.IndexFunc(b.disks, func(d *disk) bool { return d.node == s && d.diskType == r.Disk && d.fs == fs })
	if i < 0 {
		i = len(b.disks)
		b.disks = append(b.disks, &disk{node: s, diskType: r.Disk, fs: fs, barred: map[*candidate]bool{}})
		b.disksOf[s.ID] = append(b.disksOf[s.ID], b.disks[i])
		fs.disks++
	}
	b.disks[i].dirs = append(b.disks[i].dirs, r)
}

// countStrays counts the strays of ours as room that is coming, since they are about to be dropped.
func (b *balancer) countStrays(strays []Stray) {
	for _, s := range strays {
		if d := b.diskOf(s.Node, s.Report.Dir); d != nil && !s.Report.IsForeign() {
			d.fs.copyBytes += s.Report.OnDisk()
			d.fs.pendingFreeBytes += s.Report.OnDisk()
		}
	}
}

func (b *balancer) diskOf(node volume.NodeID, dir string) *disk {
	for _, d := range b.disksOf[node] {
		if slices.ContainsFunc(d.dirs, func(r volume.DiskReport) bool { return r.Dir == dir }) {
			return d
		}
	}
	return nil
}

// reportWithDir returns the report on copy h, also if it lies beside another copy on its node.
func (vol *Volume) reportWithDir(h volume.Holder) *volume.CopyReport {
	for _, c := range vol.Copies {
		for r := c.Report; r != nil && c.Node == h.Node; r = r.Beside {
			if r.Copy == h.Copy && r.Dir != "" {
				return r
			}
		}
	}
	return nil
}

// countStoredCopies adds the reported copies of vol to the usage of their disks. If the volume
// is stable, its copies in sync are listed as movable. It reports whether all copies were reported.
func (b *balancer) countStoredCopies(vol *Volume) (allReported bool) {
	e, allReported := vol.Entry, true
	movable := b.isMovable(vol)
	for i, h := range slices.Concat(e.InSync, e.Joining) {
		r := vol.reportWithDir(h)
		if r == nil {
			allReported = false
			continue
		}
		d := b.diskOf(h.Node, r.Dir)
		if d == nil { // its node is down, or its directory is missing, drained or of unknown size
			continue
		}
		storedBytes := r.OnDisk()
		d.fs.copyBytes += storedBytes
		d.fs.largestCopy = max(d.fs.largestCopy, storedBytes)
		switch {
		case b.isLeaving(vol, h):
			d.fs.pendingFreeBytes += storedBytes
		case i < len(e.InSync) && e.Restoring == nil: // it is in sync, and has all its bytes
			d.volumeBytes += storedBytes
			if movable && !r.Compacting {
				d.copies = append(d.copies, movableCopy{
					id: e.Volume, vol: vol, holder: h, size: storedBytes,
					indexBytes: int64(r.Files) * indexBytesPerFile,
					weight:     moveWeight(e, h),
				})
			}
		default: // it is joining or being restored, so it counts with its final size
			d.volumeBytes += vol.finalBytes(h)
			d.fs.expect(vol.finalBytes(h), storedBytes)
		}
	}
	return allReported
}

func (b *balancer) isMovable(vol *Volume) bool {
	switch {
	case isNewOrExpired(vol.Entry), !b.needsNothing(vol):
		return false
	case vol.hasBadFiles(): // the old copy would be set aside, and free no space (rule R14)
		return false
	}
	return len(b.absentHolders(vol)) == 0 // a move could take the only node that can replace the absent one
}

// absentHolders lists the holders of vol whose nodes are down. A new leader takes all nodes for alive
// at first, so a node that has not reported counts as down.
func (b *balancer) absentHolders(vol *Volume) []volume.Holder {
	isPresent := func(h volume.Holder) bool { s := b.byID[h.Node]; return s != nil && s.Ready }
	return slices.DeleteFunc(slices.Concat(vol.Entry.InSync, vol.Entry.Joining), isPresent)
}

// countAbsentCopies keeps room for the repair of those copies of vol whose nodes are down. Any node without a copy may
// have to take them, so their bytes are added to forRepairs of each such node.
func (b *balancer) countAbsentCopies(vol *Volume) {
	for _, h := range b.absentHolders(vol) {
		for _, s := range b.all {
			if _, _, isHolder := vol.Entry.Holder(s.ID); !isHolder {
				b.forRepairs[s] += vol.finalBytes(h)
			}
		}
	}
}

// countIncomingCopies counts the copies of vol that are not made or not reported yet, on the disks where
// their nodes will put them.
func (b *balancer) countIncomingCopies(vol *Volume) {
	for _, h := range slices.Concat(vol.Entry.InSync, vol.Entry.Joining) {
		if vol.reportWithDir(h) != nil || b.isLeaving(vol, h) {
			continue
		}
		var source *disk // in a move within the node, the disk of the old copy, which cannot get the new one
		if r := vol.reportFrom(h.Node); r != nil {
			source = b.diskOf(h.Node, r.Dir)
		}
		if d := b.emptiestDisk(h.Node, vol.Entry.Spec.Disk, source); d != nil {
			d.volumeBytes += vol.finalBytes(h)
			d.fs.expect(vol.finalBytes(h), 0)
		}
	}
}

// emptiestDisk returns the disk of a node that gets its next copy, or nil if none can take one. source is the disk that
// the copy moves away from, or nil.
func (b *balancer) emptiestDisk(node volume.NodeID, kind volume.DiskType, source *disk) (best *disk) {
	for _, d := range b.disksOf[node] {
		if source != nil && d.node == source.node && d.fs == source.fs {
			continue
		}
		if d.diskType == kind && d.acceptsCopy() && (best == nil || d.fullnessWith(0) < best.fullnessWith(0)) {
			best = d
		}
	}
	return best
}

// planNextMove plans one move and counts it as made. It tries three kinds of source in turn: a disk that is full, a
// disk whose file system is used above highWatermark, and a disk that is much fuller than another. The second goes by
// all bytes in use (fsUsageWith), the third only by the bytes of volumes (fullnessWith).
func (b *balancer) planNextMove() (cluster.ViewMove, bool) {
	for _, from := range b.fullDisks() {
		if m, ok := b.planMoveFrom(from, b.pickForSpace); ok {
			m.Relief = true
			return m, true
		}
	}
	disks := slices.Clone(b.disks)
	slices.SortStableFunc(disks, func(x, y *disk) int { return cmp.Compare(y.fsUsageWith(0), x.fsUsageWith(0)) })
	for _, from := range disks {
		if from.fsUsageWith(0) <= highWatermark {
			break
		}
		if m, ok := b.planMoveFrom(from, b.pickForRelief); ok {
			m.Relief = true
			return m, true
		}
	}
	slices.SortStableFunc(disks, func(x, y *disk) int { return cmp.Compare(y.fullnessWith(0), x.fullnessWith(0)) })
	for _, from := range disks {
		if m, ok := b.planMoveFrom(from, b.pickForBalance); ok {
			return m, true
		}
	}
	return cluster.ViewMove{}, false
}

// planMoveFrom plans a move from one disk to the emptiest other disk for which pick finds a copy. Of each node
// it considers only the disk on which that node would put a new copy.
func (b *balancer) planMoveFrom(from *disk, pick func(from, to *disk) *movableCopy) (cluster.ViewMove, bool) {
	others := slices.DeleteFunc(slices.Clone(b.disks), func(d *disk) bool {
		isSource := d.node == from.node && d.fs == from.fs
		return d.diskType != from.diskType || isSource || d != b.emptiestDisk(d.node.ID, d.diskType, from)
	})
	slices.SortStableFunc(others, func(x, y *disk) int { return cmp.Compare(x.fullnessWith(0), y.fullnessWith(0)) })
	for _, to := range others {
		if c := pick(from, to); c != nil {
			return b.recordMove(c, from, to), true
		}
	}
	return cluster.ViewMove{}, false
}

// pickForRelief picks a copy to move between two disks, when the source's file system is fuller than highWatermark. It
// takes the smallest copy that brings the source down to that mark, or else the largest. It returns nil if no copy may
// move, or moves would not help.
func (b *balancer) pickForRelief(from, to *disk) (best *movableCopy) {
	if from.fs == to.fs { // the move would free nothing
		return nil
	}
	usedShare := from.fsUsageWith(0)
	excessBytes := int64((usedShare - highWatermark) * float64(from.fs.totalBytes))
	if from.restedBytes() < excessBytes/10 { // all moves together would hardly help: something else fills the disk
		return nil
	}
	if b.isBarred(from, to.node) { // that node may hold none of these copies
		return nil
	}
	copies := from.largestFirst() // so the last pick is the smallest
	for i := range copies {
		c := &copies[i]
		if best != nil && c.size < excessBytes { // this and all later copies are too small to reach the mark
			break
		}
		if c.size > 0 && b.mayMove(c, from, to) {
			best = c
		}
	}
	return best
}

// restedBytes adds up the copies that may move, and have not moved recently.
func (d *disk) restedBytes() (bytes int64) {
	for _, c := range d.copies {
		if !c.vol.MovedRecently {
			bytes += c.size
		}
	}
	return bytes
}

// pickForBalance picks the copy whose move from a disk to an emptier one makes the two most equally full. It returns
// nil if they are even enough, or no move is allowed and worthwhile. The imbalance is the difference between their
// shares of fullness, and the gap is the bytes that would have to move to end it.
func (b *balancer) pickForBalance(from, to *disk) (best *movableCopy) {
	imbalance := from.fullnessWith(0) - to.fullnessWith(0)
	gapBytes := bytesToEqualize(imbalance, from, to)
	minGapBytes := min(b.volumeLimit(from), b.volumeLimit(to)) / minGapDivisor
	evenEnough := gapBytes < minGapBytes || imbalance <= minImbalance*b.meanFullness(from.diskType)
	if evenEnough || b.isBarred(from, to.node) {
		return nil
	}
	minMoveBytes := min(b.settings.VolumeLimit/minMoveDivisor, minGapBytes)
	// Open volumes leave such a difference, and their shards will even it out.
	allGoIntoShards := b.settings.IntoShards && len(b.settings.Collections) == 0
	isPassing := allGoIntoShards && gapBytes < 2*b.volumeLimit(from) && imbalance < to.fullnessWith(0)
	suits := func(c *movableCopy) bool {
		overshoots := c.size > gapBytes && !halvesImbalance(c.size, from, to)
		awaitsShards := isPassing && c.vol.Entry.Coding == nil
		return !c.moved && !c.vol.MovedRecently && !overshoots && !awaitsShards
	}
	bestBenefit, suitableBytes := 0.0, int64(0)
	copies := from.largestFirst()
	for i := 0; i < len(copies) && copies[i].size >= minMoveBytes; i++ {
		c := &copies[i]
		if !suits(c) {
			continue
		}
		suitableBytes += c.size
		if benefit := c.moveBenefit(gapBytes); benefit > bestBenefit && b.mayMove(c, from, to) {
			best, bestBenefit = c, benefit
		}
	}
	if suitableBytes < gapBytes/10 { // all of them together would close less than a tenth of the gap
		return nil
	}
	return best
}

// bytesToEqualize returns how many bytes must move to end an imbalance between two disks.
func bytesToEqualize(imbalance float64, from, to *disk) int64 {
	closedByOneByte := 1/from.capacity() + 1/to.capacity()
	return int64(math.Ceil(imbalance / closedByOneByte))
}

// halvesImbalance reports whether moving n bytes at least halves the difference between two disks,
// and leaves both within the range that they had.
func halvesImbalance(n int64, from, to *disk) bool {
	most, least := from.fullnessWith(0), to.fullnessWith(0)
	fromAfter, toAfter := from.fullnessWith(-n), to.fullnessWith(n)
	return math.Abs(fromAfter-toAfter) <= (most-least)/2 && fromAfter >= least && toAfter <= most
}

// moveBenefit rates a move of c between two disks that would be equally full once gapBytes have moved. The benefit is
// the bytes by which they get closer to that, times the weight of c.
func (c *movableCopy) moveBenefit(gapBytes int64) float64 {
	overshoot := max(c.size-gapBytes, 0)
	closer := min(c.size, gapBytes) - overshoot
	return c.weight * float64(closer)
}

// moveWeight returns the factor by which the benefit of moving copy h is reduced, because the move disturbs.
// That is so for a primary, and more so for a volume that is being written.
func moveWeight(e *volume.Entry, h volume.Holder) float64 {
	weight := 1.0
	if e.Primary == h.Node {
		weight *= 0.9
	}
	if e.State == volume.StateOpen { // it grows, and clients would notice
		weight *= 0.5
	}
	return weight
}

// isBarred reports whether s may hold none of the copies on a disk, as when it is in the wrong rack.
// It finds that out once for a plan, not for every move.
func (b *balancer) isBarred(from *disk, s *candidate) bool {
	barred, known := from.barred[s]
	if !known {
		barred = !slices.ContainsFunc(from.copies, func(c movableCopy) bool { return b.mayHoldInstead(s, &c) })
		from.barred[s] = barred
	}
	return barred
}

// mayMove reports whether c may move between two disks. Each volume moves at most once. The
// other disk must not become nearly full, unless it stays less full than this one. It must also keep the space
// for another volume, or the next uploads would fill it and send a copy back; and that for repairs.
func (b *balancer) mayMove(c *movableCopy, from, to *disk) bool {
	kept := max(c.size, to.fs.largestCopy) + b.forRepairs[to.node]
	usage, usageLimit := to.fsUsageWith(c.size), max(highWatermark, from.fsUsageWith(-c.size))
	fits := usage <= usageLimit && to.spareWith(c.size+c.indexBytes) >= kept
	return !c.moved && !c.vol.MovedRecently && (from.fs == to.fs || fits) && b.mayHoldInstead(to.node, c)
}

// mayHoldInstead reports whether the copy c may move to node s: the volume's placement must
// still hold, and s must have no other files of that volume.
func (b *balancer) mayHoldInstead(s *candidate, c *movableCopy) bool {
	e := c.vol.Entry
	switch {
	case s.ID == c.holder.Node: // a move within the node changes no placement
		return true
	case slices.ContainsFunc(b.strays[e.Volume], func(o Stray) bool { return o.Node == s.ID }):
		return false // an older copy would have to be set aside there before it can be dropped
	case e.Coding != nil:
		return b.mayTakeShardsOf(s, c.vol, c.holder)
	}
	var otherHolders []volume.NodeID
	for _, h := range e.InSync {
		if h != c.holder {
			otherHolders = append(otherHolders, h.Node)
		}
	}
	if !s.mayHold(e.Spec) || slices.Contains(otherHolders, s.ID) || b.hasFilesInTheWay(s, e) {
		return false
	}
	return b.fitsPlacement(e.Spec.Placement, append(otherHolders, s.ID))
}

func (b *balancer) meanFullness(kind volume.DiskType) float64 {
	held, capacity := 0.0, 1.0 // the one byte avoids a division by zero
	for _, d := range b.disks {
		if d.diskType == kind {
			held += float64(d.volumeBytes)
			capacity += d.capacity()
		}
	}
	return held / capacity
}

// recordMove describes the move of c, and counts it as made, so that the next move is planned on its result.
func (b *balancer) recordMove(c *movableCopy, from, to *disk) cluster.ViewMove {
	r := c.vol.reportWithDir(c.holder)
	fromFull, toFull := cluster.Percent(from.fullnessWith(0)), cluster.Percent(to.fullnessWith(0))
	m := cluster.ViewMove{
		Volume: c.vol.Entry.Volume, Bytes: c.size,
		From: from.node.ID, FromDir: r.Dir,
		To: to.node.ID, ToDir: to.nextDir(),
		Reason: fmt.Sprintf("the source disk is %s full, the target disk %s", fromFull, toFull),
	}
	b.markMoved(c.vol.Entry)
	from.volumeBytes -= c.size
	to.volumeBytes += c.size
	from.fs.pendingFreeBytes += c.size
	to.fs.expect(c.size, 0)
	to.node.freeSlots[to.diskType]--
	return m
}

// markMoved marks all copies of a volume as moved, so that the plan moves none of them again.
func (b *balancer) markMoved(e *volume.Entry) {
	for _, h := range e.InSync {
		for _, d := range b.disksOf[h.Node] {
			for i := range d.copies {
				if d.copies[i].id == e.Volume {
					d.copies[i].moved = true
				}
			}
		}
	}
}

// fullnessByType returns, for each disk type, the emptiest and the fullest node and disk.
func (b *balancer) fullnessByType() (out []cluster.ViewSpread) {
	type total struct{ held, room float64 }
	nodes := map[volume.DiskType]map[volume.NodeID]*total{}
	disks := map[volume.DiskType][]cluster.ViewFullness{}
	for _, d := range b.disks {
		if nodes[d.diskType] == nil {
			nodes[d.diskType] = map[volume.NodeID]*total{}
		}
		t := nodes[d.diskType][d.node.ID]
		if t == nil {
			t = &total{}
			nodes[d.diskType][d.node.ID] = t
		}
		t.held += float64(d.volumeBytes)
		t.room += d.capacity()
		ofDisk := cluster.ViewFullness{Node: d.node.ID, Dir: d.dirs[0].Dir, Full: d.fullnessWith(0)}
		disks[d.diskType] = append(disks[d.diskType], ofDisk)
	}
	for kind, totals := range nodes {
		var all []cluster.ViewFullness
		for id, t := range totals {
			all = append(all, cluster.ViewFullness{Node: id, Full: t.held / t.room})
		}
		out = append(out, cluster.ViewSpread{Disk: kind, Nodes: fullnessRange(all), Disks: fullnessRange(disks[kind])})
	}
	slices.SortFunc(out, func(a, b cluster.ViewSpread) int { return cmp.Compare(a.Disk, b.Disk) })
	return out
}

func fullnessRange(all []cluster.ViewFullness) cluster.ViewRange {
	order := func(a, b cluster.ViewFullness) int {
		return cmp.Or(cmp.Compare(a.Full, b.Full), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Dir, b.Dir))
	}
	return cluster.ViewRange{Least: slices.MinFunc(all, order), Most: slices.MaxFunc(all, order)}
}

// BeginMove returns the change that begins a move of the volume with entry e: another copy
// joins, and the old one is listed as leaving. Reconcile does the rest.
func BeginMove(m cluster.ViewMove, e *volume.Entry) Step {
	next := *e
	h, _, _ := e.Holder(m.From)
	next.Joining = append(slices.Clip(e.Joining), volume.Holder{Node: m.To})
	next.Leaving = append(slices.Clip(e.Leaving), h)
	next.Coding = e.Coding.Also(h.Copy)
	return changeStep(e, next, fmt.Sprintf("a copy moves from node %s to node %s: %s", m.From, m.To, m.Reason))
}

// PendingWork reports whether missing copies are being made or can be made, and whether
// copies are made because of a drain. Moves for balance wait for both. They do not wait for
// copies that no node can take, nor for nodes that have been down for long. Nor do they wait
// for a copy that joins on a full disk, since only a move may give it room.
func PendingWork(v View, settings Settings) (repair, drain bool) {
	p := newPlanner(v, settings)
	for vol := range v.eachVolume {
		if !p.needsNothing(vol) {
			r, d := p.pendingWork(vol)
			repair = repair || r
			drain = drain || d
		}
	}
	return repair, drain
}

// pendingWork is PendingWork for one volume: it reports whether vol is getting a new copy, or could get one now. That
// is a drain if one of its copies is being drained, and otherwise a repair, unless the copy only moves for balance.
func (p *planner) pendingWork(vol *Volume) (repair, drain bool) {
	e := vol.Entry
	isGivenUp := func(h volume.Holder) bool { return p.willNotReturn(vol, h) || vol.isBad(h) }
	remaining := slices.DeleteFunc(slices.Concat(e.InSync, e.Joining), isGivenUp)
	isDown := func(h volume.Holder) bool { return !p.isAlive(h) }
	isDrained := func(h volume.Holder) bool { return p.beingDrained(vol, h) }
	switch {
	case e.Unsure, e.Adopting(): // its copies are not settled yet, so moves wait as for a repair
		return true, false
	case isNewOrExpired(e): // such a volume is not repaired
		return false, false
	case slices.ContainsFunc(remaining, isDown): // that copy will be back or be replaced
		return true, false
	case !p.getsNewCopy(vol, remaining):
		return false, false
	case slices.ContainsFunc(remaining, isDrained):
		return false, true
	case len(e.Leaving) > 0 && !isChangingReplication(e): // the new copy only serves a move for balance
		return false, false
	}
	return true, false
}

// getsNewCopy reports whether vol is getting a new copy, or could get one now: one of holders is catching up, or too
// few of them stay and a node can take a further copy. A copy that joins on a full disk does not count as catching up.
func (p *planner) getsNewCopy(vol *Volume, holders []volume.Holder) bool {
	staying := 0
	for _, h := range holders {
		if p.isLeaving(vol, h) {
			continue
		}
		if slices.Contains(vol.Entry.Joining, h) && !vol.isOnFullDisk(h) {
			return true
		}
		staying++
	}
	const detailed = false // it matters only whether there is a reason
	return staying < vol.Entry.Spec.Placement.Copies() && p.whyNoDestination(vol, detailed) == ""
}
