package daemon

import (
	"context"
	"fmt"

	"weedd/cluster/master"
	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/server"
	"weedd/volume/volumepeer"
)

// volumeWriter is how the master role writes files: within the process if the primary is
// this daemon.
type volumeWriter struct {
	self   volume.NodeID
	local  *server.Server // nil without the volume role
	remote *volumepeer.Client
}

func (d *Daemon) newVolumeWriter() master.Volumes {
	v := volumeWriter{self: d.dir.Node()}
	if d.volume != nil {
		v.local, v.remote = d.volume.server, d.volume.remote
	} else {
		v.remote = volumepeer.NewClient(d.pool, d.bypasses, 0)
	}
	return v
}

// Put implements master.Volumes.
func (v volumeWriter) Put(ctx context.Context, node volume.Node, id volume.FileID, n *needle.Needle, createOnly bool) (volume.PutResult, error) {
	if node.ID != v.self {
		return v.remote.Put(ctx, node, id, n, createOnly, 0)
	}
	if v.local == nil {
		return volume.PutResult{}, fmt.Errorf("%w: node %s has no volume role any more", volume.ErrNoVolume, node.ID)
	}
	return v.local.PutHere(ctx, id, n, createOnly, 0)
}

// Has implements master.Volumes.
func (v volumeWriter) Has(ctx context.Context, node volume.Node, id volume.FileID) error {
	if node.ID != v.self {
		return v.remote.Has(ctx, node, id)
	}
	if v.local == nil {
		return fmt.Errorf("%w: node %s has no volume role any more", volume.ErrNoVolume, node.ID)
	}
	return v.local.HasHere(ctx, id)
}

// Delete implements master.Volumes.
func (v volumeWriter) Delete(ctx context.Context, node volume.Node, id volume.FileID) (int64, error) {
	if node.ID != v.self {
		return v.remote.Delete(ctx, node, id, 0)
	}
	if v.local == nil {
		return 0, fmt.Errorf("%w: node %s has no volume role any more", volume.ErrNoVolume, node.ID)
	}
	return v.local.DeleteHere(ctx, id, 0)
}
