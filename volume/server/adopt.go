package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/store"
)

const (
	adoptAgainFirst = time.Second // between attempts to adopt a volume, doubling
	adoptAgainLast  = 10 * time.Minute
	becomesOurs     = 5 * time.Second // how long a reader waits for the last step of an adoption
)

// adoption is an order to make a copy of ours out of foreign files.
type adoption struct {
	entry volume.Entry
	due   time.Time // of the next attempt
	wait  time.Duration
	never bool // another attempt would fail in the same way
}

// adoptLater queues the order of e, whose state is new, to adopt the volume v. It reports
// a failure if the files are not here, as an empty copy must not pass for the volume, or
// if the ledger says that the copy was made before (rule R6). If an older order made its
// copy just when e replaced that order, the copy is reported as it is, and the leader
// plans with it.
func (s *Server) adoptLater(e volume.Entry, h volume.Holder, v *store.Volume) {
	switch {
	case v != nil && !foreign(v) && s.opts.Ledger.Ordered(e.Volume, v.CopyID()):
		s.mu.Lock()
		delete(s.adopting, e.Volume)
		delete(s.lost, e.Volume)
		s.mu.Unlock()
		s.touch(e.Volume)
		return
	case v == nil || !foreign(v):
		s.lose(e, h, volume.CopyReport{State: volume.CopyFailed, Reason: "the files to adopt are not on this node"})
		return
	case s.opts.Ledger.Made(e.Volume, h.Copy):
		s.loseAdoption(e, errors.New("the adoption was interrupted in its last step; it must be retried with a new copy id"))
		return
	}
	s.mu.Lock()
	if was, ok := s.adopting[e.Volume]; !ok || was.entry.Version < e.Version {
		s.adopting[e.Volume] = &adoption{entry: e, wait: adoptAgainFirst}
	}
	s.mu.Unlock()
	select {
	case s.adoptNow <- struct{}{}:
	default:
	}
}

// adoptLoop adopts volumes one at a time, as each adoption reads a whole volume and keeps
// a list of its files in memory. It does not wait for one whose disk hangs.
func (s *Server) adoptLoop(ctx context.Context) {
	tick := time.NewTicker(adoptAgainFirst)
	defer tick.Stop()
	var work sync.WaitGroup
	defer work.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // or the wait would hold up a panic
	for {
		for a := s.nextAdoption(); a != nil && ctx.Err() == nil; a = s.nextAdoption() {
			ended := make(chan struct{})
			work.Go(func() {
				defer close(ended)
				s.adoptOne(ctx, a)
			})
			s.awaitAdoption(ctx, a.entry.Volume, ended)
		}
		select {
		case <-ctx.Done():
			return
		case <-s.adoptNow:
		case <-tick.C:
		}
	}
}

