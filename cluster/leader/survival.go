package leader

import (
	"fmt"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/volume"
)

// survival returns the text of View.Survives, which says what loss of disks a cluster on one host can bear. It returns
// "" for several hosts. A host that does not run one node per disk (v.Disks is nil) gets a text only if some data has a
// single copy, or the store is empty and its uploads will get one. v must have its totals. usual is the replication of
// the next uploads.
func survival(v *cluster.View, usual volume.Placement, counted *census) string {
	if !v.IsOneHost() {
		return ""
	}
	uploadsGetOneCopy := usual.Copies() == 1
	if v.Disks != nil {
		dependsOnOneDisk := uploadsGetOneCopy || counted.singleHost.single+counted.singleHost.together > 0
		bearableLosses := min(usual.Copies()-1, counted.bearable) // of future volumes, and of those that exist
		return survivalOfDisks(v, dependsOnOneDisk, bearableLosses)
	}
	hasOneCopy := func(g cluster.ViewGroup) bool { return g.Spec.Placement.Copies() == 1 }
	willHaveOneCopy := len(v.Summary.Groups) == 0 && uploadsGetOneCopy // the store is still empty
	if willHaveOneCopy || slices.ContainsFunc(v.Summary.Groups, hasOneCopy) {
		return "no dead disk: what is on it has a single copy and would be lost, unless RAID or ZFS is below it"
	}
	return ""
}

// survivalOfHosts says whether the cluster survives the loss of any one host, or else the first reason why not. usual
// is the replication of the next uploads, and singleHost counts the volumes that depend on one host. v must have its
// totals. It returns "" if there is no volume server, or v.Survives has the answer.
func survivalOfHosts(v *cluster.View, usual volume.Placement, singleHost singleHostCount) string {
	cannotVote := func(m cluster.ViewMaster) bool { return !m.Voter || !m.Alive }
	voters := slices.DeleteFunc(slices.Clone(v.Masters), cannotVote)
	onHost, mostOnOne := map[string]int{}, 0
	for _, m := range voters {
		onHost[hostOf(m.Address)]++
		mostOnOne = max(mostOnOne, onHost[hostOf(m.Address)])
	}
	switch lacking := v.Summary.NotWhole; {
	case len(v.Nodes) == 0 || v.Survives != "":
		return ""
	case v.IsOneHost():
		return "no lost host: all nodes are on one"
	case usual.Copies() == 1 || singleHost.hosts == nil || singleHost.single+singleHost.together > 0:
		return "not every lost host: some data is kept on only one"
	case slices.ContainsFunc(v.Nodes, cluster.ViewNode.Unheard):
		return "not known yet: the new leader is waiting for reports"
	case spareMasters(v, voters) < mostOnOne:
		return "not every lost host: too few masters would be left, so uploads and S3 would stop"
	case hostsShareAMachine(v.Nodes):
		return "perhaps not every lost host: nodes with different addresses run on the same machine"
	case lacking > 0:
		return fmt.Sprintf("perhaps no further host yet: %s %s copies or shards",
			volume.Count(lacking, "volume"), volume.Agree(lacking, "lacks", "lack"))
	}
	return "the loss of any one host"
}

// hostsShareAMachine reports whether nodes that count as different hosts have reported file systems of the same running
// kernel.
func hostsShareAMachine(nodes []cluster.ViewNode) bool {
	hostOfMachine := map[string]string{}
	for _, n := range nodes {
		for _, d := range n.Disks {
			machine, _, isKnown := strings.Cut(d.Device, "/") // it reads BOOT/NAME, and BOOT names the running kernel
			if !n.Alive || !isKnown {
				continue
			}
			if other, ok := hostOfMachine[machine]; ok && other != hostOf(n.URL) {
				return true
			}
			hostOfMachine[machine] = hostOf(n.URL)
		}
	}
	return false
}

