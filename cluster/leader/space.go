package leader

import (
	"slices"
	"sync"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/cluster/summary"
	"weedd/volume"
)

const nearlyFull problemType = "nearly-full"

// spaceState is what the last survey has found out about garbage.
type spaceState struct {
	mu       sync.Mutex
	rule     placement.GarbageRule
	freeable map[placement.Location]int64
}

func (t *term) surveySpace(view placement.View) {
	rule := placement.GarbageRule{Threshold: t.opt.GarbageThreshold, MayWait: t.opt.GarbageMayWait}.At(view, t.opt.Placement)
	var freeable map[placement.Location]int64
	if t.compactsByItself() {
		freeable = placement.Freeable(view, rule.Threshold)
	}
	t.space.mu.Lock()
	defer t.space.mu.Unlock()
	t.space.rule, t.space.freeable = rule, freeable
}

func (s *spaceState) garbageRule() placement.GarbageRule {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rule
}

// freeableOn returns volume.Orders.Freeable for a node.
func (s *spaceState) freeableOn(node volume.NodeID) (byDir map[string]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for at, n := range s.freeable {
		if at.Node == node {
			if byDir == nil {
				byDir = map[string]int64{}
			}
			byDir[at.Dir] = n
		}
	}
	return byDir
}

// sum adds up the disks of the nodes that are alive, but not those that are drained. Each file system counts once.
// Uploads must leave the room that is kept for a compaction; copies and shards may take it.
func (s *spaceState) sum(nodes []cluster.ViewNode, copies int, drainOf func(volume.NodeID) volume.DrainOrder) (space cluster.ViewSpace) {
	s.mu.Lock()
	defer s.mu.Unlock()
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n cluster.ViewNode) bool { return !n.Alive || drainOf(n.ID).Node })
	isUsable := func(n cluster.ViewNode, d volume.DiskReport) bool {
		return (d.Fenced == "" || d.Full) && !drainOf(n.ID).Has(d.Dir)
	}
	sharers := map[string]int64{} // how many directories each known file system has
	for _, n := range nodes {
		for _, d := range n.Disks {
			if isUsable(n, d) && d.Device != "" {
				sharers[d.Device]++
			}
		}
	}
	ofNodes := make([]int64, len(nodes))
	for i, n := range nodes {
		for _, d := range n.Disks {
			if !isUsable(n, d) {
				continue
			}
			freeable := s.freeable[placement.Location{Node: n.ID, Dir: d.Dir}]
			spare, shares := int64(d.FreeB)-int64(d.MinFreeB), max(sharers[d.Device], 1)
			space.Freeable += freeable
			space.Available += freeable + max(spare, 0)/shares
			ofNodes[i] += max(freeable+(spare-int64(d.KeptB))/shares, 0)
		}
	}
	space.Usable, space.Copies = usable(ofNodes, copies), copies
	const usualWidth = 6 // of 4+2
	width := max(min(len(nodes), usualWidth), 1)
	space.Even = int64(width) * usable(ofNodes, width)
	return space
}

// usable returns how many bytes fit if each is kept on so many of the nodes, which have this much room. A node
// takes only one copy, so the room of one that is much larger than the others is of no use.
func usable(room []int64, copies int) int64 {
	slices.Sort(room)
	var sum int64
	for _, r := range room {
		sum += r
	}
	for _, largest := range slices.Backward(room) {
		if largest <= sum/int64(copies) {
			break
		}
		sum, copies = sum-largest, copies-1
	}
	return sum / int64(copies)
}

// addDeletedObjects counts the bytes of deleted objects, whose blobs are removed early when uploads need the room.
func (t *term) addDeletedObjects(v *cluster.View) {
	if v.S3 == nil || v.S3.Contents == nil || !t.compactsByItself() {
		return
	}
	objects := v.S3.Contents
	if objects.GarbageHeld || objects.Undeletable != "" || objects.AheadSeconds > 0 {
		return
	}
	hasNoBlobs := func(g cluster.ViewGroup) bool { return g.Spec.Collection != volume.ReservedCollection(v.S3.Store) }
	blobs := summary.Total(slices.DeleteFunc(slices.Clone(v.Summary.Groups), hasNoBlobs))
	if blobs.Degraded > 0 { // such a volume is not compacted
		return
	}
	freed := int64(float64(blobs.Disk) * min(float64(objects.GarbageBytes)/float64(max(blobs.Bytes, 1)), 1))
	v.Space.Freeable += freed
	v.Space.Available += freed
	v.Space.Even += freed
	v.Space.Usable += freed / int64(v.Space.Copies)
}

// mainReplication returns the replication of S3 while the store has no files by id, and otherwise usual.
func (t *term) mainReplication(cat *catalog.Catalog, v *cluster.View, usual volume.Placement) volume.Placement {
	ofS3 := volume.ReservedCollection(cat.Metadata().Store)
	hasFilesByID := func(g cluster.ViewGroup) bool { return g.Spec.Collection != ofS3 && g.Files > g.Deleted }
	if !cat.Metadata().IsOpen() || slices.ContainsFunc(v.Summary.Groups, hasFilesByID) {
		return usual
	}
	return cat.Replication(ofS3, t.opt.DefaultReplication)
}

// nearlyFullProblems warns when nine tenths of what uploads can fill are taken. A node that is down, and a disk
// that is full or faulty, have problems of their own.
func nearlyFullProblems(v *cluster.View) []cluster.ViewProblem {
	isUnsized := func(d volume.DiskReport) bool { return d.AllB == 0 }
	isInDoubt := func(n cluster.ViewNode) bool {
		return !n.Alive || n.Unheard() || hasDiskTrouble(n) || slices.ContainsFunc(n.Disks, isUnsized)
	}
	nodes := slices.DeleteFunc(slices.Clone(v.Nodes), func(n cluster.ViewNode) bool { return !n.Alive && isDrained(v, n.ID) })
	taken := -v.Space.Freeable
	for _, dir := range v.Summary.Dirs {
		taken += dir.Disk
	}
	if slices.ContainsFunc(nodes, isInDoubt) || len(nodes) < v.Space.Copies || v.Space.Usable*int64(v.Space.Copies) >= taken/9 {
		return nil
	}
	p := warnProblem(nearlyFull, "the store is nearly full: uploads will be refused after about %s more", cluster.Bytes(v.Space.Usable))
	return []cluster.ViewProblem{withFirstStep(p, "delete files, objects, old versions or open uploads; or add a disk")}
}

func isDrained(v *cluster.View, node volume.NodeID) bool {
	return slices.ContainsFunc(v.Drains, func(d cluster.ViewDrain) bool { return d.Node == node && d.Dir == "" })
}