// awaitAdoption waits until ended is closed, or the disk of the volume hangs.
func (s *Server) awaitAdoption(ctx context.Context, id volume.ID, ended <-chan struct{}) {
	tick := time.NewTicker(adoptAgainFirst)
	defer tick.Stop()
	for !s.reach(id).Unread {
		select {
		case <-ended:
			return
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// nextAdoption returns the order that is due, nil if none is, and marks it as under way.
// Orders for disks that cannot be read wait.
func (s *Server) nextAdoption() *adoption {
	s.mu.Lock()
	defer s.mu.Unlock()
	var next *adoption
	defer func() {
		if next != nil {
			s.underWay[next.entry.Volume] = true
		}
	}()
	for id, a := range s.adopting {
		if !a.never && !s.underWay[id] && !s.reach(a.entry.Volume).Unread && !a.due.After(time.Now()) && (next == nil || cmp.Or(a.due.Compare(next.due), cmp.Compare(a.entry.Volume, next.entry.Volume)) < 0) {
			next = a
		}
	}
	return next
}

func (s *Server) adoptOne(ctx context.Context, a *adoption) {
	id := a.entry.Volume
	err := s.adopt(ctx, a.entry)
	if v, _ := s.opts.Store.Volume(id); err != nil && v != nil && !foreign(v) {
		err = nil // by an older order, which was in its last step when this one came
	}
	h, _, _ := a.entry.Holder(s.opts.Node)
	never := errors.Is(err, volume.ErrExists) || errors.Is(err, volume.ErrCorrupt) || s.opts.Ledger.Made(id, h.Copy)
	s.mu.Lock()
	current := s.adopting[id] == a
	delete(s.underWay, id)
	switch {
	case err == nil && current:
		delete(s.adopting, id)
	case err != nil:
		a.due, a.wait = time.Now().Add(a.wait), min(2*a.wait, adoptAgainLast)
		a.never = never
	}
	s.mu.Unlock()
	if err != nil && current && ctx.Err() == nil {
		s.loseAdoption(a.entry, err)
	}
}

// loseAdoption reports that a volume could not be adopted. The report also describes the
// files here, so that the leader can plan again.
func (s *Server) loseAdoption(e volume.Entry, why error) {
	h, _, _ := e.Holder(s.opts.Node)
	rep := volume.CopyReport{}
	if v, err := s.opts.Store.Volume(e.Volume); err == nil && foreign(v) {
		rep = foreignReport(v)
	}
	rep.State, rep.Reason = volume.CopyFailed, why.Error()
	if s.opts.Ledger.Made(e.Volume, h.Copy) {
		rep.State = volume.CopyLost
	}
	s.lose(e, h, rep)
}

// madeFrom reports whether the volume of e was adopted from the foreign copy v.
func (s *Server) madeFrom(e volume.Entry, v *store.Volume) bool {
	return v != nil && foreign(v) && e.From(s.opts.Node, foreignReport(v))
}

// adopt makes the copy that e orders, out of the files here and on the other
// nodes that it names (rules R15, R16).
func (s *Server) adopt(ctx context.Context, e volume.Entry) error {
	h, _, _ := e.Holder(s.opts.Node)
	v, err := s.opts.Store.Volume(e.Volume)
	if err != nil || !foreign(v) {
		return fmt.Errorf("%w: the files to adopt are no longer on this node", errors.Join(volume.ErrStale, err))
	}
	sources, err := s.sources(e, v)
	if err != nil {
		return err
	}
	a := store.Adoption{
		Copy: h.Copy, Spec: e.Made(), Generation: e.Generation,
		Begin: func() error {
			if s.ordered(e.Volume).Version != e.Version {
				return fmt.Errorf("%w: a newer order replaced the order to adopt the volume", volume.ErrStale)
			}
			return s.opts.Ledger.Make(e.Volume, h.Copy, e.Version)
		},
	}
	if v.Coded() {
		err = s.decode(ctx, v, &a)
	} else {
		err = s.merge(ctx, e, v, sources, &a)
	}
	if err != nil {
		return err
	}
	fresh, err := s.opts.Store.Adopt(ctx, e.Volume, a)
	if err != nil {
		if v.Coded() && !s.opts.Ledger.Made(e.Volume, h.Copy) {
			err = errors.Join(err, s.releaseShards(ctx, v))
		}
		return err
	}
	s.log.Info("volume adopted", "volume", e.Volume, "copy", h.Copy, "epoch", e.Epoch, "sources", len(sources), "in place", a.Survey != nil && a.Survey.Exact && fresh.End() == v.End())
	if modified := fresh.Stats().Modified; e.Spec.TTL.Duration() > 0 && s.opts.Now().After(modified.Add(e.Spec.TTL.Duration())) {
		s.log.Warn("the TTL of an adopted volume has expired; the volume will be deleted soon, as in SeaweedFS", "volume", e.Volume, "collection", e.Spec.Collection, "ttl", e.Spec.TTL, "last written", modified)
	}
	s.start(e, fresh)
	return nil
}

// merge fills in a: the files of v, merged with those of the other sources.
func (s *Server) merge(ctx context.Context, e volume.Entry, v *store.Volume, sources []volume.Source, a *store.Adoption) error {
	own, err := v.Survey(ctx)
	if err != nil {
		return err
	}
	surveys := [][]store.SurveyRow{own.Rows}
	for _, src := range sources[1:] {
		rows, err := s.surveyAt(ctx, e.Volume, src)
		if err != nil {
			return err
		}
		surveys = append(surveys, rows)
	}
	picks, kept, err := store.Merge(surveys...)
	if err != nil {
		return err
	}
	if len(kept) > 0 {
		s.log.Warn("keeping files that only some copies have; they may include deleted files", "volume", e.Volume, "files", len(kept), "first keys", fmt.Sprintf("%x", kept[:min(len(kept), 20)]))
	}
	a.Survey, a.Picks = own, picks
	a.Fetch = func(ctx context.Context, p store.Pick) ([]byte, error) {
		n, err := s.node(ctx, e.Volume, sources[p.Source].Node)
		if err != nil {
			return nil, err
		}
		return s.opts.Remote.Record(ctx, n, e.Volume, sources[p.Source].Print, p.SurveyRow)
	}
	return nil
}

// sources lists the sources of e, beginning with the files v on this node. These must not
// have changed since e was planned.
func (s *Server) sources(e volume.Entry, v *store.Volume) ([]volume.Source, error) {
	own := volume.Source{Node: s.opts.Node, Print: foreignReport(v).Print()}
	if !slices.Contains(e.Sources, own) {
		return nil, fmt.Errorf("%w: the files of volume %d on this node differ from those reported", volume.ErrStale, e.Volume)
	}
	list := []volume.Source{own}
	for _, src := range e.Sources {
		if src != own {
			list = append(list, src)
		}
	}
	return list, nil
}

func (s *Server) surveyAt(ctx context.Context, id volume.ID, src volume.Source) ([]store.SurveyRow, error) {
	n, err := s.node(ctx, id, src.Node)
	if err != nil {
		return nil, err
	}
	return s.opts.Remote.Survey(ctx, n, id, src.Print)
}

// ordered returns the newest order to adopt a volume, the zero value without one.
func (s *Server) ordered(id volume.ID) volume.Entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := s.adopting[id]; a != nil {
		return a.entry
	}
	return volume.Entry{}
}

// start runs a copy that was just adopted.
func (s *Server) start(e volume.Entry, v *store.Volume) {
	id := v.ID()
	k := s.keep(id)
	defer s.free(id, k)
	s.forget(e)
	r := s.open(v)
	s.mu.Lock()
	s.copies[id] = r
	delete(s.lost, id)
	s.mu.Unlock()
	if now := s.ordered(id); now.Version > e.Version {
		e = now
	}
	r.Learn(e)
	s.touch(id)
}

// takenOver notes that the cluster has a volume of its own with the number of the foreign
// one here. The files here may be outdated, or those of a different volume.
func (s *Server) takenOver(e volume.Entry) {
	_, doubted := s.routes.get(e.Volume)
	s.routes.put(route{entry: e}, doubted)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken[e.Volume] = true
}

// isTaken reports whether takenOver was called for a volume.
func (s *Server) isTaken(id volume.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.taken[id]
}

// oursSoon waits for the copy of a volume whose adoption is in its last step, and
// reports whether it is there.
func (s *Server) oursSoon(ctx context.Context, id volume.ID) bool {
	ctx, cancel := context.WithTimeout(ctx, becomesOurs)
	defer cancel()
	for wait := time.Millisecond; s.copy(id) == nil; {
		if s.ordered(id).Volume == 0 || !s.pause(ctx, id, &wait) {
			return s.copy(id) != nil
		}
	}
	return true
}

// foreignHere finds the foreign copy with this print.
func (s *Server) foreignHere(id volume.ID, print uint64) (*store.Volume, error) {
	v, err := s.opts.Store.Volume(id)
	switch {
	case err != nil:
		return nil, err
	case !foreign(v) || foreignReport(v).Print() != print:
		return nil, fmt.Errorf("%w: volume %d on this node is not the requested foreign copy", volume.ErrStale, id)
	}
	return v, nil
}

// SurveyHere lists what is in a foreign copy on this node, for the node that adopts the
// volume. With print 0 it lists what is in our own copy, for a node that compares
// left-over files of SeaweedFS with it. Surveys run one at a time, as each reads a whole
// volume.
func (s *Server) SurveyHere(ctx context.Context, id volume.ID, print uint64) ([]store.SurveyRow, error) {
	select {
	case s.surveying <- struct{}{}:
		defer func() { <-s.surveying }()
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: this node is busy surveying other volumes: %w", volume.ErrUnavailable, ctx.Err())
	}
	if print == 0 {
		if _, err := s.here(id); err != nil {
			return nil, err
		}
		v, err := s.opts.Store.Volume(id)
		if err != nil {
			return nil, err
		}
		return v.Contents(ctx)
	}
	v, err := s.foreignHere(id, print)
	if err != nil {
		return nil, err
	}
	survey, err := v.Survey(ctx)
	if err != nil {
		return nil, err
	}
	return survey.Rows, nil
}

// RecordHere reads one record of a foreign copy on this node.
func (s *Server) RecordHere(id volume.ID, print uint64, row store.SurveyRow) ([]byte, error) {
	v, err := s.foreignHere(id, print)
	if err != nil {
		return nil, err
	}
	return v.SurveyedRecord(row)
}
