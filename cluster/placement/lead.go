package placement

import (
	"slices"

	"weedd/volume"
)

// HandOver is a volume whose primary should move to another node.
type HandOver struct {
	Volume   volume.ID
	Epoch    volume.Epoch
	From, To volume.NodeID
}

// EvenLeads returns the hand-over that does most to even out the number of primaries per
// node. Open volumes are counted apart from the others. It returns false if the counts
// differ by no more than one, or a tenth. Volumes for which rests is true are skipped. Each
// hand-over evens out the counts, so this comes to an end.
func EvenLeads(v View, set Settings, rests func(volume.ID) bool) (best HandOver, ok bool) {
	p := newPlan(v, set)
	leads := [2]map[volume.NodeID]int{{}, {}}
	kind := func(e *volume.Entry) int {
		if e.State == volume.StateOpen {
			return 1
		}
		return 0
	}
	for i := range v.Volumes {
		e := v.Volumes[i].Entry
		leads[kind(e)][e.Primary]++
	}
	most := 0
	for i := range v.Volumes {
		vol := &v.Volumes[i]
		e := vol.Entry
		if e.State == volume.StateNew || e.State == volume.StateExpired || rests(e.Volume) || !p.calm(vol) {
			continue
		}
		for _, h := range e.InSync {
			n, s := leads[kind(e)], p.byID[h.Node]
			r := vol.of(h)
			fit := s.Ready && !s.Drain.Node && vol.healthy(h) && !r.NoRoom
			if apart := n[e.Primary] - n[h.Node]; fit && apart > max(most, 1, n[e.Primary]/10) {
				most, best, ok = apart, HandOver{e.Volume, e.Epoch, e.Primary, h.Node}, true
			}
		}
	}
	return best, ok
}

// favour returns the heirs that were asked for, or all of them if none was.
func favour(heirs, asked []volume.Holder) []volume.Holder {
	wanted := slices.DeleteFunc(slices.Clone(heirs), func(h volume.Holder) bool { return !slices.Contains(asked, h) })
	if len(wanted) == 0 {
		return heirs
	}
	return wanted
}
