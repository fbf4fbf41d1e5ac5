package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/iolock"
	"weedd/volume/progress"
	"weedd/volume/store"
)

// Limits of scrubbing and repair.
const (
	scrubRateLeast = 4 << 20          // bytes a second, even if fewer would do for the period
	scrubRateAsked = 128 << 20        // bytes a second of a pass that somebody waits for
	scrubIdle      = time.Minute      // between checks whether a volume is due
	scrubAgain     = 10 * time.Minute // after a pass that failed
	mendFirst      = time.Second      // before a failed repair is retried; twice as long after each further failure,
	mendLast       = 10 * time.Minute // up to this
	scrubProblems  = 100              // listed for one pass
	mendQueue      = 64
	mendLimit      = 30 * time.Second
)

// ScrubReport says how far one copy was scrubbed, and what the running or last pass has
// found.
type ScrubReport struct {
	Volume   volume.ID      `json:"volume"`
	Waiting  bool           `json:"waiting,omitempty"` // it was asked for
	Running  bool           `json:"running,omitempty"`
	Pos      int64          `json:"pos"` // in .dat, of the pass that runs or was interrupted
	Size     int64          `json:"size"`
	Done     time.Time      `json:"done,omitzero"` // when the last whole pass ended
	Bad      int            `json:"bad"`
	Repaired int            `json:"repaired"`
	Problems []ScrubProblem `json:"problems,omitempty"`
	Err      string         `json:"error,omitempty"` // why the last pass failed
}

// ScrubProblem is damage that a pass found.
type ScrubProblem struct {
	store.Damage
	Key string `json:"key,omitempty"` // in hex
}

// scrubs is the state of scrubbing and repair.
type scrubs struct {
	wake chan struct{} // a signal: a pass was asked for
	mend chan store.BadPlace
	hope chan struct{} // a signal: failed repairs may succeed soon

	oldest atomic.Int64 // last scrub of the least recently scrubbed copy, in unix seconds; 0 for none

	mu      iolock.Mutex
	running volume.ID
	awaited bool // running was asked for
	asked   []volume.ID
	last    map[volume.ID]ScrubReport
	failed  map[volume.ID]time.Time // when the last pass failed
	bad     map[volume.ID]badPlaces
	mending map[store.BadPlace]bool
}

// badPlaces are the places of one copy with damage that could not be repaired. A place stays in
// the list until it is repaired, or until a whole pass does not find it any more. Offsets
// are only valid within one generation.
type badPlaces struct {
	copy       volume.CopyID
	generation uint32
	at         map[store.Place]badPlace
	mended     int // places that were repaired
}

// generation returns the generation of the copy here; 0 without one.
func (s *Server) generation(id volume.ID) uint32 {
	if r := s.copy(id); r != nil {
		return r.Report().Generation
	}
	return 0
}

// note records damage at one place, or its repair, and has it reported.
func (s *Server) note(v *store.Volume, d store.Damage) {
	now, c := badPlaces{copy: v.CopyID(), generation: s.generation(v.ID()), at: map[store.Place]badPlace{}}, s.scrubs
	place := badPlaceOf(v, d)
	c.mu.Lock()
	if was := c.bad[v.ID()]; was.copy == now.copy && was.generation == now.generation && was.at != nil {
		now = was
	}
	_, known := now.at[d.Place]
	if d.Repaired {
		delete(now.at, d.Place)
		now.mended++
	} else {
		now.at[d.Place] = place
	}
	c.bad[v.ID()] = now
	c.mu.Unlock()
	s.touch(v.ID())
	if !d.Repaired && !known {
		s.mendSoon()
	}
}

// damaged adds to a report which places of the copy are bad, and how many were repaired.
func (s *Server) damaged(rep volume.CopyReport) volume.CopyReport {
	v, err := s.opts.Store.Volume(rep.Volume)
	if err != nil {
		return rep
	}
	s.scrubs.mu.Lock()
	defer s.scrubs.mu.Unlock()
	if b := s.scrubs.bad[rep.Volume]; b.copy == rep.Copy && b.generation == rep.Generation {
		return b.report(rep, v)
	}
	return rep
}

func newScrubs() *scrubs {
	return &scrubs{
		wake: make(chan struct{}, 1), mend: make(chan store.BadPlace, mendQueue), hope: make(chan struct{}, 1), last: map[volume.ID]ScrubReport{},
		failed: map[volume.ID]time.Time{}, bad: map[volume.ID]badPlaces{}, mending: map[store.BadPlace]bool{},
	}
}

