package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"weedd/volume"
)

// Conversion is work on the shards of one volume: encoding them, decoding them, or rebuilding
// lost ones. The leader compares successive values to notice work that has stalled.
type Conversion struct {
	Volume volume.ID
	What   string          // as in "its conversion into shards"
	Nodes  []volume.NodeID // that take part; each works on one volume at a time
	// ProgressMarks describe how far the work is. It has advanced if one of them is new. Steps that
	// fail and start over only repeat earlier marks.
	ProgressMarks []string
	Error         string // a cause that is known to hinder it now; "" for none
	Waits         string // what it waits for
	Requested     bool   // an operator asked for it, and it cannot begin
}

// Conversions lists the work on shards that is under way, and the conversions that an operator
// asked for and that cannot begin, in the order of v.Volumes.
func Conversions(v View, settings Settings, code CodeSettings) (out []Conversion) {
	p := newPlanner(v, settings)
	for vol := range v.eachVolume {
		if e := vol.Entry; e.Unsure || e.State == volume.StateNew {
			continue
		}
		if c, ok := p.runningConversion(vol); ok {
			out = append(out, c)
		} else if c, ok := p.blockedConversion(vol, code); ok {
			out = append(out, c)
		}
	}
	return out
}

// reportsShardWork reports whether a copy of a volume in shards says that it works on them. A healthy copy says so in
// its Reason. That of a read-only copy counts only with a coding error.
func reportsShardWork(c Copy) bool {
	r := c.Report
	return r.State == volume.CopyHealthy && r.Reason != "" && (!r.ReadOnly || r.CodingErr != "")
}

// runningConversion describes the work on the shards of vol that is under way: its nodes, its
// progress and what it waits for. It returns false if there is none.
func (p *planner) runningConversion(vol *Volume) (c Conversion, ok bool) {
	e := vol.Entry
	c.Volume = e.Volume
	switch {
	case e.Coding == nil:
		return c, false
	case e.Coding.Stage == volume.CodingBegun:
		c.What = "its conversion into shards"
	case e.Coding.Stage == volume.CodingPlain:
		c.What = "its conversion to whole copies"
	case slices.ContainsFunc(vol.Copies, reportsShardWork):
		c.What = "the work on its shards"
	default:
		return c, false
	}
	waits := withoutNothingToDo(p.shardWaitReasons(vol))
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		c.Nodes = append(c.Nodes, h.Node)
		switch r := vol.exactReport(h); {
		case !p.isAlive(h), r == nil, r.State != volume.CopyHealthy: // it shows no progress
		case r.CodingErr != "":
			c.Error = fmt.Sprintf("node %s reports: %s", h.Node, r.CodingErr)
		default:
			// The mark is only compared, never shown. It joins the values that change when the node advances.
			mark := fmt.Sprint(e.Coding.Stage, h.Node, r.Shards.Here, r.Whole > 0, r.Reason)
			c.ProgressMarks = append(c.ProgressMarks, mark)
			if reportsShardWork(Copy{h.Node, r}) {
				waits = append(waits, fmt.Sprintf("node %s: %s", h.Node, r.Reason))
			}
		}
	}
	c.Waits = cmp.Or(strings.Join(waits, "; "), "no node is working on it")
	return c, true
}

// blockedConversion returns the conversion of vol that an operator has asked for, and true if it cannot begin for
// another reason than a lack of nodes. An entry's Form is what was asked for, and its Coding is what the volume has.
func (p *planner) blockedConversion(vol *Volume, code CodeSettings) (c Conversion, ok bool) {
	c = Conversion{Volume: vol.Entry.Volume, Requested: true}
	switch e := vol.Entry; {
	case e.Form == volume.FormShards && e.Coding == nil:
		c.What = "its conversion into shards"
	case e.Form == volume.FormPlain && e.Coding != nil:
		c.What = "its conversion to whole copies"
	default:
		return c, false
	}
	_, blocker := p.planConversion(vol, code)
	c.Waits = blocker.why
	return c, blocker.blocks() && !blocker.tooFewNodes // ConversionPlan.Short counts the volumes that lack nodes
}
