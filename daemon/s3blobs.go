package daemon

import (
	"weedd/cluster/s3/blobs"
	"weedd/daemon/config"
	"weedd/volume"
	"weedd/volume/blobpeer"
)

// newBlobStore returns the bytes of S3's objects. The master role must have been started. storeID
// returns "" while there is no store.
func (d *Daemon) newBlobStore(storeID func() string) *blobs.Cluster {
	return blobs.New(blobs.Options{
		Master: d.master.Master(), Node: d.newBlobNodes(), Self: d.dir.Node(), Store: storeID,
		Replication: d.cfg.Master.DefaultReplication, Uploads: d.uploads, Limits: blobLimits(d.cfg),
	})
}

// newBlobNodes returns the reserved volumes of every node. Those of this node need no connection.
func (d *Daemon) newBlobNodes() func(volume.NodeID) blobpeer.Node {
	client := blobpeer.NewClient(d.newBulkNodes().dial)
	d.closers.push(client.Close)
	return func(id volume.NodeID) blobpeer.Node {
		if id == d.dir.Node() && d.volume != nil {
			return d.volume.reserved
		}
		return client.Node(id)
	}
}

func blobLimits(cfg config.Config) blobs.Limits {
	return blobs.Limits{FileSize: int64(cfg.Limits.FileSize), Hold: cfg.Limits.Hold}
}
