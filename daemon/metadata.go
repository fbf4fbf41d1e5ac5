package daemon

import (
	"context"

	"weedd/cluster"
	"weedd/daemon/masterrole"
	"weedd/daemon/s3/data/keyring"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metarole"
	"weedd/daemon/s3/upkeep/collector"
)

// startMetadata makes this master's part in the metadata of S3. Every master has one, with or without the
// section [s3].
func (d *Daemon) startMetadata() {
	m := d.master
	d.startCollector()
	d.startCourier()
	watcher := new(collector.Watcher)
	mastersOnHost := 1
	if d.opts.HostDisks != nil {
		mastersOnHost = d.opts.HostDisks().MetadataCopies()
	}
	m.metadata = metarole.New(metarole.Options{
		Config: d.cfg, Self: d.dir.Node(), Catalog: masterrole.SeatOf(m.Role), Gossip: d.mesh,
		Port: d.port, Dialer: d.dialer(), Conns: d.pool, RPC: d.rpc, Clock: d.clock, Keys: m.keys, Log: d.log, Lead: d.newMetadataLeader(watcher),
		Issuers: d.issuers, AuditTrouble: m.audit.Trouble, NearlyFull: d.opts.MetadataNearlyFull, Delivery: m.courier.Delivery, MastersOnHost: mastersOnHost,
		DiskStalls: d.diskStalls, LastBeat: d.pulse.LastBeat, OwnDisks: &d.ownDisks, Note: d.noteConfigured,
		Sweep: func() cluster.S3Sweep {
			s := m.blobs.State()
			return cluster.S3Sweep{Lost: watcher.Loss(), Orphans: s.StoppedAt, Undeletable: s.Undeletable.First, Unswept: s.Unswept.First}
		},
	})
	d.wrapMetadata()
}

// wrapMetadata puts the wrappers around the metadata. It begins with the innermost, which a client's command passes last.
func (d *Daemon) wrapMetadata() {
	m := d.master
	store := m.metadata.Client()
	// Nothing may change a command after the gate, since its fields decide which masters can decode it.
	store = m.metadata.GateVersions(store)
	// The gate may wait for the masters, and rule out a downgrade. Neither is of use while S3 cannot answer.
	store = guarded{store, m.metadata.CheckServed}
	// Secrets are plain outside of this one. Encryption sets fields that older masters lack, so it must come before the gate.
	store = keyring.SealSecrets(store, m.keys.Keys)
	m.store = store // the master's own work starts here, and so do admins' commands, through s3admin.Audited
	if d.s3 != nil {
		// Only clients wait for the declared key and buckets. The declaration has a plain secret, so it must pass the encryption.
		d.s3.applier = d.newApplier(store)
		d.s3.metadata = guarded{store, d.s3.applier.Settle}
		// s3.New adds the outermost wrapper. That counts the waits in all others for limits.held_requests, and sees only
		// the calls of clients, which it marks for their keys' limits and notes for the audit log.
	}
}

// guarded is a store that passes a call on only if check succeeds.
type guarded struct {
	store metadata.Store
	check func(context.Context) error
}

// Do implements metadata.Store.
func (g guarded) Do(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	if err := g.check(ctx); err != nil {
		return metadata.Result{}, err
	}
	return g.store.Do(ctx, c)
}

// Ask implements metadata.Store.
func (g guarded) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	if err := g.check(ctx); err != nil {
		return metadata.Answer{}, err
	}
	return g.store.Ask(ctx, q)
}

// Store returns the metadata of S3 as this master's own work uses them.
func (d *Daemon) Store() metadata.Store { return d.master.store }

// Metadata returns this master's part in the metadata of S3; nil without the master role.
func (d *Daemon) Metadata() *metarole.Role {
	if d.master == nil {
		return nil
	}
	return d.master.metadata
}
