package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/needle"
	"weedd/volume/replica"
	"weedd/volume/server/holders"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
)

// Put stores n under id. It sends the write to the primary of the volume, on this node or another, and
// waits while there is none. n and its bytes must not change until Put has returned.
// volume.ErrOutcomeUnknown means that n may have been stored.
//
// A retry after an unknown outcome may find the file deleted. The file then stays deleted, because the
// first attempt may have stored it, and a client may have deleted it since and been told so. Put
// returns volume.ErrUnavailable in that case, so that the client can repeat the write.
func (s *Server) Put(ctx context.Context, id volume.FileID, n *needle.Needle, createOnly bool) (res volume.PutResult, err error) {
	n.Key, n.Cookie = id.Key, id.Cookie
	if s.foreignShards.Find(id.Volume) != nil {
		return res, fmt.Errorf("%w: volume %d is erasure-coded: its files can be read and deleted, but not written", volume.ErrReadOnly, id.Volume)
	}
	deleted := false
	err = s.router.Write(ctx, id.Volume, func(ctx context.Context, t holders.Target, after volume.Epoch) (err error) {
		if t.Local != nil {
			res, err = s.putLocal(ctx, t.Local, n, createOnly, after)
		} else {
			res, err = s.opts.Remote.Put(ctx, t.Node, id, n, createOnly, after)
		}
		if isRetry := after != 0; isRetry && errors.Is(err, volume.ErrNotFound) {
			deleted = true
			return nil // this ends the retries
		}
		return err
	})
	if deleted {
		return res, fmt.Errorf("%w: file %s was deleted, and the primary of its volume changed during this write; the file is not stored, so repeat the write if you still want it", volume.ErrUnavailable, id)
	}
	if err == nil && res.AloneIn != 0 && s.opts.OnLoneWrite != nil {
		s.opts.OnLoneWrite()
	}
	return res, s.explainForeign(id.Volume, err)
}

// Get reads a file from this node's running copy of the volume, or else from SeaweedFS's files of it. The caller calls
// Release on the file. *volume.ElsewhereError names the nodes to ask if this one has neither, or cannot answer.
func (s *Server) Get(ctx context.Context, id volume.FileID, readDeleted bool) (*needle.Needle, error) {
	if err := s.router.CheckNotDeleted(ctx, id.Volume); err != nil {
		return nil, err
	}
	s.throttle.NoteClient()
	if s.unhurried.Load() {
		s.opts.Store.YieldToReader()
	}
	v, err := s.opts.Store.Served(id.Volume) // an error is not returned: other nodes may have the volume
	if err == nil {
		if err := volume.CheckAccess(ctx, v.Spec().Collection); err != nil {
			return nil, err
		}
		if health := v.Health(); health.Unreadable {
			return nil, s.router.Redirect(ctx, id.Volume, health.Fenced) // Fenced is the error if no other node has the volume
		}
	}
	if r := s.volumes.Copy(id.Volume); r != nil {
		return s.getFromCopy(ctx, r, id, readDeleted)
	}
	switch v := v.(type) {
	case *store.Volume: // the files are ours, but no replica runs; they may have just been adopted
		if s.adopter.awaitCopy(ctx, id.Volume) {
			return s.Get(ctx, id, readDeleted)
		}
	case *foreign.Volume:
		if s.isLeftover(ctx, id.Volume) { // the cluster has the volume elsewhere, so these files may be outdated
			break
		}
		if err := needle.Reserve(ctx, v.Memory(id.Key, readDeleted)); err != nil { // the memory that the read will take
			return nil, err
		}
		if v.IsErasureCoded() {
			return s.getFromForeignShards(ctx, v, id, readDeleted)
		}
		return s.getFromForeign(ctx, v, id, readDeleted)
	}
	err = s.router.Redirect(ctx, id.Volume, nil) // nil: no read has failed here
	if s.awaitNewCopy(ctx, id.Volume) {
		return s.Get(ctx, id, readDeleted)
	}
	return nil, err
}

