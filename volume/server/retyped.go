package server

import (
	"slices"

	"weedd/volume"
)

// specHere returns the spec with which this node makes a copy of e. If it has no directory of
// the volume's type, a joining copy goes to one of another type. The masters order that only
// if the type of the volume's directories was changed.
func (s *Server) specHere(e volume.Entry) volume.Spec {
	spec, disks := e.Made(), s.opts.Store.Disks()
	if e.State == volume.StateNew || slices.ContainsFunc(disks, func(d volume.DiskReport) bool { return d.Disk == spec.Disk }) {
		return spec
	}
	if i := slices.IndexFunc(disks, func(d volume.DiskReport) bool { return d.Fenced == "" && d.Used < d.Max }); i >= 0 {
		spec.Disk = disks[i].Disk
	}
	return spec
}
