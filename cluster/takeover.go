package cluster

import "slices"

// TakeOver asks to make the volumes of a cluster that has lost its masters' state volumes of
// this one, where they are (rule R26). It changes nothing while it has to wait; the caller
// repeats it. DryRun only reports what would be done.
type TakeOver struct {
	// Without names the hosts whose disks are lost: by node id, address or host. The masters
	// need not have met them.
	Without []string `json:"without,omitempty"`
	DryRun  bool     `json:"dry_run,omitempty"`
}

// TakenOver describes a takeover. The zero value means that there is nothing to take over.
type TakenOver struct {
	Done bool `json:"done"`
	// Founds says that the masters have no cluster yet. They found one first, and only then
	// learn which volumes there are.
	Founds   bool     `json:"founds,omitempty"`
	Clusters []string `json:"clusters,omitempty"` // ids of the lost clusters, as far as volume servers still know them
	Servers  []string `json:"servers,omitempty"`  // the volume servers that bring copies, or belong to a lost cluster
	Volumes  int      `json:"volumes"`
	InShards int      `json:"in_shards"` // of Volumes
	Short    int      `json:"short"`     // of Volumes: those that lack copies or shards
	Files    uint64   `json:"files"`
	Bytes    int64    `json:"bytes"`           // of one copy
	Waits    []string `json:"waits,omitempty"` // what is missing; nothing is taken over while there is any
	Left     []string `json:"left,omitempty"`  // the volumes that cannot be taken over, and why
}

// Nothing reports whether there is nothing to take over.
func (t TakenOver) Nothing() bool { return !t.Founds && len(t.Servers) == 0 }

// HasLeader reports whether a ready master of the cluster is among the nodes. A master is ready only
// while it knows a leader.
func HasLeader(nodes []Node, clusterID string) bool {
	return slices.ContainsFunc(nodes, func(n Node) bool {
		return n.ClusterID == clusterID && n.Alive && n.Ready && n.Roles&RoleMaster != 0
	})
}
