package volumegrpc

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store"
)

// Files is the part of the volume role that is needed to read a volume's files, or records
// by offset. Safe for concurrent use.
type Files interface {
	// LocalVolume returns the copy of a volume on this node. The error is volume.ErrNoVolume
	// without one, and volume.ErrUnavailable if it may lack acknowledged writes.
	LocalVolume(ctx context.Context, id volume.ID) (store.Served, error)
	// CaughtUpVolume is LocalVolume, once the copy has committed everything that was acknowledged before
	// the call.
	CaughtUpVolume(ctx context.Context, id volume.ID) (store.Served, error)
	// Newest reads the newest file of a key, whatever its cookie, and leaves long data out.
	// If there is none the error is volume.ErrNotFound, and the row says whether one was
	// deleted.
	Newest(ctx context.Context, id volume.ID, key volume.Key) (*needle.Needle, store.Row, error)
	// Throttle waits until n more bytes may be read for a low-priority client.
	Throttle(ctx context.Context, n int64)
	// RepairIfCorrupt has a volume repaired if err says that its bytes are damaged.
	RepairIfCorrupt(id volume.ID, err error)
}

// publicFiles is Files without the reserved volumes (rule N7).
type publicFiles struct{ Files }

// LocalVolume implements Files.
func (f publicFiles) LocalVolume(ctx context.Context, id volume.ID) (store.Served, error) {
	return refuseReserved(f.Files.LocalVolume(ctx, id))
}

// CaughtUpVolume implements Files.
func (f publicFiles) CaughtUpVolume(ctx context.Context, id volume.ID) (store.Served, error) {
	return refuseReserved(f.Files.CaughtUpVolume(ctx, id))
}

// Newest implements Files.
func (f publicFiles) Newest(ctx context.Context, id volume.ID, key volume.Key) (*needle.Needle, store.Row, error) {
	if _, err := f.LocalVolume(ctx, id); err != nil {
		return nil, store.Row{}, err
	}
	return f.Files.Newest(ctx, id, key)
}

func refuseReserved(v store.Served, err error) (store.Served, error) {
	if err == nil && volume.IsReserved(v.Spec().Collection) {
		return nil, volume.ErrReserved
	}
	return v, err
}

// fileError converts err to the gRPC status that SeaweedFS's clients expect. A missing volume is Unknown. No error
// becomes Unavailable, because that would end the client's other calls.
func fileError(id volume.ID, err error) error {
	if _, isStatus := status.FromError(err); isStatus { // nil, too
		return err
	}
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(err).Err()
	case errors.Is(err, volume.ErrNoVolume):
		return noVolume(id)
	case errors.Is(err, volume.ErrUnavailable), errors.Is(err, volume.ErrClosed), errors.Is(err, volume.ErrStale):
		return status.Error(codes.FailedPrecondition, fmt.Sprintf("%v; try again", err))
	case errors.Is(err, volume.ErrReserved):
		return status.Error(codes.PermissionDenied, err.Error())
	case errors.Is(err, volume.ErrBusy):
		return status.Error(codes.ResourceExhausted, err.Error()+tryAgain)
	case errors.Is(err, volume.ErrCorrupt):
		return status.Error(codes.DataLoss, err.Error())
	}
	return status.Error(codes.Unknown, err.Error())
}
