package volumegrpc

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"weedd/volume"
	"weedd/volume/volumepb"
)

// markTime limits a decision of the masters, including the time until it is obeyed.
const markTime = 15 * time.Second

// VolumeMarkReadonly freezes a volume on all nodes until VolumeMarkWritable, as weedd
// readonly does. Tools that move or copy a volume begin by freezing one copy for a moment.
// The cluster moves and copies volumes itself, so that is refused before anything has
// changed.
func (s *Service) VolumeMarkReadonly(ctx context.Context, req *volumepb.VolumeMarkReadonlyRequest) (*volumepb.VolumeMarkReadonlyResponse, error) {
	id := volume.ID(req.VolumeId)
	switch {
	case !req.Persist:
		return nil, status.Errorf(codes.FailedPrecondition, "weed shell cannot move, copy or encode volumes on weedd: the cluster manages their copies, and \"weedd drain NODE\" empties a node; to freeze volume %d on all nodes, use \"volume.mark -node HOST:PORT -volumeId %d -readonly\" or \"weedd readonly %d\"", id, id, id)
	case req.CanDelete:
		return nil, status.Errorf(codes.FailedPrecondition, "in weedd a read-only volume also refuses deletes; mark volume %d without allowing deletes", id)
	}
	return &volumepb.VolumeMarkReadonlyResponse{}, s.mark(ctx, id, false)
}

// VolumeMarkWritable undoes VolumeMarkReadonly. A volume that is writable stays as it is.
func (s *Service) VolumeMarkWritable(ctx context.Context, req *volumepb.VolumeMarkWritableRequest) (*volumepb.VolumeMarkWritableResponse, error) {
	return &volumepb.VolumeMarkWritableResponse{}, s.mark(ctx, volume.ID(req.VolumeId), true)
}

func (s *Service) mark(ctx context.Context, id volume.ID, undo bool) error {
	ctx, cancel := context.WithTimeout(ctx, markTime)
	defer cancel()
	switch err := s.opts.ReadOnly(ctx, id, undo); {
	case errors.Is(err, volume.ErrNoVolume):
		return noVolume(id)
	case err != nil:
		return status.Error(codes.Unknown, err.Error())
	}
	return nil
}
