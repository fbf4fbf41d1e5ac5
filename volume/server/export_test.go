package server

import (
	"context"

	"weedd/volume"
)

// Drop carries out one order to delete, as the loop does.
func (s *Server) Drop(ctx context.Context, d volume.Drop) error { return s.dropper.drop(ctx, d) }

// Lost returns the report on a copy that an entry names and that is not here.
func (s *Server) Lost(id volume.ID) (volume.CopyReport, bool) {
	if r := s.volumes.state(id).lost; r != nil {
		return *r, true
	}
	return volume.CopyReport{}, false
}

// Obey takes orders, as from the leader.
func (s *Server) Obey(o volume.Orders) { s.obey(o) }

// OrReplaced is the error of a failed copy that refuses a write.
var OrReplaced = retryableIfOtherCopy
