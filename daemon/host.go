package daemon

import (
	"context"
	"net/url"
	"slices"
	"sync"
	"time"

	"weedd/cluster"
)

// This file has what differs for the node of one disk among several on its host.

// isOnDisks reports whether the node belongs to a store on several disks of its host, which is not being converted.
func (d *Daemon) isOnDisks() bool {
	return d.opts.HostDisks != nil && d.opts.HostDisks().Converting == ""
}

// KnowsOtherHosts reports whether a node is up that is not on one of this host's disks.
func (d *Daemon) KnowsOtherHosts() bool {
	disks := d.opts.HostDisks()
	return slices.ContainsFunc(d.mesh.Members(), func(n cluster.Node) bool { return n.Alive && !disks.Has(n.ID) })
}

// MastersElsewhere returns the public addresses of the masters that are up on other hosts.
func (d *Daemon) MastersElsewhere() (addresses []string) {
	disks := d.opts.HostDisks()
	for _, n := range d.mesh.Members() {
		if n.Alive && n.MasterHTTP != "" && !disks.Has(n.ID) {
			addresses = append(addresses, n.MasterHTTP)
		}
	}
	slices.Sort(addresses)
	return addresses
}

// FinishRequests takes the place of the planned stop if all nodes of the cluster stop together. It lets the clients
// finish, and goes on serving the other nodes, whose clients need it. Once all have done so, call StopDeciding on all, and then
// end Run with ErrKilled.
func (d *Daemon) FinishRequests() {
	limit := time.Duration(d.stopLimit.Load())
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if d.s3 != nil {
		d.s3.leaveBalancers(min(d.cfg.S3.StopDelay, limit/2))
	}
	close(d.stopping)
	var wg sync.WaitGroup
	for _, s := range d.httpServers() {
		if s != d.volume.peerHTTP {
			wg.Go(func() { d.shutDown(ctx, s) })
		}
	}
	wg.Wait()
}

// StopDeciding keeps the node's master from reacting to the end of other nodes. A leader that outlived one of them would take
// its copies out of sync, and the loss of another disk before the next start would then leave their volumes unreadable.
func (d *Daemon) StopDeciding() {
	if d.master != nil {
		d.master.StopDeciding()
	}
}

// LeadsMetadata reports whether the node led the metadata of S3 a few seconds ago.
func (d *Daemon) LeadsMetadata() bool {
	if d.master == nil {
		return false
	}
	v := d.master.metadata.View()
	return v != nil && v.Leader == d.dir.Node()
}

// IsBlankMaster reports whether the node has a master without raft state.
func (d *Daemon) IsBlankMaster() bool { return d.master != nil && !d.master.HasRaftState() }

// DiskTrouble says why the node does not use its disk, unless that is only full; "" if it does.
func (d *Daemon) DiskTrouble() string {
	for _, r := range d.disks() {
		if !r.Full && r.Trouble() != "" {
			return r.Trouble()
		}
	}
	return ""
}

// HostDisks implements volumehttp.Scrubber.
func (b scrubber) HostDisks() string {
	if !b.daemon.isOnDisks() {
		return ""
	}
	addresses := map[cluster.NodeID]string{}
	for _, n := range b.daemon.mesh.Members() {
		if n.Alive {
			addresses[n.ID] = n.VolumeHTTP
		}
	}
	host, disks := b.daemon.opts.HostDisks(), url.Values{}
	for _, disk := range host.Members() {
		disks.Set(disk.Path, addresses[disk.Node])
	}
	return disks.Encode()
}
