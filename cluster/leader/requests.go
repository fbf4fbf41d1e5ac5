package leader

import (
	"context"
	"errors"
	"fmt"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

// HandleRequest grants or refuses a request of a copy to change its volume's entry, such as the primary or the
// copies in sync. If another change of the volume is committed first, the request is judged again by the new entry.
//
// It returns the entry in effect afterwards, also beside the error of a refusal, so that the copy learns what holds:
// volume.ErrStale if the request was planned on another entry, and volume.ErrUnavailable if it cannot be granted at
// the moment. The entry is zero if this node does not lead, or there is no such volume (volume.ErrNoVolume).
func (l *Leader) HandleRequest(ctx context.Context, req volume.Request) (volume.Entry, error) {
	t, err := l.readyTerm(ctx)
	if err != nil {
		return volume.Entry{}, err
	}
	t.topo.NoteMessage(req.From.Node, time.Now())
	if req.Kind == volume.RequestRemove && !t.prober.canReach(ctx, req.From.Node) {
		// The requester could become the only copy in sync, and never hear of that decision.
		return t.currentEntryWith(req.Volume, fmt.Errorf(
			"%w: volume %d: node %s cannot be reached by the leader, so it may not remove other copies",
			volume.ErrUnavailable, req.Volume, req.From.Node))
	}
	for { // repeats only if another change of the volume comes first
		cat, _ := t.opt.Log.Catalog()
		e, ok := cat.Volume(req.Volume)
		if !ok {
			return volume.Entry{}, fmt.Errorf("%w: volume %d", volume.ErrNoVolume, req.Volume)
		}
		// req.Replace names copies that can never follow the primary. If the requester has the right to ask, they are
		// marked, and the round loop replaces them later.
		if len(req.Replace) > 0 && placement.CheckRequester(e, req) == nil {
			t.markUnfit(req)
			if len(req.Copies) == 0 { // the request asks for nothing else
				return *e, nil
			}
		}
		if req.Kind == volume.RequestYield { // another copy is to become the primary
			req.Copies = t.primaries.chosenSuccessor(e) // none, unless the leader has ordered this hand-over
		}
		view, vol := t.topo.VolumeView(cat, e, time.Now())
		ch, err := placement.GrantRequest(view, t.currentSettings(), vol, req)
		if err != nil {
			return *e, err
		}
		next, err := t.batcher.proposeChange(cluster.WithReason(ctx, requestReason(req)), ch)
		if req.Kind == volume.RequestLead || req.Kind == volume.RequestMerged {
			t.s3Doubts.note(e) // the volume may have lost blobs; even a proposal that fails may take effect
		}
		if errors.Is(err, volume.ErrStale) {
			continue // another change came first; GrantRequest refuses if that began a new epoch
		}
		if err != nil {
			return t.currentEntryWith(req.Volume, err)
		}
		t.log.Info("request of a copy granted",
			"ask", req.Kind, "volume", req.Volume, "peer", req.From.Node, "epoch", next.Epoch, "failed", req.Failed)
		t.countRepairs(e, next)
		t.propagateRemoval(ctx, e, next)
		return *next, nil
	}
}

// requestReason says why a copy made a request, as the reason that is recorded with the decision; "" if the request
// explains itself. The texts for a removal are about the copy that is to be removed.
func requestReason(req volume.Request) string {
	switch {
	case req.Kind == volume.RequestYield && req.Failed:
		return fmt.Sprintf("the copy on node %s has failed", req.From.Node)
	case req.Kind == volume.RequestYield && req.Proven:
		return fmt.Sprintf(
			"the copy on node %s went back in time, as after a restore: node %s has committed data that it lacks",
			req.From.Node, req.Successor.Node)
	case req.Kind == volume.RequestYield && req.Successor.Node != "":
		return fmt.Sprintf("the copy on node %s is longer", req.Successor.Node)
	case req.Kind == volume.RequestMerged:
		return "its copies are merged"
	case req.Kind == volume.RequestFork:
		return "its copies took different writes, as after a restore; see weedd status"
	case req.Kind == volume.RequestYield && req.NoSpace:
		return fmt.Sprintf("the disk of node %s is full", req.From.Node)
	case req.Kind == volume.RequestRemove && req.Unfit:
		return "it lacks committed data"
	case req.Kind == volume.RequestRemove:
		return fmt.Sprintf("node %s cannot reach it", req.From.Node)
	}
	return ""
}

// markUnfit notes the copies that a primary has found to differ from its own. It does not replace them. The
// round loop does that with its backoff, so that copies which fail again and again cause no storm of new ones.
func (t *term) markUnfit(req volume.Request) {
	if isNew := t.topo.MarkUnfit(req.Volume, req.Replace); isNew {
		t.log.Warn("copies differ from the primary's and will be rebuilt",
			"volume", req.Volume, "peer", req.From.Node, "copies", req.Replace)
		t.observed.Raise()
	}
}

// currentEntryWith returns the volume's present entry together with err, so that a copy whose request was
// refused learns what holds. If the term is over, it returns no entry, because this catalog may be outdated.
func (t *term) currentEntryWith(id volume.ID, err error) (volume.Entry, error) {
	if errors.Is(err, volume.ErrNotLeader) || t.ctx.Err() != nil {
		return volume.Entry{}, err
	}
	cat, _ := t.opt.Log.Catalog()
	e, ok := cat.Volume(id)
	if !ok {
		return volume.Entry{}, fmt.Errorf("%w: volume %d", volume.ErrNoVolume, id)
	}
	return *e, err
}
