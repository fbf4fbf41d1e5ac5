package server

import (
	"context"
	"errors"
	"fmt"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/replica"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
)

// The methods in this file serve a volume's files, or records by their offset, to backups
// and to tools that compare copies. Only a node with a copy can respond. Requests are not
// forwarded, because offsets differ from node to node.

// LocalVolume returns the copy of a volume on this node, if it may be read. The error is
// volume.ErrNoVolume without a copy, and volume.ErrUnavailable if it may lack acknowledged
// writes.
func (s *Server) LocalVolume(ctx context.Context, id volume.ID) (store.Served, error) {
	if err := s.volumes.checkNotDeleted(id); err != nil {
		return nil, err
	}
	v, err := s.opts.Store.Served(id)
	if err != nil {
		return nil, err
	}
	if reach := v.Health(); reach.Unreadable {
		return nil, fmt.Errorf("%w: volume %d: %v", volume.ErrUnavailable, id, reach.Fenced)
	}
	r := s.volumes.copy(id)
	if r == nil {
		switch v.(type) {
		case *store.Volume: // its copy does not run, or not yet
			if s.adopter.awaitCopy(ctx, id) {
				return s.LocalVolume(ctx, id)
			}
		case *foreign.Volume:
			if !s.isLeftover(ctx, id) {
				return v, nil
			}
		}
		return nil, fmt.Errorf("%w: volume %d is kept by other nodes", volume.ErrNoVolume, id)
	}
	if r.SyncState() == replica.SyncUnknown {
		_, _ = s.router.findPrimary(ctx, id, true) // the copy learns the entry, if a master can be asked
	}
	if r.SyncState() == replica.SyncBehind {
		return nil, fmt.Errorf("%w: volume %d: the copy on this node is catching up", volume.ErrUnavailable, id)
	}
	return v, nil
}

// CaughtUpVolume is LocalVolume, once the copy has committed everything that was acknowledged before the
// call. The request waits while no primary can say what that is.
func (s *Server) CaughtUpVolume(ctx context.Context, id volume.ID) (store.Served, error) {
	v, err := s.LocalVolume(ctx, id)
	if err != nil {
		return nil, err
	}
	r := s.volumes.copy(id)
	if r == nil {
		return v, nil
	}
	if err = r.CatchUp(ctx); err == nil {
		return v, nil
	}
	ctx, cancel := s.router.limitHold(ctx)
	defer cancel()
	for wait := retryMin; isRetryable(err) && s.router.awaitRetry(ctx, id, &wait); {
		_, _ = s.router.findPrimary(ctx, id, true) // the outcome does not matter: what could not be learned is asked again
		if v, err = s.LocalVolume(ctx, id); err != nil {
			return nil, err
		}
		if err = r.CatchUp(ctx); err == nil {
			return v, nil
		}
	}
	return nil, fmt.Errorf("%w: volume %d: %v", volume.ErrUnavailable, id, err)
}

// Newest reads the newest file of a key, whatever its cookie, and leaves long data out.
// The caller calls Release on it. If there is no file the error is volume.ErrNotFound, and
// the row says whether one was deleted.
func (s *Server) Newest(ctx context.Context, id volume.ID, key volume.Key) (n *needle.Needle, row store.Row, err error) {
	v, err := s.LocalVolume(ctx, id)
	if err != nil {
		return nil, row, err
	}
	row, ok := v.Latest(key)
	if (!ok || row.Deleted() || row.Pending) && store.AsForeignShards(v) == nil {
		if v, err = s.CaughtUpVolume(ctx, id); err != nil {
			return nil, row, err
		}
		row, ok = v.Lookup(key)
	}
	switch shards := store.AsForeignShards(v); {
	case !ok || row.Deleted():
		err = volume.ErrNotFound
	case shards != nil:
		n, err = s.foreignShards.newest(ctx, shards, key)
	default:
		n, err = v.ReadWithoutData(row)
	}
	if err == nil && v.Expired(n, s.opts.Now()) {
		n.Release()
		return nil, row, volume.ErrNotFound
	}
	s.repairFileIfCorrupt(volume.FileID{Volume: id, Key: key}, err)
	return n, row, err
}

// Throttle waits until a backup may read n more bytes. Backups and copies that catch up share
// one limit.
func (s *Server) Throttle(ctx context.Context, n int64) { s.throttle.Wait(ctx, n) }

// RepairIfCorrupt takes the error of reading a volume's files. If it means damage, that is logged
// and repaired.
func (s *Server) RepairIfCorrupt(id volume.ID, err error) {
	if !errors.Is(err, volume.ErrCorrupt) {
		return
	}
	s.metrics.corrupt.Inc()
	s.log.Error("cannot read all of the volume's files from this copy", "volume", id, "err", err)
	s.scrubber.repairLater(id, err)
}
