package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/volume"
)

// These words describe states on the pages, in weedd status and weedd explain, in problems
// and in JSON. One function in this file chooses each word.
//
//	master          leader; follower; joining: it has no vote yet
//	                alive; away; not seen: this leader has not met it yet
//	volume server   ready; not ready: starting or stopping; not heard yet: this leader has
//	                no report from it; away: it is down; replaced: another node has its address
//	both            away (planned stop): it said that it was stopping
//	copy            in sync: by decision of the masters it has every acknowledged write,
//	                even while its node is down
//	                available, joining and so on: see CopyState
//	volume          degraded: fewer of its copies are available than its replication asks for

// CopyState is the present state of a copy.
type CopyState string

// The states of a copy. If several fit, the lowest in this list applies.
const (
	CopyAvailable CopyState = "available"     // it is in sync, and its node is alive and reports it
	CopyUnheard   CopyState = "not heard yet" // it is in sync, but its node has not reported it to this leader yet
	CopyJoining   CopyState = "joining"       // it is being made, or is catching up
	CopyUnusable  CopyState = "unusable"      // it is lost, has failed, or differs from the primary's
	CopyAway      CopyState = "away"          // its node is down
)

// CopyStateOf returns the state of copy h. alive is about its node, bad says why the copy can
// never be used again ("" if it can), and r is what the node reports.
func CopyStateOf(h volume.Holder, inSync, alive bool, bad string, r *volume.CopyReport) CopyState {
	switch {
	case !alive:
		return CopyAway
	case bad != "":
		return CopyUnusable
	case !inSync:
		return CopyJoining
	case r == nil || r.Copy != h.Copy:
		return CopyUnheard
	}
	return CopyAvailable
}

// Judge fills in ViewCopy.State. The leader calls it, and so does whoever shows the view of
// a leader that may run an older version.
func (v *View) Judge() {
	alive := map[NodeID]bool{}
	for _, n := range v.Nodes {
		alive[n.ID] = n.Alive
	}
	for i := range v.Volumes {
		v.Volumes[i].fillCopyStates(alive)
	}
	for i := range v.Foreign {
		v.Foreign[i].fillCopyStates(alive)
	}
}

func (v *ViewVolume) fillCopyStates(alive map[NodeID]bool) {
	for i := range v.Copies {
		c := &v.Copies[i]
		h, _, _ := v.Entry.Holder(c.Node)
		if next, moves := v.Entry.Successor(c.Node); moves && !c.InSync {
			h = next
		}
		if r := c.Report; c.Bad == "" && r != nil && r.Copy == h.Copy && (r.State == volume.CopyFailed || r.State == volume.CopyLost) {
			c.Bad = string(r.State)
		}
		c.State = CopyStateOf(h, c.InSync, alive[c.Node], c.Bad, c.Report)
	}
}

// String returns the state, and for an unusable copy the reason.
func (c ViewCopy) String() string {
	if c.Bad != "" && c.State == CopyUnusable {
		return string(c.State) + ": " + c.Bad
	}
	return string(c.State)
}

// Count returns how many copies are in state s.
func (v ViewVolume) Count(s CopyState) (n int) {
	for _, c := range v.Copies {
		if c.State == s {
			n++
		}
	}
	return n
}

// Available returns how many copies are available, and how many are asked for. Surplus
// copies, for example while one moves, do not count: they cannot make up for what another
// volume lacks.
func (v ViewVolume) Available() (n, of int) {
	of = v.Entry.Copies()
	return min(v.Count(CopyAvailable), of), of
}

// Degraded reports whether fewer copies are available than asked for. Copies not heard of
// yet count as available, because a newly elected leader has heard of none.
func (v ViewVolume) Degraded() bool {
	n, of := v.Available()
	return n+v.Count(CopyUnheard) < of
}

const plannedStop = "away (planned stop)"

// State returns the state of a volume server in words.
func (n ViewNode) State() string {
	switch {
	case n.ReplacedBy != "":
		return "replaced"
	case n.Stopped:
		return plannedStop
	case !n.Alive:
		return "away"
	case n.Unheard():
		return "not heard yet"
	case !n.Ready:
		return "not ready"
	}
	return "ready"
}

