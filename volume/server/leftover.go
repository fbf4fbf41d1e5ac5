package server

import (
	"context"
	"fmt"
	"time"

	"weedd/volume"
	"weedd/volume/store"
)

// isLeft reports whether files of SeaweedFS here are left over, as the cluster has the
// volume elsewhere or has deleted it. Their content may be outdated then. After a start it
// waits a few seconds for the leader's orders; without them the files are served, which is
// better than nothing.
func (s *Server) isLeft(ctx context.Context, id volume.ID) bool {
	wait := time.NewTimer(time.Until(s.began.Add(becomesOurs)))
	defer wait.Stop()
	select {
	case <-s.told:
	case <-wait.C:
	case <-ctx.Done():
	}
	return s.isTaken(id) || s.ended(id) != nil
}

// changedReason is reported for a copy in sync whose .dat another program has changed.
// After a time under SeaweedFS, which compacts volumes, every copy may be like that.
const changedReason = "another program has written to its files; they are served for reads only"

// leave moves files of SeaweedFS aside that their volume does not need any more. If
// SeaweedFS got the directory back it would take them for a replica, however old. They are
// never deleted, and what exists only in them is listed next to them. An error says why
// they are still there.
func (s *Server) leave(ctx context.Context, d volume.Drop, v *store.Volume) error {
	why, only := "SeaweedFS's files of a volume that was deleted", []store.SurveyRow(nil)
	if !d.Ended() {
		e, err := s.spareLeft(ctx, d)
		if err == nil && !e.Adopted() && !v.Disowned() {
			err = fmt.Errorf("%w: the volume was not adopted from SeaweedFS's files", volume.ErrStale)
		}
		if err != nil {
			return err
		}
		why = "SeaweedFS's files, whose content is in the cluster's volume. Delete them by hand"
		if v.Disowned() || !s.madeFrom(e, v) {
			if only, err = s.onlyLeft(ctx, e, v); err != nil {
				return fmt.Errorf("compare them with the cluster's volume: %w", err)
			}
			why = "files that SeaweedFS wrote and the volume no longer uses; all their content is in the volume. Delete them by hand"
		}
		if len(only) > 0 {
			why = fmt.Sprintf("files that SeaweedFS wrote and the volume no longer uses; %d %s only here, listed in only-here.txt. Review them (weedd volume export), then delete the folder",
				len(only), volume.Agree(len(only), "file or deletion exists", "files or deletions exist"))
		}
	}
	k := s.keep(d.Volume)
	defer s.free(d.Volume, k)
	if now, err := s.opts.Store.Volume(d.Volume); err != nil || now != v {
		return fmt.Errorf("%w: its files were replaced meanwhile", volume.ErrStale)
	}
	if err := s.opts.Store.SetAsideLeft(d.Volume, why, only); err != nil {
		return err
	}
	s.log.Warn("SeaweedFS's files set aside", "volume", d.Volume, "epoch", d.Epoch, "only there", len(only), "reason", why)
	s.reportGone(d.Volume)
	return nil
}

// spareLeft checks that the cluster's volume is as healthy as the order says, and returns
// its newest entry.
func (s *Server) spareLeft(ctx context.Context, d volume.Drop) (volume.Entry, error) {
	e, _, err := s.opts.Master.Locate(ctx, d.Volume, 0)
	if err != nil {
		return e, fmt.Errorf("get the volume's entry: %w", err)
	}
	sparing, err := newSparing(d, s.opts.Node, e, Verification{})
	if err != nil {
		return e, err
	}
	for _, h := range sparing.Ask() {
		got, err := s.verifyAt(ctx, d.Volume, h, 0)
		sparing.Heard(h, got, err)
	}
	return e, sparing.Verdict()
}

// onlyLeft lists what is in v, files of SeaweedFS, and not in the cluster's volume.
func (s *Server) onlyLeft(ctx context.Context, e volume.Entry, v *store.Volume) ([]store.SurveyRow, error) {
	left, err := v.Left(ctx)
	if err != nil {
		return nil, err
	}
	has, err := s.surveyAt(ctx, e.Volume, volume.Source{Node: e.Primary})
	if err != nil {
		return nil, err
	}
	return store.OnlyIn(left, has), nil
}
