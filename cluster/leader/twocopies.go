package leader

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

// placePatience is how long requests for two copies wait for a place that may be about to appear.
const placePatience = 2 * time.Second

var errLagging = fmt.Errorf("%w: the node that could take a second copy is catching up", volume.ErrUnavailable)

// refuseTwoCopies decides the answer to a request for a volume with two copies, or three, whose attempt has failed with
// err. It returns the error for the caller, or nil if the request should go on waiting. It waits only if the copies
// lack a place for a cause that may soon pass, and only while that shortage is younger than placePatience.
func (t *term) refuseTwoCopies(wanted place, err error) error {
	isTemporary := volume.IsAny(err, errLagging, errGrowBackoff, errFreeingSlots, volume.ErrRoomComing)
	if !isTemporary && !volume.IsAny(err, placement.ErrAway, volume.ErrNoSpace, volume.ErrUnsatisfiable) {
		return err // the cause is not a lack of nodes or of space
	}
	awaitsReports := time.Since(t.began) < startupGrace && !t.topo.AllReported()
	maySoonPass := isTemporary || awaitsReports
	switch {
	case maySoonPass && t.shortages.age(wanted, time.Now()) < placePatience:
		return nil
	case !t.topo.AllReported() && t.provesDeposed(): // the missing nodes may report to a new leader
		return &cluster.NotLeaderError{}
	case errors.Is(err, volume.ErrUnavailable): // the calling master would retry this error, but the wait is over
		return fmt.Errorf("%w now: %v", volume.ErrUnsatisfiable, err)
	}
	return err
}

// provesDeposed reports whether this master has certainly lost the lead. It asks the other masters, and waits for
// placePatience at most.
func (t *term) provesDeposed() bool {
	ctx, cancel := context.WithTimeout(t.ctx, placePatience)
	defer cancel()
	err := t.opt.ConfirmLeadership(ctx)
	return errors.Is(err, volume.ErrNotLeader) || t.ctx.Err() != nil
}

// place is what a request for two copies, or three, waits for.
type place struct {
	spec        volume.Spec
	threeCopies bool
}

// shortages remembers since when requests have waited for each place. So a shortage that lasts
// delays only its first uploads.
type shortages struct {
	mu     sync.Mutex
	places map[place]shortage
}

type shortage struct{ began, seen time.Time }

// age notes that a request waits for a place, and returns how long requests have done so. A shortage that no request
// has met for placePatience is forgotten.
func (s *shortages) age(wanted place, now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.places, func(_ place, known shortage) bool { return now.Sub(known.seen) > placePatience })
	began := now
	if known, ok := s.places[wanted]; ok {
		began = known.began
	}
	s.places[wanted] = shortage{began, now}
	return now.Sub(began)
}

// end forgets a shortage once a request has got its place, so that the next one has the whole placePatience again.
func (s *shortages) end(wanted place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.places, wanted)
}

const loneWrites problemType = "lone-writes"

// loneWriteProblems warns of the writes that were lately acknowledged with one copy, as long as some volume lacks its
// second copy. The writes of nodes that are down count too, since such a node may have the only copy.
func loneWriteProblems(members []cluster.Node, troubled placement.View, v *cluster.View) []cluster.ViewProblem {
	var writes uint64
	for _, n := range members {
		writes += n.LoneWrites
	}
	lacksCopy := func(vol placement.Volume) bool { return vol.Entry.LacksSecondCopy() }
	if writes == 0 || !slices.ContainsFunc(troubled.Volumes, lacksCopy) {
		return nil
	}
	if v.IsOnlyDisks() && !v.Disks.AcceptsOneCopy {
		p := warnProblem(loneWrites,
			"weedd has recently acknowledged %s with only one copy, because the file id tied the write to one volume",
			volume.Count(writes, "write"))
		return []cluster.ViewProblem{withFirstStep(p, "give the volumes their copies back, as the other problems say")}
	}
	p := warnProblem(loneWrites, "weedd has recently acknowledged %s with only one copy, "+
		"because no other host could take a second one, or because the file id tied the write to one volume",
		volume.Count(writes, "write"))
	return []cluster.ViewProblem{withFirstStep(p, "give the volumes their copies back, as the other problems say; "+
		"to refuse such uploads instead, set master.require_two_copies")}
}
