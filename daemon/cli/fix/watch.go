package fix

import (
	"maps"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/volume/base/pace"
)

const (
	lookInterval = time.Second
	// calm is how long the steps must stay the same before one is offered.
	calm = 5 * time.Second
	// hesitation is how long a step must have been due before it loses anything. A node that has just started is seen by then.
	hesitation = 25 * time.Second
	// aftermath is how long errors may still end by themselves after a step.
	aftermath = 40 * time.Second
	// patience ends the wait for a status that keeps changing, or is not known yet.
	patience = 10 * time.Minute
)

// watch is what a run has seen of the store.
type watch struct {
	view       cluster.View
	unanswered error // why there is no view
	steps      []step
	dueSince   map[string]time.Time // by the steps' keys
	sameSince  time.Time            // of the steps
	actedAt    time.Time            // the end of this run's last change
}

// look reads the status.
func (r *run) look() {
	r.view, r.unanswered = r.status("--limit", "0")
	r.steps = stepsOf(r.view.Problems)
	now, due := time.Now(), map[string]time.Time{}
	for _, s := range r.steps {
		due[s.key()] = now
		if since, wasDue := r.dueSince[s.key()]; wasDue {
			due[s.key()] = since
		}
	}
	if r.dueSince == nil || !maps.Equal(due, r.dueSince) {
		r.sameSince = now
	}
	r.dueSince = due
}

func (r *run) status(flags ...string) (cluster.View, error) {
	views, err := query[cluster.View](r, append([]string{"status"}, flags...)...)
	if err != nil {
		return cluster.View{}, command.WithExitCode(command.ExitUnreachable, err)
	}
	return views[0], nil
}

// settle looks until the status can be acted on. next returns the step that would be taken.
func (r *run) settle(next func() (procedure, step, bool)) {
	began, isTold := time.Now(), false
	for {
		r.look()
		_, s, isDue := next()
		if r.Ask == nil || r.isSettled(s, isDue, time.Since(began)) || time.Since(began) > patience {
			return
		}
		if !isTold && time.Since(began) > 2*calm {
			r.say("Waiting for the store to settle, and to check its data. Ctrl-C is safe.")
			isTold = true
		}
		if !pace.Sleep(r.ctx, lookInterval) {
			return
		}
	}
}

func (r *run) isSettled(next step, isDue bool, waited time.Duration) bool {
	v := r.view
	concernsObjects := !isDue || slices.Contains([]cluster.RemedyKind{cluster.SearchDisks, cluster.RepairObjects, cluster.RegainMetadata}, next.Kind)
	switch sinceAction := time.Since(r.actedAt); {
	case r.unanswered != nil:
		return sinceAction > aftermath
	case strings.HasPrefix(v.Health(), cluster.NotKnownYet), sinceAction < calm:
		return false
	case waited < aftermath && v.Leader.ID != "" && (v.S3.IsPending() || v.AwaitsReports()): // it is starting
		return false
	case !isDue && slices.ContainsFunc(v.Problems, isError) && waited < 2*calm: // a step may be about to be due
		return false
	case v.S3.IsUnchecked() && v.OutOfReach == "":
		return false
	case concernsObjects && slices.ContainsFunc(v.Problems, isError) && sinceAction < aftermath:
		return false
	}
	return !isDue || time.Since(r.sameSince) >= calm
}

func isError(p cluster.ViewProblem) bool { return p.Severity == cluster.SeverityError }

// lookAgain returns errChanged unless the step is still due.
func (r *run) lookAgain(s step) error {
	r.look()
	if _, isDue := r.dueSince[s.key()]; !isDue {
		return errChanged
	}
	return nil
}

// makeSure is lookAgain before a loss. It goes on looking until the step has been due for long enough.
func (r *run) makeSure(s step) error {
	for isTold := false; ; isTold = true {
		if err := r.lookAgain(s); err != nil {
			return err
		}
		left := hesitation - time.Since(r.dueSince[s.key()])
		if left <= 0 {
			return nil
		}
		if !isTold {
			r.say("Making sure for %.0f s that nothing comes back ...", max(left, time.Second).Seconds())
		}
		if !pace.Sleep(r.ctx, min(left, lookInterval)) {
			return r.ctx.Err()
		}
	}
}
