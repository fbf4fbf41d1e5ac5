package daemon

import (
	"context"
	"fmt"
	"slices"

	"weedd/cluster"
	"weedd/cluster/masterpeer"
	"weedd/daemon/datadir"
)

// refounding is the leader as this master's clients see it. A takeover cannot reach a leader
// while the nodes of a lost cluster keep the masters from founding one. It then has them found
// one first (rule R26).
type refounding struct {
	*masterpeer.Client
	m *masterRole
}

// Operate implements master.Leader.
func (r refounding) Operate(ctx context.Context, op cluster.Operation) (cluster.Outcome, error) {
	genesis := r.m.genesis.Load()
	lost := genesis.Leaderless()
	if op.TakeOver == nil || len(lost) == 0 {
		return r.Client.Operate(ctx, op)
	}
	out := &cluster.TakenOver{Founds: true, Clusters: lost}
	for _, n := range r.m.mesh.Members() {
		if n.Alive && n.Roles&cluster.RoleVolume != 0 {
			out.Servers = append(out.Servers, n.VolumeHTTP)
		}
	}
	slices.Sort(out.Servers)
	return cluster.Outcome{TakeOver: out}, genesis.Refound(ctx, op.TakeOver.DryRun)
}

// leaveCluster makes the data directory that of no cluster, because the masters of its cluster
// are lost. A master with raft state stays: it would be admitted to the new cluster with the log
// of the old one.
func (d *Daemon) leaveCluster() error {
	id := d.dir.ClusterID()
	if id == "" {
		return nil
	}
	if d.master != nil && d.master.group.HasState() {
		return fmt.Errorf("this master has the raft state of cluster %s; stop it, move the directory %q out of %s, and start it again", id, datadir.RaftDir, d.dir.Path())
	}
	if err := d.dir.LeaveCluster(); err != nil {
		return err
	}
	d.log.Warn("this node has left its cluster, whose masters were declared lost", "cluster", id)
	return nil
}
