package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
)

const (
	adoptRetryMin = time.Second // between attempts to adopt a volume, doubling
	adoptRetryMax = 10 * time.Minute
	adoptionGrace = 5 * time.Second // how long a reader waits for the last step of an adoption
)

// adopter creates copies of ours out of foreign files. The orders wait in the table.
type adopter struct {
	*env
	runner *runner
	wakeup chan struct{} // there are volumes to adopt
}

// order takes the leader's order to adopt a volume, and queues it for run. The entry e names the copy h,
// which this node is to create out of SeaweedFS's files. found is what the store has under the volume's
// number, or nil. An order that cannot be carried out is not queued, and the leader gets a report.
func (ad *adopter) order(e volume.Entry, h volume.Holder, found store.Served) {
	_, isOurFormat := found.(*store.Volume)
	if isOurFormat && ad.opts.Ledger.IsOfCluster(e.Volume, found.CopyID()) {
		// An earlier order adopted the files just when e replaced it. The leader can plan with that copy.
		ad.volumes.update(e.Volume, func(st *volumeState) { st.adoption, st.lost = nil, nil })
		ad.volumes.MarkChanged(e.Volume)
		return
	}
	if found == nil || isOurFormat {
		// There are no files of SeaweedFS. An empty copy must not pass for the volume, so none is created.
		ad.volumes.markLost(e, h, volume.CopyReport{State: volume.CopyFailed, Reason: "the files to adopt are not on this node"})
		return
	}
	if ad.opts.Ledger.WasCreated(e.Volume, h.Copy) { // no copy id is used twice (rule R6)
		ad.reportFailure(e, errors.New("the adoption was interrupted in its last step; it must be retried with a new copy id"))
		return
	}
	ad.volumes.update(e.Volume, func(st *volumeState) {
		if st.adoption == nil || st.adoption.entry.Version < e.Version {
			st.adoption = &adoption{entry: e}
		}
	})
	pace.Wake(ad.wakeup)
}

// run adopts volumes one at a time, as each adoption reads a whole volume and keeps
// a list of its files in memory. It does not wait for one whose disk hangs.
func (ad *adopter) run(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // runs before Wait, so that a panic here does not wait for an adoption
	for {
		a, waiting := ad.nextOrder()
		if a != nil && ctx.Err() == nil {
			ended := make(chan struct{})
			work.Go(func() {
				defer close(ended)
				ad.attempt(ctx, a)
			})
			ad.awaitAttempt(ctx, a.entry.Volume, ended)
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-ad.wakeup:
		case <-retryIf(waiting, adoptRetryMin):
		}
	}
}

// awaitAttempt waits until ended is closed, or the disk of the volume hangs.
func (ad *adopter) awaitAttempt(ctx context.Context, id volume.ID, ended <-chan struct{}) {
	tick := time.Tick(adoptRetryMin)
	for !ad.health(id).Unreadable {
		select {
		case <-ended:
			return
		case <-ctx.Done():
			return
		case <-tick:
		}
	}
}

// nextOrder returns the order to adopt that is due, nil if none is, and marks it as under way.
// Orders for disks that cannot be read wait. waiting says that there are orders to come back to.
func (ad *adopter) nextOrder() (next *adoption, waiting bool) {
	ad.volumes.updateAll(func(id volume.ID, st *volumeState) {
		a := st.adoption
		if a == nil || a.hopeless {
			return
		}
		waiting = true
		if st.adopting || ad.health(id).Unreadable || !a.backoff.IsDue(time.Now()) {
			return
		}
		if next == nil || cmp.Or(a.backoff.RetryAt().Compare(next.backoff.RetryAt()), cmp.Compare(id, next.entry.Volume)) < 0 {
			next = a
		}
	})
	if next != nil { // only this loop begins attempts
		ad.volumes.update(next.entry.Volume, func(st *volumeState) { st.adopting = true })
	}
	return next, waiting
}

// attempt tries once to carry out the order a. After a failure it reports that, and sets the
// time of the next attempt.
func (ad *adopter) attempt(ctx context.Context, a *adoption) {
	id := a.entry.Volume
	err := ad.adopt(ctx, a.entry)
	if v, _ := ad.opts.Store.Volume(id); err != nil && v != nil {
		err = nil // an older order has adopted the volume; it was in its last step when this one came
	}
	h, _, _ := a.entry.Holder(ad.opts.Node)
	// A retry cannot help if the files conflict or are damaged, or if the id of the copy is used up (rule R6).
	hopeless := errors.Is(err, volume.ErrExists) || errors.Is(err, volume.ErrCorrupt) || ad.opts.Ledger.WasCreated(id, h.Copy)
	current := false // no newer order has replaced a
	ad.volumes.update(id, func(st *volumeState) {
		st.adopting = false
		current = st.adoption == a
		switch {
		case err == nil && current:
			st.adoption = nil
		case err != nil:
			a.backoff = a.backoff.Failed(time.Now(), adoptRetryMin, adoptRetryMax)
			a.hopeless = hopeless
		}
	})
	if err != nil && current && ctx.Err() == nil {
		ad.reportFailure(a.entry, err)
	}
}

