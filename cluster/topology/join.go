package topology

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
	"weedd/volume/base/pace"
)

// join keeps the entries of one catalog joined with the reports of their holders. A report
// updates the volumes that it names, and another catalog those in which it differs. The lock of
// the Map guards it.
type join struct {
	cat      *catalog.Catalog
	volumes  map[volume.ID]*joinedVolume
	revision uint64        // see placement.View.Revision
	diffs    []catalogDiff // the last maxDiffs, newest first

	changed idSet         // volumes that have changed since Agenda.View
	pending chan struct{} // buffered, 1: changed is not empty
}

type idSet map[volume.ID]struct{}

// joinedVolume is the part of a placement.Volume that time does not change. It is joined when a
// view needs it, so that the reports of all its holders cost one join.
type joinedVolume struct {
	entry  *volume.Entry
	copies []placement.Copy // nil until it is joined; never changed in place, since views share it
	// born and lastWrite are zero if they are not known, or if no plan depends on them.
	born, lastWrite time.Time
	deletingFor     time.Duration // before lastWrite
}

func newJoin() join {
	return join{cat: catalog.New(), volumes: map[volume.ID]*joinedVolume{}, changed: idSet{}, pending: make(chan struct{}, 1)}
}

func (j *join) noteChanged(id volume.ID) {
	j.revision++
	j.changed[id] = struct{}{}
	pace.Wake(j.pending)
}

func (j *join) popChanged() idSet {
	select {
	case <-j.pending:
	default:
	}
	changed := j.changed
	j.changed = idSet{}
	return changed
}

// catalogDiff lists the entries in which two catalogs differ, by rising id.
type catalogDiff struct {
	from, to *catalog.Catalog
	entries  []catalog.EntryChange
}

// maxDiffs is how many differences are remembered. While decisions follow each other quickly, the
// heartbeat streams are at a few different catalogs.
const maxDiffs = 8

// diff returns the entries in which two catalogs differ. It remembers the result, which every
// heartbeat stream asks for.
func (j *join) diff(from, to *catalog.Catalog) []catalog.EntryChange {
	if from == to {
		return nil
	}
	for _, d := range j.diffs {
		if d.from == from && d.to == to {
			return d.entries
		}
	}
	d := catalogDiff{from, to, to.ChangesSince(from)}
	j.diffs = slices.Insert(j.diffs[:min(len(j.diffs), maxDiffs-1)], 0, d)
	return d.entries
}

// useCatalogLocked joins the reports with cat from now on. It may be older than the one before.
// Every holder becomes a node of the map, so that its absence can be timed.
//
// Heartbeat streams do not call it. They see a new catalog at different moments, and would switch
// back and forth.
func (m *Map) useCatalogLocked(cat *catalog.Catalog) {
	if m.join.cat == cat {
		return
	}
	changes := m.join.diff(m.join.cat, cat)
	m.join.cat = cat
	for _, c := range changes {
		if c.Was != nil {
			m.removeEntryLocked(c.Was)
		}
		if c.Now != nil {
			m.addEntryLocked(c.Now)
		}
	}
}

func (m *Map) removeEntryLocked(e *volume.Entry) {
	delete(m.join.volumes, e.Volume)
	m.join.noteChanged(e.Volume)
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		n := m.nodeLocked(h.Node)
		delete(n.named, e.Volume)
		n.noteStrays(e.Volume, nil)
	}
}

func (m *Map) addEntryLocked(e *volume.Entry) {
	m.join.volumes[e.Volume] = &joinedVolume{entry: e}
	m.join.noteChanged(e.Volume)
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		n := m.nodeLocked(h.Node)
		n.named[e.Volume] = struct{}{}
		n.noteStrays(e.Volume, e)
	}
}

// rejoinLocked notes that the report of n on a volume has changed. It discards the volume's joined state,
// which the next view makes again.
func (m *Map) rejoinLocked(n *node, id volume.ID) {
	var e *volume.Entry
	if vol := m.join.volumes[id]; vol != nil {
		e = vol.entry
		*vol = joinedVolume{entry: e}
	}
	n.noteStrays(id, e)
	m.join.noteChanged(id)
}

// noteStrays updates n.strays for one volume. e is the entry of that volume, or nil if the catalog has none.
func (n *node) noteStrays(id volume.ID, e *volume.Entry) {
	for r := n.copies[id]; r != nil; r = r.Beside {
		if n.isStray(r, e) {
			n.strays[id] = struct{}{}
			return
		}
	}
	delete(n.strays, id)
}

// isStray reports whether the node has the copy r, although e does not name it. e may be nil.
func (n *node) isStray(r *volume.CopyReport, e *volume.Entry) bool {
	if r.State == volume.CopyLost || r.Blocked {
		return false
	}
	if e == nil {
		return true
	}
	_, named := e.Names(volume.Holder{Node: n.info.ID, Copy: r.Copy})
	return !named
}

// joinLocked pairs the entry e with what its holders report about the volume. A report on another copy than the one
// that e names is included too, unless it is of an earlier life.
func (m *Map) joinLocked(cat *catalog.Catalog, e *volume.Entry) joinedVolume {
	vol := joinedVolume{entry: e, copies: make([]placement.Copy, 0, len(e.InSync)+len(e.Joining))}
	for _, hs := range [][]volume.Holder{e.InSync, e.Joining} {
		for _, h := range hs {
			r := m.nodeLocked(h.Node).copies[e.Volume]
			if next, moves := e.Successor(h.Node); r != nil && moves && next == h { // the new copy is reported beside the one in sync
				r = r.Beside
				if r != nil && r.Copy != h.Copy {
					r = nil
				}
			}
			if r != nil && (r.Copy == h.Copy || !isEarlierLife(cat, e, r)) {
				vol.copies = append(vol.copies, placement.Copy{Node: h.Node, Report: r})
			}
		}
	}
	if !e.Spec.TTL.IsZero() || e.State == volume.StateFull { // a full volume goes into shards when it has been idle for long
		vol.noteTimes()
	}
	return vol
}

