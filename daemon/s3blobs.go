package daemon

import (
	"context"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/daemon/config"
	"weedd/daemon/masterrole"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/volume"
	"weedd/volume/blobpeer"
	"weedd/volume/volumepeer"
)

// newBlobStore returns the store for the bytes of S3's objects. The master role must have been
// started. storeID returns "" while S3 has no store yet.
func (d *Daemon) newBlobStore(storeID func() string) *blobs.Cluster {
	return blobs.New(blobs.Options{
		Master: d.master.Master(), Node: d.master.blobs.node, Self: d.dir.Node(), Store: storeID,
		Replication: d.cfg.Master.DefaultReplication, Uploads: d.uploads, Limits: blobLimits(d.cfg), Keys: d.master.keys.Keys,
		HasSlowDisk: func() bool { return d.volume != nil && d.volume.store.HasSlowDisk() }, OwnDisks: &d.ownDisks,
	})
}

// newBlobNodes returns a function that gives access to the blobs on any node. Those of this node
// need no connection.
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

// blobCollector is a master's part in the garbage of S3. Every master has one, since any may lead the
// metadata.
type blobCollector struct {
	*collector.Collector
	node func(volume.NodeID) blobpeer.Node
}

func (d *Daemon) startCollector() {
	c := collector.New(collector.Options{GarbageAfter: d.cfg.S3.GarbageAfter, Now: d.clock.Now, Log: d.log})
	d.master.blobs = blobCollector{c, d.newBlobNodes()}
	d.metrics.MustRegister(c.Collectors()...)
}

// collectBlobs deletes the garbage of S3 until ctx ends. It runs while this master leads the metadata.
func (d *Daemon) collectBlobs(ctx context.Context, storeID string) {
	d.master.blobs.Run(ctx, collector.Store{Metadata: d.master.store, Volumes: d.reservedVolumes(storeID)})
}

// trashOf returns the trash of a store, and what says when it must give way.
func (d *Daemon) trashOf(storeID string) collector.Trash {
	return collector.Trash{
		Metadata: d.master.store, LacksOpenVolume: d.collectionOf(storeID).LacksOpenVolume, RowLimit: d.master.metadata.TrashRowLimit,
		View: func(ctx context.Context) (cluster.View, error) {
			return d.master.Master().Summary(ctx, cluster.ViewQuery{})
		},
	}
}

// reservedVolumes returns the collection of a store.
func (d *Daemon) reservedVolumes(storeID string) collector.Volumes { return d.collectionOf(storeID) }

// collectionOf returns the volumes that hold the blobs of a store, with the means to read their
// entries and to delete from them.
func (d *Daemon) collectionOf(storeID string) collector.Collection {
	seat, remote := masterrole.SeatOf(d.master.Role), volumepeer.NewClient(d.pool, d.bypasses, 0)
	return collector.Collection{
		Name: volume.ReservedCollection(storeID), Master: d.master.Master(), Node: d.master.blobs.node, IsAlive: peers{d.mesh}.Alive,
		Catalog: func() *catalog.Catalog {
			cat, _ := seat.Catalog()
			return cat
		},
		DeleteAt: func(ctx context.Context, node volume.Node, files volume.Deletions) ([]volume.Deleted, error) {
			if node.ID == d.dir.Node() && d.volume != nil {
				return d.volume.server.DeleteManyHere(ctx, files)
			}
			return remote.DeleteMany(ctx, node, files)
		},
	}
}