// Role returns the role of a master among the masters.
func (m ViewMaster) Role() string {
	switch {
	case m.Leader:
		return "leader"
	case m.Voter:
		return "follower"
	}
	return "joining"
}

// State returns in words whether a master is alive.
func (m ViewMaster) State() string {
	switch {
	case m.Alive:
		return "alive"
	case m.Stopped:
		return plannedStop
	case m.ID == "":
		return "not seen"
	}
	return "away"
}

// String returns how full disks are, as in "40 % to 95 % full".
func (r ViewRange) String() string {
	least, most := Percent(r.Least.Full), Percent(r.Most.Full)
	if least == most {
		return most + " full"
	}
	return least + " to " + most + " full"
}

// Percent formats a share as a percentage. Small shares keep two significant digits,
// because a large disk may be nearly empty. Anything below 0.0001 % is 0 %.
func Percent(share float64) string {
	if share >= 0.1 || share < 1e-6 { // %g would print a tiny share with an exponent
		return fmt.Sprintf("%.0f %%", 100*share)
	}
	return fmt.Sprintf("%.2g %%", 100*share)
}

// String returns how evenly the disks of one type are filled: by node, and also by disk
// where that differs.
func (s ViewSpread) String() string {
	text := "nodes are " + s.Nodes.String()
	if s.Disk != "" {
		text = string(s.Disk) + ": " + text
	}
	if disks := s.Disks.String(); disks != s.Nodes.String() {
		text += ", disks " + disks
	}
	return text
}

// Even returns how evenly the disks of each type are filled, or "" while that is unknown.
func (b ViewBalance) Even() string {
	var parts []string
	for _, s := range b.Spread {
		parts = append(parts, s.String())
	}
	return strings.Join(parts, "; ")
}

// String says what waits, and for how long.
func (w ViewWait) String() string {
	copies := fmt.Sprintf("%d copies are", w.Copies)
	if w.Copies == 1 {
		copies = "1 copy is"
	}
	return fmt.Sprintf("%s on servers that are down; repair waits %v for them", copies, time.Duration(w.Seconds)*time.Second)
}

// Health sums up the view in a few words. It says "healthy" only if every volume has the copies
// that were asked for, there is room for more files, and no problem has a headline.
func (v View) Health() string {
	count := map[string]int{}
	for _, p := range v.Problems {
		count[p.Severity]++
	}
	number := func(severity, word string) string {
		if count[severity] == 1 {
			return "1 " + word
		}
		return fmt.Sprintf("%d %ss", count[severity], word)
	}
	headlined := slices.IndexFunc(v.Problems, func(p ViewProblem) bool { return p.Headline != "" })
	switch {
	case count[SeverityError] > 0:
		return number(SeverityError, "error")
	case slices.ContainsFunc(v.Nodes, ViewNode.Unheard):
		return "not known yet: the new leader is waiting for reports"
	case v.S3 != nil && !v.S3.IsServed():
		return "S3 is not served, " + number(SeverityWarn, "warning")
	case headlined >= 0:
		return v.Problems[headlined].Headline + ", " + number(SeverityWarn, "warning")
	case v.RefusesUploads():
		return "uploads are refused, " + number(SeverityWarn, "warning")
	case count[SeverityWarn] > 0 && v.S3 != nil && !v.S3.IsWhole():
		return "degraded, " + number(SeverityWarn, "warning")
	case count[SeverityWarn] > 0 && v.hasDegraded():
		return "degraded, " + number(SeverityWarn, "warning")
	case v.S3.IsUnchecked():
		return "not known yet: the objects of S3 are being checked"
	case count[SeverityWarn] > 0:
		return "healthy, " + number(SeverityWarn, "warning")
	}
	return "healthy"
}

// RefusesUploads reports whether the leader has found no room for files with the default replication.
func (v View) RefusesUploads() bool {
	return slices.ContainsFunc(v.Problems, func(p ViewProblem) bool { return p.Type == "uploads-refused" })
}

// hasDegraded reports whether any volume is degraded, listed or not. New volumes do not count.
func (v View) hasDegraded() bool {
	if v.Summary != nil {
		return v.Summary.Degraded.Volumes > 0
	}
	return slices.ContainsFunc(v.Volumes, func(vol ViewVolume) bool { return vol.Entry.State != volume.StateNew && vol.Degraded() })
}
