package leader

import (
	"cmp"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

// Problems of roles that only one host has.
const (
	mastersOnOneHost problemType = "masters-on-one-host"
	s3PortOnOneHost  problemType = "s3-port-on-one-host"
)

// maxAdvisedCollections is for how many collections one problem has commands.
const maxAdvisedCollections = 5

// singleHostCount counts the volumes whose files depend on a single host although they have all
// the copies that were asked for.
type singleHostCount struct {
	// each node's host, by a number; nil for a cluster on one host, which cannot do better
	hosts            map[volume.NodeID]int
	single, together int             // volumes with one copy, and with several on one host
	collections      map[string]bool // of those with one copy
}

// total returns how many volumes depend on one host.
func (c *singleHostCount) total() int { return c.single + c.together }

// newSingleHostCount returns a counter of the volumes that depend on one host. It numbers the hosts from 1, and notes
// the host of each node. If the cluster is only the disks of one host, each disk counts as a host. If fewer than two
// hosts are left after the drains, no volume could do better, and it returns the zero value, which counts nothing.
func newSingleHostCount(nodes []placement.Node, isOnlyDisks bool) singleHostCount {
	runningURLs := map[string]bool{}
	for _, n := range nodes {
		if n.Alive && n.URL != "" {
			runningURLs[n.URL] = true
		}
	}
	hostOfNode, numberOfHost, stayingHosts := map[volume.NodeID]int{}, map[string]int{}, map[string]bool{}
	for _, n := range nodes {
		host := string(n.ID)
		if !isOnlyDisks {
			host = presumedHost(n, runningURLs)
		}
		if _, isNumbered := numberOfHost[host]; !isNumbered {
			numberOfHost[host] = len(numberOfHost) + 1
		}
		hostOfNode[n.ID] = numberOfHost[host]
		if n.URL != "" && !n.Drain.Node {
			stayingHosts[host] = true
		}
	}
	if len(stayingHosts) < 2 {
		return singleHostCount{}
	}
	return singleHostCount{hosts: hostOfNode, collections: map[string]bool{}}
}

// presumedHost returns the host in the URL of n. A node whose host is unknown counts as a host of its own, named by its
// id. That is so if it has no URL, or if it is down but may return, and a running node has its URL now.
func presumedHost(n placement.Node, runningURLs map[string]bool) string {
	mayReturn := !n.Alive && !n.Replaced
	if mayReturn && runningURLs[n.URL] {
		return string(n.ID)
	}
	return cmp.Or(hostOf(n.URL), string(n.ID))
}

// add counts vol if it depends on one host. It skips volumes that have no live files, and those that lack
// copies, which have a problem of their own.
func (c *singleHostCount) add(vol *cluster.ViewVolume) {
	e := &vol.Entry
	if c.hosts == nil || !dependsOnOneHost(e, c.hosts) {
		return
	}
	best := vol.Best()
	hasLiveFiles := best != nil && best.Files > best.Deleted && e.State != volume.StateExpired
	lacksCopies := len(e.InSync) < e.Copies()
	switch {
	case !hasLiveFiles || lacksCopies:
	case e.Spec.Placement.Copies() == 1:
		c.single++
		c.collections[e.Spec.Collection] = true
	default:
		c.together++ // it has several copies, which share a host
	}
}

// problems warns of the volumes that one host down would make unreadable. It returns one problem for the volumes with a
// single copy. If there are none, it returns one for the volumes whose copies share a host. s3 may be nil.
func (c *singleHostCount) problems(seen placement.View, s3 *cluster.ViewS3) []cluster.ViewProblem {
	single, together, collections := c.single, c.together, c.collections
	switch {
	case single > 0:
		dataAtRisk := "files"
		if s3 != nil && collections[volume.ReservedCollection(s3.Store)] {
			dataAtRisk = "objects of S3"
			if len(collections) > 1 {
				dataAtRisk = "files and objects of S3"
			}
		}
		p := warnProblem(singleCopies,
			"one host down would make %s unreadable: %s with files %s replication 000, a single copy",
			dataAtRisk, volume.Count(single, "volume"), volume.Agree(single, "has", "have"))
		return []cluster.ViewProblem{withReplicationCommands(p, seen, slices.Sorted(maps.Keys(collections)))}
	case together > 0:
		p := warnProblem(copiesTogether,
			"one host down would make files unreadable: %s %s on volume servers that share a host",
			volume.Count(together, "volume"), volume.Agree(together, "depends", "depend"))
		return []cluster.ViewProblem{withFirstStep(p,
			"give each host a rack of its own (rack in the configuration), "+
				"and use weedd replication to put copies into different racks, as with 010")}
	}
	return nil
}

// dependsOnOneHost reports whether there is a host without which the volume cannot be read: the other hosts have no
// copy in sync, or too few shards. hosts numbers the host of each node.
func dependsOnOneHost(e *volume.Entry, hosts map[volume.NodeID]int) bool {
	hostOfCopy := make([]int, 0, 32) // the capacity keeps it on the stack
	for _, h := range e.InSync {
		hostOfCopy = append(hostOfCopy, hosts[h.Node])
	}
	for _, host := range hostOfCopy {
		if !isReadableWithout(e, host, hostOfCopy) {
			return true
		}
	}
	return false
}

// isReadableWithout reports whether the volume can be read while the host with the number down is gone. hostOfCopy has
// the number of the host for each copy in e.InSync.
func isReadableWithout(e *volume.Entry, down int, hostOfCopy []int) bool {
	inShards := e.Coding != nil && e.Coding.Stage != volume.CodingBegun
	copiesLeft, shardsLeft := 0, uint32(0) // shardsLeft has one bit for each shard
	for i, h := range e.InSync {
		if hostOfCopy[i] == down {
			continue
		}
		copiesLeft++
		if inShards {
			shardsLeft |= e.Coding.Shards(h.Copy)
		}
	}
	lacksShards := inShards && bits.OnesCount32(shardsLeft) < e.Coding.Data // so many are needed to read
	return copiesLeft > 0 && !lacksShards
}

// withReplicationCommands adds to p the commands that give the volumes of these collections a second copy, for at
// most maxAdvisedCollections. If the nodes allow none, it advises to add a server instead.
func withReplicationCommands(p cluster.ViewProblem, seen placement.View, collections []string) cluster.ViewProblem {
	var commands []string
	for _, c := range collections[:min(len(collections), maxAdvisedCollections)] {
		command, err := replicationCommand(seen, c)
		if err != nil {
			return withFirstStep(p, "add a volume server that can take the second copies: %v", err)
		}
		commands = append(commands, command)
	}
	if more := len(collections) - len(commands); more > 0 {
		p = withFirstStep(p, "change the %s with replication 000 in the same way", volume.Count(more, "other collection"))
	}
	return withCommand(p, "", strings.Join(commands, " && "))
}

// replicationCommand returns the command that gives a second copy to the volumes of a collection that have only one.
// The command names single volumes if the collection also has volumes with another replication, which must keep it.
// The error says why the nodes allow no second copy.
func replicationCommand(seen placement.View, collection string) (command string, err error) {
	var singleCopyIDs []string
	diskTypes, otherPlacements := map[volume.DiskType]bool{}, map[volume.Placement]bool{}
	for _, vol := range seen.Volumes {
		switch spec := vol.Entry.Spec; {
		case spec.Collection != collection:
		case spec.Placement.Copies() == 1:
			singleCopyIDs = append(singleCopyIDs, vol.Entry.Volume.String())
			diskTypes[spec.Disk] = true
		default:
			otherPlacements[spec.Placement] = true
		}
	}
	twoCopies, err := nearestTwoCopies(seen, collection, diskTypes)
	if err != nil {
		return "", err
	}
	// A command for the whole collection does no harm to the volumes that have this placement already.
	delete(otherPlacements, twoCopies)
	if len(otherPlacements) > 0 {
		return fmt.Sprintf("weedd replication --volume %s %s", strings.Join(singleCopyIDs, ","), twoCopies), nil
	}
	if strings.HasPrefix(collection, "-") { // it would be read as a flag
		return fmt.Sprintf("weedd replication -- %s %s", volume.ShellQuote(collection), twoCopies), nil
	}
	return fmt.Sprintf("weedd replication %s %s", volume.ShellQuote(cmp.Or(collection, "(default)")), twoCopies), nil
}

// nearestTwoCopies returns a replication with two copies that the nodes allow on all the disk types. It prefers the one
// that keeps the copies closest together. If they allow none, the error says why the closest fails.
func nearestTwoCopies(
	seen placement.View, collection string, disks map[volume.DiskType]bool,
) (_ volume.Placement, firstRefusal error) {
	for _, twoCopies := range []volume.Placement{1, 10, 100} { // 001, 010, 100: another server, rack, data center
		err := checkReplicationOn(seen, volume.Spec{Collection: collection, Placement: twoCopies}, disks)
		if err == nil {
			return twoCopies, nil
		}
		firstRefusal = cmp.Or(firstRefusal, err)
	}
	return 0, firstRefusal
}

// checkReplicationOn tries spec on each of the disk types, and returns the first refusal.
func checkReplicationOn(seen placement.View, spec volume.Spec, disks map[volume.DiskType]bool) (refused error) {
	for _, disk := range slices.Sorted(maps.Keys(disks)) {
		spec.Disk = disk
		refused = cmp.Or(refused, placement.CheckReplication(seen, spec))
	}
	return refused
}

// soleRoleProblems reports a role that only one of several hosts has. In a cluster without S3 that role is the
// master. With S3 it is the port of S3, and metadataHostProblems reports on the masters.
func soleRoleProblems(v *cluster.View) []cluster.ViewProblem {
	masterHosts := map[string]bool{}
	for _, m := range v.Masters {
		masterHosts[hostOf(m.Address)] = true
	}
	if v.S3 == nil {
		if len(masterHosts) == 1 {
			return soleMasterHostProblems(v.Masters[0], v.Nodes)
		}
		return nil
	}
	allPortsAreKnown := v.S3.IsServed() && v.S3.IsWhole() // a master that is down does not tell its port
	if allPortsAreKnown && len(masterHosts) > 1 {
		return solePortProblems(v.S3)
	}
	return nil
}

// soleMasterHostProblems reports that all masters are on the host of master, if some volume server is on another host.
func soleMasterHostProblems(master cluster.ViewMaster, nodes []cluster.ViewNode) []cluster.ViewProblem {
	host := hostOf(master.Address)
	isElsewhere := func(n cluster.ViewNode) bool { return n.ID != master.ID && n.URL != "" && hostOf(n.URL) != host }
	if !slices.ContainsFunc(nodes, isElsewhere) {
		return nil
	}
	p := infoProblem(mastersOnOneHost, "one host down would stop new uploads and lookups: only %s runs a master", host)
	return []cluster.ViewProblem{withFirstStep(p,
		"if that matters, run masters on three hosts; they join by themselves")}
}

// solePortProblems warns if the masters that have a port for S3 are all on one host.
func solePortProblems(s3 *cluster.ViewS3) []cluster.ViewProblem {
	portHosts := map[string]bool{}
	var host string
	for _, m := range s3.Members {
		if m.S3 != "" { // the address at which this master serves S3
			host = hostOf(m.Address)
			portHosts[host] = true
		}
	}
	if len(portHosts) != 1 {
		return nil
	}
	p := warnProblem(s3PortOnOneHost,
		"one host down would leave S3 without a port: only the master on %s has the section [s3]", host)
	return []cluster.ViewProblem{withFirstStep(p,
		"add the section [s3] to the configuration of the other masters, and restart them one after another")}
}
