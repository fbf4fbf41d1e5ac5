package daemon

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"

	"golang.org/x/sync/errgroup"

	"weedd/cluster"
	"weedd/cluster/masterhttp"
	"weedd/cluster/masterpeer"
	"weedd/daemon/alerts/channel"
	"weedd/daemon/masterrole"
	"weedd/daemon/network/front"
	"weedd/daemon/s3/access/audit"
	"weedd/daemon/s3/access/issuer"
	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/data/keyring"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metarole"
	"weedd/daemon/s3/targets/feed"
	"weedd/volume"
	"weedd/volume/base/vnet"
)

// masterRole is the master role of one daemon, with its ports.
type masterRole struct {
	*masterrole.Role
	metadata   *metarole.Role
	store      metadata.Store // see wrapMetadata
	blobs      blobCollector
	courier    *feed.Courier
	audit      *audit.Log
	keys       *keyring.File // of encryption
	adminCalls *admincall.Master
	restored   *blobs.Cluster // takes the bytes of objects from backups and rewinds, also without the section [s3]
	listener   net.Listener
	http       *front.HTTP
	grpc       *grpcPort // nil without the port
}

// listenMaster opens the public port.
func (d *Daemon) listenMaster() error {
	l, err := d.listen(d.cfg.MasterAddr(), "public port of the master role")
	if err != nil {
		return err
	}
	d.master = &masterRole{listener: l}
	return nil
}

// openMaster opens raft and this master's part in genesis.
func (d *Daemon) openMaster() (err error) {
	m := d.master
	m.Role, err = masterrole.Open(masterrole.Options{
		Config: d.cfg, Dir: d.dir, FS: d.opts.FS, Clock: d.clock, Mesh: d.mesh, Port: d.port, Dialer: d.dialer(), Log: d.log,
		Fail: d.fail, SetClusterID: d.setClusterID, LeaveCluster: d.leaveCluster, HostDisks: d.opts.HostDisks, DiskStalls: d.diskStalls, LastBeat: d.pulse.LastBeat, OwnDisks: &d.ownDisks,
		ShardBlock:   d.opts.ShardBlock,
		CheckRemoval: func(ctx context.Context, master string) error { return m.metadata.CheckRemoval(ctx, master) },
	})
	if err != nil {
		return err
	}
	d.closers.push(m.Close)
	d.certs.OnExpiry(m.NoteExpiry)
	return nil
}

// startMaster starts the role and registers its routes.
func (d *Daemon) startMaster(client *masterpeer.Client) {
	m := d.master
	m.keys = keyring.Open(d.cfg.S3.EncryptionKey, d.log)
	d.issuers = issuer.NewSet(issuer.Options{Issuers: d.cfg.S3.Issuers, Now: d.access.Now, Dial: vnet.DialFunc(d.opts.Net), Log: d.log})
	d.startAudit()
	d.startMetadata()
	nodes := d.newBulkNodes()
	d.closers.push(nodes.Close)
	s := masterrole.Services{
		Client: client, Volumes: d.newVolumeWriter(), RPC: d.rpc, Ping: d.nodes.Ping, AskDisks: d.nodes.AskDisks, IsVacant: d.isVacant, OnLoneWrite: d.loneWrites.add,
		ViewS3:   func() *cluster.ViewS3 { return m.metadata.View().WithoutObjectNames() },
		Channels: channel.Network{Dial: vnet.DialFunc(d.opts.Net)},
		API: masterhttp.Options{
			Version: d.opts.Version, Access: d.access, Uploads: d.uploads, History: d.history, Metrics: d.metricsHandler(),
			Self: d.Self, Ready: d.Reasons, Disks: d.disks, Traffic: d.nodes.Traffic, DialFiles: d.dialHTTP, Stopping: d.stopping,
			Bulk: nodes.Node, S3: d.adminRoutes(), Console: d.newConsole(), IsOnDisks: d.isOnDisks, TestAlerts: d.handleAlertTest,
		},
	}
	if m.grpc != nil {
		s.GRPC = m.grpc
	}
	routes := d.guard(d.catchUp.Before(m.Start(s)), masterGate)
	m.http = d.newHTTPServer(d.leadToConsole(routes), false)
	if d.s3 != nil && d.s3.console != nil {
		d.s3.console.http = d.newHTTPServer(onlyConsole(routes), false)
	}
	m.restored = d.newBlobStore(m.metadata.StoreID)
	m.adminCalls.Blobs = m.restored
	d.closers.push(m.EndRequests)
}

// serve runs the role and serves its ports until ctx ends.
func (m *masterRole) serve(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return m.http.Serve(m.listener) })
	g.Go(m.grpc.serve)
	g.Go(func() error {
		<-ctx.Done()
		return errors.Join(m.http.Close(), m.grpc.close()) // after a planned stop nothing is left to abort
	})
	g.Go(func() error { return m.Run(ctx) })
	m.metadata.Run(ctx)
	return g.Wait()
}

// clusterClient creates the client for the leading master, wherever it is.
func (d *Daemon) clusterClient() *masterpeer.Client {
	o := masterpeer.ClientOptions{Conns: d.pool, OwnDisks: &d.ownDisks, Masters: func() []cluster.Node {
		return mastersByNearness(d.mesh.Members(), d.dir.Node())
	}}
	if d.master != nil {
		o.Hint, o.HintChanged = d.master.LeaderHint, d.master.LeaderChanged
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