// ScrubNow queues a pass over each of the given volumes, or over all of this node, from
// the beginning. It returns how many they are.
func (s *Server) ScrubNow(ids ...volume.ID) (int, error) {
	if len(ids) == 0 {
		for _, v := range s.opts.Store.Volumes() {
			ids = append(ids, v.ID())
		}
	}
	for _, id := range ids {
		if _, err := s.opts.Store.Volume(id); err != nil {
			return 0, err
		}
	}
	c := s.scrubs
	c.mu.Lock()
	for _, id := range ids {
		if !slices.Contains(c.asked, id) {
			c.asked = append(c.asked, id)
		}
	}
	c.mu.Unlock()
	s.wakeScrub()
	return len(ids), nil
}

// scrubPoll is how often Scrub checks whether its passes are over.
const scrubPoll = 100 * time.Millisecond

// Scrub is ScrubNow, but waits for the passes and reports on the volumes. If ctx ends
// first, or this node is about to stop, the passes go on for as long as the process runs.
func (s *Server) Scrub(ctx context.Context, ids ...volume.ID) ([]ScrubReport, error) {
	if len(ids) == 0 {
		for _, v := range s.opts.Store.Volumes() {
			ids = append(ids, v.ID())
		}
	}
	if len(ids) == 0 {
		return nil, nil
	}
	if _, err := s.ScrubNow(ids...); err != nil {
		return nil, err
	}
	tick := time.NewTicker(scrubPoll)
	defer tick.Stop()
	for s.scrubs.busy(ids) {
		if s.isStopping() {
			return nil, fmt.Errorf("%w: this node is about to stop", volume.ErrUnavailable)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, fmt.Errorf("the scrub is still running: %w", ctx.Err())
		}
	}
	return slices.DeleteFunc(s.ScrubStatus(), func(r ScrubReport) bool { return !slices.Contains(ids, r.Volume) }), nil
}

// busy reports whether one of these volumes was asked for and is not done.
func (c *scrubs) busy(ids []volume.ID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(ids, func(id volume.ID) bool { return slices.Contains(c.asked, id) || c.awaited && c.running == id })
}

func (s *Server) wakeScrub() {
	select {
	case s.scrubs.wake <- struct{}{}:
	default:
	}
}

// ScrubStatus reports on the volumes of this node, by number.
func (s *Server) ScrubStatus() []ScrubReport {
	list := []ScrubReport{}
	c := s.scrubs
	for _, v := range s.opts.Store.Volumes() {
		state := v.ScrubState()
		c.mu.Lock()
		r := c.last[v.ID()]
		r.Running, r.Waiting = c.running == v.ID(), slices.Contains(c.asked, v.ID())
		r.Problems = slices.Clone(r.Problems)
		c.mu.Unlock()
		r.Volume, r.Pos, r.Size, r.Done = v.ID(), state.Pos, v.End(), state.Done
		list = append(list, r)
	}
	return list
}

// scrubLoop scrubs one volume at a time: first those that were asked for, then those whose
// last pass is longer ago than Options.Scrub.
func (s *Server) scrubLoop(ctx context.Context) {
	idle := scrubIdle
	if s.opts.Scrub > 0 {
		idle = min(idle, s.opts.Scrub)
	}
	tick := time.NewTicker(idle)
	defer tick.Stop()
	for ctx.Err() == nil {
		v, asked := s.nextScrub()
		if v != nil {
			s.scrub(ctx, v, asked)
			continue
		}
		select {
		case <-ctx.Done():
		case <-s.scrubs.wake:
		case <-tick.C:
		}
	}
}

// nextScrub picks a volume; nil if nothing is due.
func (s *Server) nextScrub() (v *store.Volume, asked bool) {
	c, now := s.scrubs, s.opts.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.asked) > 0 {
		id := c.asked[0]
		c.asked = c.asked[1:]
		if v, err := s.opts.Store.Volume(id); err == nil {
			c.running, c.awaited = id, true
			return v, true
		}
	}
	if s.opts.Scrub <= 0 {
		return nil, false
	}
	var oldest, behind time.Time
	for _, other := range s.opts.Store.Volumes() {
		if other.Failed() != nil || other.End() <= store.SuperBlockSize {
			continue
		}
		done := other.ScrubState().Done
		last := done
		if last.IsZero() { // never scrubbed: it has waited since this process started
			last = s.began
		}
		if behind.IsZero() || last.Before(behind) {
			behind = last
		}
		due := now.Sub(done) >= s.opts.Scrub && s.placed(other) && now.Sub(c.failed[other.ID()]) >= scrubAgain
		if due && (v == nil || done.Before(oldest)) {
			v, oldest = other, done
		}
	}
	c.oldest.Store(max(behind.Unix(), 0))
	if v != nil {
		c.running, c.awaited = v.ID(), false
	}
	return v, false
}

