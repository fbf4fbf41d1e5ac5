package daemon

import (
	"weedd/cluster"
	"weedd/cluster/s3/collector"
	"weedd/daemon/masterrole"
	"weedd/daemon/namesrole"
)

// startNames makes this master's part in the names of S3. Every master has one, with or without the
// section [s3].
func (d *Daemon) startNames() {
	m := d.master
	d.startCollector()
	d.startCourier()
	watcher := new(collector.Watcher)
	m.names = namesrole.New(namesrole.Options{
		Config: d.cfg, Self: d.dir.Node(), Catalog: masterrole.SeatOf(m.Role), Gossip: d.mesh,
		Port: d.port, Dialer: d.dialer(), Conns: d.pool, RPC: d.rpc, Clock: d.clock, Keys: m.keys, Log: d.log, Lead: d.newNamesLeader(watcher),
		AuditTrouble: m.audit.Trouble, NearlyFull: d.opts.NamesNearlyFull, Delivery: m.courier.Delivery,
		Sweep: func() cluster.S3Sweep {
			s := m.blobs.State()
			return cluster.S3Sweep{Lost: watcher.Loss(), Orphans: s.StoppedAt, Undeletable: s.Undeletable.First, Unswept: s.Unswept.First}
		},
	})
}

// Names returns this master's part in the names of S3; nil without the master role.
func (d *Daemon) Names() *namesrole.Role {
	if d.master == nil {
		return nil
	}
	return d.master.names
}
