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

// maxAdvisedCollections is for how many collections one problem has commands.
const maxAdvisedCollections = 5

// singleHostProblems says in one line that files depend on a single host although their volumes
// have all the copies that were asked for. A cluster on one host cannot do better.
func singleHostProblems(seen placement.View, v *cluster.View) []cluster.ViewProblem {
	hosts, staying := map[volume.NodeID]string{}, map[string]bool{}
	for _, n := range seen.Nodes {
		if hosts[n.ID] = cmp.Or(hostOf(n.URL), string(n.ID)); n.URL != "" && !n.Drain.Node {
			staying[hosts[n.ID]] = true
		}
	}
	if len(staying) < 2 {
		return nil
	}
	single, together, collections := 0, 0, map[string]bool{}
	for _, vol := range v.Volumes {
		e, r := &vol.Entry, vol.Best()
		switch {
		case r == nil || r.Files <= r.Deleted || e.State == volume.StateExpired || len(e.InSync) < e.Copies() || !dependsOnOneHost(e, hosts):
		case e.Spec.Placement.Copies() == 1:
			single, collections[e.Spec.Collection] = single+1, true
		default:
			together++
		}
	}
	switch {
	case single > 0:
		lost := "files"
		if v.S3 != nil && collections[volume.ReservedCollection(v.S3.Store)] {
			lost = "objects of S3"
			if len(collections) > 1 {
				lost = "files and objects of S3"
			}
		}
		p := warnProblem(singleCopies, "one host down would make %s unreadable: %s with files %s replication 000, a single copy", lost, volume.Count(single, "volume"), volume.Agree(single, "has", "have"))
		return []cluster.ViewProblem{withReplicationCommands(p, seen, slices.Sorted(maps.Keys(collections)))}
	case together > 0:
		return []cluster.ViewProblem{withFirstStep(warnProblem(copiesTogether, "one host down would make files unreadable: %s %s on volume servers that share a host", volume.Count(together, "volume"), volume.Agree(together, "depends", "depend")),
			"give each host a rack of its own (the key rack), and use weedd replication to put copies into different racks, as with 010")}
	}
	return nil
}

// dependsOnOneHost reports whether there is a host without which the volume cannot be read.
func dependsOnOneHost(e *volume.Entry, hosts map[volume.NodeID]string) bool {
	inShards := e.Coding != nil && e.Coding.Stage != volume.CodingBegun
	return slices.ContainsFunc(e.InSync, func(down volume.Holder) bool {
		copies, shards := 0, uint32(0)
		for _, h := range e.InSync {
			if hosts[h.Node] == hosts[down.Node] {
				continue
			}
			if copies++; inShards {
				shards |= e.Coding.Shards(h.Copy)
			}
		}
		return copies == 0 || inShards && bits.OnesCount32(shards) < e.Coding.Data
	})
}

// withReplicationCommands adds to p the commands that give the collections a second copy.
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

// replicationCommand returns the command for one collection. It names volumes if the collection has
// others with another replication, which must keep it.
func replicationCommand(seen placement.View, collection string) (command string, err error) {
	var ids []string
	disks, others := map[volume.DiskType]bool{}, map[volume.Placement]bool{}
	for _, vol := range seen.Volumes {
		switch spec := vol.Entry.Spec; {
		case spec.Collection != collection:
		case spec.Placement.Copies() == 1:
			ids, disks[spec.Disk] = append(ids, vol.Entry.Volume.String()), true
		default:
			others[spec.Placement] = true
		}
	}
	for _, twoCopies := range []volume.Placement{1, 10, 100} { // on another host, rack, data center
		var refused error
		for _, disk := range slices.Sorted(maps.Keys(disks)) {
			refused = cmp.Or(refused, placement.CheckReplication(seen, volume.Spec{Collection: collection, Placement: twoCopies, Disk: disk}))
		}
		if err = cmp.Or(err, refused); refused != nil {
			continue
		}
		if delete(others, twoCopies); len(others) > 0 {
			return fmt.Sprintf("weedd replication --volume %s %s", strings.Join(ids, ","), twoCopies), nil
		}
		if strings.HasPrefix(collection, "-") {
			return fmt.Sprintf("weedd replication -- %s %s", volume.ShellQuote(collection), twoCopies), nil
		}
		return fmt.Sprintf("weedd replication %s %s", volume.ShellQuote(cmp.Or(collection, "(default)")), twoCopies), nil
	}
	return "", err
}
