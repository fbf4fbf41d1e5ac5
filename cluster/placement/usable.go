package placement

import (
	"slices"

	"weedd/volume"
)

// Prospect is what compactions and shards will make of the volumes that are stored.
type Prospect struct {
	// Freeable has for each directory the bytes that compactions would free there if it became short of space now.
	Freeable map[Location]int64

	sheddable map[Location]int64 // without what is freeable
	toBeCoded int64              // bytes of the files in those whole copies
	incoming  map[volume.NodeID]int64
	code      CodeSettings
	limit     int64
}

// NewProspect finds out what compactions and shards will free, from all volumes of v. A threshold of 0 in code.Garbage
// says that nothing is compacted.
func NewProspect(v View, settings Settings, code CodeSettings) Prospect {
	p := newPlanner(v, settings)
	out := Prospect{
		Freeable:  map[Location]int64{},
		sheddable: sheddable(v, code),
		incoming:  map[volume.NodeID]int64{},
		code:      code,
		limit:     p.settings.VolumeLimit,
	}
	for _, s := range p.all {
		out.incoming[s.ID] = s.incoming
	}
	for vol := range v.eachVolume {
		freedShare := 0.0
		if p.freesGarbage(vol, code) {
			freedShare = vol.GarbageShare()
		}
		goesIntoShards := vol.isBoundForShards(code)
		if goesIntoShards {
			out.toBeCoded += int64((1 - freedShare) * float64(vol.size()))
		}
		for _, held := range vol.Copies {
			at := Location{Node: held.Node, Dir: held.Report.Dir}
			freed := int64(freedShare * float64(held.Report.OnDisk()))
			if freed > 0 {
				out.Freeable[at] += freed
			}
			if goesIntoShards {
				out.sheddable[at] -= freed // these bytes must not count twice
			}
		}
	}
	return out
}

// freesGarbage reports whether vol would be compacted if the store were full.
func (p *planner) freesGarbage(vol *Volume, code CodeSettings) bool {
	threshold := code.Garbage.Threshold
	if p.mayRecode(vol, code) { // it may lack room now, because another volume has its turn
		return true
	}
	isWorth := threshold > 0 && vol.GarbageShare() >= code.Garbage.shareWhenTight()
	if vol.Entry.Coding != nil {
		isWorth = p.isWorthARewriteForSpace(vol, threshold)
	}
	return isWorth && p.obstacleToCompaction(vol).Why == ""
}

// SharedDisk is a directory that works. Sharers directories, itself included, lie on its file system.
type SharedDisk struct {
	volume.DiskReport
	Sharers int64
}

// Usable is how many bytes of new data fit.
type Usable struct {
	Bytes        int64
	Data, Parity int // of the shards in which most of them will be kept; 0 if they stay in copies
	// Even is the part of the room that shards can take, which need as much of it on each of several nodes.
	Even int64
}

// Usable returns how many bytes of uploads of spec fit on the disks, counting the room that compactions and shards
// will free. Each disk keeps its minimum free, and the room to compact a full volume.
func (pr Prospect) Usable(disks map[volume.NodeID][]SharedDisk, spec volume.Spec) (u Usable) {
	copies := spec.Placement.Copies()
	fullVolume := pr.fullVolume(disks, copies)
	var rooms, roomsAfterShedding []int64
	allHaveHoles := true // shedding needs file systems that support holes
	for node, dirs := range disks {
		room, afterShedding := int64(0), -pr.incoming[node]
		for _, d := range dirs {
			at := Location{Node: node, Dir: d.Dir}
			forCompaction := max(int64(d.KeptB), min(fullVolume, int64(d.AllB/4)))
			spare := pr.Freeable[at] + (int64(d.FreeB)-int64(d.MinFreeB)-forCompaction)/d.Sharers
			allHaveHoles = allHaveHoles && !d.NoHoles
			room += max(spare, 0)
			afterShedding += max(spare+pr.sheddable[at], 0)
		}
		rooms, roomsAfterShedding = append(rooms, room), append(roomsAfterShedding, max(afterShedding, 0))
	}
	const usualWidth = 6 // the nodes for 4+2 shards
	width := max(min(len(rooms), usualWidth), 1)
	u.Bytes, u.Even = evenShare(rooms, copies), int64(width)*evenShare(rooms, width)
	if !pr.code.appliesTo(spec.Collection) || !savesByShards(spec) || !allHaveHoles {
		return u
	}
	inShards, widest := pr.code.fillWithShards(roomsAfterShedding, spec.Placement, fullVolume)
	if widest.data > 0 {
		inCopies := evenShare(roomsAfterShedding, copies) // in the room that the shards have left
		// The rooms count the whole copies as shed, so the files in these need a part of the room again.
		u.Bytes = max(u.Bytes, inShards+inCopies-pr.toBeCoded)
		u.Data, u.Parity = widest.data, widest.parity
	}
	return u
}

