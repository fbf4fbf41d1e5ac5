package mastergrpc

import (
	"context"
	"maps"
	"slices"

	"weedd/cluster"
	"weedd/cluster/masterpb"
	"weedd/volume"
)

// Statistics returns the total capacity, and how much of it one collection, or all, use.
func (s *Service) Statistics(ctx context.Context, q *masterpb.StatisticsRequest) (*masterpb.StatisticsResponse, error) {
	spec, err := volume.ParseSpec(q.Replication, "", q.Collection, "", s.opts.DefaultReplication)
	if err != nil {
		return nil, s.failed("Statistics", err)
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, s.failed("Statistics", err)
	}
	var room int64
	for _, n := range v.Nodes {
		if n.Alive {
			room += int64(n.Slots()) * s.opts.VolumeLimit
		}
	}
	var all, some cluster.Sum
	for _, vol := range v.All() {
		sum := vol.Sum()
		all.Add(sum)
		if q.Collection == "" || vol.Entry.Spec.Collection == q.Collection {
			some.Add(sum)
		}
	}
	free := max(0, room-all.Physical) / int64(spec.Placement.Copies())
	return &masterpb.StatisticsResponse{
		TotalSize: uint64(room), UsedSize: uint64(some.Physical), FileCount: some.Files,
		LogicalTotalSize: uint64(some.Size + free), LogicalUsedSize: uint64(some.Size),
	}, nil
}

// CollectionStatistics returns the size of each collection. S3 gateways use it for quotas.
func (s *Service) CollectionStatistics(ctx context.Context, _ *masterpb.CollectionStatisticsRequest) (*masterpb.CollectionStatisticsResponse, error) {
	v, err := s.view(ctx)
	if err != nil {
		return nil, s.failed("CollectionStatistics", err)
	}
	sums, volumes := map[string]*cluster.Sum{}, map[string]uint64{}
	for _, vol := range v.All() {
		name := vol.Entry.Spec.Collection
		if sums[name] == nil {
			sums[name] = &cluster.Sum{}
		}
		sums[name].Add(vol.Sum())
		volumes[name]++
	}
	out := &masterpb.CollectionStatisticsResponse{}
	for _, name := range slices.Sorted(maps.Keys(sums)) {
		sum := sums[name]
		out.Collections = append(out.Collections, &masterpb.CollectionStatisticsResponse_CollectionStatistics{
			Collection: name, FileCount: sum.Files, DeleteCount: sum.Deleted, DeletedByteCount: uint64(sum.Garbage),
			Size: uint64(sum.Size), PhysicalSize: uint64(sum.Physical), VolumeCount: volumes[name],
		})
	}
	return out, nil
}
