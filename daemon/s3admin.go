package daemon

import (
	"context"

	"weedd/cluster"
	"weedd/daemon/masterrole"
	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/daemon/s3/admin/s3backup"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/volume"
	"weedd/volume/base/vnet"
	"weedd/volume/bulk/bulkhttp"
	"weedd/volume/web"
)

func (d *Daemon) auditedMetadata() s3admin.Audited {
	return s3admin.Audited{Store: d.master.store, Log: d.master.audit, Note: masterrole.SeatOf(d.master.Role).NoteRequest}
}

// mayTrashLackData reports whether blobs of the trash are lost, or a volume of S3 cannot be read now.
func (d *Daemon) mayTrashLackData(ctx context.Context) bool {
	s3 := d.master.metadata.View()
	if lost := s3.LostBlobs(); lost != nil && lost.InTrash {
		return true
	}
	return s3 != nil && d.collectionOf(s3.Store).HasUnreadable(ctx)
}

// adminRoutes returns all routes with which admins manage S3. Before they are served, the master must get its blobs.
func (d *Daemon) adminRoutes() []web.Route {
	m, audited := d.master, d.auditedMetadata()
	routes := s3admin.Routes(s3admin.Options{
		Metadata: audited, Blobs: func() blobs.Store { return m.restored }, Volumes: d.reservedVolumes, Masters: m.metadata, Issuers: d.issuers, Now: d.clock.Now,
		Targets:          s3admin.TargetOptions{Test: d.testTarget, Open: d.openTarget, View: m.metadata.View, Now: d.clock.Now, Dial: vnet.DialFunc(d.opts.Net)},
		MayTrashLackData: d.mayTrashLackData,
	})
	m.adminCalls = &admincall.Master{
		Metadata: audited, IsHeldElsewhere: m.metadata.IsHeldElsewhere, Keys: m.keys.Keys, Record: audited.Record, IsUnanimous: m.metadata.IsUnanimous,
		Snapshot: func(ctx context.Context) (admincall.Snapshot, error) { return m.metadata.Snapshot(ctx) },
		Compact:  func(ctx context.Context, c cluster.Compact) error { return m.Master().Compact(ctx, c) },
	}
	h := bulkhttp.Handler{Log: d.log, Stopping: d.stopping}
	return append(routes, m.adminCalls.Routes(h, s3backup.Calls)...)
}

// isVacant reports whether a volume has no file, or only garbage of S3.
func (d *Daemon) isVacant(ctx context.Context, e volume.Entry) (bool, error) {
	volumes := collector.Collection{Name: e.Spec.Collection, Master: d.master.Master(), Node: d.master.blobs.node}
	if e.Spec.Collection == volume.ReservedCollection(d.master.metadata.StoreID()) {
		return collector.Store{Metadata: d.master.store, Volumes: volumes}.HasOnlyGarbage(ctx, e.Volume)
	}
	hasFiles, err := volumes.HasFiles(ctx, e.Volume)
	return err == nil && !hasFiles, err
}
