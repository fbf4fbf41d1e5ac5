package leader

import (
	"slices"

	"weedd/cluster"
	"weedd/cluster/catalog"
)

// Problems of a master that belongs to an earlier cluster. While it was down, the other masters lost their state, and
// began the present cluster without it.
const (
	masterSurvived problemType = "master-survived"
	masterOutdated problemType = "master-outdated"
)

// earlierMasterProblems reports each running master of another cluster that has no leader.
func earlierMasterProblems(cat *catalog.Catalog, members []cluster.Node) (problems []cluster.ViewProblem) {
	for _, n := range members {
		isRunningMaster := n.Alive && n.Roles&cluster.RoleMaster != 0
		hasOtherClusterID := n.ClusterID != "" && n.ClusterID != cat.ClusterID()
		if isRunningMaster && hasOtherClusterID && !cluster.HasLeader(members, n.ClusterID) {
			problems = append(problems, adviseOnEarlierMaster(cat, n)...)
		}
	}
	return problems
}

// adviseOnEarlierMaster returns the problem of n, a master of an earlier cluster. It returns none yet for a node that
// is a volume server too, if the present cluster has had volumes and has not taken over the earlier one.
//
// While the present cluster has never had a volume, the operator should return to the earlier one. Its master still has
// the settings and the metadata of S3, which weedd takeover does not bring back. Later the master can only join with
// its state removed.
func adviseOnEarlierMaster(cat *catalog.Catalog, n cluster.Node) []cluster.ViewProblem {
	isTakenOver := slices.Contains(cat.Inherited().Clusters, n.ClusterID)
	if cat.Unused() && !isTakenOver {
		p := errorProblem(masterSurvived, "this cluster is new, "+
			"and master %s of the earlier cluster %s may still have the settings and the metadata of S3",
			n.MasterHTTP, n.ClusterID)
		return []cluster.ViewProblem{withFirstStep(p,
			`do not run weedd takeover; follow "A master has survived" in EMERGENCIES.md`)}
	}
	if isVolumeServer := n.Roles&cluster.RoleVolume != 0; isVolumeServer && !isTakenOver {
		return nil // weedd takeover must first check that the numbers of its volumes are not in use here
	}
	p := warnProblem(masterOutdated, "master %s cannot join, because it belongs to the earlier cluster %s",
		n.MasterHTTP, n.ClusterID)
	return []cluster.ViewProblem{withFirstStep(p, "if that cluster is given up, stop weedd there, "+
		"move raft and cluster-id out of its data directory, and start it")}
}

const secondCluster problemType = "second-cluster"

// secondClusterProblems reports that a host with blank disks has founded this empty cluster, while the nodes of a
// working cluster are contacting it. The host probably belonged to that cluster before it lost its disks.
func secondClusterProblems(cat *catalog.Catalog, members []cluster.Node, v *cluster.View) []cluster.ViewProblem {
	if v.Disks == nil || !cat.Unused() {
		return nil
	}
	for _, n := range members {
		if isOfOtherCluster(cat, n) && cluster.HasLeader(members, n.ClusterID) {
			p := errorProblem(secondCluster,
				"these disks have begun a new, empty cluster, while %s belongs to the working cluster %s",
				hostOf(n.Gossip), n.ClusterID)
			return []cluster.ViewProblem{withFirstStep(p,
				`keep clients away, stop weedd, and follow "Losing the first host" in HOST-DISKS.md`)}
		}
	}
	return nil
}
