package topology

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// Foreign builds the entry of a volume that the catalog does not have, from the reports on
// its foreign copies. Nodes that have gone down since are included.
func (m *Map) Foreign(id volume.ID) (e volume.Entry, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range m.nodes {
		if r := n.copies[id]; r != nil && r.IsForeign() && r.State == volume.CopyHealthy {
			e.InSync = append(e.InSync, volume.Holder{Node: n.info.ID})
		}
	}
	if len(e.InSync) == 0 {
		return e, false
	}
	slices.SortFunc(e.InSync, func(a, b volume.Holder) int { return cmp.Compare(a.Node, b.Node) })
	e.Volume, e.State, e.Spec = id, volume.StateReadOnly, m.nodes[e.InSync[0].Node].copies[id].Spec
	return e, true
}

// Uncataloged looks at the volumes that nodes report under numbers which cat has never used. It returns the
// foreign ones with numbers above after, sorted, and the numbers of the copies that weedd has made.
func (m *Map) Uncataloged(cat *catalog.Catalog, after volume.ID) (foreign, ours []volume.ID) {
	for _, s := range m.AllStrays(cat) {
		switch id := s.Report.Volume; {
		case cat.HasUsed(id):
		case !s.Report.IsForeign():
			ours = append(ours, id)
		case id > after:
			foreign = append(foreign, id)
		}
	}
	slices.Sort(foreign)
	return slices.Compact(foreign), ours
}

// ForeignView is View for the foreign copies of one volume, and their nodes.
func (m *Map) ForeignView(cat *catalog.Catalog, id volume.ID, now time.Time) (v placement.View) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range m.nodes {
		if r := n.copies[id]; r != nil && r.IsForeign() && r.State != volume.CopyLost && !r.Blocked && !n.isAbandoned(cat) {
			v.Nodes = append(v.Nodes, m.placementNodeLocked(n, now))
			v.Strays = append(v.Strays, placement.Stray{Node: n.info.ID, Report: r})
		}
	}
	return v
}

// AllStrays lists the copies that nodes report and cat does not name, by node.
func (m *Map) AllStrays(cat *catalog.Catalog) (out []placement.Stray) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.useCatalogLocked(cat)
	for _, id := range slices.Sorted(maps.Keys(m.nodes)) {
		out = append(out, m.straysLocked(cat, id)...)
	}
	return out
}

// Marked reports whether a node says that SeaweedFS marked a foreign volume read-only.
func (m *Map) Marked(id volume.NodeID, vid volume.ID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.nodes[id]
	return n != nil && n.copies[vid] != nil && n.copies[vid].IsForeign() && n.copies[vid].Marked
}

// ExpectForeign notes nodes that are known to have foreign volumes.
func (m *Map) ExpectForeign(ids []volume.NodeID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range ids {
		m.nodeLocked(id).expected = true
	}
}

// Unreported lists the nodes that have not reported all their volumes in this term, each with the reason. While there
// are any, an unknown volume may be on one of them. What a node reported before it went down counts. A node that is
// down is not waited for if it is drained, replaced or declared lost, or has announced that it has no foreign volumes.
// The nodes in except are left out.
func (m *Map) Unreported(cat *catalog.Catalog, now time.Time, except ...volume.NodeID) (out []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.useCatalogLocked(cat)
	for id, n := range m.nodes {
		mayHaveVolumes := len(n.named) > 0 || n.expected || n.info.Roles&cluster.RoleVolume != 0 || n.hadStream
		if !mayHaveVolumes || slices.Contains(except, id) {
			continue
		}
		drain, alive := Draining(cat, id), m.trackAliveLocked(n, now)
		givenUp := drain.Node || n.lost || n.isReplaced() || slices.Contains(cat.Waived(), id)
		name := cmp.Or(n.address(), string(id))
		switch {
		case !alive && !n.fullInTerm && (givenUp || n.info.NoForeign): // fullInTerm: this leader has had a full report from it
		case !alive && !n.fullInTerm:
			out = append(out, fmt.Sprintf("%s is down", name))
		case !n.fullInTerm || n.hasStream() && !n.fullOnStream:
			out = append(out, fmt.Sprintf("%s has not reported yet", name))
		}
		if !alive && givenUp { // its last report stays, and nobody can bring its directories back
			continue
		}
		for _, d := range n.disks {
			if d.Missing && !drain.Has(d.Dir) && n.fullInTerm {
				out = append(out, fmt.Sprintf("%s is missing its directory %s", name, d.Dir))
			}
		}
	}
	slices.Sort(out)
	return out
}
