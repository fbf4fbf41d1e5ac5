package alerts

import (
	"slices"
	"time"

	"weedd/cluster"
)

const (
	errorPatience   = 5 * time.Minute
	warningPatience = 30 * time.Minute // also for a planned stop
	// joinAfter is from when on a problem goes along with a message that is sent anyway. So a dead host and its
	// degraded volumes are one message.
	joinAfter = 2 * time.Minute
	// endAfter is how long a problem must be absent to end.
	endAfter = 10 * time.Minute
)

// identity says which problems are the same to the owner. All volumes with one kind of trouble have one.
type identity struct {
	Type     string `json:"type"`
	Severity string `json:"severity"`
	About    string `json:"about,omitempty"`
}

// trouble is the problems of one identity.
type trouble struct {
	identity
	problems cluster.ProblemGroup // as last listed
	listed   time.Duration        // in all
	absent   time.Duration        // since it was last listed
}

func (t *trouble) isError() bool   { return t.Severity == cluster.SeverityError }
func (t *trouble) isPlanned() bool { return t.problems[0].Planned }

func (t *trouble) isDue() bool {
	if t.isError() && !t.isPlanned() {
		return t.listed >= errorPatience
	}
	return t.listed >= warningPatience
}

// tracker measures how long problems last. It has no clock.
type tracker struct {
	troubles map[identity]*trouble // those that have not ended
	present  []*trouble            // those of the last status, in its order
	watched  time.Duration         // for how long the status was complete
}

// observe takes a status, which counts for the time step.
func (k *tracker) observe(s Status, step time.Duration) {
	if s.IsComplete {
		k.watched += step
		for _, t := range k.troubles {
			t.absent += step
		}
	}
	k.list(s.Problems)
	isRestart := slices.ContainsFunc(k.present, func(t *trouble) bool { return t.isPlanned() && !t.isDue() })
	for _, t := range k.present {
		t.absent = 0
		// What a restart causes must not add up over all hosts.
		isPaused := isRestart && t.About == "" && t.listed >= joinAfter
		if !isPaused {
			t.listed += step
		}
	}
	for id, t := range k.troubles {
		if t.absent >= endAfter {
			delete(k.troubles, id)
		}
	}
}

// list makes the warnings and errors among problems the present troubles.
func (k *tracker) list(problems []cluster.ViewProblem) {
	if k.troubles == nil {
		k.troubles = map[identity]*trouble{}
	}
	k.present = nil
	seen := map[identity]bool{}
	for _, p := range problems {
		id := identity{p.Type, severityForOwner(p), p.About}
		if id.Severity == cluster.SeverityInfo {
			continue
		}
		if k.troubles[id] == nil {
			k.troubles[id] = &trouble{identity: id}
		}
		t := k.troubles[id]
		if !seen[id] {
			seen[id], t.problems = true, nil
			k.present = append(k.present, t)
		}
		t.problems = append(t.problems, p)
	}
}

// severityForOwner is higher than the status's where the store works as it should, but its data does not arrive or is gone.
func severityForOwner(p cluster.ViewProblem) string {
	switch p.Type {
	case cluster.UploadsRefused, cluster.ObjectsLost, cluster.MassDeletion:
		return cluster.SeverityError
	case cluster.BucketNearQuota:
		return cluster.SeverityWarn
	}
	return p.Severity
}

// hasEnded reports whether a problem has been absent for long enough. It may have been told before this tracker began.
func (k *tracker) hasEnded(id identity) bool { return k.troubles[id] == nil && k.watched >= endAfter }

func (k *tracker) hasDueError() bool {
	return slices.ContainsFunc(k.present, func(t *trouble) bool { return t.isError() && t.isDue() })
}
