package placement_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

const (
	mib        = 1 << 20
	fullMargin = 8 * mib // so much more must be free for a disk to stop being full
)

// smallStore is a cluster on small disks, one on each node. Its disks are full as those of real volume servers are.
type smallStore struct {
	isQuick bool // it fills within the time for which a moved volume rests
	placement.View
	t         *testing.T
	random    *rand.Rand
	placement volume.Placement
	moves     int
}

func (s *smallStore) addDisk() {
	id := fmt.Sprint(len(s.Nodes))
	n := node("a/r/"+id, 0)
	size := uint64([]int{512, 600, 600, 1000, 2000, 5000}[s.random.IntN(6)]) * mib
	minFree := uint64(64 * mib)
	if s.random.IntN(2) == 0 { // it has the metadata of S3
		minFree = min(size/8, 320*mib)
	}
	n.Disks = []volume.DiskReport{{Dir: "/" + id, Max: 1000, AllB: size, FreeB: size - s.random.Uint64N(size/5), MinFreeB: minFree + fullMargin}}
	s.Nodes = append(s.Nodes, n)
}

func (s *smallStore) disk(id volume.NodeID) *volume.DiskReport { return &nodeOf(&s.View, id).Disks[0] }

// spare returns how many bytes the disk of a node has beside its reserves.
func (s *smallStore) spare(id volume.NodeID) int64 {
	var largest int64
	for _, vol := range s.Volumes {
		if volume.HasNode(vol.Entry.InSync, id) {
			largest = max(largest, vol.Copies[0].Report.Size)
		}
	}
	return int64(s.disk(id).FreeB) - int64(s.disk(id).MinFreeB) - largest
}

func (s *smallStore) take(id volume.NodeID, bytes int64) {
	d := s.disk(id)
	d.FreeB = uint64(int64(d.FreeB) - bytes)
	d.Full = s.spare(id) < -fullMargin || d.Full && s.spare(id) < 0
	d.Fenced = map[bool]string{true: "it is full"}[d.Full]
}

// upload writes a new volume, up to its limit or until a disk is full. It returns false if that is refused.
func (s *smallStore) upload() bool {
	on, err := placement.ChooseNodes(s.View, placement.GrowRequest{Spec: volume.Spec{Placement: s.placement}})
	if err != nil {
		return false
	}
	size := int64(30 * gib)
	for _, id := range on {
		size = min(s.disk(id).VolumeLimit(size), s.spare(id)+fullMargin+1)
	}
	stored(&s.View, 1, 0, s.placement, on...)
	for _, c := range s.Volumes[len(s.Volumes)-1].Copies {
		c.Report.Size = size
	}
	for _, id := range on {
		s.take(id, size)
	}
	return true
}

// settle makes the planned moves until there are none. No volume rests after its move, so the plan alone must end.
func (s *smallStore) settle() {
	made := map[[3]any]bool{}
	for {
		plan := placement.PlanBalance(s.View, placement.Settings{})
		if len(plan.Moves) == 0 {
			return
		}
		m := plan.Moves[0]
		if made[[3]any{m.Volume, m.To, m.From}] || made[[3]any{m.Volume, m.From, m.To}] {
			s.t.Fatalf("a volume moves back, or in a circle: %+v", m)
		}
		made[[3]any{m.Volume, m.From, m.To}] = true
		s.move(m)
		if s.disk(m.To).Full {
			s.t.Fatalf("a move fills its target: %+v", m)
		}
	}
}

func (s *smallStore) move(m cluster.ViewMove) {
	vol := &s.Volumes[m.Volume-1]
	i := slices.IndexFunc(vol.Copies, func(c placement.Copy) bool { return c.Node == m.From })
	if volume.HasNode(vol.Entry.InSync, m.To) {
		s.t.Fatalf("a copy joins another: %+v", m)
	}
	vol.Copies[i].Node, vol.Copies[i].Report.Dir, vol.Entry.InSync[i].Node = m.To, m.ToDir, m.To
	vol.Entry.Primary, vol.MovedRecently = vol.Entry.InSync[0].Node, s.isQuick
	s.take(m.From, -m.Bytes)
	s.take(m.To, m.Bytes)
	s.moves++
}

// fill uploads until that is refused although all moves are made. Until the first refusal, uploads may outrun the moves.
func (s *smallStore) fill() {
	for keepsUp := s.random.IntN(2) == 0; ; {
		if keepsUp {
			s.settle()
		}
		if s.upload() {
			continue
		}
		s.settle()
		if !s.upload() {
			return
		}
	}
}

// checkIsFull fails if a disk has the space for two more volumes, and could take one off a full disk. Less may be left,
// since volumes move whole.
func (s *smallStore) checkIsFull() {
	for _, n := range s.Nodes {
		for _, vol := range s.Volumes {
			size := vol.Copies[0].Report.Size
			isOnFullDisk := slices.ContainsFunc(vol.Entry.InSync, func(h volume.Holder) bool { return s.disk(h.Node).Full })
			if isOnFullDisk && size > 3*fullMargin && !volume.HasNode(vol.Entry.InSync, n.ID) && s.spare(n.ID) > 2*size {
				s.t.Fatalf("uploads are refused, but node %s has %d MiB to spare, and lacks volume %d of %d MiB", n.ID, s.spare(n.ID)/mib, vol.Entry.Volume, size/mib)
			}
		}
	}
}

func TestVolumesMoveUntilSmallDisksAreFullTogether(t *testing.T) {
	t.Parallel()
	seeds := uint64(120)
	if testing.Short() {
		seeds = 16
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			s := &smallStore{t: t, random: rand.New(rand.NewPCG(seed/2, 0)), isQuick: seed%2 == 1}
			s.placement = volume.Placement(s.random.IntN(3))
			for range s.placement.Copies() + s.random.IntN(3) {
				s.addDisk()
			}
			for range 2 {
				s.fill()
				s.checkIsFull()
				s.addDisk()
			}
		})
	}
}

func TestNothingMovesBetweenEqualSmallDisks(t *testing.T) {
	t.Parallel()
	s := &smallStore{t: t, placement: 1}
	for i := range 3 {
		n := node(fmt.Sprint("a/r/", i), 0)
		n.Disks = []volume.DiskReport{{Dir: fmt.Sprint("/", i), Max: 1000, AllB: 600 * mib, FreeB: 600 * mib, MinFreeB: 72 * mib}}
		s.Nodes = append(s.Nodes, n)
	}
	for s.upload() {
		s.settle()
	}
	if s.moves > 0 {
		t.Errorf("%d moves for %d volumes", s.moves, len(s.Volumes))
	}
}
