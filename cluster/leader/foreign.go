package leader

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/cluster/topology"
	"weedd/volume"
)

func (a *adopter) foreignVolumes(cat *catalog.Catalog) []placement.NotAdopted {
	a.mu.Lock()
	defer a.mu.Unlock()
	return placement.ListNotAdopted(a.topo.AllStrays(cat), cat.Volume, a.opt.Placement, a.notAdopted)
}

func (a *adopter) foreignByID(cat *catalog.Catalog) map[volume.ID]placement.NotAdopted {
	out := map[volume.ID]placement.NotAdopted{}
	for _, f := range a.foreignVolumes(cat) {
		out[f.Entry.Volume] = f
	}
	return out
}

func viewForeign(all []placement.NotAdopted) (out []cluster.ViewForeign) {
	for _, f := range all {
		out = append(out, cluster.ViewForeign{ViewVolume: viewVolume(f.Volume), Why: f.Why})
	}
	return out
}

// foreignProblems reports volumes that are not adopted. Those with the same reason share
// one line, as with master.adopt = false.
func foreignProblems(all []placement.NotAdopted) (out []cluster.ViewProblem) {
	byWhy := map[string][]placement.NotAdopted{}
	for _, f := range all {
		byWhy[f.Why] = append(byWhy[f.Why], f)
	}
	for _, f := range all {
		switch sameReason := byWhy[f.Why]; {
		case f.Refused: // notAdoptedProblems reports it
		case sameReason[0].Entry != f.Entry: // f is not the first with this reason, and only the first gets a line
		case len(sameReason) == 1:
			out = append(out, infoProblem(notAdopted, "volume %d on %s is not adopted: %s",
				f.Entry.Volume, describeHolders(f), f.Why))
		default:
			out = append(out, infoProblem(notAdopted, "%d volumes are not adopted (the first is %d on %s): %s",
				len(sameReason), f.Entry.Volume, describeHolders(f), f.Why))
		}
	}
	return out
}

func describeHolders(f placement.NotAdopted) string {
	var ids []string
	for _, c := range f.Copies {
		ids = append(ids, "node "+string(c.Node))
	}
	return strings.Join(ids, " and ")
}

func explainForeign(f placement.NotAdopted) cluster.Explanation {
	x := cluster.Explanation{Entry: *f.Entry, Waits: []string{f.Why}}
	for _, c := range f.Copies {
		x.Copies = append(x.Copies, cluster.ExplainedCopy{Node: c.Node, Role: "not adopted",
			State: fmt.Sprintf("%d bytes in %s; %s", c.Report.Size, c.Report.Dir, c.Report.Reason)})
	}
	return x
}

// unmarkRequests lists the volumes that SeaweedFS has marked read-only, and whose mark an operator wants
// removed so that they are adopted. The list is lost when the leader changes. So the response to the operator
// names the nodes that have not obeyed yet.
type unmarkRequests struct {
	mu     sync.Mutex
	sentAt map[volume.ID]map[volume.NodeID]time.Time // when the order was last sent to each node
}

func (u *unmarkRequests) add(ids []volume.ID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, id := range ids {
		u.sentAt[id] = map[volume.NodeID]time.Time{}
	}
}

// ordersFor returns the volumes from which a node has yet to remove SeaweedFS's read-only mark, and notes that it
// was told. It repeats an order at most once a second.
func (u *unmarkRequests) ordersFor(topo *topology.Map, node volume.NodeID, now time.Time) (out []volume.ID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for id, sentAt := range u.sentAt {
		if topo.Marked(node, id) && now.Sub(sentAt[node]) > time.Second {
			sentAt[node] = now
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// splitForeign divides the volumes that an operator wants read-only, or with undo writable, into foreign ones
// and the rest. A foreign volume becomes writable only by adoption, so undo fails for one that cannot be adopted.
func (a *adopter) splitForeign(ids []volume.ID, undo bool) (foreign, rest []volume.ID, err error) {
	cat, _ := a.opt.Log.Catalog()
	all := a.foreignByID(cat)
	var refused []error
	for _, id := range ids {
		f, isForeign := all[id]
		// A mark is no obstacle, since undo removes it.
		adoptable := func(c placement.Copy) bool { return c.Report.Marked || c.Report.Adoptable }
		switch {
		case !isForeign:
			rest = append(rest, id)
		case undo && (a.opt.Placement.NoAdopt || f.Refused || !slices.ContainsFunc(f.Copies, adoptable)):
			refused = append(refused, fmt.Errorf("%w: volume %d: %s", volume.ErrBadRequest, id, f.Why))
		default:
			foreign = append(foreign, id)
		}
	}
	return foreign, rest, errors.Join(refused...)
}

// explainForeignReadOnly reports how far the change of a foreign volume to read-only or writable has
// come.
func explainForeignReadOnly(f placement.NotAdopted, undo bool) cluster.Explanation {
	x := explainForeign(f)
	x.Waits = nil
	if !undo {
		x.Why = "it is not adopted, so it is already read-only"
		return x
	}
	x.Why = "it is about to be adopted, and will then accept writes"
	for _, c := range f.Copies {
		if c.Report.Marked {
			x.Waits = append(x.Waits, fmt.Sprintf(
				"node %s has not yet confirmed that SeaweedFS's read-only mark is removed", c.Node))
		}
	}
	return x
}
