package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/replica"
	"weedd/volume/store"
)

// The beginning of a volume can be kept in shards; see volume.Coding. What a copy has to
// do for that follows only from the newest entry and from its own files. So work goes on
// after a restart, and steps that are lost, repeated or outdated do no harm.

const (
	codingPause = 50 * time.Millisecond // between two looks at all copies
	codingFirst = 250 * time.Millisecond
	codingMost  = 30 * time.Second // at most, before a failed step is retried
	codingWaits = 4 * time.Second  // at most, before a step that waits for other nodes is retried
	codingSteps = 4                // that one entry may call for; further ones are delayed as if they had failed
)

// shardStore is the part of *store.Volume that keeps the beginning of .dat in shards.
type shardStore interface {
	CopyID() volume.CopyID
	Committed() int64
	Epochs() []volume.EpochStart
	Coding() store.CodingState
	DeletedByOthers() []volume.Key
	FindLost() error
	Lost() []volume.FileID
	Code(ctx context.Context, c volume.Coding, keep uint32, pace func(n int) error) error
	Shed() error
	Restore(ctx context.Context, pace func(n int) error) error
	Uncode() error
	ShardAt(p []byte, shard int, at int64, check bool) error
	Seed() (store.Seed, error)
	SeedRows(p []byte, at int64) (int, error)
}

// CodingStep is what a copy has to do next.
type CodingStep string

const (
	CodingRests    CodingStep = ""
	CodingMakes    CodingStep = "make"
	CodingSheds    CodingStep = "give_up"
	CodingRestores CodingStep = "write_back"
	CodingRemoves  CodingStep = "remove"
	CodingJoins    CodingStep = "join" // the copy itself is made from shards of other copies
)

// codingWords describes the steps in reports and logs.
var codingWords = map[CodingStep]string{
	CodingMakes: "creating its shards", CodingSheds: "releasing the data that is now in shards", CodingRestores: "restoring the whole copy from shards",
	CodingRemoves: "removing its shards", CodingJoins: "fetching its shards",
}

// heavy reports whether a step reads or writes all of the beginning.
func (c CodingStep) heavy() bool { return c == CodingMakes || c == CodingRestores }

// NextCoding returns the next step of the copy self by e, for the present state of its
// files. An error means that the copy is of no more use.
func NextCoding(e volume.Entry, self volume.Holder, committed int64, st store.CodingState) (CodingStep, error) {
	h, _, _ := e.Holder(self.Node)
	c, marked := e.Coding, st.End != 0
	whole := st.Whole || !marked
	same := c != nil && st.End == c.End && st.Data == c.Data && st.Parity == c.Parity
	switch {
	case e.Version == 0 || e.Unsure || h != self:
		return CodingRests, nil
	case marked && !whole && st.Revision+1 == uint16(e.Generation):
		return CodingRests, nil // the volume was rewritten: the copy switches to its new files, or says that it has none (rule R13)
	case marked && !same && !whole:
		return CodingRests, fmt.Errorf("%w: this node has the first %d bytes of volume %d only as shards, but the entry has no such shards", volume.ErrStale, st.End, e.Volume)
	case marked && !same:
		return CodingRemoves, nil
	case c == nil:
		return CodingRests, nil
	}
	part, lost := c.Shards(self.Copy), st.Keep&^st.Here
	switch {
	case c.Stage == volume.CodingPlain && slices.Contains(c.Whole, self.Copy) && !whole:
		return CodingRestores, nil
	case part == 0, committed < c.End:
		return CodingRests, nil
	case c.Stage == volume.CodingPlain && (marked || len(c.Whole) < 2):
		return CodingRests, nil
	case c.Stage == volume.CodingPlain:
		return CodingMakes, nil // another copy may need them to restore the beginning
	case part != st.Keep: // it may have to take over shards from another copy, or leave some to it
		return CodingMakes, nil
	case lost != 0 && whole && c.Stage == volume.CodingBegun:
		return CodingRemoves, nil // nobody relies on them yet, and the beginning that they are made from is here
	case lost == 0 && whole && c.Stage == volume.CodingDone:
		return CodingSheds, nil
	}
	return CodingRests, nil
}

// waits reports whether err means that a step has to wait for other nodes.
func waits(err error) bool {
	return errors.Is(err, volume.ErrStale) || errors.Is(err, volume.ErrUnavailable)
}

