package volumegrpc

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"weedd/volume"
	"weedd/volume/volumepb"
)

// ScrubVolume scrubs volumes of this node, or all, and repairs what it can. One pass reads
// the index, every record and the checksums, so all modes do the same. The response comes
// when all passes are done, at up to 128 MiB a second. If the client does not wait, they
// go on, and their outcome is in /admin/scrub.
func (s *Service) ScrubVolume(ctx context.Context, req *volumepb.ScrubVolumeRequest) (*volumepb.ScrubVolumeResponse, error) {
	if req.Mode < volumepb.VolumeScrubMode_INDEX || req.Mode > volumepb.VolumeScrubMode_CHECKSUM {
		return nil, status.Errorf(codes.InvalidArgument, "unknown mode %d; use index, full, local or checksum", req.Mode)
	}
	ids := make([]volume.ID, len(req.VolumeIds))
	for i, id := range req.VolumeIds {
		ids[i] = volume.ID(id)
		if _, ok := s.opts.Blobs.Copy(ids[i]); !ok {
			return nil, noVolume(ids[i])
		}
	}
	list, err := s.opts.Blobs.Scrub(ctx, ids...)
	if ctxErr := ctx.Err(); ctxErr != nil {
		return nil, status.FromContextError(ctxErr).Err()
	}
	if err != nil {
		return nil, status.Error(codes.Unknown, err.Error())
	}
	resp := &volumepb.ScrubVolumeResponse{TotalVolumes: uint64(len(list))}
	for _, r := range list {
		if c, ok := s.opts.Blobs.Copy(r.Volume); ok {
			resp.TotalFiles += c.Files - c.Deleted
		}
		if r.Err != "" {
			resp.Details = append(resp.Details, fmt.Sprintf("volume %d: the scrub did not finish: %s", r.Volume, r.Err))
		}
		if r.Bad == r.Repaired {
			continue
		}
		resp.BrokenVolumeIds = append(resp.BrokenVolumeIds, uint32(r.Volume))
		for _, p := range r.Problems {
			if !p.Repaired {
				resp.Details = append(resp.Details, fmt.Sprintf("volume %d: %s at %d, file %s: %s", r.Volume, p.What, p.Offset, p.Key, p.Err))
			}
		}
		if !req.MarkBrokenVolumesReadonly {
			continue
		}
		if err := s.setReadOnly(ctx, r.Volume, false); err != nil {
			resp.Details = append(resp.Details, fmt.Sprintf("volume %d: not marked read-only: %v", r.Volume, err))
		}
	}
	return resp, nil
}