// reportFailure reports that a volume could not be adopted. The report also describes the
// files here, so that the leader can plan again.
func (ad *adopter) reportFailure(e volume.Entry, why error) {
	h, _, _ := e.Holder(ad.opts.Node)
	rep := volume.CopyReport{}
	if v, err := ad.opts.Store.Foreign(e.Volume); err == nil {
		rep = v.Report()
	}
	rep.State, rep.Reason = volume.CopyFailed, why.Error()
	if ad.opts.Ledger.WasCreated(e.Volume, h.Copy) {
		rep.State = volume.CopyLost // its id is used up, so the leader must order another (rule R6)
	}
	ad.volumes.markLost(e, h, rep)
}

// adopt turns SeaweedFS's files of a volume into the copy that e orders, and starts to serve it (rules R15, R16).
// Erasure-coded files are decoded from the shards of all nodes. Plain ones are merged with those on the other nodes
// that e names.
func (ad *adopter) adopt(ctx context.Context, e volume.Entry) error {
	h, _, _ := e.Holder(ad.opts.Node)
	served, err := ad.opts.Store.Served(e.Volume)
	v, ok := served.(*foreign.Volume)
	if !ok { // also after an error
		return fmt.Errorf("%w: the files to adopt are no longer on this node", errors.Join(volume.ErrStale, err))
	}
	sources, err := ad.sources(e, v)
	if err != nil {
		return err
	}
	a := foreign.Adoption{
		Copy: h.Copy, Spec: e.Made(), Generation: e.Generation,
		Begin: func() error { // Store.Adopt calls it just before it changes the files; it uses up the copy's id (rule R6)
			if ad.volumes.adoptionOrder(e.Volume).Version != e.Version {
				return fmt.Errorf("%w: a newer order replaced the order to adopt the volume", volume.ErrStale)
			}
			return ad.opts.Ledger.RecordCreation(e.Volume, h.Copy, e.Version)
		},
	}
	if v.IsErasureCoded() { // either call fills in where the adoption gets its records
		err = ad.foreignShards.Decode(ctx, v, &a)
	} else {
		err = ad.merge(ctx, e, v, sources, &a)
	}
	if err != nil {
		return err
	}
	fresh, err := ad.opts.Store.Adopt(ctx, e.Volume, a)
	if err != nil {
		// Decode has paused deletions on all holders. They may resume if no copy can have come of the shards.
		if v.IsErasureCoded() && !ad.opts.Ledger.WasCreated(e.Volume, h.Copy) {
			err = errors.Join(err, ad.foreignShards.ResumeDeletions(ctx, v))
		}
		return err
	}
	inPlace := a.Survey != nil && a.Survey.Exact && fresh.End() == v.End()
	ad.log.Info("volume adopted", "volume", e.Volume, "copy", h.Copy, "epoch", e.Epoch, "sources", len(sources), "in place", inPlace)
	ttl, modified := e.Spec.TTL.Duration(), fresh.Stats().Modified
	if ttl > 0 && ad.opts.Now().After(modified.Add(ttl)) {
		ad.log.Warn("the TTL of an adopted volume has expired; the volume will be deleted soon, as in SeaweedFS", "volume", e.Volume, "collection", e.Spec.Collection, "ttl", e.Spec.TTL, "last written", modified)
	}
	ad.runner.serveAdopted(e, fresh)
	return nil
}

// merge decides which records the adopted volume gets, by merging the files v on this node with those of the
// other sources (rule R16). It stores the choice in a, with a function that fetches records from the other
// nodes. sources begins with v.
func (ad *adopter) merge(ctx context.Context, e volume.Entry, v *foreign.Volume, sources []volume.Source, a *foreign.Adoption) error {
	own, err := v.Survey(ctx)
	if err != nil {
		return err
	}
	picks, partial, err := ad.holders.MergeSurveys(ctx, e.Volume, own, sources[1:])
	if err != nil {
		return err
	}
	if len(partial) > 0 {
		ad.log.Warn("keeping files that only some copies have; they may include deleted files", "volume", e.Volume, "files", len(partial), "first keys", fmt.Sprintf("%x", partial[:min(len(partial), 20)]))
	}
	a.Survey, a.Picks = own, picks
	a.Fetch = func(ctx context.Context, p foreign.Pick) ([]byte, error) {
		return ad.holders.ForeignRecord(ctx, e.Volume, sources[p.Source], p.SurveyRow)
	}
	return nil
}

// sources lists the sources of e, starting with the files v on this node. These must not
// have changed since e was planned.
func (ad *adopter) sources(e volume.Entry, v *foreign.Volume) ([]volume.Source, error) {
	own := volume.Source{Node: ad.opts.Node, Print: v.Report().Print()}
	if !slices.Contains(e.Sources, own) {
		return nil, fmt.Errorf("%w: the files of volume %d on this node differ from those reported", volume.ErrStale, e.Volume)
	}
	list := []volume.Source{own}
	for _, src := range e.Sources {
		if src != own {
			list = append(list, src)
		}
	}
	return list, nil
}

// awaitCopy waits until the copy of a volume that is being adopted runs, and reports whether it does.
// In the last step of an adoption the store already has the new files, but nothing serves them yet. The
// wait ends when no adoption is ordered, and after adoptionGrace at the latest.
func (ad *adopter) awaitCopy(ctx context.Context, id volume.ID) bool {
	ctx, cancel := context.WithTimeout(ctx, adoptionGrace)
	defer cancel()
	for wait := time.Millisecond; ad.volumes.Copy(id) == nil; {
		if ad.volumes.state(id).adoption == nil || !ad.router.AwaitRetry(ctx, id, &wait) {
			return ad.volumes.Copy(id) != nil
		}
	}
	return true
}
