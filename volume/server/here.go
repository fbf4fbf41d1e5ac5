package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/replica"
	"weedd/volume/server/holders"
	"weedd/volume/store"
)

// The methods in this file respond to other nodes. None forwards a request, as it was
// forwarded once already. (Volumes in shards involve several nodes.)

// Follow serves the follower's side of a stream that a primary opened, until it
// ends.
func (s *Server) Follow(ctx context.Context, id volume.ID, link replica.Link) error {
	hello, err := link.Recv()
	if err != nil {
		return err
	}
	r := s.volumes.successor(id)
	if r == nil || r.Self() != hello.To { // it is not for a running successor, the copy that will replace the served one
		if s.isSuccessor(hello.Entry, hello.To) {
			// The stream is for a successor that does not run yet. The served copy must not get this
			// hello, which would end its own stream.
			return fmt.Errorf("%w: copy %s of volume %d is not on this node yet", volume.ErrUnavailable, hello.To.Copy, id)
		}
		if r, err = s.volumes.requireCopy(id); err != nil {
			return err
		}
	}
	return r.Serve(ctx, &primedLink{link, hello})
}

// PutHere stores n if a copy on this node leads.
func (s *Server) PutHere(ctx context.Context, id volume.FileID, n *needle.Needle, createOnly bool, after volume.Epoch) (volume.PutResult, error) {
	r, err := s.volumes.requireCopy(id.Volume)
	if err != nil {
		return volume.PutResult{}, err
	}
	return s.putLocal(ctx, r, n, createOnly, after)
}

// HasHere returns nil if the copy on this node has a file, and volume.ErrNotFound if it
// is certain that there is none.
func (s *Server) HasHere(ctx context.Context, id volume.FileID) error {
	r, err := s.volumes.requireCopy(id.Volume)
	if err != nil {
		return err
	}
	n, err := r.Get(ctx, id.Key, id.Cookie, false)
	if err == nil {
		n.Release()
	}
	return err
}

// putLocal writes to a copy of this node. It refuses if the volume is being restored or is closed, or if the disk
// accepts no writes.
func (s *Server) putLocal(ctx context.Context, r *replica.Replica, n *needle.Needle, createOnly bool, after volume.Epoch) (volume.PutResult, error) {
	id := r.Entry().Volume
	if err := cmp.Or(s.router.CheckNotRestoring(ctx, r), checkWritable(r), s.health(id).Fenced); err != nil {
		return volume.PutResult{}, err
	}
	res, err := r.Put(ctx, n, createOnly, after)
	if err == nil {
		err = s.volumes.CheckNotDeleted(id) // the file is deleted with its volume: the write did not do what was requested
	}
	return res, retryableIfReplaceable(r, err)
}

// checkWritable refuses writes to a volume that the masters have closed, as read-only or
// expired. Writes wait for a volume that was closed as empty, because it may turn out not to be.
func checkWritable(r *replica.Replica) error {
	switch e := r.Entry(); {
	case e.State == volume.StateExpired && e.Spec.TTL.IsZero():
		return fmt.Errorf("%w: volume %d is about to be deleted if it is empty", volume.ErrUnavailable, e.Volume)
	case e.State == volume.StateReadOnly || e.State == volume.StateExpired:
		return &volume.ReadOnlyError{Volume: e.Volume, State: e.State}
	}
	return nil
}

// retryableIfReplaceable takes the error of a write to r. If r has refused because it has failed, and another
// copy can become the primary, it returns an error that is worth a retry. Otherwise it returns err.
func retryableIfReplaceable(r *replica.Replica, err error) error {
	if !errors.Is(err, volume.ErrReadOnly) {
		return err
	}
	return retryableIfOtherCopy(r.Entry(), r.Report(), err)
}

// retryableIfOtherCopy is retryableIfReplaceable for a given entry and report. Any other copy in
// sync will do, also if the masters have removed the failed one already.
func retryableIfOtherCopy(e volume.Entry, here volume.CopyReport, err error) error {
	other := slices.ContainsFunc(e.InSync, func(h volume.Holder) bool { return h.Copy != here.Copy })
	if here.State != volume.CopyFailed || !other {
		return err
	}
	return fmt.Errorf("%w: another copy is about to become the primary: %v", volume.ErrUnavailable, err)
}

// ConfirmHere returns the committed length if a copy on this node leads in epoch. It makes
// sure first that the copy still does.
func (s *Server) ConfirmHere(ctx context.Context, id volume.ID, epoch volume.Epoch, from volume.Holder) (committed int64, err error) {
	r, err := s.volumes.requireCopy(id)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", volume.ErrUnavailable, err)
	}
	return r.Confirm(ctx, epoch, from)
}