// survivalOfDisks says that a host with one node per disk survives the loss of any one or two disks, or else the first
// reason why it does not. dependsOnOne says that some data is on a single disk. bearable is how many further losses all
// volumes survive, including those that will be created.
func survivalOfDisks(v *cluster.View, dependsOnOne bool, bearable int) string {
	const needed = 3 // disks, and copies of the metadata, of which one can be lost
	disks, faulty := v.Disks, v.Disks.Faulty()
	cannotVote := func(m cluster.ViewMaster) bool { return !m.Voter || !m.Alive || isOnFaultyDisk(v, m.ID) }
	voters := slices.DeleteFunc(slices.Clone(v.Masters), cannotVote)
	takingWrites := slices.DeleteFunc(disks.Members(), func(d cluster.HostDisk) bool {
		drainsIt := func(drain cluster.ViewDrain) bool { return drain.Node == d.Node }
		return d.IsFaulty() || slices.ContainsFunc(v.Drains, drainsIt)
	})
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
	case len(faulty) > disks.Losses() && slices.ContainsFunc(v.Problems, isUnreadable):
		return "no further disk: too many are out of use already, and some data cannot be read"
	case len(faulty) == 0 && slices.ContainsFunc(v.Problems, isUnreadable):
		return "no further disk: some data cannot be read already"
	case len(disks.Members())-len(faulty) < needed:
		return "no further disk: those that are left can spare none"
	case len(takingWrites) < needed:
		return "not every dead disk: a disk is drained, so the loss of another would stop all uploads"
	case disks.SurvivesTwo:
		spareVoters, spareForUploads := spareMasters(v, voters), len(takingWrites)-2 // an upload needs two disks
		return survivalOfTwo(disks, lacking > 0, bearable, min(spareVoters, spareForUploads))
	case lacking > 0:
		return fmt.Sprintf("no further disk yet: %s %s copies or shards",
			volume.Count(lacking, "volume"), volume.Agree(lacking, "lacks", "lack"))
	case slices.ContainsFunc(v.Summary.Dirs, func(d cluster.ViewDir) bool { return isOnFaultyDisk(v, d.Node) }):
		return "no further disk yet: the copies on the faulty one are not rebuilt"
	case len(voters) < needed && len(faulty) > 0:
		return "not every further disk: all data has its copies, but the metadata has fewer than three, " +
			"and the loss of one more would stop the store"
	case len(voters) < needed || v.S3 != nil && !v.S3.IsWhole():
		return "not every dead disk yet: a copy of the metadata is not up to date"
	case v.S3 != nil && slices.ContainsFunc(v.S3.Members, func(m cluster.NamesMember) bool { return m.Full }):
		return "not every dead disk: one with the metadata is full, so the loss of another would stop all uploads"
	case whyLossMayCostData(disks) != "":
		return whyLossMayCostData(disks)
	case len(faulty) > 0:
		return "any one further disk, not this host"
	}
	return "any one disk, not this host"
}

// whyLossMayCostData says why the loss of a disk may cost data although all copies are there; "" if it cannot.
func whyLossMayCostData(disks *cluster.HostDisks) string {
	if disks.AcceptsOneCopy {
		return "not every dead disk: master.require_two_copies is off, so a write may be acknowledged with one copy"
	}
	if i := slices.IndexFunc(disks.Disks, func(d cluster.HostDisk) bool { return d.DeviceUnknown }); i >= 0 {
		return "perhaps not every dead disk: weedd cannot tell which device " +
			disks.Disks[i].Path + " is on, so it may share one with another path"
	}
	return ""
}

// survivalOfTwo is for a host that is set up to lose two disks. It says how many it can lose now, and the reason if
// they are fewer. dataSpares is how many disks can be lost without losing data. serviceSpares is how many can be lost
// without stopping uploads or the metadata.
func survivalOfTwo(disks *cluster.HostDisks, lacksCopies bool, dataSpares, serviceSpares int) string {
	faulty, further := len(disks.Faulty()), ""
	if faulty > 0 {
		further = "further "
	}
	switch {
	case dataSpares == 0:
		return "no further disk yet: some volumes have no copy or shard to spare"
	case serviceSpares <= 0:
		return "not every further disk: all data has a copy to spare, but the metadata has none, " +
			"and the loss of one more would stop the store"
	case whyLossMayCostData(disks) != "":
		return whyLossMayCostData(disks)
	case dataSpares >= 2 && serviceSpares >= 2:
		return "any two " + further + "disks, not this host"
	case faulty > 0:
		return "any one further disk, not this host"
	case dataSpares == 1 && lacksCopies:
		return "any one disk, not yet two: some volumes lack a copy or shards"
	case dataSpares == 1:
		return "any one disk, not yet two: some volumes have a lower replication; " +
			"run weedd disk survive 2, unless it is still running"
	}
	return "any one disk, not yet two: fewer than five copies of the metadata are up to date and have room"
}

// spareMasters returns how many of the working voters can be lost, so that both raft groups keep their majority: that
// of the catalog, and that of S3's metadata.
func spareMasters(v *cluster.View, working []cluster.ViewMaster) int {
	voters := countWhere(v.Masters, func(m cluster.ViewMaster) bool { return m.Voter })
	spare := len(working) - majorityOf(voters)
	if v.S3 == nil || len(v.S3.Members) == 0 {
		return spare
	}
	s3Voters := countWhere(v.S3.Members, func(m cluster.NamesMember) bool { return m.Voter })
	sound := countWhere(v.S3.Members, func(m cluster.NamesMember) bool {
		return m.Voter && m.Alive && m.Current && !m.Full && m.Damage == "" && !isOnFaultyDisk(v, m.ID)
	})
	return min(spare, sound-majorityOf(s3Voters))
}

func majorityOf(votes int) int { return votes/2 + 1 }

func countWhere[T any](items []T, matches func(T) bool) (n int) {
	for _, item := range items {
		if matches(item) {
			n++
		}
	}
	return n
}
