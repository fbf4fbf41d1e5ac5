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
	absent   int // open and not whole, until a node is back or a copy is rebuilt
	mending  int // of these, waiting for no node
	bytes    int64
	files    uint64
}

// Growth returns the volumes to make ahead of need. A spec in use has Settings.Grow
// writable volumes, or fewer while it holds little (see beginning). It gets new ones when
// fewer than half of them are left. Volumes that will be whole again are not replaced, or
// every restart would leave empty ones behind; but see exposed. If whole ones cannot be made
// now, one that can be written will do. At most half of the free slots are taken, so that one
// collection does not starve the next.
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
		writable, whole := c.usable(&v.Volumes[i])
		if !whole && e.State == volume.StateOpen && !e.Unsure {
			c.countAbsent(d, &v.Volumes[i], set)
		}
		switch {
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

// countAbsent counts an open volume that is not whole, unless nothing is left to make it so.
func (c *sites) countAbsent(d *demand, vol *Volume, set Settings) {
	awaited := func(h volume.Holder) bool {
		s := c.byID[h.Node]
		return s != nil && !s.Alive && !s.givenUp(set)
	}
	source := func(h volume.Holder) bool {
		s := c.byID[h.Node]
		return s != nil && !s.givenUp(set) && !vol.bad(h)
	}
	e := vol.Entry
	if !slices.ContainsFunc(e.InSync, source) {
		return
	}
	d.absent++
	if !slices.ContainsFunc(e.InSync, awaited) && !slices.ContainsFunc(e.Joining, awaited) {
		d.mending++
	}
}

// givenUp reports whether the node is down and no longer waited for.
func (s *site) givenUp(set Settings) bool {
	return !s.Alive && (s.Lost || s.Away > set.RepairAfter)
}

// exposed reports whether new files would get too few copies for long, so that a whole volume
// is worth making. If no volume can be written at all, the next upload asks for one. A spec
// that holds little is mended in a moment, and one with few files may never get another.
func (d demand) exposed(holdsLittle bool) bool {
	return d.whole+d.coming == 0 && d.writable > 0 && (!holdsLittle || d.files >= few && d.mending == 0)
}

// wanted returns how many volumes of spec to make now.
func (c *sites) wanted(spec volume.Spec, d demand, set Settings) int {
	target := set.target(spec)
	least := (target + 1) / 2
	holdsLittle := d.bytes < set.VolumeLimit/little
	if holdsLittle {
		target = min(target, c.beginning(spec, d.files, set))
		least = 1
		if d.open < target { // it has outgrown its first volume
			least = target
		}
	}
	if d.tight > 0 && c.layout(GrowRequest{Spec: spec}, func(s *site) bool { return s.roomy(spec.Disk) }) != nil {
		d.whole -= d.tight // there are better places for new files
	}
	nodes, err := c.choose(GrowRequest{Spec: spec})
	switch have := d.whole + d.absent + d.coming; {
	case err != nil:
		return 0
	case len(nodes) < spec.Placement.Copies(): // nodes are down
		if d.writable+have > 0 {
			return 0
		}
		return 1
	case have < least:
		return min(target-have, c.affordable(spec))
	case d.exposed(holdsLittle):
		return 1
	}
	return 0
}

// A spec holds little if it has less than a volume's limit divided by little.
const little = 256

// few is how many files a spec may have before it gets more than one volume.
const few = 10

// beginning returns how many volumes a spec has while it holds little, like most of a
// thousand collections. That is one at first. Beyond few files it is the smallest number
// with which some volume always has no copy on a lost node, whichever node is lost, if the
// placement allows that. That number is not decided while a node is awaited or has not
// reported: it would be wrong, and the volumes could not be spread over all nodes.
func (c *sites) beginning(spec volume.Spec, files uint64, set Settings) int {
	copies, nodes := spec.Placement.Copies(), 0
	for _, s := range c.all {
		switch _, ok := s.free[spec.Disk]; {
		case s.Drain.Node || s.givenUp(set):
		case !s.Alive || len(s.Disks) == 0:
			return 1
		case ok:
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
