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
		dependsOnOneDisk := uploadsGetOneCopy || counted.singleHost.total() > 0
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
	workingVoters := slices.DeleteFunc(slices.Clone(v.Masters), cannotVote)
	hasNoSecondHost := singleHost.hosts == nil
	dependsOnOneHost := usual.Copies() == 1 || hasNoSecondHost || singleHost.total() > 0
	switch incompleteVolumes := v.Summary.NotWhole; {
	case len(v.Nodes) == 0 || v.Survives != "":
		return ""
	case v.IsOneHost():
		return "no lost host: all nodes are on one"
	case dependsOnOneHost:
		return "not every lost host: some data is kept on only one"
	case slices.ContainsFunc(v.Nodes, cluster.ViewNode.Unheard):
		return "not known yet: the new leader is waiting for reports"
	case spareMasters(v, workingVoters) < mostOnOneHost(workingVoters):
		return "not every lost host: too few masters would be left, so uploads and S3 would stop"
	case hostsShareAMachine(v.Nodes):
		return "perhaps not every lost host: nodes with different addresses run on the same machine"
	case incompleteVolumes > 0:
		return fmt.Sprintf("perhaps no further host yet: %s %s copies or shards",
			volume.Count(incompleteVolumes, "volume"), volume.Agree(incompleteVolumes, "lacks", "lack"))
	}
	return "the loss of any one host"
}

// mostOnOneHost returns the largest number of the masters that share a host.
func mostOnOneHost(masters []cluster.ViewMaster) (most int) {
	onHost := map[string]int{}
	for _, m := range masters {
		host := hostOf(m.Address)
		onHost[host]++
		most = max(most, onHost[host])
	}
	return most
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
	if why := whyDisksCannotBeSpared(v, dependsOnOne); why != "" {
		return why
	}
	cannotVote := func(m cluster.ViewMaster) bool { return !m.Voter || !m.Alive || isOnFaultyDisk(v, m.ID) }
	voters := slices.DeleteFunc(slices.Clone(v.Masters), cannotVote)
	if !v.Disks.SurvivesTwo {
		return survivalOfOne(v, len(voters))
	}
	// The service needs a majority of the masters, and enough disks to take an upload. Count the disks beyond that.
	const disksPerUpload = 2
	serviceSpares := min(spareMasters(v, voters), countWritableDisks(v)-disksPerUpload)
	return survivalOfTwo(v, bearable, serviceSpares)
}

// neededToLoseOne is how many disks, and how many copies of the metadata, a host needs to survive the loss of one.
const neededToLoseOne = 3

// whyDisksCannotBeSpared returns the first reason why a host may not survive the loss of a disk, among those that do
// not depend on how many losses it is set up for; "" if none applies.
func whyDisksCannotBeSpared(v *cluster.View, dependsOnOne bool) string {
	disks, faulty := v.Disks, len(v.Disks.Faulty())
	hasUnreadableData := slices.ContainsFunc(v.Problems, isUnreadable)
	switch {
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
	case hasUnreadableData && hasTooManyFaulty(disks):
		return "no further disk: too many are out of use already, and some data cannot be read"
	case hasUnreadableData && faulty == 0:
		return "no further disk: some data cannot be read already"
	case len(disks.Members())-faulty < neededToLoseOne:
		return "no further disk: those that are left can spare none"
	case countWritableDisks(v) < neededToLoseOne:
		return "not every dead disk: a disk is drained, so the loss of another would stop all uploads"
	}
	return ""
}

// countWritableDisks counts the disks of the store that are neither faulty nor drained.
func countWritableDisks(v *cluster.View) (n int) {
	for _, d := range v.Disks.Members() {
		hasDrain := slices.ContainsFunc(v.Drains, func(drain cluster.ViewDrain) bool { return drain.Node == d.Node })
		if !d.IsFaulty() && !hasDrain {
			n++
		}
	}
	return n
}

// survivalOfOne says that a host which is set up to lose one disk survives that, or else the first reason why it does
// not. voters is the number of its masters that work and have a vote.
func survivalOfOne(v *cluster.View, voters int) string {
	hasFaultyDisk := len(v.Disks.Faulty()) > 0
	isMetadataBehind := v.S3 != nil && !v.S3.IsWhole()
	isFull := func(m cluster.NamesMember) bool { return m.Full }
	switch lacking := v.Summary.NotWhole; {
	case lacking > 0:
		return fmt.Sprintf("no further disk yet: %s %s copies or shards",
			volume.Count(lacking, "volume"), volume.Agree(lacking, "lacks", "lack"))
	case slices.ContainsFunc(v.Summary.Dirs, func(d cluster.ViewDir) bool { return isOnFaultyDisk(v, d.Node) }):
		return "no further disk yet: the copies on the faulty one are not rebuilt"
	case voters < neededToLoseOne && hasFaultyDisk:
		return "not every further disk: all data has its copies, but the metadata has fewer than three, " +
			"and the loss of one more would stop the store"
	case voters < neededToLoseOne || isMetadataBehind:
		return "not every dead disk yet: a copy of the metadata is not up to date"
	case v.S3 != nil && slices.ContainsFunc(v.S3.Members, isFull):
		return "not every dead disk: one with the metadata is full, so the loss of another would stop all uploads"
	case whyLossMayCostData(v.Disks) != "":
		return whyLossMayCostData(v.Disks)
	case hasFaultyDisk:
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
func survivalOfTwo(v *cluster.View, dataSpares, serviceSpares int) string {
	hasFaultyDisk, lacksCopies := len(v.Disks.Faulty()) > 0, v.Summary.NotWhole > 0
	survivesTwo := dataSpares >= 2 && serviceSpares >= 2
	switch {
	case dataSpares == 0:
		return "no further disk yet: some volumes have no copy or shard to spare"
	case serviceSpares <= 0:
		return "not every further disk: all data has a copy to spare, but the metadata has none, " +
			"and the loss of one more would stop the store"
	case whyLossMayCostData(v.Disks) != "":
		return whyLossMayCostData(v.Disks)
	case survivesTwo && hasFaultyDisk:
		return "any two further disks, not this host"
	case survivesTwo:
		return "any two disks, not this host"
	case hasFaultyDisk:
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
	return min(spare, spareMetadataVoters(v))
}

// spareMetadataVoters returns how many more sound voters the metadata of S3 has than its majority needs.
func spareMetadataVoters(v *cluster.View) int {
	voters, sound := 0, 0
	for _, m := range v.S3.Members {
		if !m.Voter {
			continue
		}
		voters++
		hasDiskTrouble := m.Full || m.Damage != "" || isOnFaultyDisk(v, m.ID)
		if m.Alive && m.Current && !hasDiskTrouble {
			sound++
		}
	}
	return sound - majorityOf(voters)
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
