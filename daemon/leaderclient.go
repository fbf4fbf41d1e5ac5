package daemon

import (
	"cmp"
	"slices"

	"weedd/cluster"
	"weedd/cluster/masterpeer"
	"weedd/volume"
)

// clusterClient creates the client for the leading master, wherever it is.
func (d *Daemon) clusterClient() *masterpeer.Client {
	o := masterpeer.ClientOptions{Conns: conns{d.pool}, Masters: func() []cluster.Node {
		members, _ := d.mesh.Watch()
		return mastersByNearness(members, d.dir.Node())
	}}
	if d.master != nil {
		o.Hint = d.master.hint
	}
	return masterpeer.NewClient(o)
}

// mastersByNearness returns the masters in the order to ask them: the one in this
// process first, those that seem dead last, because each that does not answer costs a
// timeout.
func mastersByNearness(members []cluster.Node, self volume.NodeID) (masters []cluster.Node) {
	for _, n := range members {
		if n.Roles&cluster.RoleMaster != 0 {
			masters = append(masters, n)
		}
	}
	rank := func(n cluster.Node) int {
		switch {
		case n.ID == self:
			return 0
		case n.Alive:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(masters, func(a, b cluster.Node) int { return cmp.Compare(rank(a), rank(b)) })
	return masters
}
