package leader

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

// moveTracker holds the state of balancing that operators see, and their requests in this term.
type moveTracker struct {
	whyOff                func() string // Options.WhyBalancePaused
	started, startedBytes atomic.Int64  // of the moves begun

	mu          sync.Mutex
	manual      bool      // an operator started balancing: master.balance is ignored until the disks are even
	waitsFor    string    // what comes before moves now; "" for nothing
	pausedUntil time.Time // no move begins before that, because an operator said so

	checkedAt time.Time
	list      []cluster.ViewMove // those under way, then those to come
	spread    []cluster.ViewSpread
	remaining map[volume.ID]int64 // bytes that each move under way still needed at the last check
	copied    []byteSample        // samples of the bytes copied by all moves, over the last rateWindow
}

// startManual ends a pause, and lets volumes move whatever master.balance says. It reports whether manual
// balancing was off before.
func (m *moveTracker) startManual() (wasOff bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	wasOff = !m.manual
	m.manual, m.pausedUntil = true, time.Time{}
	return wasOff
}

func (m *moveTracker) pause(until time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.manual, m.pausedUntil = false, until
}

func (m *moveTracker) isPaused(now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return now.Before(m.pausedUntil)
}

func (m *moveTracker) isManual() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.manual
}

// noteBalanced ends manual balancing, because the disks and the primaries are as even as they can get.
func (m *moveTracker) noteBalanced() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.manual, m.waitsFor = false, ""
}

func (m *moveTracker) noteWaitsFor(repair, drain bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waitsFor = ""
	switch {
	case repair:
		m.waitsFor = "repairs come first"
	case drain:
		m.waitsFor = "drains come first"
	}
}

// whyPaused says why no volume may begin to move now; "" if volumes may. An operator's pause comes first. If an
// operator has started balancing, master.balance does not count.
func (m *moveTracker) whyPaused() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Now().Before(m.pausedUntil) {
		return "paused until " + m.pausedUntil.Format(time.TimeOnly)
	}
	if m.manual {
		return ""
	}
	return m.whyOff()
}

// isRelieving reports whether a volume is moving out of a directory, or is going to because that is too full.
func (m *moveTracker) isRelieving(at placement.Location) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	paused := time.Now().Before(m.pausedUntil)
	return slices.ContainsFunc(m.list, func(move cluster.ViewMove) bool {
		leavesIt := move.From == at.Node && move.FromDir == at.Dir
		return leavesIt && (move.UnderWay || move.Relief && !paused)
	})
}

// trackMoves records for the status which moves are under way, how fast they go, and which are to come. It does so at
// most once per balanceInterval.
func (t *term) trackMoves(view placement.View, now time.Time) {
	m := &t.moves
	m.mu.Lock()
	defer m.mu.Unlock()
	if now.Sub(m.checkedAt) < balanceInterval {
		return
	}
	plan, running := t.balancer.currentPlan(view, t.currentSettings(), now), placement.MovesUnderWay(view)
	m.checkedAt, m.spread, m.list = now, plan.Spread, running
	for _, move := range plan.Moves {
		begunSincePlan := slices.ContainsFunc(running, func(u cluster.ViewMove) bool { return u.Volume == move.Volume })
		if !begunSincePlan {
			m.list = append(m.list, move)
		}
	}
	m.sampleProgress(running, now)
}

// sampleProgress adds a sample of the bytes that all moves have copied so far, from which their rate is computed. It
// forgets all samples when no move is running.
func (m *moveTracker) sampleProgress(running []cluster.ViewMove, now time.Time) {
	remainingBefore := m.remaining
	m.remaining = map[volume.ID]int64{}
	for _, move := range running {
		m.remaining[move.Volume] = move.Bytes
	}
	if len(running) == 0 {
		m.copied = nil
		return
	}
	var copiedBytes int64 // the last sample, plus what each move has copied since
	if len(m.copied) > 0 {
		copiedBytes = m.copied[len(m.copied)-1].bytes
	}
	for id, bytesLeftThen := range remainingBefore {
		copiedBytes += max(bytesLeftThen-m.remaining[id], 0) // a move that has ended counts as fully copied
	}
	m.copied = append(withinRateWindow(m.copied, now), byteSample{now, copiedBytes})
}

