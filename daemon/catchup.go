package daemon

import (
	"weedd/cluster"
	"weedd/volume"
)

// newCatchUp returns the check behind /readyz?caught_up. Call it before the volume server runs, which
// creates more copies.
func (d *Daemon) newCatchUp() *catchUpCheck {
	copies := map[volume.ID]bool{}
	if d.volume != nil {
		for _, v := range d.volume.store.Volumes() {
			copies[v.ID()] = true
		}
	}
	return &catchUpCheck{
		self: d.dir.Node(), roles: d.cfg.Roles, copies: copies,
		nodeReasons: d.Reasons, ownReasons: d.ownReasons, summary: d.client.Summary, metadata: d.viewMetadata,
	}
}

// ownReasons is Reasons without those that the loss of other nodes causes.
func (d *Daemon) ownReasons() []string {
	select {
	case <-d.stopping:
		return []string{"stopping"}
	default:
	}
	if d.volume == nil {
		return nil
	}
	return d.volume.server.Ready()
}

// viewMetadata returns the state of the metadata; nil without the master role, and while S3 is not in use.
func (d *Daemon) viewMetadata() *cluster.ViewS3 {
	if d.master == nil {
		return nil
	}
	return d.master.metadata.View()
}
