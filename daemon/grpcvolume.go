package daemon

import (
	"context"
	"fmt"
	"strings"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/volumegrpc"
)

func (v *volumeRole) optionsGRPC(d *Daemon) volumegrpc.Options {
	return volumegrpc.Options{
		Blobs: v.server, Files: v.server, Log: d.log, Version: d.opts.Version, Memory: d.opts.Memory, ReadOnly: d.readOnly,
		Self: func() volume.Node {
			n, _ := d.mesh.Node(d.dir.Node())
			return n.Volume()
		},
		Ping: d.pingFor,
	}
}

// readOnly has the masters make a volume read-only, or writable again, and returns once
// all nodes obey.
func (d *Daemon) readOnly(ctx context.Context, id volume.ID, undo bool) error {
	out, err := d.client.Operate(ctx, cluster.Operation{ReadOnly: &cluster.ReadOnly{Volumes: []volume.ID{id}, Undo: undo}})
	if err != nil {
		return err
	}
	for _, x := range out.Volumes {
		if len(x.Waits) > 0 {
			return fmt.Errorf("%w: the change is decided, but not all nodes have confirmed it yet: %s", volume.ErrUnavailable, strings.Join(x.Waits, "; "))
		}
	}
	return nil
}