// placed reports whether it is known where the other copies of a volume are, so
// that damage can be repaired.
func (s *Server) placed(v *store.Volume) bool {
	r := s.copy(v.ID())
	return r == nil || r.Entry().Epoch != 0
}

// scrubRate returns the rate at which all volumes are scrubbed in half of the period.
func (s *Server) scrubRate() int64 {
	var all int64
	for _, v := range s.opts.Store.Volumes() {
		all += v.End()
	}
	return max(scrubRateLeast, int64(2*float64(all)/s.opts.Scrub.Seconds()))
}

// scrub makes one pass over a volume.
func (s *Server) scrub(ctx context.Context, v *store.Volume, asked bool) {
	c, id := s.scrubs, v.ID()
	c.mu.Lock()
	c.last[id] = ScrubReport{}
	c.mu.Unlock()
	met := map[store.Place]bool{}
	o := s.scrubOptions(id, func(d store.Damage) {
		s.tell(id, d)
		if !d.Removed {
			s.note(v, d)
		}
		met[d.Place] = true
		c.mu.Lock()
		defer c.mu.Unlock()
		r := c.last[id]
		r.Bad++
		if d.Repaired {
			r.Repaired++
		}
		if len(r.Problems) < scrubProblems {
			r.Problems = append(r.Problems, ScrubProblem{d, hexKey(d.Key)})
		}
		c.last[id] = r
	})
	if o.Anew = asked; asked {
		o.Rate = scrubRateAsked
	} else {
		o.Rate = s.scrubRate()
	}
	err := v.Scrub(ctx, o)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = 0
	delete(c.failed, id)
	if err == nil && asked { // it was a whole pass
		maps.DeleteFunc(c.bad[id].at, func(at store.Place, _ badPlace) bool { return !met[at] })
	}
	if err == nil || ctx.Err() != nil {
		return
	}
	c.failed[id] = s.opts.Now()
	r := c.last[id]
	r.Err = err.Error()
	c.last[id] = r
	if errors.Is(err, volume.ErrCorrupt) {
		s.log.Error("volume cannot be scrubbed", "volume", id, "err", err)
	} else {
		s.log.Info("scrub did not finish and will be retried", "volume", id, "err", err)
	}
}

// mendSoon has failed repairs retried soon: damage was found just now, or a copy with good
// bytes may have come in sync.
func (s *Server) mendSoon() {
	select {
	case s.scrubs.hope <- struct{}{}:
	default:
	}
}

// retryRepairs queues the failed repairs again, as the node with good bytes may have been
// away. It returns how many they are.
func (s *Server) retryRepairs() int {
	again := s.badRecords()
	for _, q := range again {
		s.scrubs.queue(q)
	}
	return len(again)
}

// badRecords lists the failed repairs that can be retried: records, and blocks of shards,
// of the copies that are here now.
func (s *Server) badRecords() (list []store.BadPlace) {
	s.scrubs.mu.Lock()
	all := maps.Clone(s.scrubs.bad)
	s.scrubs.mu.Unlock()
	for id, b := range all {
		if r := s.copy(id); r == nil || r.Report().Copy != b.copy || r.Report().Generation != b.generation {
			continue
		}
		s.scrubs.mu.Lock()
		for at, p := range b.at {
			if p.retry {
				list = append(list, store.BadPlace{Volume: id, Place: at})
			}
		}
		s.scrubs.mu.Unlock()
	}
	return list
}

// known reports whether a record is known to be bad, so that it is not reported again.
func (s *Server) known(q store.BadPlace) bool {
	s.scrubs.mu.Lock()
	defer s.scrubs.mu.Unlock()
	_, bad := s.scrubs.bad[q.Volume].at[q.Place]
	return bad
}

// repaired notes that a record found bad before was repaired.
func (s *Server) repaired(q store.BadPlace) {
	s.scrubs.mu.Lock()
	defer s.scrubs.mu.Unlock()
	r := s.scrubs.last[q.Volume]
	r.Problems = slices.Clone(r.Problems)
	for i, p := range r.Problems {
		if p.Place == q.Place && !p.Repaired {
			r.Problems[i].Repaired, r.Problems[i].Err = true, ""
			r.Repaired++
		}
	}
	s.scrubs.last[q.Volume] = r
}