// codings is the state of the work on shards.
type codings struct {
	light, heavy chan struct{} // signals: there may be something to do
	token        chan struct{} // held while a whole beginning is read or written

	mu       sync.Mutex
	jobs     map[volume.ID]codingJob
	shedding volume.ID // the volume whose beginning is being released; 0 for none
}

// codingJob is the progress of the steps that one entry calls for.
type codingJob struct {
	version uint64 // of the entry
	step    CodingStep
	runs    bool
	done    int64 // bytes that were read or written
	tries   int
	again   time.Time // not before
	err     error
}

func newCodings() *codings {
	return &codings{light: make(chan struct{}, 1), heavy: make(chan struct{}, 1), token: make(chan struct{}, 1), jobs: map[volume.ID]codingJob{}}
}

// soon has all copies checked for work. It only sends a signal, so it may be called with a
// copy's lock held.
func (c *codings) soon() {
	for _, level := range []chan struct{}{c.light, c.heavy} {
		select {
		case level <- struct{}{}:
		default:
		}
	}
}

// begin records that a step starts. If it is too early for that, it returns how long to
// wait.
func (c *codings) begin(e volume.Entry, step CodingStep) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	j := c.jobs[e.Volume]
	if j.version != e.Version {
		j = codingJob{version: e.Version}
	}
	if wait := time.Until(j.again); wait > 0 {
		return wait
	}
	j.step, j.runs, j.done = step, true, 0
	c.jobs[e.Volume] = j
	return 0
}

// end records the outcome of a step, and returns how long to wait before the next one.
func (c *codings) end(id volume.ID, err error) (wait time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	j := c.jobs[id]
	j.runs, j.err = false, err
	j.tries++
	if err != nil || j.tries > codingSteps {
		wait = codingPauseAfter(err, j.tries)
	}
	j.again = time.Now().Add(wait)
	c.jobs[id] = j
	return wait
}

// rest notes that there is nothing to do.
func (c *codings) rest(id volume.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if j, ok := c.jobs[id]; ok {
		j.step, j.err = CodingRests, nil
		c.jobs[id] = j
	}
}

// forget removes a volume that is not here any more.
func (c *codings) forget(id volume.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.jobs, id)
}

// count notes bytes that were read or written.
func (c *codings) count(id volume.ID, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	j := c.jobs[id]
	j.done += int64(n)
	c.jobs[id] = j
}

// shed records which volume's beginning is being given up; 0 for none.
func (c *codings) shed(id volume.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shedding = id
}

// job returns the state of the work on a volume, and whether its beginning is being given
// up.
func (c *codings) job(id volume.ID) (j codingJob, sheds bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.jobs[id], c.shedding == id
}

// codingLoop takes light steps, or heavy ones, one at a time.
func (s *Server) codingLoop(ctx context.Context, heavy bool) {
	level := s.codings.light
	if heavy {
		level = s.codings.heavy
	}
	again := time.NewTimer(codingFirst)
	defer again.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-level:
			again.Reset(codingPause) // often several copies change together
			select {
			case <-ctx.Done():
				return
			case <-again.C:
			}
		case <-again.C:
		}
		next := codingMost
		for _, r := range s.all() {
			if wait := s.codingTurn(ctx, r, heavy); wait > 0 {
				next = min(next, wait)
			}
		}
		again.Reset(next)
	}
}

// all lists the copies that run.
func (s *Server) all() []*replica.Replica {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.allLocked()
}

