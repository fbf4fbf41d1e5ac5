package cluster

import (
	"fmt"
	"slices"
	"strings"

	"weedd/volume"
)

// On a host with one node for each disk, an operator knows mount points, not the nodes' addresses. This file shows a view in those terms.

// IsOneHost reports whether the view has volume servers, and all of them and all masters are on one host.
func (v View) IsOneHost() bool {
	hosts := map[string]bool{}
	note := func(address string) {
		if host, _, hasPort := strings.CutLast(address, ":"); hasPort {
			hosts[host] = true
		}
	}
	for _, n := range v.Nodes {
		note(n.URL)
	}
	for _, m := range v.Masters {
		note(m.Address)
	}
	return len(v.Nodes) > 0 && len(hosts) == 1
}

// IsOnlyDisks reports whether the disks of one host are the whole cluster.
func (v View) IsOnlyDisks() bool { return v.Disks != nil && v.Disks.Converting == "" && v.IsOneHost() }

// FindDisk returns the disk that a node runs on. For a node that was replaced, it returns the disk that has inherited its name.
func (v View) FindDisk(id NodeID) (HostDisk, bool) {
	for _, d := range v.Disks.Members() {
		isFormerNode := func(n ViewNode) bool { return n.ID == id && n.Name == d.Name }
		isFormerMaster := func(m ViewMaster) bool { return m.ID == id && m.Name == d.Name }
		if d.Node == id || slices.ContainsFunc(v.Nodes, isFormerNode) || slices.ContainsFunc(v.Masters, isFormerMaster) {
			return d, true
		}
	}
	return HostDisk{}, false
}

// nameOf returns what people call a node that FindDisk has found on d. The bare path is only for the disk that is there now.
func (d HostDisk) nameOf(id NodeID) string {
	if id != d.Node {
		return fmt.Sprintf("%s (once at %s)", id, d.Path)
	}
	return d.Path
}

// ArgumentFor returns what names a node in a command, if FindDisk has found it on d.
func (d HostDisk) ArgumentFor(id NodeID) string {
	if id != d.Node {
		return string(id)
	}
	return d.Path
}

// WithMountPoints returns a view for display, in which the mount points of disks replace the addresses of their nodes.
func (v View) WithMountPoints() View {
	if v.Disks == nil {
		return v
	}
	rename := func(id NodeID, address *string) {
		if d, ok := v.FindDisk(id); ok {
			*address = d.nameOf(id)
		}
	}
	v.Nodes, v.Masters = slices.Clone(v.Nodes), slices.Clone(v.Masters)
	rename(v.Leader.ID, &v.Leader.Address)
	for i, n := range v.Nodes {
		rename(n.ID, &v.Nodes[i].URL)
	}
	for i, m := range v.Masters {
		rename(m.ID, &v.Masters[i].Address)
	}
	if v.S3 != nil {
		v.S3 = new(*v.S3)
		v.S3.Members = slices.Clone(v.S3.Members)
		for i, m := range v.S3.Members {
			rename(m.ID, &v.S3.Members[i].Address)
		}
	}
	return v
}

// DiskWording rewords a text about nodes, so that it names disks. Most texts come from code that knows only addresses.
func (v View) DiskWording() *strings.Replacer {
	var pairs []string
	for _, n := range v.Nodes {
		if d, ok := v.FindDisk(n.ID); ok && n.URL != "" {
			name := d.nameOf(n.ID)
			pairs = append(pairs, "start volume server "+name, "bring back disk "+name, "volume server "+name, "disk "+name, n.URL, d.ArgumentFor(n.ID))
		}
	}
	for _, m := range v.Masters {
		if d, ok := v.FindDisk(m.ID); ok && m.Address != "" {
			pairs = append(pairs, "stop "+m.Address+", and run weedd recover", "stop weedd, and run weedd recover --disk "+volume.ShellQuote(d.Path),
				"master "+m.Address, "the master on "+d.nameOf(m.ID), m.Address, d.ArgumentFor(m.ID))
		}
	}
	if v.IsOnlyDisks() {
		pairs = append(pairs, adviceForDisks...)
	}
	return strings.NewReplacer(pairs...)
}

const mountFormerDisk = "mount a disk that had it at a free path of the setting disks, even one that was replaced or removed (weedd server needs a restart with that path added), and see the status again"

// adviceForDisks has pairs: advice for hosts, and what takes its place if the cluster is the disks of one host.
var adviceForDisks = []string{
	"add a disk or a volume server", "add a disk with weedd disk add",
	"replace what was lost, add a node,", "run weedd disk replace or weedd disk add,",
	"add a volume server", "add a disk with weedd disk add",
	"bring back a disk or data directory that has a copy in sync, and nothing else is needed", mountFormerDisk,
	"bring back the nodes or disks that had them, and nothing else is needed", mountFormerDisk,
	"to volume.disks, restart weedd there, and", "with weedd disk add, and",
	"give each host a rack of its own (rack in the configuration), and use weedd replication to put copies into different racks, as with 010", "add a disk with weedd disk add",
	", or add a directory on that host", "",
	" raise a disk's max,", "",
	"stop weedd on their hosts,", "unmount their disks with umount -l,",
	"start weedd on them again", "mount them again",
	"stop weedd on the nodes that have a copy,", "unmount the disks that have a copy with umount -l,",
	"stop a master that has it, and run", "stop weedd, and with --disk and the path of a disk that has it, run",
	"stop one such master, and run", "stop weedd, and with --disk and the path of one such disk, run",
	"stop one master, run", "stop weedd, and with --disk and the path of a master's disk, run",
	"one host down", "one dead disk",
	"volume servers that share a host", "one disk",
	"start the masters that are down", "bring back the disks that are out of use",
	"start the nodes that are down", "bring back the disks that are out of use",
	"start those nodes with all their disks", "bring back those disks",
	"or use weedd master remove for one", "or use weedd disk replace for one",
}

// AwaitsReports reports whether a node that runs, or is about to, may have copies that the leader does not know.
func (v View) AwaitsReports() bool {
	return slices.ContainsFunc(v.Nodes, ViewNode.Unheard) || slices.ContainsFunc(v.Disks.Members(), func(d HostDisk) bool {
		return !d.IsFaulty() && !slices.ContainsFunc(v.Nodes, func(n ViewNode) bool { return n.ID == d.Node && n.Alive })
	})
}

// HasRoomWithout reports whether the other disks of a host could hold the data of one beside their reserves. It reports
// true if the cluster has other hosts too, and false while a new leader waits for reports.
func (v View) HasRoomWithout(id NodeID) bool { return !v.AwaitsReports() && v.ShortfallOf(id) == 0 }

// ShortfallOf returns the Shortfall of a node.
func (v View) ShortfallOf(id NodeID) int64 {
	if i := slices.IndexFunc(v.Nodes, func(n ViewNode) bool { return n.ID == id }); i >= 0 {
		return v.Nodes[i].Shortfall
	}
	return 0
}
