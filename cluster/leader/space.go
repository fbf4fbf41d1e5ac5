package leader

import (
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/history"
	"weedd/cluster/placement"
	"weedd/cluster/summary"
	"weedd/volume"
)

const (
	nearlyFull problemType = "nearly-full"
	fullSoon   problemType = "full-soon"
)

// spaceState is what the last survey has found out about garbage and shards.
type spaceState struct {
	mu           sync.Mutex
	rule         placement.GarbageRule
	prospect     placement.Prospect
	lackedAt     time.Time // when an upload last found no room
	lackedSlotAt time.Time // when one was last told to wait for a slot from the trash

	strandedAtGain map[placement.Location]int64 // see strandedInVain
}

// surveySpace renews the rule for when garbage is due, and then the forecast of what compactions and shards will free.
// The lock is released in between, because the forecast reads the new rule through automaticCoding.
func (t *term) surveySpace(view placement.View, now time.Time) {
	rule := placement.GarbageRule{Threshold: t.opt.GarbageThreshold, MayWait: t.opt.GarbageMayWait}
	rule = rule.At(view, t.opt.Placement)
	t.space.mu.Lock()
	t.space.rule = rule
	t.space.mu.Unlock()
	prospect := placement.NewProspect(view, t.opt.Placement, t.automaticCoding(now))
	t.space.mu.Lock()
	defer t.space.mu.Unlock()
	t.space.prospect = prospect
}

func (s *spaceState) garbageRule() placement.GarbageRule {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rule
}

// freeableOn returns for each directory of a node the bytes that compactions would free if it ran short of space.
func (s *spaceState) freeableOn(node volume.NodeID) (byDir map[string]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for at, n := range s.prospect.Freeable {
		if at.Node == node {
			if byDir == nil {
				byDir = map[string]int64{}
			}
			byDir[at.Dir] = n
		}
	}
	return byDir
}

// sum adds up the space on the disks that can take data, and reckons how much new data of spec fits there. drainOf says
// which directories of a node are drained, and so do not count.
func (s *spaceState) sum(
	nodes []cluster.ViewNode, spec volume.Spec, drainOf func(volume.NodeID) volume.DrainOrder,
) (space cluster.ViewSpace) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isOut := func(n cluster.ViewNode) bool { return !n.Alive || drainOf(n.ID).Node }
	nodes = slices.DeleteFunc(slices.Clone(nodes), isOut)
	isUsable := func(n cluster.ViewNode, d volume.DiskReport) bool {
		return (d.Fenced == "" || d.Full) && !drainOf(n.ID).Has(d.Dir) // a full directory is fenced too
	}
	sharers := map[string]int64{} // how many directories each known file system has
	for _, n := range nodes {
		for _, d := range n.Disks {
			if isUsable(n, d) && d.Device != "" {
				sharers[d.Device]++
			}
		}
	}
	disks := map[volume.NodeID][]placement.SharedDisk{}
	for _, n := range nodes {
		for _, d := range n.Disks {
			if !isUsable(n, d) {
				continue
			}
			freeable := s.prospect.Freeable[placement.Location{Node: n.ID, Dir: d.Dir}]
			shares := max(sharers[d.Device], 1) // directories on one file system all report its free space
			aboveReserve := max(int64(d.FreeB)-int64(d.MinFreeB), 0)
			space.Freeable += freeable
			space.Available += freeable + aboveReserve/shares
			disks[n.ID] = append(disks[n.ID], placement.SharedDisk{DiskReport: d, Sharers: shares})
		}
	}
	usable := s.prospect.Usable(disks, spec)
	space.Usable, space.Even, space.Copies = usable.Bytes, usable.Even, spec.Placement.Copies()
	space.DataShards, space.ParityShards = usable.Data, usable.Parity
	return space
}

// deletedObjects says whether deleted objects of S3 can be counted on for room. areRemovable says that their blobs can
// be removed at once when uploads need it. objects has the totals of S3, with the bytes of those blobs. It is nil if s3
// is nil, its contents are not known, or automatic compaction is off.
func (t *term) deletedObjects(s3 *cluster.ViewS3) (objects *cluster.S3Contents, areRemovable bool) {
	if s3 == nil || s3.Contents == nil || !t.compactsByItself() {
		return nil, false
	}
	objects = s3.Contents
	return objects, !objects.GarbageHeld && objects.Undeletable == "" && objects.AheadSeconds <= 0
}

// addDeletedObjects adds the room of deleted S3 objects to v.Space, provided that their blobs can be removed on demand.
// Those are the garbage and the trash. The volumes still count their blobs as live data, so v.Space does not include
// that room yet.
func (t *term) addDeletedObjects(v *cluster.View) {
	objects, areRemovable := t.deletedObjects(v.S3)
	if objects == nil {
		return
	}
	s3Volumes := sumOfS3(v)
	if s3Volumes.Degraded > 0 { // a volume that lacks a copy is not compacted
		return
	}
	var deletedBytes int64
	if areRemovable {
		deletedBytes += objects.GarbageBytes
	}
	if t.canTrashGiveWay(objects) {
		deletedBytes += objects.Trash.Bytes
	}
	// The metadata may still count blobs that the volumes already report as garbage. They must not count twice.
	liveWithoutObject := max(s3Volumes.Bytes-s3Volumes.Garbage-objects.Bytes, 0)
	toDelete := min(deletedBytes, liveWithoutObject)
	deletedShare := float64(toDelete) / float64(max(s3Volumes.Bytes, 1))
	freedBytes := int64(deletedShare * float64(s3Volumes.Disk)) // on the disks, with all copies and shards
	v.Space.Freeable += freedBytes
	v.Space.Available += freedBytes
	v.Space.Even += freedBytes // the part of Available that shards can take
	// Usable is in bytes of new data, without its further copies or its parity. If data goes into shards, Usable counts
	// the stored data as shards already, so each deleted byte makes room for one new byte.
	if v.Space.DataShards > 0 {
		v.Space.Usable += int64(deletedShare * float64(s3Volumes.Bytes))
	} else {
		v.Space.Usable += freedBytes / int64(v.Space.Copies)
	}
}

