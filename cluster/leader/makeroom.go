package leader

import (
	"context"
	"maps"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

const uploadsSlowed problemType = "uploads-slowed"

const (
	// Uploads are paced so that they would fill the room that is left in the time of stepsAhead conversions or
	// compactions. So they go as fast as room is freed, and never find the disks full. A step counts as minStep at
	// least.
	stepsAhead = 2
	minStep    = time.Second
	// paceMemory is how long a master's request for the pace counts.
	paceMemory = 3 * time.Second
)

// roomMaker follows the work that frees room on pressed disks, and sets the pace of uploads by it. Safe for concurrent
// use.
type roomMaker struct {
	mu         sync.Mutex
	work       placement.RoomWork      // at the last survey
	startedAt  map[volume.ID]time.Time // of the steps that are running
	ranAt      time.Time               // when one last was
	lastStep   time.Duration           // what the last one took
	rewrites   rewriteSeries
	rate       int64     // of all masters together; 0 is no limit
	heldBackAt time.Time // since when requests for a new volume wait; see holdsBackGrowth
	askedAt    map[volume.NodeID]time.Time
	slowedAt   time.Time // when a master last said that uploads had waited
}

// surveyRoom finds the compactions and conversions that free room on disks which are short of it, and sets the pace of
// uploads by them. It also closes the open volumes that are to go into shards.
func (t *term) surveyRoom(view placement.View, now time.Time) {
	removableBytes := func() int64 { // of S3's deleted objects, if their blobs can be removed at once
		if objects, canBeRemoved := t.deletedObjects(t.opt.S3()); canBeRemoved {
			return objects.GarbageBytes
		}
		return 0
	}
	work := placement.PlanRoom(view, t.opt.Placement, t.automaticCoding(now), removableBytes)
	t.roomMaker.update(work, now)
	if len(work.Close) > 0 {
		t.proposeSteps(work.Close)
	}
	if work.IsComing() { // room is being freed, and the pace of uploads must follow that closely
		t.cadence.requestSurvey()
	}
}

// update records the work that a survey has found, and derives from it the rate of uploads; see stepsAhead.
func (r *roomMaker) update(work placement.RoomWork, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.work = work
	r.rewrites.update(work, now)
	stepDuration := r.noteStepsLocked(now)
	bytes, period := work.UploadRoom, stepsAhead*stepDuration
	if r.rewrites.gain > 0 { // from one rewrite to the next, uploads may take only what one gains
		bytes, period = min(bytes, r.rewrites.gain), max(period, r.rewrites.interval)
	}
	r.rate = 0
	if work.IsComing() {
		r.rate = max(int64(float64(bytes)/period.Seconds()), 1) // 0 would mean no limit
	}
}

// rewriteSeries describes the rewrites that follow one another in a tight store. Each frees room only with the shards
// after it.
type rewriteSeries struct {
	gain      int64 // placement.RoomWork.RewriteGain of the last one
	isRunning bool
	beganAt   time.Time     // the last one
	interval  time.Duration // between the last two
}

// update notes, for a rewrite that has just begun, its gain (the bytes that uploads may take for it) and the time since
// the previous one began. The series ends when the store is no longer tight, which means close to full.
func (s *rewriteSeries) update(work placement.RoomWork, now time.Time) {
	if !work.IsTight {
		*s = rewriteSeries{}
		return
	}
	begins := work.RewriteGain > 0 && !s.isRunning
	s.isRunning = work.RewriteGain > 0
	if !begins {
		return
	}
	if s.gain > 0 {
		s.interval = now.Sub(s.beganAt)
	}
	s.gain, s.beganAt = work.RewriteGain, now
}

// noteStepsLocked notes which steps have begun and ended since the last survey. A step is a conversion or a compaction.
// It returns how long a step is expected to take: the longest of the last step, the oldest running one, and minStep.
func (r *roomMaker) noteStepsLocked(now time.Time) time.Duration {
	running, longest := map[volume.ID]time.Time{}, time.Duration(0)
	for _, id := range r.work.Running {
		began, ok := r.startedAt[id]
		if !ok {
			began = now
		}
		running[id] = began
		longest = max(longest, now.Sub(began))
		r.ranAt = now
	}
	for id, began := range r.startedAt {
		if _, goesOn := running[id]; !goesOn {
			r.lastStep = now.Sub(began)
		}
	}
	r.startedAt = running
	return max(r.lastStep, longest, minStep)
}

func (r *roomMaker) current() placement.RoomWork {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.work
}

// hasLatelyRun reports whether a step runs, or has ended so lately that the room which it freed may not be reported
// yet.
func (r *roomMaker) hasLatelyRun(now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return now.Sub(r.ranAt) < forecastLag
}

// holdsBackGrowth reports whether an upload that finds no open volume must wait, instead of getting a new volume.
// Rewrites fill the disks in turn, so a volume that lacks only room will soon open again, while a new volume would stay
// for good. A wait lasts forecastLag at most.
func (r *roomMaker) holdsBackGrowth(view placement.View, spec volume.Spec, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.rewrites.gain == 0 || placement.CountWithoutRoom(view, spec) == 0 {
		return false
	}
	if now.Sub(r.heldBackAt) > 2*forecastLag { // a new wait begins only after an equally long time without one
		r.heldBackAt = now
	}
	return now.Sub(r.heldBackAt) < forecastLag
}

// isUrgent reports whether uploads need the room that conversions and compactions free. If so, that work does not
// yield to clients; see volume.Orders.Pressed.
func (r *roomMaker) isUrgent(now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.work.Codes || r.rewrites.gain > 0 || r.slowsLocked(now)
}

// slowsLocked reports whether uploads have a limit, and have lately had to wait for it.
func (r *roomMaker) slowsLocked(now time.Time) bool {
	return r.rate > 0 && now.Sub(r.slowedAt) < paceMemory
}

// Pace returns how fast the master that asks may take uploads. Those that have lately asked get equal shares.
func (l *Leader) Pace(ctx context.Context, req cluster.PaceRequest) (cluster.Pace, error) {
	t, err := l.readyTerm(ctx)
	if err != nil {
		return cluster.Pace{}, err
	}
	return t.roomMaker.paceFor(req, time.Now()), nil
}

// paceFor returns the share of the upload rate for the master that sends req; the zero Pace if there is no limit. The
// rate is divided equally among the masters that have asked within paceMemory.
func (r *roomMaker) paceFor(req cluster.PaceRequest, now time.Time) cluster.Pace {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.askedAt, func(_ volume.NodeID, at time.Time) bool { return now.Sub(at) > paceMemory })
	r.askedAt[req.From] = now
	if req.Slowed {
		r.slowedAt = now
	}
	if r.rate == 0 {
		return cluster.Pace{}
	}
	return cluster.Pace{Rate: max(r.rate/int64(len(r.askedAt)), 1), Disk: r.work.Disk} // 0 would mean no limit
}

// problems says that uploads are slowed, if they are.
func (r *roomMaker) problems(now time.Time) []cluster.ViewProblem {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.slowsLocked(now) {
		return nil
	}
	p := infoProblem(uploadsSlowed, "uploads are slowed until the disks have room: %s", describeRoomWork(r.work))
	return []cluster.ViewProblem{withFirstStep(p, "nothing is needed; uploads go on as fast as room is freed")}
}

func describeRoomWork(work placement.RoomWork) string {
	if work.Codes {
		return "volumes are going into shards, which take less room"
	}
	return "compactions are freeing deleted data"
}

// lendingNodes returns the nodes whose room for a compaction is taken by shards, as a set.
func (r *roomMaker) lendingNodes() map[volume.NodeID]bool {
	nodes := map[volume.NodeID]bool{}
	for _, node := range r.current().Lenders {
		nodes[node] = true
	}
	return nodes
}
