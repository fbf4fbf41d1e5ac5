package leader

import (
	"fmt"
	"slices"

	"weedd/cluster"
	"weedd/volume"
)

// survival returns View.Survives for a view that has its totals. That is "" for several hosts, and for one host
// without the key disks if all its data has several copies. usual is the default replication.
func survival(v *cluster.View, usual volume.Placement, depending singleHostCount) string {
	isSingle := func(g cluster.ViewGroup) bool { return g.Spec.Placement.Copies() == 1 }
	switch groups := v.Summary.Groups; {
	case !v.IsOneHost():
	case v.Disks != nil:
		return survivalOfDisks(v, usual.Copies() == 1 || depending.single+depending.together > 0)
	case slices.ContainsFunc(groups, isSingle) || len(groups) == 0 && usual.Copies() == 1:
		return "no dead disk: what is on it has a single copy and would be lost, unless RAID or ZFS is below it"
	}
	return ""
}

// survivalOfDisks says that a host with the key disks survives the loss of any one, or else the first reason why it does not.
func survivalOfDisks(v *cluster.View, dependsOnOne bool) string {
	disks, faulty := v.Disks, v.Disks.Faulty()
	voters := slices.DeleteFunc(slices.Clone(v.Masters), func(m cluster.ViewMaster) bool { return !m.Voter || !m.Alive || isOnFaultyDisk(v, m.ID) })
	takingWrites := slices.DeleteFunc(disks.Members(), func(d cluster.HostDisk) bool {
		return d.IsFaulty() || slices.ContainsFunc(v.Drains, func(drain cluster.ViewDrain) bool { return drain.Node == d.Node })
	})
	unknown := slices.IndexFunc(disks.Disks, func(d cluster.HostDisk) bool { return d.DeviceUnknown })
	switch lacking := v.Summary.NotWhole; {
	case disks.Converting != "":
		return "no dead disk yet: the conversion is not over"
	case disks.Trial:
		return "perhaps no dead disk: this is a trial, whose paths may share a device"
	case slices.ContainsFunc(disks.Disks, func(d cluster.HostDisk) bool { return d.Shares != "" }):
		return "not every dead disk: some paths share a device"
	case dependsOnOne:
		return "not every dead disk: some data is kept on only one"
	case slices.ContainsFunc(v.Nodes, cluster.ViewNode.Unheard):
		return "not known yet: the new leader is waiting for reports"
	case len(disks.Members())-len(faulty) < cluster.MetadataCopies:
		return "no further disk: those that are left can spare none"
	case len(takingWrites) < cluster.MetadataCopies:
		return "not every dead disk: a disk is drained, so the loss of another would stop all uploads"
	case lacking > 0:
		return fmt.Sprintf("no further disk yet: %s %s copies or shards", volume.Count(lacking, "volume"), volume.Agree(lacking, "lacks", "lack"))
	case slices.ContainsFunc(v.Summary.Dirs, func(d cluster.ViewDir) bool { return isOnFaultyDisk(v, d.Node) }):
		return "no further disk yet: the copies on the faulty one are not rebuilt"
	case len(voters) < cluster.MetadataCopies && len(faulty) > 0:
		return "not every further disk: all data has its copies, but the metadata has fewer than three, and the loss of one more would stop the store"
	case len(voters) < cluster.MetadataCopies || v.S3 != nil && !v.S3.IsWhole():
		return "not every dead disk yet: a copy of the metadata is not up to date"
	case v.S3 != nil && slices.ContainsFunc(v.S3.Members, func(m cluster.NamesMember) bool { return m.Full }):
		return "not every dead disk: one with the metadata is full, so the loss of another would stop all uploads"
	case disks.AcceptsOneCopy:
		return "not every dead disk: master.require_two_copies is off, so a write may be acknowledged with one copy"
	case unknown >= 0:
		return "perhaps not every dead disk: weedd cannot tell which device " + disks.Disks[unknown].Path + " is on, so it may share one with another path"
	case len(faulty) > 0:
		return "any one further disk, not this host"
	}
	return "any one disk, not this host"
}
