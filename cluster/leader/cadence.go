package leader

import (
	"sync/atomic"
	"time"

	"weedd/cluster/placement"
	"weedd/volume/base/pace"
)

// A *round* plans for the volumes that are not at rest. A *survey* is a round that also examines
// all volumes: for times to live, compactions, shards and balance.

const (
	// roundInterval is the time between two rounds while anything is in motion, unless a signal
	// calls for one sooner.
	roundInterval = 250 * time.Millisecond
	// minRoundDelay is how long a round waits for more signals: what happens together
	// is decided together.
	minRoundDelay = 5 * time.Millisecond
	// maxRoundDelay bounds that wait when planning takes long.
	maxRoundDelay = 250 * time.Millisecond
	// quietAfter is how long rounds continue after the last change, so that the checks with
	// longer intervals see it.
	quietAfter = progressInterval + roundInterval
	// quietSurveyInterval is the time between two surveys of a small cluster after that.
	quietSurveyInterval = 2 * time.Second
	// surveyPausePerVolume spaces the surveys of a large cluster, so that they take about a
	// hundredth of a core. While work waits for them, they are surveyFactor times as frequent.
	// While nothing changes, they are surveyFactor times as rare.
	surveyPausePerVolume = time.Millisecond
	surveyFactor         = 10
	// failoverPerVolume is how long a survey waits after a node went down. Rounds wait for a
	// survey, and the failover must not.
	failoverPerVolume = 30 * time.Microsecond
)

// cadence decides when rounds and surveys are due. Only the round loop uses it, apart from
// requestSurvey.
type cadence struct {
	changedAt    time.Time     // when something was last in motion
	roundAt      time.Time     // when the last round began
	scheduledAt  time.Time     // when the last survey began, or was skipped
	surveyedAt   time.Time     // when the last one began
	planDuration time.Duration // what the last plan took
	nodesDown    int           // in the last round
	heldUntil    time.Time     // see noteNodes
	requested    atomic.Bool   // see requestSurvey
	wasRequested bool          // the last survey was
}

// begin starts the cadence of a term. A large cluster has time to report before its first survey.
func (p *cadence) begin(now time.Time) {
	p.changedAt, p.scheduledAt = now, now.Add(-roundInterval)
	p.requestSurvey()
}

// requestSurvey notes that work waits for the next survey. It does not wake the round loop.
func (p *cadence) requestSurvey() { p.requested.Store(true) }

// noteNodes delays the next survey if a node has gone down, so that the failover need not wait for a pass over all
// volumes. Each survey is delayed only once. Otherwise a node that comes and goes would prevent all surveys.
func (p *cadence) noteNodes(nodes []placement.Node, volumes int, now time.Time) {
	down := 0
	for i := range nodes {
		if !nodes[i].Alive {
			down++
		}
	}
	if down > p.nodesDown && !p.hasDelayedSurvey(volumes) {
		p.heldUntil = now.Add(time.Duration(volumes) * failoverPerVolume)
	}
	p.nodesDown = down
}

// hasDelayedSurvey reports whether noteNodes has already held the next survey back beyond the time at which it is due.
func (p *cadence) hasDelayedSurvey(volumes int) bool { return p.heldUntil.After(p.nextSurvey(volumes)) }

// beginRound notes that a round begins, and reports whether it is a survey: a round that looks at all volumes. A
// survey that is due may be skipped, unless it was requested.
func (p *cadence) beginRound(volumes int, now time.Time) (survey bool) {
	p.roundAt = now
	if now.Before(p.nextSurvey(volumes)) || now.Before(p.heldUntil) {
		return false
	}
	// The schedule moves on even if the survey is skipped. An overdue survey would begin with the first sign of a
	// failure, and delay the failover.
	p.scheduledAt = now
	p.wasRequested = p.requested.Swap(false)
	if !p.wasRequested && p.maySkipSurvey(volumes, now) {
		return false
	}
	p.surveyedAt = now
	return true
}

// maySkipSurvey reports whether a survey that is due can be left out, because nothing has changed since a recent one.
func (p *cadence) maySkipSurvey(volumes int, now time.Time) bool {
	nothingHasChanged := p.isQuiet() && p.changedAt.Before(p.surveyedAt)
	return nothingHasChanged && now.Sub(p.surveyedAt) < longestSurveyPause(volumes)
}

// longestSurveyPause returns for how long surveys may be skipped while nothing changes.
func longestSurveyPause(volumes int) time.Duration {
	return time.Duration(volumes) * surveyPausePerVolume * surveyFactor
}

// isQuiet reports whether nothing had been in motion for quietAfter when the last round began.
func (p *cadence) isQuiet() bool { return p.roundAt.Sub(p.changedAt) >= quietAfter }

// nextSurvey returns when the next survey is due. The pause grows with the number of volumes. It is shorter if a
// survey was requested, and longer in a quiet cluster.
func (p *cadence) nextSurvey(volumes int) time.Time {
	switch pause := time.Duration(volumes) * surveyPausePerVolume; {
	case p.requested.Load():
		return p.scheduledAt.Add(max(roundInterval, pause/surveyFactor))
	case p.isQuiet():
		// The survey begins at due, rounded down to a second, to share its wakeup with other periodic work.
		due := p.scheduledAt.Add(max(quietSurveyInterval, pause))
		return pace.NextTick(due.Add(-time.Second), time.Second)
	default:
		return p.scheduledAt.Add(max(roundInterval, pause))
	}
}

// nextRound returns when the next round is due if no signal comes. While anything is in motion, that is
// roundInterval after the last one. In a quiet cluster it is the next survey, or steadyUntil if that is
// earlier: until then no volume needs a round unless something changes.
func (p *cadence) nextRound(volumes int, steadyUntil time.Time) time.Time {
	soonest := p.roundAt.Add(roundInterval)
	if !p.isQuiet() {
		return soonest
	}
	next := p.nextSurvey(volumes)
	if steadyUntil.Before(next) {
		next = steadyUntil
	}
	if next.Before(soonest) {
		return soonest
	}
	return next
}

// roundDelay returns the least pause between two rounds, so that planning takes a fifth of one core
// at most.
func (p *cadence) roundDelay() time.Duration {
	return min(max(minRoundDelay, 4*p.planDuration), maxRoundDelay)
}
