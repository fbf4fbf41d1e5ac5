package server

import (
	"fmt"
	"slices"

	"weedd/volume"
	"weedd/volume/store"
)

// errForeign refuses to change a volume that is only read.
func errForeign(id volume.ID) error {
	return fmt.Errorf("%w: volume %d was %s", volume.ErrReadOnly, id, foreignReason)
}

// NoForeign reports whether all volumes on this node are known to belong to the cluster.
// Then nobody has to ask this node for volumes that the masters do not know.
func (s *Server) NoForeign() bool {
	return !slices.ContainsFunc(s.opts.Store.Disks(), func(d volume.DiskReport) bool { return d.Missing }) &&
		!slices.ContainsFunc(s.foreignVolumes(), func(v *store.Volume) bool { return !s.isTaken(v.ID()) })
}

// unmark removes SeaweedFS's read-only mark from foreign volumes, so that they can be
// adopted.
func (s *Server) unmark(ids []volume.ID) {
	for _, id := range ids {
		v, err := s.opts.Store.Volume(id)
		if err != nil || !foreign(v) || !v.Marked() {
			continue
		}
		s.background(func() {
			if err := v.Unmark(); err != nil {
				s.log.Warn("cannot remove the read-only mark of a volume", "volume", id, "err", err)
				return
			}
			s.log.Info("removed the read-only mark of a volume", "volume", id)
			s.touch(id)
		})
	}
}
