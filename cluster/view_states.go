package cluster

import (
	"cmp"
	"fmt"
	"maps"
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

// fillCopyStates sets the State of each copy. A copy that its node reports as failed or lost also gets that as
// the reason in Bad.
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

// String returns how full disks are, as in "40 % to 95 % full". A disk that holds more than its capacity is 100 % full.
func (r ViewRange) String() string {
	least, most := Percent(min(r.Least.Full, 1)), Percent(min(r.Most.Full, 1))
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
	copies := volume.Count(w.Copies, "copy") + " " + volume.Agree(w.Copies, "is", "are")
	return fmt.Sprintf("%s on servers that are down; repair waits %v for them", copies, time.Duration(w.Seconds)*time.Second)
}

// Names maps volume servers to the names that people use: their addresses, or the mount points of disks. If two nodes
// have the same address, for example because a host got a new data directory, the name
// includes the node id, except for a node that has replaced the other.
type Names map[NodeID]string

// Names returns the name of each volume server in the view whose address is known.
func (v View) Names() Names {
	v = v.WithMountPoints()
	at := map[string]int{}
	for _, n := range v.Nodes {
		if n.ReplacedBy == "" {
			at[n.URL]++
		}
	}
	names := Names{}
	for _, n := range v.Nodes {
		switch {
		case n.URL == "":
		case strings.HasPrefix(n.URL, string(n.ID)+" "): // the name of a former disk has its id already
			names[n.ID] = n.URL
		case at[n.URL] > 1 || n.ReplacedBy != "":
			names[n.ID] = fmt.Sprintf("%s (id %s)", n.URL, n.ID)
		default:
			names[n.ID] = n.URL
		}
	}
	return names
}

// Of returns the name of a node, or its id if the address is unknown.
func (names Names) Of(id NodeID) string { return cmp.Or(names[id], "node "+string(id)) }

// Replacer replaces "node <id>" in texts by the node's name. Reasons come from many places,
// volume servers included, and most of these know only ids.
func (names Names) Replacer() *strings.Replacer {
	var pairs []string
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(names))) { // n10 before n1
		pairs = append(pairs, "node "+string(id), names[id])
	}
	return strings.NewReplacer(pairs...)
}

// AddressTaken reports whether the node id is down, and another node now runs at one of its last addresses.
// That address then leads to the wrong host.
func (v View) AddressTaken(id NodeID) bool {
	var own, inUse []string
	note := func(of NodeID, alive bool, addresses ...string) {
		switch {
		case of == id && !alive:
			own = append(own, addresses...)
		case of != id && alive:
			inUse = append(inUse, addresses...)
		}
	}
	for _, n := range v.Nodes {
		note(n.ID, n.Alive, n.URL, n.Internal)
	}
	for _, m := range v.Masters {
		note(m.ID, m.Alive, m.Address, m.Internal)
	}
	return id != "" && slices.ContainsFunc(own, func(a string) bool { return a != "" && slices.Contains(inUse, a) })
}

// FindHost tells an operator how to find a node whose address is not known.
func FindHost(id NodeID, name string) string {
	if name != "" {
		return fmt.Sprintf("go to the host of %s, whose data directory has %s in the file node-id", name, id)
	}
	return fmt.Sprintf("go to the host whose data directory has %s in the file node-id", id)
}

// Bytes returns a number of bytes for people, such as "1.5 GiB".
func Bytes[T int | int64 | uint64](n T) string {
	if n < 1024 {
		return fmt.Sprintf("%d B", n)
	}
	const units = "KMGT"
	f, unit := float64(n)/1024, 0
	for ; f >= 1024 && unit < len(units)-1; unit++ {
		f /= 1024
	}
	return fmt.Sprintf("%.1f %ciB", f, units[unit])
}

// IsUnreadable reports whether a volume that may have files lacks an available copy, or enough shards.
func (v ViewVolume) IsUnreadable() bool {
	copies, _ := v.Available()
	shards, inShards := v.Shards()
	return copies == 0 && v.Entry.State != volume.StateNew || inShards && !shards.Readable
}