// fullVolume returns the size of the largest volume that the disks allow with so many copies.
func (pr Prospect) fullVolume(disks map[volume.NodeID][]SharedDisk, copies int) int64 {
	var limits []int64
	for _, dirs := range disks {
		limit := int64(0)
		for _, d := range dirs {
			limit = max(limit, d.VolumeLimit(pr.limit))
		}
		limits = append(limits, limit)
	}
	if len(limits) == 0 {
		return 0
	}
	slices.Sort(limits)
	return nthLargest(limits, copies)
}

// fillWithShards fills the rooms of nodes with the shards of full volumes, on paper, and leaves in rooms what remains.
// Like chooseShardLayout, it takes the widest scheme first. It returns the bytes of the files in those volumes, and the
// widest scheme that saves space and has enough nodes, even if nothing fits. That is zero if there is no such scheme.
func (c CodeSettings) fillWithShards(
	rooms []int64, p volume.Placement, fullVolumeBytes int64,
) (fileBytes int64, widest shardLayout) {
	for _, scheme := range c.shardSchemes() {
		shardCount, minNodes := scheme.data+scheme.parity, scheme.nodesNeeded(p)
		hasEnoughNodes := minNodes <= min(shardCount, len(rooms)) // each node needs a shard
		isSmallerThanCopies := shardCount < scheme.data*p.Copies()
		if !hasEnoughNodes || !isSmallerThanCopies {
			continue
		}
		if widest.data == 0 {
			widest = scheme
		}
		// Volumes first spread as widely as they can, with one shard on a node. When too few nodes have room left for
		// that, further volumes put two shards on a node, and so on, up to what a spread over minNodes would put there.
		mostOnOneNode := divideUp(shardCount, minNodes)
		for onOneNode := 1; onOneNode <= mostOnOneNode; onOneNode++ {
			shardBytes := takeShards(rooms, shardCount, onOneNode)
			fileBytes += scheme.withoutPadding(shardBytes*int64(scheme.data), fullVolumeBytes)
		}
	}
	return fileBytes, widest
}

// withoutPadding returns how many of the bytes in data shards are files, if each volume has that size. Each data shard
// is padded to a whole block, so on average by half a block.
func (l shardLayout) withoutPadding(bytes, volumeSize int64) int64 {
	block := l.shardLength(1)
	padding := float64(block) / 2 * float64(l.data)
	return int64(float64(bytes) * float64(volumeSize) / (float64(volumeSize) + padding))
}

// takeShards finds the greatest length at which so many shards fit into the rooms of the nodes, with at most onOneNode
// of them on a node. It returns that length, and subtracts the shards from rooms.
func takeShards(rooms []int64, shards, onOneNode int) (length int64) {
	var places []int64 // each room is split into onOneNode equal places, for one shard each
	for _, room := range rooms {
		places = append(places, slices.Repeat([]int64{room / int64(onOneNode)}, onOneNode)...)
	}
	length = evenShare(places, shards)
	for i := range rooms {
		rooms[i] = max(rooms[i]-length*int64(onOneNode), 0)
	}
	return length
}
