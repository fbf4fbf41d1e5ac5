package daemon

import (
	"slices"

	"weedd/cluster"
	"weedd/volume/volumehttp"
)

// place tells the volume server's page which node this is, and which masters are up.
func (d *Daemon) place() (p volumehttp.Place) {
	for _, n := range d.mesh.Members() {
		if n.ID == d.dir.Node() {
			p.Node = n.Volume()
		}
		if n.Alive && n.Roles&cluster.RoleMaster != 0 && n.MasterHTTP != "" {
			p.Masters = append(p.Masters, n.MasterHTTP)
		}
	}
	slices.Sort(p.Masters)
	return p
}
