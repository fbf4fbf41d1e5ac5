package leader

import (
	"fmt"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// adviser finds what ends the problems of disks and volumes, which depends on the rest of the
// cluster. It serves one view.
type adviser struct {
	seen    placement.View
	set     placement.Settings
	view    *cluster.View                  // with its nodes, drains and moves
	paused  bool                           // an operator has paused balancing
	absent  map[volume.NodeID]bool         // for so long that they may be lost
	rescues map[volume.ID]placement.Rescue // nil until it is needed
}

// drain returns the drain that covers a directory of a node, or with dir "" the whole node.
func (a *adviser) drain(node volume.NodeID, dir string) (cluster.ViewDrain, bool) {
	for _, d := range a.view.Drains {
		if d.Node == node && (d.Dir == "" || d.Dir == dir) {
			return d, true
		}
	}
	return cluster.ViewDrain{}, false
}

// drained reports whether a whole node is being drained.
func (a *adviser) drained(node volume.NodeID) bool {
	_, ok := a.drain(node, "")
	return ok
}

// address returns what names a node on a command line.
func (a *adviser) address(id volume.NodeID) string {
	for _, n := range a.view.Nodes {
		if n.ID == id && n.URL != "" {
			return n.URL
		}
	}
	return string(id)
}

// disk returns the problem of a directory whose Trouble is not "". name is that of its node.
func (a *adviser) disk(node volume.NodeID, name string, d volume.DiskReport) cluster.ViewProblem {
	drain, draining := a.drain(node, d.Dir)
	switch {
	case draining && drain.Work.Copies == 0:
		return first(info(diskDrained, "volume server %s: %s; it is drained", name, d.Trouble()),
			"replace the disk and undo the drain, or remove it from volume.disks and restart weedd")
	case d.Full:
		return a.full(warn(diskFull, "volume server %s: %s", name, d.Trouble()), node, d.Dir)
	}
	p := fail(diskFailed, "volume server %s: %s", name, d.Trouble())
	if draining {
		p.What += "; it is being drained"
		return p
	}
	p = remedy(p, "", "weedd drain", a.address(node), d.Dir)
	if d.Missing {
		return first(p, "mount the disk again, which is enough; or make sure that it is permanently lost")
	}
	if why := a.whyNotDrained(node, d.Dir); why != "" {
		return first(p, "add a disk or a volume server that can take its copies (%s)", why)
	}
	return p
}

// whyNotDrained says why a drain of the directory would get stuck; "" if it would not.
func (a *adviser) whyNotDrained(node volume.NodeID, dir string) string {
	then := a.seen
	then.Nodes = slices.Clone(then.Nodes)
	for i := range then.Nodes {
		if n := &then.Nodes[i]; n.ID == node {
			n.Drain.Dirs = append(slices.Clip(n.Drain.Dirs), dir)
		}
	}
	return placement.DrainProgress(then, a.set, []catalog.Drain{{Node: node, Dir: dir}})[0].Why
}

// full advises on a full disk. The leader relieves it by itself wherever another disk has room,
// so weedd balance helps only by ending a pause.
func (a *adviser) full(p cluster.ViewProblem, node volume.NodeID, dir string) cluster.ViewProblem {
	switch {
	case !slices.ContainsFunc(a.view.Balance.Moves, func(m cluster.ViewMove) bool { return m.From == node && m.FromDir == dir }):
		return first(p, "free space on that disk, or add a disk or a volume server")
	case a.paused:
		return remedy(p, "", "weedd balance")
	}
	p.What += "; volumes are being moved off it"
	return p
}

// volume adds advice to the problem of a volume that lacks copies. Without any, repair is under
// way, or another problem says why it is not.
func (a *adviser) volume(p cluster.ViewProblem, vol placement.Volume) cluster.ViewProblem {
	t, id := problemType(p.Type), vol.Entry.Volume
	if t != volumeUnreadable && t != volumeUnwritable && t != volumeDegraded {
		return p
	}
	holders := vol.Entry.InSync
	if t != volumeUnreadable {
		holders = slices.Concat(holders, vol.Entry.Joining)
	}
	for _, h := range holders {
		if n, ok := a.expected(h.Node); ok {
			return start(p, n)
		}
	}
	if t != volumeUnreadable {
		return p
	}
	if a.rescues == nil {
		a.rescues = placement.Rescues(a.seen)
	}
	switch r := a.rescues[id]; {
	case r.Failed:
		instead := "weedd forget " + id.String()
		if r.Promote != "" {
			instead = fmt.Sprintf("weedd promote %d %s", id, shellWord(a.address(r.Promote)))
		}
		return first(p, "repair the disk of the failed copy, or add a directory on that host; the copy then continues by itself, at the latest after a restart of weedd there. If it cannot, save its files with weedd volume export, and give it up with %s", instead)
	case r.Promote != "":
		return remedy(first(p, allLost), "", "weedd promote", id.String(), a.address(r.Promote))
	case r.Forget:
		return remedy(first(p, allLost), "", "weedd forget", id.String())
	}
	return first(p, "save the files of the copies that are left with weedd volume export; then stop weedd on their hosts, give the volume up with weedd forget %d, and start weedd again", id)
}

const allLost = "bring back a disk or data directory that has a copy in sync, which is enough; or make sure that all are permanently lost, and add --yes once you have seen what is given up"

// forgetMost bounds the volumes that one advised command names.
const forgetMost = 20

// unsure returns the problem of the volumes that wait since the masters were recovered.
func (a *adviser) unsure(w placement.UnsureStatus) cluster.ViewProblem {
	p := fail(volumesUnsure, "%s %s been waiting since the masters were recovered: %s", volume.Count(w.Count, "volume"), volume.Agree(w.Count, "has", "have"), w.Why)
	var names []string
	switch {
	case len(w.Without) > 0:
		for _, id := range w.Without {
			names = append(names, string(id)) // an address may belong to another node by now
		}
		p = first(p, "start those nodes with all their disks, which is enough; only if what they lack is permanently lost, stop weedd on this host (see weedd recover --help)")
		return remedy(p, a.view.Leader.Address, "weedd recover --without", strings.Join(names, ","))
	case len(w.Forget) > 0:
		for _, id := range w.Forget[:min(len(w.Forget), forgetMost)] {
			names = append(names, id.String())
		}
		return remedy(first(p, allLost), "", "weedd forget", names...)
	case w.Behind != 0:
		return first(p, "bring back a disk that has a newer copy of volume %d; or save its files with weedd volume export, stop weedd on the nodes that have a copy, and run weedd forget %[1]d", w.Behind)
	}
	return p
}

// expected returns a node if it is down, and nothing says that it will stay so.
func (a *adviser) expected(id volume.NodeID) (cluster.ViewNode, bool) {
	i := slices.IndexFunc(a.view.Nodes, func(n cluster.ViewNode) bool { return n.ID == id })
	if i < 0 || a.drained(id) {
		return cluster.ViewNode{}, false
	}
	n := a.view.Nodes[i]
	return n, !n.Alive && n.ReplacedBy == ""
}
