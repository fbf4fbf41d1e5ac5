package server

import (
	"context"
	"fmt"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
	"weedd/volume/store/reader"
)

// CaughtUp returns a reader of a volume on this node, once the volume has everything that was acknowledged
// before the call. dat is usually nil. It is set for a volume in SeaweedFS's shards of which this node has too
// few: records must then be read through dat, which fetches from other nodes.
func (s *Server) CaughtUp(ctx context.Context, id volume.ID) (_ *reader.Reader, dat vfs.File, _ error) {
	served, restoring, err := s.findCommitted(ctx, id)
	switch {
	case err != nil:
		return nil, nil, bulkError(err)
	case restoring:
		return nil, nil, fmt.Errorf("%w: volume %d is being restored", volume.ErrUnavailable, id)
	}
	if ours, ok := served.(*store.Volume); ok {
		return ours.Reader, nil, nil
	}
	v := served.(*foreign.Volume)
	if v.IsErasureCoded() {
		dat, err = s.foreignShards.OpenCurrent(ctx, v)
	}
	return v.Reader, dat, err
}
