package server

import (
	"fmt"
	"slices"

	"weedd/volume"
	"weedd/volume/store"
)

// changeOver leaves this node's cluster if the orders come from one that has taken it over (rule
// R26). The heartbeat then starts anew, because the full orders of this one may have been refused.
func (s *Server) changeOver(o volume.Orders) error {
	ours := s.opts.ClusterID()
	if !slices.Contains(o.Replaces, ours) {
		return nil
	}
	if err := s.opts.LeaveCluster(); err != nil {
		return fmt.Errorf("leave cluster %s: %w", ours, err)
	}
	select {
	case s.beatAnew <- struct{}{}:
	default:
	}
	return nil
}

// withSuper adds what a takeover needs to create further copies of v.
func withSuper(rep volume.CopyReport, v *store.Volume) volume.CopyReport {
	if super := v.Super(); super != rep.Spec.Placement {
		rep.Super = super.String()
	}
	return rep
}
