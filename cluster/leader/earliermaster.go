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

// earlierMasterProblems reports each running master that belongs to another cluster, if that cluster has no leader.
//
// Until the present cluster has had a volume, the operator should return to that master's cluster: weedd takeover
// brings back only the volumes, while the master also has the settings and the metadata of S3. Afterwards, the master
// can only join with its state removed. A node that is also a volume server gets that advice only after weedd takeover,
// which checks that the numbers of its volumes are not in use here.
func earlierMasterProblems(cat *catalog.Catalog, members []cluster.Node) (problems []cluster.ViewProblem) {
	for _, n := range members {
		isOfOtherCluster := n.ClusterID != "" && n.ClusterID != cat.ClusterID()
		if !isOfOtherCluster || !n.Alive || n.Roles&cluster.RoleMaster == 0 || cluster.HasLeader(members, n.ClusterID) {
			continue
		}
		switch isTakenOver := slices.Contains(cat.Inherited().Clusters, n.ClusterID); {
		case cat.Unused() && !isTakenOver:
			p := errorProblem(masterSurvived, "this cluster is new, "+
				"and master %s of the earlier cluster %s may still have the settings and the metadata of S3",
				n.MasterHTTP, n.ClusterID)
			problems = append(problems, withFirstStep(p,
				`do not run weedd takeover; follow "A master has survived" in EMERGENCIES.md`))
		case isTakenOver || n.Roles&cluster.RoleVolume == 0:
			p := warnProblem(masterOutdated, "master %s cannot join, because it belongs to the earlier cluster %s",
				n.MasterHTTP, n.ClusterID)
			problems = append(problems, withFirstStep(p, "if that cluster is given up, stop weedd there, "+
				"move raft and cluster-id out of its data directory, and start it"))
		}
	}
	return problems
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