// AdvancedHere returns when the requests that wait at the copy on this node last made progress. It returns the
// zero time if there is no copy.
func (s *Server) AdvancedHere(id volume.ID) time.Time {
	if r := s.volumes.Copy(id); r != nil {
		return r.LastProgress()
	}
	return time.Time{}
}

// VerifyHere tells another node how far a copy on this node has got, so that it can compare that copy with its
// own. The response has the checksum of the bytes below req.At, or of all committed bytes if these are fewer.
// With req.Read, the copy is first read in full to find damage. For a foreign copy the response has only its
// report.
func (s *Server) VerifyHere(ctx context.Context, req holders.VerifyRequest) (holders.Verification, error) {
	id, copy := req.Volume, req.Copy
	if v, err := s.opts.Store.Foreign(id); copy == volume.ForeignCopy && err == nil {
		rep := v.Report()
		return holders.Verification{Foreign: &rep}, nil
	}
	r, err := s.volumes.requireCopy(id)
	if err != nil {
		return holders.Verification{}, err
	}
	v, err := s.opts.Store.Volume(id)
	if err != nil {
		return holders.Verification{}, fmt.Errorf("verify volume %d: %w", id, err)
	}
	var unreadable bool
	if req.Read {
		if unreadable, err = s.findDamage(ctx, v); err != nil {
			return holders.Verification{}, fmt.Errorf("verify volume %d: %w", id, err)
		}
	}
	rep := r.Report()
	if rep.Copy != copy || rep.State != volume.CopyHealthy {
		return holders.Verification{}, fmt.Errorf("%w: volume %d: copy %s on this node is %s, %s", volume.ErrNoVolume, id, rep.Copy, rep.State, rep.Reason)
	}
	st := v.Coding()
	repairing := req.Offer != nil && !s.repairFrom(ctx, v, *req.Offer)
	damage := s.scrubber.WithDamage(rep)
	hasBadFiles := damage.BadFiles != "" || damage.Damaged > 0 && !isCoded(st) // damage outside a record's data names no file
	out := holders.Verification{Epoch: rep.Epoch, Generation: rep.Generation, Committed: rep.Committed, Size: rep.Size, At: min(req.At, rep.Committed),
		Shards: st.Here, Shed: isShed(st), BadFiles: unreadable || repairing || hasBadFiles, Repairing: repairing, Former: store.FormerPrefixes(v)}
	if out.Checksum, err = v.Checksum(out.At); err != nil {
		kind := volume.ErrUnavailable
		if hasBadFiles && !repairing { // the asker need not wait for a repair
			kind = volume.ErrCorrupt
		}
		return holders.Verification{}, fmt.Errorf("%w: verify volume %d: %v", kind, id, err)
	}
	return out, nil
}

// repairFrom repairs the damaged records of v from the copy that o describes, as far as by their epochs both logs
// are the same. It reports false if it should be called again: a scrub has yet to find the damage, or that copy has
// not responded.
func (s *Server) repairFrom(ctx context.Context, v *store.Volume, o holders.Offer) (done bool) {
	if s.scrubber.ExamineFirst(v) {
		return false
	}
	done = true
	generation, common := store.NewestGeneration(v), replica.CommonEnd(v.Epochs(), v.End(), o.Epochs, o.End)
	s.scrubber.RepairFrom(ctx, v.ID(), func(ctx context.Context, offset, length int64) []byte {
		if offset+length > common {
			return nil
		}
		record, err := s.holders.FetchFrom(ctx, v.ID(), o.From.Node, holders.RecordRef{Copy: o.From.Copy, Generation: generation, Offset: offset, Length: length, IsShared: true})
		done = done && (err == nil || volume.IsAny(err, volume.ErrCorrupt, volume.ErrStale, volume.ErrNoVolume))
		return record
	})
	return done
}

// findDamage reads the committed bytes of v, at the rate of repairs. If some are damaged it has v
// scrubbed, which finds their files.
func (s *Server) findDamage(ctx context.Context, v *store.Volume) (found bool, err error) {
	log, err := v.OpenSnapshot()
	if err != nil {
		return false, err
	}
	defer log.Close()
	err = log.ReadDat(0, func(p []byte) error {
		s.throttle.Wait(ctx, int64(len(p)))
		return ctx.Err()
	})
	if errors.Is(err, volume.ErrCorrupt) {
		return true, s.scrubber.Request(v.ID())
	}
	return false, err
}

