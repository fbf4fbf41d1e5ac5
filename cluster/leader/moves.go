package leader

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

// moves holds the state of balancing that operators see, and their requests in this term.
type moves struct {
	mu     sync.Mutex
	byHand bool      // an operator started balancing: master.balance is ignored until the disks are even
	yields string    // what comes before moves now; "" for nothing
	paused time.Time // no move begins before that, because an operator said so
	count  int64     // moves begun
	bytes  int64

	looked time.Time
	shown  []cluster.ViewMove // those under way, then those to come
	spread []cluster.ViewSpread
	lacked map[volume.ID]int64 // bytes that each move under way still needed at the last look
	copied []left              // samples of the bytes copied by all moves, over the last minute
}

// begin lets volumes move whatever master.balance says, and reports whether that is new.
func (m *moves) begin() (news bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	news, m.byHand, m.paused = !m.byHand, true, time.Time{}
	return news
}

// pause lets no volume begin to move before until.
func (m *moves) pause(until time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.byHand, m.paused = false, until
}

// isPaused reports whether an operator wants no volume to begin to move.
func (m *moves) isPaused(now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return now.Before(m.paused)
}

// wanted reports whether an operator started balancing.
func (m *moves) wanted() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.byHand
}

// atRest notes that no move helps any more.
func (m *moves) atRest() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.byHand, m.yields = false, ""
}

// yield notes which other work comes first.
func (m *moves) yield(repair, drain bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch m.yields = ""; {
	case repair:
		m.yields = "repairs come first"
	case drain:
		m.yields = "drains come first"
	}
}

// began counts moves.
func (m *moves) began(all []cluster.ViewMove) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, move := range all {
		m.count++
		m.bytes += move.Bytes
	}
}

// sums returns how many moves began in this term, and their bytes.
func (m *moves) sums() (count, bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.count, m.bytes
}

// balanceRests says why no volume may begin to move now; "" if volumes may. It does not
// apply to moves off a nearly full disk.
func (t *term) balanceRests() string {
	t.moves.mu.Lock()
	defer t.moves.mu.Unlock()
	if time.Now().Before(t.moves.paused) {
		return "paused until " + t.moves.paused.Format(time.TimeOnly)
	}
	if t.moves.byHand || t.opt.BalanceRests == nil {
		return ""
	}
	return t.opt.BalanceRests()
}

// lookAtMoves records which moves are under way, how fast they go, and which are to come.
func (t *term) lookAtMoves(view placement.View, now time.Time) {
	m := &t.moves
	m.mu.Lock()
	defer m.mu.Unlock()
	if now.Sub(m.looked) < balanceLook {
		return
	}
	plan, under := t.balance.plan(view, t.opt.Placement, now), placement.MovesUnderWay(view)
	m.looked, m.spread, m.shown = now, plan.Spread, under
	for _, move := range plan.Moves {
		if !slices.ContainsFunc(under, func(u cluster.ViewMove) bool { return u.Volume == move.Volume }) { // it began after the plan was made
			m.shown = append(m.shown, move)
		}
	}
	m.pace(under, now)
}

// pace records how much the moves under way have copied.
func (m *moves) pace(under []cluster.ViewMove, now time.Time) {
	lacks, got := map[volume.ID]int64{}, int64(0)
	if len(m.copied) > 0 {
		got = m.copied[len(m.copied)-1].bytes
	}
	for _, move := range under {
		lacks[move.Volume] = move.Bytes
	}
	for id, was := range m.lacked {
		got += max(was-lacks[id], 0) // one that is not under way any more has all
	}
	if m.lacked = lacks; len(lacks) == 0 {
		m.copied = nil
		return
	}
	for len(m.copied) > 1 && now.Sub(m.copied[0].at) > progressOver {
		m.copied = m.copied[1:]
	}
	m.copied = append(m.copied, left{now, got})
}

// rate returns how many bytes are copied per second; 0 while that is unknown.
func (m *moves) rate() int64 {
	if len(m.copied) < 2 {
		return 0
	}
	first, last := m.copied[0], m.copied[len(m.copied)-1]
	return int64(float64(last.bytes-first.bytes) / last.at.Sub(first.at).Seconds())
}

// viewBalance returns what lookAtMoves saw last.
func (t *term) viewBalance() cluster.ViewBalance {
	v := cluster.ViewBalance{Rests: t.balanceRests()}
	m := &t.moves
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, move := range m.shown {
		v.Work.Copies++
		v.Work.Bytes += move.Bytes
	}
	if v.Work.Copies == 0 {
		v.Rests = ""
	} else if v.Rests == "" {
		v.Rests = m.yields
	}
	switch v.Work.Rate = m.rate(); {
	case v.Work.Rate > 0:
		v.Work.Seconds = (v.Work.Bytes + v.Work.Rate - 1) / v.Work.Rate
	case v.Work.Copies > 0:
		v.Work.Seconds = -1
	}
	v.Spread, v.Moves = m.spread, slices.Clone(m.shown[:min(len(m.shown), explainMost)])
	v.More = len(m.shown) - len(v.Moves)
	return v
}

// maxPause bounds a pause, in seconds: master.balance is for longer ones.
const maxPause = 24 * 60 * 60

// balanceByHand starts or pauses balancing, or for a dry run only reports which volumes would
// move.
func (t *term) balanceByHand(b cluster.Balance) cluster.Outcome {
	cat, _ := t.opt.Log.Catalog()
	now := time.Now()
	t.lookAtMoves(t.topo.View(cat, now), now)
	switch {
	case b.DryRun:
	case b.Pause > 0:
		t.moves.pause(now.Add(time.Duration(min(b.Pause, maxPause)) * time.Second))
	case t.moves.begin():
		t.log.Info("operator started balancing")
		t.moved.Raise()
	}
	v := t.viewBalance()
	return cluster.Outcome{Balance: &v}
}

// toMove says where a volume is to move, when and why; "" if it stays, or moves already.
func (t *term) toMove(id volume.ID) string {
	b := t.viewBalance()
	i := slices.IndexFunc(b.Moves, func(m cluster.ViewMove) bool { return m.Volume == id && !m.UnderWay })
	if i < 0 {
		return ""
	}
	m, to, when := b.Moves[i], "node "+string(b.Moves[i].To), "next"
	if m.To == m.From {
		to = m.ToDir
	}
	if i > 0 {
		when = fmt.Sprintf("after %d more", i)
	}
	if b.Rests != "" && !m.Relief {
		when += ", but not now (" + b.Rests + ")"
	}
	return fmt.Sprintf("the copy on node %s will move to %s, %s: %s", m.From, to, when, m.Reason)
}
