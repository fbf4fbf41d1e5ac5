package blobs

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"weedd/cluster/master"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/membudget"
	"weedd/volume/base/progress"
	"weedd/volume/blobpeer"
	"weedd/volume/needle"
)

// Master is the master role of this node.
type Master interface {
	AwaitTurn(ctx context.Context, req master.Request, bytes int64) master.Request
	Submit(ctx context.Context, req master.Request, n *needle.Needle) (master.Assignment, volume.PutResult, error)
	Discard(stored []master.Assignment)
	Lookup(ctx context.Context, id volume.ID, collection string) ([]volume.Node, error)
	Locate(ctx context.Context, id volume.ID) (volume.Entry, []volume.Node, bool)
	LivingServers(id volume.ID) []volume.NodeID
}

// Options configure a Cluster. All are needed.
type Options struct {
	Master Master
	Node   func(volume.NodeID) blobpeer.Node
	Self   volume.NodeID
	// Store returns the id of the store, and "" while there is none.
	Store func() string
	// Replication is that of new volumes, unless the collection has one of its own.
	Replication volume.Placement
	Uploads     *membudget.Uploads
	Limits      Limits
	// Keys returns the keys that this master has now. It may be nil, and so may its result.
	Keys func() *seal.Keys
	// HasSlowDisk reports whether this node has hard disks, and so the others presumably too. It may be nil.
	HasSlowDisk func() bool
	OwnDisks    *progress.Yardstick // may be nil
}

func (o *Options) hasSlowDisk() bool { return o.HasSlowDisk != nil && o.HasSlowDisk() }

// Limits are the settings that can change at any time.
type Limits struct {
	FileSize int64         // of one record; blobs are no larger
	Hold     time.Duration // how long a read may wait for a copy
}

// Cluster is the Store in the volumes of a cluster. It starts nothing that outlives a call, except
// the end of reads that it no longer needs. Safe for concurrent use.
type Cluster struct {
	opts               Options
	limits             atomic.Pointer[Limits]
	background         *semaphore.Weighted // of backgroundBlobs
	hardDiskBackground *semaphore.Weighted
	reads              *progress.Yardstick // how long copies take to begin their responses
}

// New returns a Cluster.
func New(o Options) *Cluster {
	c := &Cluster{opts: o, background: semaphore.NewWeighted(backgroundBlobs), hardDiskBackground: semaphore.NewWeighted(hardDiskBackgroundBlobs), reads: o.OwnDisks.ForOthers()}
	c.SetLimits(o.Limits)
	return c
}

// SetLimits changes Options.Limits. Calls under way go on.
func (c *Cluster) SetLimits(l Limits) { c.limits.Store(&l) }

func (c *Cluster) keys() *seal.Keys {
	if c.opts.Keys == nil {
		return nil
	}
	return c.opts.Keys()
}

// request returns the request for a volume that may take blobs: one in the store's reserved
// collection, without a time to live (rule N7).
func (c *Cluster) request() (master.Request, error) {
	store := c.opts.Store()
	if store == "" {
		return master.Request{}, fmt.Errorf("%w: this master knows no store of S3 yet", volume.ErrUnavailable)
	}
	return master.Request{Spec: volume.Spec{Collection: volume.ReservedCollection(store), Placement: c.opts.Replication}, Usual: true}, nil
}

// Discard implements Store. The sweep deletes what it leaves behind.
func (c *Cluster) Discard(blobs []metadata.Blob) {
	stored := make([]master.Assignment, len(blobs))
	for i, b := range blobs {
		stored[i].ID = b.ID
	}
	c.opts.Master.Discard(stored)
}