// FetchHere reads one committed record of the copy p.Copy on this node, to repair a
// damaged copy on another one. It returns the record only if its own checksum and that of
// the MiB around it are right; volume.ErrCorrupt means that it is damaged here, too.
// With p.IsShared the record may be pending, and then only its own checksum is checked.
func (s *Server) FetchHere(id volume.ID, p holders.RecordRef) ([]byte, error) {
	r, err := s.volumes.requireCopy(id)
	if err != nil {
		return nil, err
	}
	v, err := s.opts.Store.Volume(id)
	if err != nil {
		return nil, fmt.Errorf("fetch from volume %d: %w", id, err)
	}
	checkCopy := func() error {
		if rep := r.Report(); rep.Copy != p.Copy || rep.Generation != p.Generation || rep.State != volume.CopyHealthy || p.Offset+p.Length > rep.Committed && !p.IsShared {
			return fmt.Errorf("%w: volume %d: copy %s on this node is %s and has generation %d with %d committed bytes", volume.ErrStale, id, rep.Copy, rep.State, rep.Generation, rep.Committed)
		}
		return nil
	}
	if err := checkCopy(); err != nil {
		return nil, err
	}
	read := v.Scrubber().ReadRecord
	if p.IsShared && p.Offset >= v.Committed() {
		read = v.Scrubber().ReadPendingRecord
	}
	b, err := read(p.Generation, p.Offset, p.Length)
	if err != nil {
		return nil, fmt.Errorf("fetch from volume %d: %w", id, err)
	}
	return b, nil
}

// ShardsHere responds to another holder's request for the state of this node's copy, a piece of a shard, the
// seed for a new copy, or rows of the index. It uses only what is on this node. A piece of a shard may come
// from a copy beside the one that is served, as after a disk was moved here.
func (s *Server) ShardsHere(req holders.ShardRequest) (holders.ShardResponse, error) {
	s.throttle.NoteTransfer()
	a, err := s.shardsOfServedCopy(req)
	if err == nil || req.Kind != holders.RequestShard {
		return a, err
	}
	p := make([]byte, req.Length)
	if s.holders.ReadShardBeside(req, p) {
		return holders.ShardResponse{Bytes: p}, nil
	}
	return a, err
}

func (s *Server) shardsOfServedCopy(req holders.ShardRequest) (a holders.ShardResponse, err error) {
	r, err := s.volumes.requireCopy(req.Volume)
	if err != nil {
		return a, err
	}
	v, err := s.opts.Store.Volume(req.Volume)
	if err != nil {
		return a, err
	}
	st, epochs := v.Coding(), v.Epochs()
	if len(epochs) == 0 || !req.Fits(epochs[len(epochs)-1].Generation, st) {
		return a, fmt.Errorf("%w: volume %d has no such shards on this node", volume.ErrStale, req.Volume)
	}
	switch req.Kind {
	case holders.RequestState:
		e := r.Entry()
		rep, _ := s.reporter.report(req.Volume) // this includes the state of its disk
		h, inSync, _ := e.Holder(s.opts.Node)
		a = holders.ShardResponse{Copy: rep.Copy, Version: e.Version, Epoch: rep.Epoch, Shards: st.Here,
			InSync: inSync && h.Copy == rep.Copy && rep.State == volume.CopyHealthy}
	case holders.RequestShard:
		a.Bytes = make([]byte, req.Length)
		if err = v.Coder().ReadShard(a.Bytes, req.Shard, req.At, req.Check); err != nil {
			err = shardReadError(err)
		}
	case holders.RequestSeed:
		var seed store.Seed
		seed, err = v.Coder().Seed()
		a.Seed = &seed
	case holders.RequestRows:
		a.Bytes = make([]byte, req.Length)
		var n int
		n, err = v.Coder().SeedRows(a.Bytes, req.At)
		a.Bytes = a.Bytes[:n]
	default:
		err = fmt.Errorf("%w: this node does not support the request kind %q", volume.ErrBadRequest, req.Kind)
	}
	if err != nil {
		return holders.ShardResponse{}, fmt.Errorf("%s of volume %d: %w", req.Kind, req.Volume, err)
	}
	return a, nil
}

// shardReadError returns the error for a shard that cannot be read. It is never
// volume.ErrUnavailable, because other shards can still be had from this node.
func shardReadError(err error) error {
	switch {
	case errors.Is(err, volume.ErrCorrupt):
		return fmt.Errorf("%w: %v", volume.ErrCorrupt, err)
	case errors.Is(err, volume.ErrUnavailable):
		return fmt.Errorf("%w: %v", volume.ErrStale, err)
	}
	return err
}
