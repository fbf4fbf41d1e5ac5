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
		// A node whose host is unknown counts as a host of its own: it has no URL, or a running node has that URL now.
		host := cmp.Or(hostOf(n.URL), string(n.ID))
		hasLostItsURL := !n.Alive && !n.Replaced && runningURLs[n.URL]
		if isOnlyDisks || hasLostItsURL {
			host = string(n.ID)
		}
		if numberOfHost[host] == 0 {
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

// add counts vol if it depends on one host. It skips volumes that have no live files, and those that lack
// copies, which have a problem of their own.
func (c *singleHostCount) add(vol *cluster.ViewVolume) {
	e := &vol.Entry
	if c.hosts == nil || !dependsOnOneHost(e, c.hosts) {
		return
	}
	best := vol.Best()
	hasLiveFiles := best != nil && best.Files > best.Deleted && e.State != volume.StateExpired
	switch {
	case !hasLiveFiles || len(e.InSync) < e.Copies():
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
	inShards := e.Coding != nil && e.Coding.Stage != volume.CodingBegun
	hostOfCopy := make([]int, 0, 32) // the capacity keeps it on the stack
	for _, h := range e.InSync {
		hostOfCopy = append(hostOfCopy, hosts[h.Node])
	}
	return slices.ContainsFunc(hostOfCopy, func(down int) bool {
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
		return copiesLeft == 0 || inShards && bits.OnesCount32(shardsLeft) < e.Coding.Data
	})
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
// It chooses the nearest placement that the nodes allow; if they allow none, the error says why the nearest fails. The
// command names single volumes if the collection also has volumes with another replication, which must keep it.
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
	for _, twoCopies := range []volume.Placement{1, 10, 100} { // 001, 010, 100: another server, rack, data center
		refused := checkReplicationOn(seen, volume.Spec{Collection: collection, Placement: twoCopies}, diskTypes)
		err = cmp.Or(err, refused) // the nearest placement's refusal is kept
		if refused != nil {
			continue
		}
		delete(otherPlacements, twoCopies) // volumes that have it already would not change
		if len(otherPlacements) > 0 {
			return fmt.Sprintf("weedd replication --volume %s %s", strings.Join(singleCopyIDs, ","), twoCopies), nil
		}
		if strings.HasPrefix(collection, "-") { // it would be read as a flag
			return fmt.Sprintf("weedd replication -- %s %s", volume.ShellQuote(collection), twoCopies), nil
		}
		return fmt.Sprintf("weedd replication %s %s", volume.ShellQuote(cmp.Or(collection, "(default)")), twoCopies), nil
	}
	return "", err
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
// master. With S3 it is the port of S3, and metadataHostProblems reports on the masters. Ports are judged only while S3
// is served and all its masters take part, because the port of a master that is down is not known.
func soleRoleProblems(v *cluster.View) []cluster.ViewProblem {
	masterHosts := map[string]bool{}
	for _, m := range v.Masters {
		masterHosts[hostOf(m.Address)] = true
	}
	if v.S3 == nil && len(masterHosts) == 1 {
		host := hostOf(v.Masters[0].Address)
		isElsewhere := func(n cluster.ViewNode) bool {
			return n.ID != v.Masters[0].ID && n.URL != "" && hostOf(n.URL) != host
		}
		if slices.ContainsFunc(v.Nodes, isElsewhere) {
			p := infoProblem(mastersOnOneHost, "one host down would stop new uploads and lookups: only %s runs a master", host)
			return []cluster.ViewProblem{withFirstStep(p,
				"if that matters, run masters on three hosts; they join by themselves")}
		}
	}
	if v.S3 == nil || !v.S3.IsServed() || !v.S3.IsWhole() || len(masterHosts) < 2 {
		return nil
	}
	return solePortProblems(v.S3)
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
