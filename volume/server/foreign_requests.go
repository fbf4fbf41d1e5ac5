package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"weedd/volume"
	"weedd/volume/server/holders"
	"weedd/volume/store/foreign"
)

// NoForeign reports whether all volumes on this node are known to belong to the cluster.
// Then nobody has to ask this node for volumes that the masters do not know.
func (s *Server) NoForeign() bool {
	if slices.ContainsFunc(s.opts.Store.Disks(), func(d volume.DiskReport) bool { return d.Missing }) {
		return false // nobody knows what is on that disk
	}
	return !slices.ContainsFunc(s.opts.Store.ForeignVolumes(), func(v *foreign.Volume) bool { return !s.volumes.IsSuperseded(v.ID()) })
}

// explainForeign replaces volume.ErrNoVolume by a clearer error if the volume is here, but only
// read.
func (s *Server) explainForeign(id volume.ID, err error) error {
	if !errors.Is(err, volume.ErrNoVolume) {
		return err
	}
	if _, e := s.opts.Store.Foreign(id); e == nil {
		return foreign.ReadOnlyError(id)
	}
	return err
}

// unmark removes SeaweedFS's read-only mark from foreign volumes, so that they can be
// adopted.
func (s *Server) unmark(ids []volume.ID) {
	for _, id := range ids {
		v, err := s.opts.Store.Foreign(id)
		if err != nil || !v.MarkedReadOnly() {
			continue
		}
		s.volumes.Background(func() {
			if err := v.Unmark(); err != nil {
				s.log.Warn("cannot remove the read-only mark of a volume", "volume", id, "err", err)
				return
			}
			s.log.Info("removed the read-only mark of a volume", "volume", id)
			s.volumes.MarkChanged(id)
		})
	}
}

// SurveyHere lists what is in a foreign copy on this node, for the node that adopts the
// volume. With holders.OwnCopy it lists what is in our own copy, for a node that compares
// left-over files of SeaweedFS with it. Surveys run one at a time, as each reads a whole
// volume.
func (s *Server) SurveyHere(ctx context.Context, id volume.ID, fingerprint uint64) ([]foreign.SurveyRow, error) {
	if err := s.surveying.Acquire(ctx, 1); err != nil {
		return nil, fmt.Errorf("%w: this node is busy surveying other volumes: %w", volume.ErrUnavailable, err)
	}
	defer s.surveying.Release(1)
	if fingerprint == holders.OwnCopy {
		if _, err := s.volumes.requireCopy(id); err != nil {
			return nil, err
		}
		v, err := s.opts.Store.Volume(id)
		if err != nil {
			return nil, err
		}
		return v.Contents(ctx)
	}
	v, err := s.foreignCopy(id, fingerprint)
	if err != nil {
		return nil, err
	}
	survey, err := v.Survey(ctx)
	if err != nil {
		return nil, err
	}
	return survey.Rows, nil
}

// RecordHere reads one record of a foreign copy on this node.
func (s *Server) RecordHere(id volume.ID, fingerprint uint64, row foreign.SurveyRow) ([]byte, error) {
	v, err := s.foreignCopy(id, fingerprint)
	if err != nil {
		return nil, err
	}
	return v.SurveyedRecord(row)
}

// ForeignShardsHere responds to another holder of SeaweedFS's shards.
func (s *Server) ForeignShardsHere(req holders.ForeignShardRequest) (holders.ForeignShardResponse, error) {
	return s.foreignShards.Respond(req)
}
