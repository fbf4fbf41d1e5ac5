package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"weedd/volume"
	"weedd/volume/replica"
	"weedd/volume/server/holders"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
)

// findLocal returns the files of a volume on this node, for reading. A copy of ours needs a running replica that is not
// known to be behind. Foreign files have no replica, and are served unless the cluster has replaced or deleted their
// volume. The error is volume.ErrNoVolume if nothing is served here, and volume.ErrUnavailable if the files cannot be
// read or may lack acknowledged writes. A volume that is being restored is returned like any other.
func (s *Server) findLocal(ctx context.Context, id volume.ID) (store.Served, error) {
	if err := s.router.CheckNotDeleted(ctx, id); err != nil {
		return nil, err
	}
	v, err := s.opts.Store.Served(id)
	if err != nil {
		return nil, err
	}
	if health := v.Health(); health.Unreadable {
		return nil, fmt.Errorf("%w: volume %d: %v", volume.ErrUnavailable, id, health.Fenced)
	}
	r := s.volumes.Copy(id)
	if r == nil {
		switch v.(type) {
		case *store.Volume: // the files are ours, but no replica runs; they may have just been adopted
			if s.adopter.awaitCopy(ctx, id) {
				return s.findLocal(ctx, id)
			}
		case *foreign.Volume:
			if !s.isLeftover(ctx, id) {
				return v, nil
			}
		}
		return nil, fmt.Errorf("%w: volume %d is kept by other nodes", volume.ErrNoVolume, id)
	}
	if r.SyncState() == replica.SyncUnknown { // only an entry tells whether the copy is in sync
		s.router.RefreshEntry(ctx, id)
	}
	if now, _ := s.opts.Store.Served(id); now != v { // another copy on this node took its place
		return s.findLocal(ctx, id)
	}
	if r.SyncState() == replica.SyncBehind {
		return nil, fmt.Errorf("%w: volume %d: the copy on this node is catching up", volume.ErrUnavailable, id)
	}
	return v, nil
}

// LocalVolume returns the copy of a volume on this node, if it may be read. The error is
// volume.ErrNoVolume without a copy, and volume.ErrUnavailable if it may lack acknowledged
// writes or is being restored.
func (s *Server) LocalVolume(ctx context.Context, id volume.ID) (store.Served, error) {
	v, err := s.findLocal(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := s.router.CheckNotRestoring(ctx, s.volumes.Copy(id)); err != nil {
		return nil, err
	}
	return v, nil
}

// CaughtUpVolume is LocalVolume, once the copy has committed everything that was acknowledged before the
// call. The request waits while no primary can say what that is.
func (s *Server) CaughtUpVolume(ctx context.Context, id volume.ID) (store.Served, error) {
	return s.awaitChecked(ctx, id, s.LocalVolume, func(ctx context.Context, r *replica.Replica, _ store.Served) error {
		return cmp.Or(r.CatchUp(ctx), s.router.CheckNotRestoring(ctx, r)) // the entry may have come meanwhile
	})
}

// findCommitted returns the files of a volume for a backup or a restore, once they have committed all that was
// acknowledged before the call. It accepts a volume that is being restored, and reports that in restoring. For such a
// volume it waits until all copies exist, and until all records that have arrived are committed.
func (s *Server) findCommitted(ctx context.Context, id volume.ID) (v store.Served, restoring bool, err error) {
	ctx, cancel := s.router.LimitHold(ctx)
	defer cancel()
	v, err = s.awaitChecked(ctx, id, s.findLocal, func(ctx context.Context, r *replica.Replica, v store.Served) error {
		restoring = s.router.CheckNotRestoring(ctx, r) != nil
		e, arrived := r.Entry(), v.End()
		switch {
		case restoring && e.State == volume.StateNew:
			return fmt.Errorf("%w: not all of its copies exist yet", volume.ErrUnavailable)
		case isOnlyCopy(e, r) && v.Committed() >= arrived: // no other copy can have more
			return nil
		}
		err := r.CatchUp(ctx)
		restoring = restoring || r.Entry().Restoring != nil // the entry may have come meanwhile
		if err == nil && restoring && v.Committed() < arrived {
			err = fmt.Errorf("%w: not all of its copies have the last records yet", volume.ErrUnavailable)
		}
		return err
	})
	return v, restoring, err
}

// isOnlyCopy reports whether r is the volume's only copy, so that no other can have acknowledged a write.
// r then knows the committed length without leading. That lets a backup read a copy on a read-only
// disk, and keeps a backup after a restart from starting a new epoch for every volume.
func isOnlyCopy(e volume.Entry, r *replica.Replica) bool {
	return len(e.InSync) == 1 && e.InSync[0] == r.Self() && len(e.Joining) == 0 && e.Restoring == nil && r.Report().Epoch != 0
}

// awaitChecked calls find to get the files of a volume, and then check with their running copy. It returns the
// files once check returns nil. While the error of check is worth a retry, it holds the request and starts
// over. A foreign volume has no running copy, and is returned unchecked.
func (s *Server) awaitChecked(ctx context.Context, id volume.ID, find func(context.Context, volume.ID) (store.Served, error),
	check func(context.Context, *replica.Replica, store.Served) error,
) (store.Served, error) {
	holdCtx, cancel := s.router.LimitHold(ctx)
	defer cancel()
	for wait := holders.RetryMin; ; ctx = holdCtx { // the first attempt runs under ctx, and the retries under holdCtx
		v, err := find(ctx, id)
		if err != nil || v.CopyID() == volume.ForeignCopy {
			return v, err
		}
		err = volume.ErrClosed // stays if the replica of these files has stopped
		if r := s.volumes.Copy(id); r != nil && r.Self().Copy == v.CopyID() {
			err = check(ctx, r, v)
		}
		if err == nil {
			return v, nil
		}
		if !holders.IsRetryable(err) || !s.router.AwaitRetry(holdCtx, id, &wait) {
			return nil, fmt.Errorf("%w: volume %d: %v", volume.ErrUnavailable, id, err)
		}
		s.router.RefreshEntry(holdCtx, id)
	}
}

// isLeftover reports whether files of SeaweedFS here are left over, as the cluster has the
// volume elsewhere or has deleted it. Their content may be outdated then. After a start it
// waits a few seconds for the leader's orders; without them the files are served, which is
// better than nothing.
func (s *Server) isLeftover(ctx context.Context, id volume.ID) bool {
	select {
	case <-s.fullOrders:
	case <-time.After(time.Until(s.startedAt.Add(adoptionGrace))):
	case <-ctx.Done():
	}
	return s.volumes.IsSuperseded(id) || s.volumes.CheckNotDeleted(id) != nil
}

// RepairIfCorrupt takes the error of reading a volume's files. If it means damage, that is logged and repaired.
func (s *Server) RepairIfCorrupt(id volume.ID, err error) {
	if !errors.Is(err, volume.ErrCorrupt) {
		return
	}
	s.metrics.corrupt.Inc()
	s.log.Error("cannot read all of the volume's files from this copy", "volume", id, "err", err)
	s.scrubber.RepairLater(id, err)
}
