package placement

import (
	"fmt"
	"maps"
	"math/bits"
	"slices"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// UnknownCopies returns the copies that weedd made of volumes which the catalog has never had. They
// are those of another cluster, or of this one before it lost its masters' state.
func UnknownCopies(v View) (out []Stray) {
	if len(v.Strays) == 0 {
		return nil
	}
	known := v.volumesByID()
	for _, s := range v.Strays {
		if !s.Report.IsForeign() && !s.Deleted && known[s.Report.Volume] == nil {
			out = append(out, s)
		}
	}
	return out
}

// Lost is what an operator has declared permanently lost.
type Lost struct {
	Nodes []volume.NodeID // those that the leader knows; their healthy copies still count while they are up
	Hosts int             // how many in all: the masters never meet a host that was lost before they started
}

// Takeover is the plan for the unknown copies.
type Takeover struct {
	Volumes []TakenVolume // by rising id
	Waits   []string      // what is missing; the plan must not be carried out while there is any
	Left    []string      // the volumes that cannot be taken over, and why
}

// TakenVolume is one volume of a Takeover.
type TakenVolume struct {
	catalog.TakenVolume
	Report *volume.CopyReport // of the copy that it continues from
	Short  bool               // it lacks copies or shards
}

// PlanTakeover plans catalog entries for the volumes that nodes have and the catalog has never had (rule R26). Each
// volume is resolved as after a recovery of the masters. No entry says which nodes must report first, so the plan waits
// for every known node, and for all copies or shards of each volume. Each lost host excuses one missing copy.
func PlanTakeover(v View, lost Lost) (t Takeover) {
	p := newPlanner(v, Settings{})
	p.unreported, p.awaited = nil, nil // newestCopy must not wait for nodes; the loop below does that
	p.waived = slices.Concat(v.Waived, lost.Nodes)
	p.strays = map[volume.ID][]Stray{} // filled below, with only the unknown copies on nodes that are alive
	for _, s := range p.all {
		if why := p.whyTakeoverWaits(s); why != "" {
			t.Waits = append(t.Waits, why)
		}
	}
	unknownVolumes := map[volume.ID]bool{}
	for _, s := range UnknownCopies(v) {
		unknownVolumes[s.Report.Volume] = true
		if p.isNodeAlive(s.Node) {
			p.strays[s.Report.Volume] = append(p.strays[s.Report.Volume], s)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(unknownVolumes)) {
		switch taken, obstacle := p.planVolumeTakeover(id, lost.Hosts); {
		case obstacle.waitsFor != "":
			t.Waits = append(t.Waits, fmt.Sprintf("volume %d: %s", id, obstacle.waitsFor))
		case obstacle.leftBecause != "":
			t.Left = append(t.Left, fmt.Sprintf("volume %d: %s", id, obstacle.leftBecause))
		default:
			t.Volumes = append(t.Volumes, taken)
		}
	}
	return t
}

// whyTakeoverWaits says why a takeover waits for a node; "" if it does not. A node that is down is not waited for if it
// was declared lost, is drained, or was replaced by a new installation. A node that is up must report in any case.
func (p *planner) whyTakeoverWaits(s *candidate) string {
	isDeclaredLost := slices.Contains(p.waived, s.ID)
	switch {
	case !s.Alive && (isDeclaredLost || !s.isStaying()):
		return ""
	case !s.Alive:
		return fmt.Sprintf("node %s is down", s.ID)
	case !s.Reported:
		return fmt.Sprintf("node %s has not reported its volumes yet", s.ID)
	case !s.allDirsUsable() && !isDeclaredLost:
		return fmt.Sprintf("node %s has a directory that cannot be used", s.ID)
	}
	return ""
}

// takeoverObstacle says why a volume is not taken over: not yet, or not at all. At most one field is set.
type takeoverObstacle struct{ waitsFor, leftBecause string }

// planVolumeTakeover plans the entry of one volume of a lost cluster from its copies. The plan is valid only if the
// obstacle is zero. The volume waits while its newest copy cannot be told, or more copies are missing than hosts were
// declared lost. It is left out if it has no usable copy, too high a number, copies from two clusters, or too few
// shards to be read although hosts were declared lost.
func (p *planner) planVolumeTakeover(id volume.ID, lostHosts int) (t TakenVolume, _ takeoverObstacle) {
	// With this empty entry, reconcileUnsure chooses among the copies as it does after a recovery of the masters.
	unsure := &volume.Entry{Volume: id, State: volume.StateOpen, Unsure: true}
	vol := &Volume{Entry: unsure}
	if len(p.copiesNewestFirst(vol)) == 0 {
		return t, takeoverObstacle{leftBecause: "no node that is up has a healthy copy of it"}
	}
	best, others, why := p.newestCopy(vol)
	if why != "" {
		return t, takeoverObstacle{waitsFor: why}
	}
	if id > catalog.MaxAdoptedID {
		why := fmt.Sprintf("volume numbers above %d cannot be taken over", catalog.MaxAdoptedID)
		return t, takeoverObstacle{leftBecause: why}
	}
	newest, copies := best.report, append([]reportedCopy{best}, others...)
	nodesWithCopy := map[volume.NodeID]bool{}
	for _, c := range copies {
		if what := mergeConflict(newest, c.report); what != "" {
			why := fmt.Sprintf("the copies on node %s and node %s differ in their %s, so they come from two clusters",
				best.holder.Node, c.holder.Node, what)
			return t, takeoverObstacle{leftBecause: why}
		}
		nodesWithCopy[c.holder.Node] = true
		t.MaxKey = max(t.MaxKey, c.report.MaxKey)
	}
	fillFromReport(unsure, newest)
	step, _ := p.reconcileUnsure(vol) // it has a change, since newestCopy has found a copy
	t.Entry, t.Report = step.Change.Next, newest
	t.Entry.Epoch, t.Entry.Unsure = step.Change.Sure, false // Sure is the newest epoch of any copy
	missing, found := missingCopies(newest.Spec.Placement, len(nodesWithCopy))
	if t.Entry.Coding != nil { // then the holders of shards count, not the copies
		matching := sameEncoding(copies)
		missing, found = missingHolders(matching)
		if lostHosts > 0 && !newest.Shards.Enough(shardsOf(matching)) {
			return t, takeoverObstacle{leftBecause: fmt.Sprintf("%s, and reading needs %d", found, newest.Shards.Data)}
		}
	}
	t.Short = missing > 0
	if missing > lostHosts {
		return t, takeoverObstacle{waitsFor: found}
	}
	return t, takeoverObstacle{}
}

// fillFromReport gives the empty entry of a takeover what the newest copy knows of its volume.
func fillFromReport(e *volume.Entry, newest *volume.CopyReport) {
	e.Spec = newest.Spec
	if newest.ReadOnly { // only a node that has run since before the masters were lost reports this
		e.State = volume.StateReadOnly
	}
	// Super is set if the super block has another replication than the spec.
	if super, err := volume.ParsePlacement(newest.Super); newest.Super != "" && err == nil {
		e.Super = &super
	}
}

// missingCopies returns how many copies p asks for beyond those on so many nodes. found is the text for people.
func missingCopies(p volume.Placement, nodes int) (n int, found string) {
	wanted := volume.Count(p.Copies(), "copy")
	return p.Copies() - nodes, fmt.Sprintf("%d of %s %s found", nodes, wanted, volume.Agree(nodes, "was", "were"))
}

// missingHolders estimates how many holders of shards are missing, as if each had as many shards as the
// largest that was found. found says how many shards were found, for people.
func missingHolders(copies []reportedCopy) (n int, found string) {
	s, most := copies[0].report.Shards, 1
	for _, c := range copies {
		most = max(most, bits.OnesCount32(c.report.Shards.Here|c.report.Shards.Lost))
	}
	all, here := s.Data+s.Parity, bits.OnesCount32(shardsOf(copies))
	return divideUp(all-here, most), fmt.Sprintf("%d of %d shards were found", here, all)
}