// codingTurn takes the next step of one copy if it is due, and light or heavy as asked
// for. It returns how long to wait before the next look, 0 if there is no reason for one.
func (s *Server) codingTurn(ctx context.Context, r *replica.Replica, heavy bool) time.Duration {
	e := r.Entry()
	v, step, err := s.codingStep(e)
	if err != nil || ctx.Err() != nil {
		return 0
	}
	if !heavy {
		if err := v.FindLost(); err != nil {
			s.log.Debug("cannot check the volume for lost files yet", "volume", e.Volume, "err", err)
		}
		if wait := s.deleteOthers(ctx, v, e); wait > 0 {
			return wait
		}
	}
	switch {
	case step == CodingRests:
		s.codings.rest(e.Volume)
		if c := e.Coding; c != nil && heavy && v.Committed() < c.End {
			return codingFirst // the copy soon learns that more is committed
		}
		return 0
	case step.heavy() != heavy:
		return 0
	}
	if wait := s.codings.begin(e, step); wait > 0 {
		return wait
	}
	s.touch(e.Volume)
	err = s.takeStep(ctx, r, v, e, step)
	if ctx.Err() != nil {
		return 0
	}
	wait := s.codings.end(e.Volume, err)
	s.metrics.coded(step, err)
	switch {
	case err == nil:
		s.log.Info("erasure coding step finished", "volume", e.Volume, "what", codingWords[step])
		s.codings.soon() // there may be a next step
	case waits(err):
		s.log.Debug("erasure coding step is waiting", "volume", e.Volume, "what", codingWords[step], "err", err)
	case errors.Is(err, context.Canceled), errors.Is(err, volume.ErrClosed): // the store has ended the step, as when the copy is dropped
		s.log.Info("erasure coding step is no longer needed", "volume", e.Volume, "what", codingWords[step])
	default:
		s.log.Warn("erasure coding step failed", "volume", e.Volume, "what", codingWords[step], "err", err)
		s.mendLater(e.Volume, err) // it may be damage
	}
	s.touch(e.Volume)
	return wait
}

// codingStep is NextCoding for the copy on this node. Until a leader has sent full orders
// there is nothing to do: the known entry may be older than what the copy has done
// already.
func (s *Server) codingStep(e volume.Entry) (v shardStore, step CodingStep, err error) {
	if v, err = s.inShards(e.Volume); err != nil {
		return nil, CodingRests, err
	}
	select {
	case <-s.told:
	default:
		return v, CodingRests, nil
	}
	step, err = NextCoding(e, volume.Holder{Node: s.opts.Node, Copy: v.CopyID()}, v.Committed(), v.Coding())
	return v, step, err
}

// errOvertaken ends a step that is not needed any more.
var errOvertaken = fmt.Errorf("%w: a newer entry no longer requires this step", volume.ErrStale)