// isEarlierLife reports whether a copy that e does not name is from before the volume was restored, or is of another
// volume that had its number. A copy that did not open may not know its spec.
func isEarlierLife(cat *catalog.Catalog, e *volume.Entry, r *volume.CopyReport) bool {
	isOtherVolume := !r.IsForeign() && r.Epoch > 0 && !e.Spec.MayBeSameVolume(r.Spec)
	return isOtherVolume || cat.IsEarlierLife(e.Volume, r.Epoch)
}

// emptyVolume is the length of a .dat without records: its super block.
const emptyVolume = 8

// noteTimes sets when the volume was created, by its entry, and when it was last written, by the report of its
// primary.
func (vol *joinedVolume) noteTimes() {
	e := vol.entry
	if e.Born != 0 {
		vol.born = time.Unix(e.Born, 0)
	}
	h, _, _ := e.Holder(e.Primary)
	for _, c := range vol.copies {
		if r := c.Report; c.Node == h.Node && r.Copy == h.Copy && r.State == volume.CopyHealthy && r.Size > emptyVolume {
			vol.lastWrite, vol.deletingFor = r.Modified, r.Modified.Sub(cmp.Or(r.Uploaded, r.Modified))
		}
	}
}

// volumeLocked adds to a joined volume the ages that placement needs. Files expire by these, so
// they count by the slowest clock: one that runs ahead must not make anything expire early.
func (m *Map) volumeLocked(cat *catalog.Catalog, joined *joinedVolume, now, slowest time.Time) placement.Volume {
	e := joined.entry
	if joined.copies == nil {
		*joined = m.joinLocked(cat, e)
	}
	vol := placement.Volume{Entry: e, Copies: joined.copies, Unfit: m.unfit[e.Volume]}
	if e.State == volume.StateNew || e.State == volume.StateExpired {
		p := m.transient[e.Volume]
		if life := cat.RestoredAt(e.Volume); p.state != e.State || p.life != life { // it is seen in this state for the first time
			p = transientState{e.State, life, now}
			m.transient[e.Volume] = p
		}
		vol.InStateFor = now.Sub(p.since)
	}
	if !joined.born.IsZero() {
		vol.SinceCreated = max(slowest.Sub(joined.born), 0)
	}
	if !joined.lastWrite.IsZero() {
		vol.SinceLastWrite, vol.DeletingFor = max(slowest.Sub(joined.lastWrite), 0), max(joined.deletingFor, 0)
	}
	return vol
}

// EntriesFor lists the entries of cat that concern a node and differ from those in sent, by rising
// id. These are of the volumes that the node holds, held before, or reports. sent may be nil.
func (m *Map) EntriesFor(id volume.NodeID, sent, cat *catalog.Catalog) (out []volume.Entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.nodeLocked(id)
	if sent == nil {
		return m.allEntriesLocked(n, cat)
	}
	for _, c := range m.join.diff(sent, cat) {
		heldBefore := c.Was != nil && n.isNamedIn(c.Was)
		if c.Now != nil && (n.hasCopyOf(c.Now) || heldBefore) {
			out = append(out, *c.Now)
		}
	}
	return out
}

// allEntriesLocked lists the entries of cat whose volumes n holds or reports, by rising id. It starts from the
// catalog that is joined, and applies the differences to cat, so that it need not read every entry.
func (m *Map) allEntriesLocked(n *node, cat *catalog.Catalog) (out []volume.Entry) {
	entries := make(map[volume.ID]*volume.Entry, len(n.named))
	for id := range n.named {
		entries[id] = m.join.volumes[id].entry
	}
	for id := range n.copies {
		if entries[id] == nil && m.join.volumes[id] != nil {
			entries[id] = m.join.volumes[id].entry
		}
	}
	for _, c := range m.join.diff(m.join.cat, cat) {
		if c.Now != nil && n.hasCopyOf(c.Now) {
			entries[c.Now.Volume] = c.Now
		} else if c.Was != nil {
			delete(entries, c.Was.Volume)
		}
	}
	out = slices.Grow(out, len(entries))
	for _, id := range slices.Sorted(maps.Keys(entries)) {
		out = append(out, *entries[id])
	}
	return out
}

// mayHaveStraysLocked lists the volumes of which n may have a stray according to cat, by rising id. These are
// its strays in the catalog that is joined, and its volumes whose entries differ in cat.
func (m *Map) mayHaveStraysLocked(n *node, cat *catalog.Catalog) []volume.ID {
	ids := slices.Collect(maps.Keys(n.strays))
	for _, c := range m.join.diff(m.join.cat, cat) {
		if c.Was != nil && n.isNamedIn(c.Was) {
			ids = append(ids, c.Was.Volume)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (n *node) hasCopyOf(e *volume.Entry) bool { return n.isNamedIn(e) || n.copies[e.Volume] != nil }

func (n *node) isNamedIn(e *volume.Entry) bool {
	_, _, ok := e.Holder(n.info.ID)
	return ok
}
