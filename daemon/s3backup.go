package daemon

import (
	"context"

	"weedd/cluster/names"
	"weedd/cluster/s3/s3admin"
	"weedd/cluster/s3/s3backup"
	"weedd/volume/bulk/bulkhttp"
)

// newBackupServer returns this master's side of the calls that backups and restores make to S3, and
// their routes. It needs its Blobs before they are served.
func (d *Daemon) newBackupServer(store names.Store) (*s3backup.Server, []s3admin.Route) {
	role := d.master.names
	s := &s3backup.Server{Names: store, Snapshot: func(ctx context.Context) (s3backup.Snapshot, error) { return role.Snapshot(ctx) }}
	return s, s.Routes(bulkhttp.Handler{Log: d.log, Stopping: d.stopping})
}