// rate returns how many bytes are copied per second; 0 while that is unknown.
func (m *moveTracker) rate() int64 {
	if len(m.copied) < 2 {
		return 0
	}
	first, last := m.copied[0], m.copied[len(m.copied)-1]
	return int64(float64(last.bytes-first.bytes) / last.at.Sub(first.at).Seconds())
}

// status returns the state of balancing for operators: the moves that trackMoves saw last, the work and
// time left, and why moves are paused.
func (m *moveTracker) status() cluster.ViewBalance {
	whyPaused := m.whyPaused() // it takes the lock itself
	m.mu.Lock()
	defer m.mu.Unlock()
	var v cluster.ViewBalance
	for _, move := range m.list {
		v.Work.Copies++
		v.Work.Bytes += move.Bytes
	}
	if v.Work.Copies > 0 { // otherwise nothing waits
		v.Rests = cmp.Or(whyPaused, m.waitsFor)
	}
	v.Work.Rate = m.rate()
	switch {
	case v.Work.Rate > 0:
		v.Work.Seconds = secondsToCopy(v.Work.Bytes, v.Work.Rate)
	case v.Work.Copies > 0:
		v.Work.Seconds = cluster.UnknownSeconds
	}
	v.Spread, v.Moves = m.spread, slices.Clone(m.list[:min(len(m.list), maxExplained)])
	v.More = len(m.list) - len(v.Moves)
	return v
}

// maxPauseSeconds bounds a pause, in seconds: master.balance is for longer ones.
const maxPauseSeconds = 24 * 60 * 60

// handleBalance starts balancing, or pauses it for b.Pause seconds. A dry run does neither. The outcome is the state of
// balancing, with the volumes that are to move.
func (t *term) handleBalance(ctx context.Context, b cluster.Balance) (cluster.Outcome, error) {
	cat, _ := t.opt.Log.Catalog()
	now := time.Now()
	t.trackMoves(t.topo.View(cat, now), now)
	switch {
	case b.DryRun: // it only wants the outcome
	case b.Pause > 0:
		t.moves.pause(now.Add(time.Duration(min(b.Pause, maxPauseSeconds)) * time.Second))
	default:
		// The first move rules out a downgrade, which the request may forbid. That is harmless if nothing is to move.
		if err := t.checkWayBack(ctx, moveVersion); err != nil && len(t.moves.status().Moves) > 0 {
			return cluster.Outcome{}, err
		}
		if wasOff := t.moves.startManual(); wasOff {
			t.log.Info("operator started balancing")
			t.requestSurvey()
		}
	}
	v := t.moves.status()
	return cluster.Outcome{Balance: &v}, nil
}

// moveVersion is the first protocol version that knows moves.
const moveVersion = 2

// describePlannedMove says where a volume is to move, when and why. It returns "" if the volume stays, or is
// moving already.
func describePlannedMove(balance cluster.ViewBalance, id volume.ID) string {
	isPlanned := func(m cluster.ViewMove) bool { return m.Volume == id && !m.UnderWay }
	movesAhead := slices.IndexFunc(balance.Moves, isPlanned) // the list is in the order of the moves
	if movesAhead < 0 {
		return ""
	}
	m := balance.Moves[movesAhead]
	to := "node " + string(m.To)
	if m.To == m.From {
		to = m.ToDir
	}
	when := "next"
	if movesAhead > 0 {
		when = fmt.Sprintf("after %d more", movesAhead)
	}
	if balance.Rests != "" && !m.Relief { // moves are held up, except those off a nearly full disk
		when += ", but not now (" + balance.Rests + ")"
	}
	return fmt.Sprintf("the copy on node %s will move to %s, %s: %s", m.From, to, when, m.Reason)
}