func hexKey(k volume.Key) string {
	if k == 0 {
		return ""
	}
	return strconv.FormatUint(uint64(k), 16)
}

// scrubOptions returns the options for scrubbing a copy here. Good bytes for a repair come
// from another holder.
func (s *Server) scrubOptions(id volume.ID, found func(store.Damage)) store.Scrub {
	o := store.Scrub{
		Read:  func(n int64) { s.metrics.scrubbed.Add(float64(n)) },
		Found: found,
	}
	if r := s.copy(id); r != nil {
		o.Repair = func(ctx context.Context, offset, length int64) ([]byte, error) {
			return s.fetch(ctx, r.Entry(), r.Report().Generation, offset, length)
		}
		o.Rows = func(ctx context.Context, p []byte, at int64) (int, error) {
			e := r.Entry()
			if e.Coding == nil {
				return 0, fmt.Errorf("%w: volume %d is no longer in shards", volume.ErrStale, id)
			}
			e.InSync = slices.DeleteFunc(slices.Clone(e.InSync), func(h volume.Holder) bool { return h.Node == s.opts.Node })
			return (&joinSource{s: s, e: e}).Rows(ctx, p, at)
		}
	}
	return o
}

// tell logs damage. It counts damage only once, as each pass finds again what could not be
// repaired.
func (s *Server) tell(id volume.ID, d store.Damage) {
	if !s.known(store.BadPlace{Volume: id, Place: d.Place}) {
		s.metrics.damaged.Inc()
	}
	if d.Repaired {
		s.metrics.repaired.Inc()
		s.log.Warn("damage was repaired", "volume", id, "key", hexKey(d.Key), "file", cmp.Or(d.File, ".dat"), "offset", d.Offset, "what", d.What)
		return
	}
	s.log.Error("damage could not be repaired", "volume", id, "key", hexKey(d.Key), "file", cmp.Or(d.File, ".dat"), "offset", d.Offset, "what", d.What, "err", d.Err)
}

// mendLater queues the record that a read found damaged. If the queue is full, the next
// read or pass will find it again.
func (s *Server) mendLater(id volume.ID, err error) {
	var bad *volume.CorruptError
	if !errors.As(err, &bad) {
		return
	}
	s.scrubs.queue(store.BadPlace{Volume: id, Place: store.Place{Offset: bad.Offset}})
}

func (c *scrubs) queue(q store.BadPlace) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mending[q] {
		return
	}
	select {
	case c.mend <- q:
		c.mending[q] = true
	default:
	}
}

// mendLoop repairs the records that reads found damaged. It retries failed repairs, soon
// at first and then less and less often.
func (s *Server) mendLoop(ctx context.Context) {
	again, pause := time.NewTimer(mendFirst), mendFirst
	again.Stop() // until there is something
	defer again.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.scrubs.hope:
			pause = mendFirst
			again.Reset(pause)
		case <-again.C:
			if s.retryRepairs() > 0 {
				pause = min(2*pause, mendLast)
				again.Reset(pause)
			}
		case q := <-s.opts.Store.Bad():
			s.scrubs.queue(q)
		case q := <-s.scrubs.mend:
			s.mend(ctx, q)
			s.scrubs.mu.Lock()
			delete(s.scrubs.mending, q)
			s.scrubs.mu.Unlock()
		}
	}
}

func (s *Server) mend(ctx context.Context, q store.BadPlace) {
	ctx, cancel := progress.Limit(ctx, mendLimit)
	defer cancel()
	v, err := s.opts.Store.Volume(q.Volume)
	if err != nil || v.Foreign() {
		return
	}
	known := s.known(q)
	bad, err := v.Mend(ctx, q.Place, s.scrubOptions(q.Volume, func(d store.Damage) {
		if d.Repaired || !known {
			s.tell(q.Volume, d)
		}
		s.note(v, d)
		if d.Repaired {
			s.repaired(q)
		}
	}))
	// If the record is good, the index may point to a wrong one. Then the whole volume is
	// scrubbed, unless a pass has just ended, which would find no more.
	if (err != nil || !bad) && q.File == "" && s.opts.Now().Sub(v.ScrubState().Done) >= scrubAgain {
		if _, err := s.ScrubNow(q.Volume); err != nil {
			s.log.Debug("cannot start a scrub after a failed read", "volume", q.Volume, "err", err)
		}
	}
}