func (s *Server) takeStep(ctx context.Context, r *replica.Replica, v shardStore, e volume.Entry, step CodingStep) error {
	wanted := func() error {
		if _, now, err := s.codingStep(r.Entry()); err != nil || now != step || s.copy(e.Volume) != r {
			return errOvertaken
		}
		return nil
	}
	pace := func(n int) error {
		if err := wanted(); err != nil {
			return err
		}
		s.codings.count(e.Volume, n)
		s.pace.Wait(ctx, int64(n))
		return ctx.Err()
	}
	if step.heavy() {
		select {
		case s.codings.token <- struct{}{}:
			defer func() { <-s.codings.token }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	switch step {
	case CodingMakes:
		return v.Code(ctx, *e.Coding, e.Coding.Shards(v.CopyID()), pace)
	case CodingRestores:
		return v.Restore(ctx, pace)
	case CodingSheds:
		return s.shed(ctx, r, v)
	}
	if err := wanted(); err != nil {
		return err
	}
	return v.Uncode()
}

// shed gives up the beginning of a copy's .dat, once every holder has confirmed, at this
// moment, that it has its shards (rule R19).
func (s *Server) shed(ctx context.Context, r *replica.Replica, v shardStore) error {
	id := r.Entry().Volume
	newest, _, err := s.opts.Master.Locate(ctx, id, 0)
	if err != nil {
		return fmt.Errorf("%w: get the volume's entry: %w", volume.ErrUnavailable, err)
	}
	r.Learn(newest)
	e, self := r.Entry(), volume.Holder{Node: s.opts.Node, Copy: v.CopyID()}
	if e.Coding == nil {
		return errOvertaken
	}
	answers := map[volume.Holder]PartAnswer{self: {Copy: self.Copy, Version: e.Version, Epoch: e.Epoch, InSync: true, Shards: v.Coding().Here}}
	for _, h := range e.InSync {
		if h == self {
			continue
		}
		if !s.opts.Peers.Alive(h.Node) {
			return fmt.Errorf("%w: node %s is down and may have lost its shards", volume.ErrUnavailable, h.Node)
		}
		if answers[h], err = s.askPart(ctx, h, AskOf(e, PartState)); err != nil {
			return fmt.Errorf("%w: node %s did not confirm that it has its shards: %w", volume.ErrUnavailable, h.Node, err)
		}
	}
	if err := MayShed(e, self, answers); err != nil {
		return err
	}
	s.codings.shed(id) // from here on no report says that the beginning stays; see codingReport
	defer s.codings.shed(0)
	if r.Entry().Version != e.Version {
		return errOvertaken
	}
	return v.Shed()
}

// MayShed returns nil if copy self may give up the beginning that is in shards, and else
// the reason why not (rule R19). e is the newest entry known. Since it was learned, every
// holder in it must have said that it has all its shards and follows in the epoch of e.
// answers includes that of self.
func MayShed(e volume.Entry, self volume.Holder, answers map[volume.Holder]PartAnswer) error {
	c := e.Coding
	switch {
	case c == nil || c.Stage != volume.CodingDone || !slices.Contains(e.InSync, self):
		return errOvertaken
	case len(e.Joining) > 0:
		return fmt.Errorf("%w: a copy of volume %d is not in sync", volume.ErrUnavailable, e.Volume)
	}
	all := uint32(0)
	for _, h := range e.InSync {
		a, keep := answers[h], c.Shards(h.Copy)
		if a.Copy != h.Copy || a.Version != e.Version || a.Epoch < e.Epoch || !a.InSync || a.Shards&keep != keep {
			return fmt.Errorf("%w: volume %d: copy %s on node %s has shards %v at version %d in epoch %d, expected %v at version %d in epoch %d", volume.ErrUnavailable,
				e.Volume, h.Copy, h.Node, volume.ShardNames(a.Shards), a.Version, a.Epoch, volume.ShardNames(keep), e.Version, e.Epoch)
		}
		all |= keep
	}
	if all != c.All() {
		return fmt.Errorf("%w: volume %d: no copy in sync keeps shards %v", volume.ErrUnavailable, e.Volume, volume.ShardNames(c.All()&^all))
	}
	return nil
}

// codingReport adds to the report of a copy how its beginning is kept. It reads the entry
// first, and then whether the beginning is being given up. shed does it the other way
// round: it first notes that it gives the beginning up, then checks the entry. So if a
// report says by a newer entry that the beginning stays, shed sees that entry and stops.
func (s *Server) codingReport(r *replica.Replica, rep volume.CopyReport) volume.CopyReport {
	e := r.Entry()
	j, sheds := s.codings.job(rep.Volume)
	v, err := s.inShards(rep.Volume)
	if err != nil {
		return rep
	}
	rep = reportLost(rep, v.Lost())
	st := v.Coding()
	if e.Coding == nil && st.End == 0 {
		return rep
	}
	rep = ReportCoding(rep, e, st, sheds)
	rep.Stalled = j.version == e.Version && j.err != nil && j.step.heavy()
	rep.Spoiled = rep.Stalled && spoiled(j.err) || s.scrubs.hasBadShard(rep)
	if e.Coding == nil && st.Whole { // after a recovery or a restore, only this tells that the shards are not needed (rule R24)
		rep.Whole = 1
	}
	if e.Version == 0 { // the copy has not got its entry yet
		return rep
	}
	_, _, wrong := s.codingStep(e)
	switch {
	case rep.State == volume.CopyFailed:
	case wrong != nil:
		rep.State, rep.Reason = volume.CopyFailed, wrong.Error()
	case j.version != e.Version:
	case j.runs && j.step.heavy():
		rep.Reason = fmt.Sprintf("%s, %d %%", codingWords[j.step], min(j.done*100/max(e.Coding.End, 1), 100))
	case j.err != nil:
		rep.Reason = fmt.Sprintf("%s is stalled: %v", codingWords[j.step], j.err)
		if j.step.heavy() && !waits(j.err) {
			rep.CodingErr = j.err.Error()
		}
	}
	return rep
}

// ReportCoding adds to the report of a copy which shards it has, and whether it keeps the
// beginning whole by e, the newest entry that it knows. sheds says that it is giving the
// beginning up.
func ReportCoding(rep volume.CopyReport, e volume.Entry, st store.CodingState, sheds bool) volume.CopyReport {
	if st.End != 0 {
		rep.Shards = volume.Shards{Here: st.Here, Lost: st.Keep &^ st.Here, Data: st.Data, Parity: st.Parity, Length: st.Length, End: st.End}
	}
	if e.Coding != nil && !sheds && (st.Whole || st.End == 0) && e.Coding.Keeps(rep.Copy) {
		rep.Whole = e.Version
	}
	return rep
}
