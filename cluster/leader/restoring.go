package leader

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// This file watches the volumes that are being filled from a backup (rule R27).

const (
	restoreRuns    problemType = "restore-runs"
	restoreStalled problemType = "restore-stalled"
)

// completesRestore reports whether r comes from the primary of a volume that is being restored, and says that the whole
// log of the backup has arrived.
func completesRestore(cat *catalog.Catalog, r volume.Report) bool {
	return slices.ContainsFunc(r.Copies, func(c volume.CopyReport) bool {
		e, ok := cat.Volume(c.Volume)
		return ok && e.Restoring != nil && e.Primary == r.Node && c.Committed >= e.Restoring.Log.End
	})
}

// restoreEnds remembers the restores whose end all nodes were told of. It is safe for concurrent use.
type restoreEnds struct {
	mu   sync.Mutex
	told map[volume.ID]volume.Epoch // see catalog.Catalog.RestoredAt
}

// propagate calls tell, which informs all nodes, if listed is the first inventory that shows the end of some
// restore. A client that has seen the end reads files at once, and a node that does not know of the end would
// refuse them.
func (r *restoreEnds) propagate(cat *catalog.Catalog, listed []cluster.InventoryVolume, tell func()) {
	untold := map[volume.ID]volume.Epoch{} // the epoch with which each restore began; 0 means never restored
	r.mu.Lock()
	for _, v := range listed {
		if id := v.Entry.Volume; v.Entry.Restoring == nil && cat.RestoredAt(id) != r.told[id] {
			untold[id] = cat.RestoredAt(id)
		}
	}
	r.mu.Unlock()
	if len(untold) == 0 {
		return
	}
	tell()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.told == nil {
		r.told = map[volume.ID]volume.Epoch{}
	}
	maps.Copy(r.told, untold)
}

// restoreMonitor notices a restore that stands still. It is safe for concurrent use.
type restoreMonitor struct {
	mu       sync.Mutex
	progress progressReading
}

// restoreSum adds up the volumes that are being restored.
type restoreSum struct {
	volumes        int
	first          volume.ID
	arrived, total int64
}

// sumRestores adds up the volumes that are being restored, and their bytes.
func sumRestores(view placement.View) (s restoreSum) {
	for i := range view.Volumes {
		if vol := &view.Volumes[i]; vol.Entry.Restoring != nil {
			s.volumes++
			s.first = cmp.Or(s.first, vol.Entry.Volume)
			s.arrived += vol.RestoredBytes()
			s.total += vol.Entry.Restoring.Log.End
		}
	}
	return s
}

// update returns the state of the restores, and for how long that has not changed.
func (m *restoreMonitor) update(view placement.View, now time.Time) (s restoreSum, still time.Duration) {
	s = sumRestores(view)
	m.mu.Lock()
	defer m.mu.Unlock()
	workLeft := s.total - s.arrived + int64(s.volumes) // so that finishing a volume counts as progress, too
	m.progress = m.progress.updated(workLeft, now)
	return s, now.Sub(m.progress.since)
}

// problems reports the restores under way: as a warning, or as an error if no bytes have arrived for
// copyStallAfter.
func (m *restoreMonitor) problems(view placement.View, now time.Time) []cluster.ViewProblem {
	s, stalledFor := m.update(view, now)
	if s.volumes == 0 {
		return nil
	}
	p := warnProblem(restoreRuns,
		"%s %s being restored from a backup and cannot be read yet (the first is %d): %s of %s have arrived",
		volume.Count(s.volumes, "volume"), volume.Agree(s.volumes, "is", "are"), s.first,
		cluster.Bytes(s.arrived), cluster.Bytes(s.total))
	if stalledFor >= copyStallAfter {
		p = errorProblem(restoreStalled, "%s, and nothing more for %s",
			p.What, volume.Count(int(stalledFor.Minutes()), "minute"))
		p = withFirstStep(p, "repeat weedd restore with the same arguments, which continues where it stopped; "+
			"or give each volume up, as with weedd forget %d", s.first)
	}
	return []cluster.ViewProblem{p}
}