// sumOfS3 adds up the volumes that hold the objects of S3. v.S3 must not be nil.
func sumOfS3(v *cluster.View) cluster.ViewGroup {
	hasNoBlobs := func(g cluster.ViewGroup) bool { return g.Spec.Collection != volume.ReservedCollection(v.S3.Store) }
	return summary.Total(slices.DeleteFunc(slices.Clone(v.Summary.Groups), hasNoBlobs))
}

// mainSpec returns the spec for which the status reckons space and survival. That is the spec of S3 while the store
// has no files by id, and otherwise that with the usual replication.
func (t *term) mainSpec(cat *catalog.Catalog, v *cluster.View, usual volume.Placement) volume.Spec {
	s3Collection := volume.ReservedCollection(cat.Metadata().Store)
	hasFilesByID := func(g cluster.ViewGroup) bool { return g.Spec.Collection != s3Collection && g.Files > g.Deleted }
	if !cat.Metadata().IsOpen() || slices.ContainsFunc(v.Summary.Groups, hasFilesByID) {
		return volume.Spec{Placement: usual}
	}
	return volume.Spec{Collection: s3Collection, Placement: cat.Replication(s3Collection, t.opt.DefaultReplication)}
}

// nearlyFullProblems warns when nine tenths of what uploads can fill are taken. A node that is down, and a faulty
// disk, have problems of their own.
func nearlyFullProblems(v *cluster.View) []cluster.ViewProblem {
	taken := storedOnDisks(v) - v.Space.Freeable // what compactions can free does not count
	// With nine tenths taken, the last tenth is a ninth of that.
	if !knowsAllDisks(v) || v.Space.OnDisks(v.Space.Usable) >= taken/9 {
		return nil
	}
	p := warnProblem(nearlyFull, "the store is nearly full: uploads will be refused after about %s more",
		cluster.Bytes(v.Space.Usable))
	return []cluster.ViewProblem{withFirstStep(p, deleteAdvice+"; or add a disk")}
}

func storedOnDisks(v *cluster.View) (bytes int64) {
	for _, dir := range v.Summary.Dirs {
		bytes += dir.Disk
	}
	return bytes
}

// knowsAllDisks reports whether no fault lowers the usable space.
func knowsAllDisks(v *cluster.View) bool {
	isUnsizedOrFaulty := func(d volume.DiskReport) bool { return d.AllB == 0 || d.Trouble() != "" && !d.Full }
	isInDoubt := func(n cluster.ViewNode) bool {
		return !n.Alive || n.Unheard() || slices.ContainsFunc(n.Disks, isUnsizedOrFaulty)
	}
	isGone := func(n cluster.ViewNode) bool { return !n.Alive && isDrained(v, n.ID) }
	nodes := slices.DeleteFunc(slices.Clone(v.Nodes), isGone)
	return !slices.ContainsFunc(nodes, isInDoubt) && len(nodes) >= v.Space.Copies
}

// fullSoonProblems warns about a month before the store is full. If a surge, the much faster growth of the last week,
// is what would fill it, the warning says so. Other problems of space or disks do not suppress this warning, so that it
// does not come and go with them.
func (t *term) fullSoonProblems(v *cluster.View) []cluster.ViewProblem {
	if t.opt.Forecast == nil {
		return nil
	}
	forecast, present := t.opt.Forecast(), history.PointOf(v)
	if !forecast.Warns(present) {
		return nil
	}
	if forecast.WarnsOfSurge(present) && forecast.HasSpedUp() {
		return []cluster.ViewProblem{surgeProblem(forecast, present)}
	}
	p := warnProblem(fullSoon, "the store will be full in about %s: it grows by %s a day",
		volume.Count(max(forecast.DaysLeft(present), 1), "day"), cluster.Bytes(int64(forecast.PerDay)))
	p = withFirstStep(p, "make room for %d days: %s; or add a disk or a volume server", history.CalmDays, deleteAdvice)
	return []cluster.ViewProblem{p}
}

func surgeProblem(forecast history.Forecast, present history.Point) cluster.ViewProblem {
	days := max(forecast.DaysLeftAt(forecast.LatelyPerDay, present), 1)
	p := warnProblem(fullSoon, "the store will be full in about %s if it goes on growing as in the last week, by %s a day",
		volume.Count(days, "day"), cluster.Bytes(int64(forecast.LatelyPerDay)))
	return withFirstStep(p, "find the job that writes too much, stop it, and delete what it has added; "+
		"weedd status shows the size of each collection, and weedd s3 bucket list that of each bucket; "+
		"if you want this data, make sure that all of it will fit, or add a disk")
}

func isDrained(v *cluster.View, node volume.NodeID) bool {
	return slices.ContainsFunc(v.Drains, func(d cluster.ViewDrain) bool { return d.Node == node && d.Dir == "" })
}
