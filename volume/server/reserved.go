package server

import (
	"context"
	"errors"
	"fmt"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/needle"
	"weedd/volume/replica"
	"weedd/volume/server/holders"
	"weedd/volume/store"
)

// GetBlob is Get for a blob of S3. A blob never changes, and an object refers to it only after it was acknowledged. So any
// copy that has it may serve it, even from a pending record (rule R12). If this node's copy cannot, GetBlob calls Get.
func (s *Server) GetBlob(ctx context.Context, id volume.FileID) (*needle.Needle, error) {
	served, err := s.opts.Store.Served(id.Volume)
	if err != nil || !volume.IsReserved(served.Spec().Collection) {
		return nil, fmt.Errorf("%w: the node has no blobs of volume %d", volume.ErrUnavailable, id.Volume)
	}
	if v, ours := served.(*store.Volume); ours && !v.Health().Unreadable {
		if err := s.checkServesBlobs(ctx, v); err != nil {
			return nil, err
		}
		if n, err := s.readRecord(ctx, v, id); err == nil || errors.Is(err, volume.ErrBusy) {
			return n, err
		}
	}
	return s.Get(ctx, id, false)
}

// checkServesBlobs refuses a copy that nobody may read, or that may have other bytes under the id of a blob.
func (s *Server) checkServesBlobs(ctx context.Context, v *store.Volume) error {
	if r := s.volumes.Copy(v.ID()); r != nil && r.Entry().Restoring != nil {
		return replica.ErrRestoring(v.ID())
	}
	if s.hasOutdatedShards(v) {
		return fmt.Errorf("%w: the node has outdated shards of volume %d", volume.ErrUnavailable, v.ID())
	}
	return s.router.CheckNotDeleted(ctx, v.ID())
}

// hasOutdatedShards reports whether a read of v would join its shards with those of another encoding. A record's
// checksum leaves out its header, so the key of one record could then pass with the data of another (rule R17).
func (s *Server) hasOutdatedShards(v *store.Volume) bool {
	own := v.Coding()
	if own.Data == 0 || own.Whole {
		return false
	}
	e, epochs := s.router.NewestEntry(v.ID()), v.Epochs()
	if e.Coding == nil { // the read then uses no shards of other nodes
		return false
	}
	others := holders.ShardRequest{Generation: e.Generation, End: e.Coding.End, Data: e.Coding.Data, Parity: e.Coding.Parity}
	return len(epochs) == 0 || !others.Fits(epochs[len(epochs)-1].Generation, own)
}

// readRecord reads a file from v, whatever the state of the copy.
func (s *Server) readRecord(ctx context.Context, v *store.Volume, id volume.FileID) (*needle.Needle, error) {
	s.throttle.NoteClient()
	if s.unhurried.Load() {
		s.opts.Store.YieldToReader()
	}
	if v.Coding().Data > 0 { // the read may need shards of other nodes, and goes on while these arrive
		defer progress.Watch(ctx, s.opts.Elsewhere.LastProgress)()
	}
	if err := needle.Reserve(ctx, v.Memory(id.Key, false)); err != nil {
		return nil, err
	}
	n, err := v.Get(id.Key, id.Cookie, s.opts.Now(), false)
	if errors.Is(err, volume.ErrNotFound) {
		return readLatest(ctx, v, id)
	}
	return n, err
}

// readLatest reads a file whose record may be pending. A truncation may put other records in the place of that one,
// so all of it is read into memory, and counts only if it is still there afterwards.
func readLatest(ctx context.Context, v *store.Volume, id volume.FileID) (*needle.Needle, error) {
	row, ok := v.Latest(id.Key)
	if !ok || row.Deleted() {
		return nil, volume.ErrNotFound
	}
	if err := needle.Reserve(ctx, needle.BufferSize(row.End()-row.Offset)); err != nil {
		return nil, err
	}
	n, err := v.Read(row)
	if err != nil {
		return nil, err
	}
	if now, ok := v.Latest(id.Key); !ok || now.Offset != row.Offset || n.Key != id.Key || n.Cookie != id.Cookie {
		n.Release()
		return nil, volume.ErrNotFound
	}
	return n, nil
}
