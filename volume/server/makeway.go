package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"weedd/volume"
	"weedd/volume/store"
)

const (
	// spareLimit is how long the other copies may take to confirm that an old copy can be
	// deleted. They may not have entered the epoch of the order yet.
	spareLimit = 3 * time.Second
	spareAgain = 100 * time.Millisecond
)

// clearing removes from a node what is in the way of the new copy that an entry orders.
type clearing struct {
	s   *Server
	e   volume.Entry
	why string // for what is set aside
}

// makeWay records the copy h in the ledger before it is made, and clears its place. In the
// way can be the copy served until now, copies that the store found and did not trust, and
// the foreign files that the volume was adopted from. beside means that a copy on a fenced
// disk had to stay, so that h must be made in another directory. volume.ErrStale means that a
// later entry has ordered another copy.
func (s *Server) makeWay(e volume.Entry, h volume.Holder) (beside bool, err error) {
	if err := s.opts.Ledger.Make(e.Volume, h.Copy, e.Version); err != nil {
		return false, err
	}
	c := clearing{s, e, fmt.Sprintf("replaced by copy %s at epoch %d, version %d of the volume", h.Copy, e.Epoch, e.Version)}
	if c.mayBeLast() {
		return false, errors.New("this node keeps its old copy, because no copy in sync responds")
	}
	s.endSuccessor(e.Volume)
	if err := s.closeCopy(e.Volume); err != nil && s.reach(e.Volume).Fenced == nil {
		return false, err
	}
	ours, blocked := s.opts.Store.Here(e.Volume)
	if blocked {
		ours = append(ours, 0)
	}
	for _, old := range ours {
		switch err := c.clear(old); {
		case old != 0 && errors.Is(err, volume.ErrUnavailable): // it is dropped if its disk comes back
			s.log.Warn("an old copy stays on a disk that cannot be used; the new one goes to another", "volume", e.Volume, "copy", old, "err", err)
			beside = true
		case err != nil:
			return false, err
		}
	}
	return beside, nil
}

// mayBeLast reports whether the copy that is served here has records, and no copy in sync responds.
// The leader may not know yet that their nodes are gone. No new copy can be filled then, and the
// old one may be all that is left to promote.
func (c clearing) mayBeLast() bool {
	r := c.s.copy(c.e.Volume)
	if r == nil || c.e.State == volume.StateNew {
		return false
	}
	if rep := c.s.reached(r.Report()); rep.State != volume.CopyHealthy || rep.Size <= store.SuperBlockSize {
		return false
	}
	ctx, cancel := context.WithTimeout(c.s.ctx, spareLimit)
	defer cancel()
	for {
		for _, h := range c.e.InSync {
			asking, stop := context.WithTimeout(ctx, spareLimit/time.Duration(len(c.e.InSync)))
			_, err := c.s.verifyAt(asking, c.e.Volume, h, 0)
			if stop(); err == nil {
				return false
			}
		}
		select {
		case <-ctx.Done():
			return true
		case <-time.After(spareAgain):
		}
	}
}

// clear deletes an old copy if it can be spared, and else sets it aside.
func (c clearing) clear(old volume.CopyID) error {
	d := volume.Drop{Volume: c.e.Volume, Copy: old, Epoch: c.e.Epoch, Keep: c.e.InSync}
	if c.spared(d) {
		return c.s.remove(d)
	}
	if err := c.s.opts.Store.SetAsideCopy(d.Volume, old, c.why); err != nil {
		return fmt.Errorf("set aside copy %s of volume %d: %w", old, d.Volume, err)
	}
	c.s.log.Warn("copy set aside", "volume", d.Volume, "copy", old, "epoch", d.Epoch)
	return nil
}

// spared reports whether rule R14 allows d. That is so if the copy left a healthy volume, and
// its node gets a new copy before the leader has ordered the drop.
func (c clearing) spared(d volume.Drop) bool {
	v := c.s.beside(d.Volume, d.Copy)
	if served, err := c.s.opts.Store.Volume(d.Volume); err == nil && served.CopyID() == d.Copy {
		v = served
	}
	if v == nil || foreign(v) || v.Failed() != nil || v.Reach().Fenced != nil || c.e.State == volume.StateNew || len(d.Keep) < c.e.Wholes() {
		return false
	}
	ctx, cancel := context.WithTimeout(c.s.ctx, spareLimit)
	defer cancel()
	for {
		_, err := c.s.spare(ctx, d, v)
		if err == nil || otherBytes(err) {
			return err == nil
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(spareAgain):
		}
	}
}