// awaitNewCopy holds a reader while this node has yet to create its copy of a new volume. It reports whether the
// node has a copy then.
func (s *Server) awaitNewCopy(ctx context.Context, id volume.ID) bool {
	ctx, cancel := s.router.LimitHold(ctx)
	defer cancel()
	for wait := holders.RetryMin; s.volumes.Copy(id) == nil; {
		e := s.router.NewestEntry(id)
		_, isHolder, _ := e.Holder(s.opts.Node)
		if e.State != volume.StateNew || e.Adopted() || !isHolder || !s.router.AwaitRetry(ctx, id, &wait) {
			return false
		}
		s.router.RefreshEntry(ctx, id)
	}
	return true
}

// getFromCopy reads from the copy r of ours. It sends the reader to other nodes if r is behind,
// or the file is damaged here.
func (s *Server) getFromCopy(ctx context.Context, r *replica.Replica, id volume.FileID, readDeleted bool) (*needle.Needle, error) {
	if err := s.redirectIfBehind(ctx, r, id.Volume); err != nil {
		if now := s.volumes.Copy(id.Volume); now != r { // another copy on this node took its place
			return s.Get(ctx, id, readDeleted)
		}
		return nil, err
	}
	if r.Entry().Coding != nil { // the read may need shards of other nodes, and goes on while these arrive
		defer progress.Watch(ctx, s.opts.Elsewhere.LastProgress)()
	}
	n, err := r.Get(ctx, id.Key, id.Cookie, readDeleted)
	if err != nil && holders.IsRetryable(err) {
		n, err = s.retryGet(ctx, r, id, readDeleted)
	}
	if s.repairFileIfCorrupt(id, err) {
		return nil, s.router.Redirect(ctx, id.Volume, err)
	}
	return n, err
}

// redirectIfBehind returns a *volume.ElsewhereError if the copy r may lack acknowledged writes, because it is
// catching up or its disk is full. It returns nil if r may serve the read. A copy that is behind still serves
// it when no other copy in sync looks alive, since that is better than nothing.
func (s *Server) redirectIfBehind(ctx context.Context, r *replica.Replica, id volume.ID) error {
	if r.SyncState() == replica.SyncUnknown { // the copy has no entry yet
		s.router.RefreshEntry(ctx, id)
	}
	s.awaitComparison(ctx, r, id)
	if r.SyncState() != replica.SyncBehind {
		return nil
	}
	e := r.Entry()
	if !s.hasOtherLiveCopy(e) {
		return nil
	}
	return &volume.ElsewhereError{Volume: id, Nodes: s.router.OtherHolders(e, nil), Behind: true}
}

// comparedWithin is how long after the start of the process readers wait for a copy to be
// compared with the others.
const comparedWithin = 5 * time.Second

// awaitComparison holds a reader while the copy here may have been restored from a snapshot,
// with files that were deleted since (rule R25). If no other copy can tell in time, the reader
// is served: that is better than nothing.
func (s *Server) awaitComparison(ctx context.Context, r *replica.Replica, id volume.ID) {
	if r.Compared() || time.Since(s.startedAt) > comparedWithin {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, s.startedAt.Add(comparedWithin))
	defer cancel()
	for wait := holders.RetryMin; s.mayLearnMore(r, id); {
		if !s.router.AwaitRetry(ctx, id, &wait) {
			return
		}
	}
}

// mayLearnMore reports whether a reader should wait for another copy to show whether r is outdated. That is pointless
// once r was compared with the others, was replaced, or is known to be behind, and if no other copy is alive.
func (s *Server) mayLearnMore(r *replica.Replica, id volume.ID) bool {
	if r.Compared() || s.volumes.Copy(id) != r {
		return false
	}
	if !s.hasFullOrders() {
		// No leader has sent orders since the start. The entry may be as old as the copy, and gossip may not know
		// yet who is up. So wait for any volume that should have a second copy, if requests are still held at all.
		return s.router.MayWait() && r.Report().Spec.Placement.Copies() > 1
	}
	return r.SyncState() != replica.SyncBehind && s.hasOtherLiveCopy(r.Entry())
}

