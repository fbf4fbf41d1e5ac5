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
		out.addVolume(vol, freedShare)
	}
	return out
}

// addVolume counts a volume of which a compaction would free that share.
func (pr *Prospect) addVolume(vol *Volume, freedShare float64) {
	goesIntoShards := vol.isBoundForShards(pr.code)
	if goesIntoShards {
		pr.toBeCoded += int64((1 - freedShare) * float64(vol.size()))
	}
	for _, held := range vol.Copies {
		at := Location{Node: held.Node, Dir: held.Report.Dir}
		freed := int64(freedShare * float64(held.Report.OnDisk()))
		if freed > 0 {
			pr.Freeable[at] += freed
		}
		if goesIntoShards {
			pr.sheddable[at] -= freed // these bytes must not count twice
		}
	}
}

// freesGarbage reports whether vol would be compacted if the store were full.
func (p *planner) freesGarbage(vol *Volume, code CodeSettings) bool {
	threshold := code.Garbage.Threshold
	if p.mayRecode(vol, code) { // it may lack room now, because another volume has its turn
		return true
	}
	isWorth := threshold > 0 && vol.GarbageShare() >= code.Garbage.shareWhenTight()
	if vol.Entry.Coding != nil {
		isWorth = vol.isWorthARewriteForSpace(threshold)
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

// Usable returns how many bytes of uploads with this spec fit on these disks of the nodes, once compactions and shards
// have freed what they can. Each disk keeps its minimum free, and the room to compact a full volume.
func (pr Prospect) Usable(disks map[volume.NodeID][]SharedDisk, spec volume.Spec) (u Usable) {
	copies := spec.Placement.Copies()
	fullVolumeBytes := pr.fullVolume(disks, copies)
	var rooms, roomsAfterShedding []int64
	canShed := true // shedding needs file systems that support holes
	for node, dirs := range disks {
		room, afterShedding := pr.roomOfNode(node, dirs, fullVolumeBytes)
		rooms, roomsAfterShedding = append(rooms, room), append(roomsAfterShedding, afterShedding)
		if slices.ContainsFunc(dirs, func(d SharedDisk) bool { return d.NoHoles }) {
			canShed = false
		}
	}
	const usualWidth = 6 // the nodes for 4+2 shards
	evenNodes := max(min(len(rooms), usualWidth), 1)
	u.Bytes = evenShare(rooms, copies)
	u.Even = int64(evenNodes) * evenShare(rooms, evenNodes)
	if goesIntoShards := pr.code.appliesTo(spec.Collection) && savesByShards(spec) && canShed; !goesIntoShards {
		return u
	}
	bytesInShards, widest := pr.code.fillWithShards(roomsAfterShedding, spec.Placement, fullVolumeBytes)
	if hasScheme := widest.data > 0; hasScheme {
		bytesInCopies := evenShare(roomsAfterShedding, copies) // in the room that the shards have left
		// The rooms count the whole copies as shed, so the files in these need a part of the room again.
		u.Bytes = max(u.Bytes, bytesInShards+bytesInCopies-pr.toBeCoded)
		u.Data, u.Parity = widest.data, widest.parity
	}
	return u
}

// roomOfNode returns the room in the directories of a node once compactions have freed what they can. afterShedding
// adds the whole copies that shards will replace, and leaves out the bytes that are on their way.
func (pr Prospect) roomOfNode(
	node volume.NodeID, dirs []SharedDisk, fullVolumeBytes int64,
) (room, afterShedding int64) {
	for _, d := range dirs {
		at := Location{Node: node, Dir: d.Dir}
		forCompaction := max(int64(d.KeptB), min(fullVolumeBytes, int64(d.AllB/4)))
		onFileSystem := int64(d.FreeB) - int64(d.MinFreeB) - forCompaction
		spare := pr.Freeable[at] + onFileSystem/d.Sharers
		room += max(spare, 0)
		afterShedding += max(spare+pr.sheddable[at], 0)
	}
	return room, max(afterShedding-pr.incoming[node], 0)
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
		canSurviveLosses := minNodes <= shardCount // otherwise no number of nodes will do
		hasEnoughNodes := minNodes <= len(rooms)
		isSmallerThanCopies := shardCount < scheme.data*p.Copies()
		if !canSurviveLosses || !hasEnoughNodes || !isSmallerThanCopies {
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
	paddedSize := float64(volumeSize) + padding
	return int64(float64(bytes) * float64(volumeSize) / paddedSize)
}

// takeShards finds the greatest length at which so many shards fit into the rooms of the nodes, with at most onOneNode
// of them on a node. It returns that length, and subtracts the shards from rooms.
func takeShards(rooms []int64, shards, onOneNode int) (length int64) {
	var places []int64 // each room is split into onOneNode equal places, for one shard each
	for _, room := range rooms {
		for range onOneNode {
			places = append(places, room/int64(onOneNode))
		}
	}
	length = evenShare(places, shards)
	for i := range rooms {
		rooms[i] = max(rooms[i]-length*int64(onOneNode), 0)
	}
	return length
}
