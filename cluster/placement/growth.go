package placement

import (
	"cmp"
	"slices"

	"weedd/volume"
)

// demand counts the volumes of one spec that accept new files, or are about to.
type demand struct {
	open     int
	whole    int // open, with all copies asked for alive and in sync
	tight    int // of these, with a copy on a disk that is nearly full
	writable int // open, with enough copies in sync for writing
	coming   int // new
	bytes    int64
	files    uint64
}

// Growth returns the volumes to make ahead of need. A spec in use has Settings.Grow
// writable volumes, or fewer while it holds little (see beginning). It gets new ones when
// fewer than half of them are whole, because some are full or nodes are down. If whole ones
// cannot be made now, one that can be written will do. At most half of the free slots are
// taken, so that one collection does not starve the next.
func Growth(v View, set Settings) []GrowRequest {
	set = set.WithDefaults()
	c := newSites(v)
	use := map[volume.Spec]*demand{}
	for i := range v.Volumes {
		e := v.Volumes[i].Entry
		if e.Adopted() || !v.asked(e) {
			continue // nobody has asked for new files of that kind yet
		}
		d := use[e.Spec]
		if d == nil {
			d = &demand{}
			use[e.Spec] = d
		}
		if r := v.Volumes[i].report(e.Primary); r != nil {
			d.bytes += r.Size
			d.files += r.Files
		}
		if e.State == volume.StateOpen {
			d.open++
		}
		switch writable, whole := c.usable(&v.Volumes[i]); {
		case e.State == volume.StateNew && !e.Unsure:
			d.coming++
		case whole:
			d.whole++
			if c.tight(&v.Volumes[i], pressed) {
				d.tight++
			}
			fallthrough
		case writable:
			d.writable++
		}
	}
	var out []GrowRequest
	for spec, d := range use {
		if n := c.wanted(spec, *d, set); n > 0 {
			out = append(out, GrowRequest{Spec: spec, Count: n})
		}
	}
	slices.SortFunc(out, func(a, b GrowRequest) int {
		return cmp.Or(cmp.Compare(a.Spec.Collection, b.Spec.Collection), cmp.Compare(a.Spec.Placement, b.Spec.Placement),
			cmp.Compare(a.Spec.TTL.String(), b.Spec.TTL.String()), cmp.Compare(a.Spec.Disk, b.Spec.Disk))
	})
	return out
}

// wanted returns how many volumes of spec to make now.
func (c *sites) wanted(spec volume.Spec, d demand, set Settings) int {
	target := set.target(spec)
	least := (target + 1) / 2
	if d.bytes < set.VolumeLimit/little {
		target = min(target, c.beginning(spec, d.files))
		least = 1
		if d.open < target { // it has outgrown its first volume
			least = target
		}
	}
	if d.tight > 0 && c.layout(GrowRequest{Spec: spec}, func(s *site) bool { return s.roomy(spec.Disk) }) != nil {
		d.whole -= d.tight // there are better places for new files
	}
	nodes, err := c.choose(GrowRequest{Spec: spec})
	switch {
	case err != nil:
		return 0
	case len(nodes) < spec.Placement.Copies(): // nodes are down
		if d.writable+d.coming > 0 {
			return 0
		}
		return 1
	case d.whole+d.coming >= least:
		return 0
	}
	return min(target-d.whole-d.coming, c.affordable(spec))
}

// A spec holds little if it has less than a volume's limit divided by little.
const little = 256

// few is how many files a spec may have before it gets more than one volume.
const few = 10

// beginning returns how many volumes a spec has while it holds little, like most of a
// thousand collections. That is one at first. Beyond few files it is the smallest number
// with which some volume always has no copy on a lost node, whichever node is lost, if the
// placement allows that.
func (c *sites) beginning(spec volume.Spec, files uint64) int {
	copies, nodes := spec.Placement.Copies(), 0
	for _, s := range c.all {
		if _, ok := s.free[spec.Disk]; ok && !s.Drain.Node { // one that is down counts: it comes back
			nodes++
		}
	}
	if files < few || nodes <= copies {
		return 1
	}
	return (nodes + nodes - copies - 1) / (nodes - copies) // each leaves out nodes-copies of them, together all
}

// affordable returns how many volumes of spec fit into half of the free slots, at least 1.
func (c *sites) affordable(spec volume.Spec) int {
	free := 0
	for _, s := range c.all {
		if s.open() {
			free += max(0, s.free[spec.Disk])
		}
	}
	return max(1, free/2/spec.Placement.Copies())
}

// usable reports whether new ids may be given out in a volume now, and whether
// all its copies are there.
func (c *sites) usable(vol *Volume) (writable, whole bool) {
	e := vol.Entry
	if e.State != volume.StateOpen || e.Unsure {
		return false, false
	}
	for _, h := range e.InSync {
		if s := c.byID[h.Node]; s == nil || !s.Alive || vol.bad(h) {
			return false, false // a write would wait for it
		}
	}
	n := len(e.InSync)
	return n >= e.MinCopies(), n >= e.Spec.Placement.Copies()
}

// Writable lists the open volumes of view that can be given new ids now and
// whose primary is where req asks for it, by rising id.
func Writable(v View, req GrowRequest) []*volume.Entry {
	c := newSites(v)
	var out []*volume.Entry
	for i := range v.Volumes {
		e := v.Volumes[i].Entry
		if e.Spec != req.Spec {
			continue
		}
		if ok, _ := c.usable(&v.Volumes[i]); ok && req.allows(c.byID[e.Primary]) {
			out = append(out, e)
		}
	}
	slices.SortFunc(out, func(a, b *volume.Entry) int { return cmp.Compare(a.Volume, b.Volume) })
	return out
}

// Coming lists the volumes in StateNew that will serve req, by rising id.
func Coming(v View, req GrowRequest) []*volume.Entry {
	c := newSites(v)
	var out []*volume.Entry
	for i := range v.Volumes {
		e := v.Volumes[i].Entry
		if s := c.byID[e.Primary]; e.State == volume.StateNew && !e.Unsure && !e.Adopted() && e.Spec == req.Spec && s != nil && req.allows(s) {
			out = append(out, e)
		}
	}
	slices.SortFunc(out, func(a, b *volume.Entry) int { return cmp.Compare(a.Volume, b.Volume) })
	return out
}