// hasOtherLiveCopy reports whether e lists a copy in sync on another node that looks alive.
func (s *Server) hasOtherLiveCopy(e volume.Entry) bool {
	return slices.ContainsFunc(e.InSync, func(h volume.Holder) bool { return h.Node != s.opts.Node && s.opts.Peers.Alive(h.Node) })
}

// repairFileIfCorrupt reports whether err says that the bytes of a file fail their check. If so it
// logs that and has the file repaired.
func (s *Server) repairFileIfCorrupt(id volume.FileID, err error) bool {
	if !errors.Is(err, volume.ErrCorrupt) || errors.Is(err, volume.ErrLost) {
		return false
	}
	s.metrics.corrupt.Inc()
	s.log.Error("cannot read a file from this copy", "volume", id.Volume, "blob", id, "err", err)
	s.scrubber.RepairLater(id.Volume, err)
	return true
}

// retryGet repeats a read that the local copy r could not answer without a primary, for as long as a request may be
// held. It sends the reader to other nodes if the entry shows that r is not in sync, or r has failed. It gives up at
// once if the volume is being restored, or too few of its shards are left.
func (s *Server) retryGet(ctx context.Context, r *replica.Replica, id volume.FileID, readDeleted bool) (*needle.Needle, error) {
	ctx, cancel := s.router.LimitHold(ctx)
	defer cancel()
	for wait := holders.RetryMin; ; {
		s.router.RefreshEntry(ctx, id.Volume)
		if now := s.volumes.Copy(id.Volume); now != nil { // another copy on this node may have taken its place
			r = now
		}
		n, err := r.Get(ctx, id.Key, id.Cookie, readDeleted)
		if err == nil || !holders.IsRetryable(err) {
			return n, err
		}
		if r.Entry().Restoring != nil { // that may take hours
			return nil, replica.ErrRestoring(id.Volume)
		}
		rep := r.Report()
		h, inSync, _ := r.Entry().Holder(s.opts.Node)
		usable := inSync && h.Copy == rep.Copy && rep.State != volume.CopyFailed
		if hasEntry := r.Entry().Epoch != 0; hasEntry && !usable {
			return nil, s.router.Redirect(ctx, id.Volume, err)
		}
		if err := s.holders.CheckEnoughShards(ctx, r.Entry()); err != nil {
			return nil, err
		}
		if !s.router.AwaitRetry(ctx, id.Volume, &wait) {
			return nil, fmt.Errorf("%w: volume %d: %v", volume.ErrUnavailable, id.Volume, err)
		}
	}
}

// getFromForeignShards reads from a volume that SeaweedFS has erasure-coded. It starts over if
// the volume is adopted meanwhile.
func (s *Server) getFromForeignShards(ctx context.Context, v *foreign.Volume, id volume.FileID, readDeleted bool) (*needle.Needle, error) {
	ctx, cancel := s.router.LimitHold(ctx)
	defer cancel()
	n, err := s.foreignShards.Get(ctx, v, id, readDeleted)
	if errors.Is(err, holders.ErrAdopted) {
		return s.Get(ctx, id, readDeleted)
	}
	s.repairFileIfCorrupt(id, err)
	return n, err
}

// getFromForeign reads from the .dat of a foreign volume. It starts over if the volume is adopted
// meanwhile. After other errors it sends the reader to other nodes, if they may know better.
func (s *Server) getFromForeign(ctx context.Context, v *foreign.Volume, id volume.FileID, readDeleted bool) (*needle.Needle, error) {
	n, readErr := v.Get(id.Key, id.Cookie, s.opts.Now(), readDeleted)
	if readErr == nil || v.Disowned() && errors.Is(readErr, volume.ErrNotFound) { // the other copies of a disowned volume know no better
		return n, readErr
	}
	if errors.Is(readErr, volume.ErrClosed) && s.adopter.awaitCopy(ctx, id.Volume) {
		return s.Get(ctx, id, readDeleted)
	}
	s.repairFileIfCorrupt(id, readErr)
	var there *volume.ElsewhereError
	if err := s.router.Redirect(ctx, id.Volume, readErr); errors.As(err, &there) {
		return nil, err
	}
	return nil, readErr
}
