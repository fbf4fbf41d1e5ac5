package mastergrpc

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"weedd/cluster/masterpb"
	"weedd/volume"
)

// CollectionList names the collections that have volumes of the kinds asked for, except
// the reserved ones.
func (s *Service) CollectionList(ctx context.Context, q *masterpb.CollectionListRequest) (*masterpb.CollectionListResponse, error) {
	v, err := s.outline(ctx)
	if err != nil {
		return nil, s.statusError("CollectionList", err)
	}
	names := map[string]bool{}
	for _, vol := range v.All() {
		if volume.IsReserved(vol.Entry.Spec.Collection) {
			continue
		}
		if coded := vol.Coded(); coded && q.IncludeEcVolumes || !coded && q.IncludeNormalVolumes {
			names[vol.Entry.Spec.Collection] = true
		}
	}
	out := &masterpb.CollectionListResponse{}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		out.Collections = append(out.Collections, &masterpb.Collection{Name: name})
	}
	return out, nil
}

// CollectionDelete deletes all volumes of a collection. It is no error if there are none: filers
// ask twice, or for a bucket in which nothing was ever stored.
func (s *Service) CollectionDelete(ctx context.Context, q *masterpb.CollectionDeleteRequest) (*masterpb.CollectionDeleteResponse, error) {
	if q.Name == "" {
		return nil, s.statusError("CollectionDelete", fmt.Errorf("%w: the default collection cannot be deleted: delete its files instead; the next compaction removes them from disk", volume.ErrBadRequest))
	}
	if _, err := s.opts.Master.DeleteCollection(ctx, q.Name); err != nil && !errors.Is(err, volume.ErrNotFound) {
		return nil, s.statusError("CollectionDelete", err)
	}
	return &masterpb.CollectionDeleteResponse{}, nil
}
