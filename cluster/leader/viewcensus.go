package leader

import (
	"math"
	"slices"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/cluster/summary"
	"weedd/volume"
)

// census is what one pass over all volumes finds. All else in a view follows from the nodes, and
// from the volumes that have a problem. A census does not change once it is made.
type census struct {
	page       cluster.View // only Volumes, Foreign and Summary
	troubled   []int        // indexes of the volumes that may have a problem
	repaired   []int        // indexes of the volumes in which damaged records were repaired
	singleHost singleHostCount
	// On a host with the key disks: the fewest losses that a volume can bear, and the most disks that one needs.
	bearable, widest int
	// needsPlans is set if a volume has a problem whose advice comes from a plan for all volumes.
	needsPlans bool
}

// countVolumes makes one pass over the volumes of observed. It finds their totals, the page of them that q asks for,
// which are troubled or had records repaired, and what losses of hosts or disks they survive. v must have the nodes and
// the foreign volumes.
func countVolumes(observed placement.View, v *cluster.View, q cluster.ViewQuery) *census {
	counted := &census{
		page:       cluster.View{Foreign: v.Foreign},
		singleHost: newSingleHostCount(observed.Nodes, v.IsOnlyDisks()),
		bearable:   math.MaxInt, // no limit, until a volume lowers it
	}
	alive, builder := aliveNodes(v.Nodes), summary.NewBuilder(q, v.Names())
	works := func(h volume.Holder) bool { return alive[h.Node] && !isOnFaultyDisk(v, h.Node) }
	var shown cluster.ViewVolume // its memory is reused for all volumes
	for i := range observed.Volumes {
		vol := &observed.Volumes[i]
		alive.fill(&shown, vol)
		if troubled := builder.Add(&shown); troubled {
			counted.troubled = append(counted.troubled, i)
			counted.needsPlans = counted.needsPlans || needsPlan(vol)
		}
		if slices.ContainsFunc(vol.Copies, func(c placement.Copy) bool { return c.Report.Mended > 0 }) {
			counted.repaired = append(counted.repaired, i)
		}
		counted.singleHost.add(&shown)
		if v.Disks != nil && vol.Entry.State != volume.StateNew {
			counted.bearable = min(counted.bearable, vol.BearableLosses(works))
			counted.widest = max(counted.widest, vol.NodesNeeded())
		}
	}
	builder.Finish(&counted.page, func(i int) cluster.ViewVolume { return alive.show(&observed.Volumes[i]) })
	return counted
}

// needsPlan reports whether the advice for vol comes from a plan that has to see all volumes.
func needsPlan(vol *placement.Volume) bool {
	isUnrepairable := func(c placement.Copy) bool { return c.Report.Unrepairable }
	return vol.Entry.Unsure || vol.Entry.Fork != nil || slices.ContainsFunc(vol.Copies, isUnrepairable)
}

// isQuiet reports whether no volume has anything to report.
func (s *census) isQuiet() bool {
	return len(s.troubled)+len(s.repaired)+s.singleHost.single == 0
}

// narrow returns observed with only the troubled volumes, which is enough to search for problems. It keeps all
// volumes if the advice for one comes from a plan that has to see them all.
func (s *census) narrow(observed placement.View) placement.View {
	if s.needsPlans {
		return observed
	}
	all := observed.Volumes
	observed.Volumes = make([]placement.Volume, len(s.troubled))
	for i, at := range s.troubled {
		observed.Volumes[i] = all[at]
	}
	return observed
}

// liveness says which nodes are alive.
type liveness map[volume.NodeID]bool

func aliveNodes(nodes []cluster.ViewNode) liveness {
	alive := liveness{}
	for _, n := range nodes {
		alive[n.ID] = n.Alive
	}
	return alive
}

// show returns vol in the form that operators see, with the states of its copies.
func (alive liveness) show(vol *placement.Volume) (out cluster.ViewVolume) {
	alive.fill(&out, vol)
	return out
}

// fill writes vol into out as operators see it, with the state of each copy. It reuses the memory of out.
func (alive liveness) fill(out *cluster.ViewVolume, vol *placement.Volume) {
	out.Entry, out.Copies = *vol.Entry, slices.Grow(out.Copies[:0], len(vol.Entry.InSync)+len(vol.Entry.Joining))
	for i, holders := range [][]volume.Holder{vol.Entry.InSync, vol.Entry.Joining} {
		inSync := i == 0
		for _, h := range holders {
			c := cluster.ViewCopy{Node: h.Node, InSync: inSync, Bad: vol.WhyBad(h)}
			for _, r := range vol.Copies {
				// Any report of that node will do, but the one of this very copy is preferred.
				if r.Node == h.Node && (c.Report == nil || r.Report.Copy == h.Copy) {
					c.Report = r.Report
				}
			}
			c.State = cluster.CopyStateOf(h, inSync, alive[h.Node], c.Bad, c.Report)
			out.Copies = append(out.Copies, c)
		}
	}
}

// viewVolume returns vol in the form that operators see, with every copy marked as away. It is for callers
// that ignore the states of the copies, or fill them in later.
func viewVolume(vol placement.Volume) cluster.ViewVolume { return liveness(nil).show(&vol) }
