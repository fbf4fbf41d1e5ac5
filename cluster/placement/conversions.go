package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"weedd/volume"
)

// Conversion is work on the shards of one volume: the way into them or out of them, or the
// building of lost ones. The leader compares one look with the next to notice work that stands
// still.
type Conversion struct {
	Volume volume.ID
	What   string          // as in "its conversion into shards"
	Nodes  []volume.NodeID // that take part; each works on one volume at a time
	// Marks describe how far the work is. It has advanced if one of them is new. Steps that
	// fail and start over only repeat earlier marks.
	Marks   []string
	Trouble string // a cause that is known to hinder it now; "" for none
	Waits   string // what it waits for
	Wished  bool   // an operator asked for it, and it cannot begin
}

// Conversions lists them, in the order of v.Volumes.
func Conversions(v View, set Settings, code CodeSettings) (out []Conversion) {
	p := newPlan(v, set)
	for i := range v.Volumes {
		vol := &v.Volumes[i]
		if e := vol.Entry; e.Unsure || e.State == volume.StateNew {
			continue
		}
		if c, ok := p.conversion(vol); ok {
			out = append(out, c)
		} else if c, ok := p.wish(vol, code); ok {
			out = append(out, c)
		}
	}
	return out
}

// working reports whether a copy tells of a step on its shards, which runs or has failed.
func working(c Copy) bool {
	return c.Report.State == volume.CopyHealthy && c.Report.Reason != "" && (!c.Report.ReadOnly || c.Report.CodingErr != "")
}

func (p *plan) conversion(vol *Volume) (c Conversion, ok bool) {
	e := vol.Entry
	c.Volume = e.Volume
	switch {
	case e.Coding == nil:
		return c, false
	case e.Coding.Stage == volume.CodingBegun:
		c.What = "its conversion into shards"
	case e.Coding.Stage == volume.CodingPlain:
		c.What = "its conversion to whole copies"
	case slices.ContainsFunc(vol.Copies, working):
		c.What = "the work on its shards"
	default:
		return c, false
	}
	waits := slices.DeleteFunc(p.waitsCoded(vol), func(w string) bool { return w == AllIsWell })
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		c.Nodes = append(c.Nodes, h.Node)
		switch r := vol.own(h); {
		case !p.alive(h), r == nil, r.State != volume.CopyHealthy:
		case r.CodingErr != "":
			c.Trouble = fmt.Sprintf("node %s reports: %s", h.Node, r.CodingErr)
		default:
			c.Marks = append(c.Marks, fmt.Sprint(e.Coding.Stage, h.Node, r.Shards.Here, r.Whole > 0, r.Reason))
			if working(Copy{h.Node, r}) {
				waits = append(waits, fmt.Sprintf("node %s: %s", h.Node, r.Reason))
			}
		}
	}
	c.Waits = cmp.Or(strings.Join(waits, "; "), "no node is working on it")
	return c, true
}

// wish returns the conversion that an operator has asked for, if the volume itself is the
// reason why it does not begin.
func (p *plan) wish(vol *Volume, code CodeSettings) (c Conversion, ok bool) {
	c = Conversion{Volume: vol.Entry.Volume, Wished: true}
	switch e := vol.Entry; {
	case e.Form == volume.FormShards && e.Coding == nil:
		c.What = "its conversion into shards"
	case e.Form == volume.FormPlain && e.Coding != nil:
		c.What = "its conversion to whole copies"
	default:
		return c, false
	}
	_, stays := p.recode(vol, code)
	c.Waits = stays.why
	return c, stays.why != "" && !stays.short // Recoding tells of those
}
