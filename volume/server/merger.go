package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/needle"
	"weedd/volume/replica"
	"weedd/volume/server/holders"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
)

const (
	mergeRetryMin = 250 * time.Millisecond // before a merge that failed is retried, doubling
	mergeRetryMax = time.Minute
	mergeBatch    = 4 << 20 // bytes of records that are appended together
)

// merger merges the copies of forked volumes whose primary is here, once an operator has asked for
// it (rule R25). The primary appends what the other copies have newer (rule R16). So a merge that
// is interrupted can be repeated by any primary, and the other copies are only read.
type merger struct {
	*env
	wakeup chan struct{} // there may be something to merge

	mu       sync.Mutex
	failures map[volume.ID]string // why the last attempt failed
}

// wakeFor wakes the merger if r is to be merged. It may be called with the lock of r held.
func (m *merger) wakeFor(r *replica.Replica) {
	if m.shouldMerge(r.Entry()) {
		pace.Wake(m.wakeup)
	}
}

func (m *merger) shouldMerge(e volume.Entry) bool {
	return e.Fork != nil && e.Fork.Merge && e.Primary == m.opts.Node
}

// failure returns why the merge of a volume does not get on; "" if nothing is wrong.
func (m *merger) failure(id volume.ID) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.failures[id]
}

// run merges one volume at a time, until ctx ends.
func (m *merger) run(ctx context.Context) {
	var retry <-chan time.Time
	for wait := mergeRetryMin; ; {
		select {
		case <-ctx.Done():
			return
		case <-m.wakeup:
			wait = mergeRetryMin
		case <-retry:
			wait = pace.NextPause(wait, mergeRetryMin, mergeRetryMax)
		}
		retry = nil
		if !m.mergeAll(ctx) {
			retry = time.After(wait)
		}
	}
}

// mergeAll tries once to merge each volume that is due, records the failures for the reports, and reports
// whether there were none.
func (m *merger) mergeAll(ctx context.Context) bool {
	failures := map[volume.ID]string{}
	copies, _ := m.volumes.running()
	for _, r := range copies {
		e := r.Entry()
		if !m.shouldMerge(e) {
			continue
		}
		if err := m.merge(ctx, r, e); err != nil && ctx.Err() == nil {
			m.log.Warn("cannot merge the copies yet", "volume", e.Volume, "epoch", e.Epoch, "err", err)
			failures[e.Volume] = err.Error()
		}
	}
	m.mu.Lock()
	earlier := m.failures
	m.failures = failures
	m.mu.Unlock()
	for id := range earlier { // their reports may no longer have an error
		m.volumes.MarkActive(id)
	}
	for id := range failures {
		m.volumes.MarkChanged(id)
	}
	return len(failures) == 0
}

// merge ends a fork of the volume, in which copies have accepted different writes. It fetches the records that are
// newer on the forked copies of e, and appends them in batches through the primary r, which gives them new append
// times. Then it tells the masters, and r learns the entry that they return.
func (m *merger) merge(ctx context.Context, r *replica.Replica, e volume.Entry) error {
	v, err := m.opts.Store.Volume(e.Volume)
	if err != nil {
		return err
	}
	picks, err := m.missingRecords(ctx, v, e)
	if err != nil {
		return err
	}
	for rest := picks; len(rest) > 0; {
		var batch []*needle.Needle
		for size := int64(0); len(rest) > 0 && size < mergeBatch; rest = rest[1:] {
			n, err := m.fetch(ctx, e, rest[0])
			if err != nil {
				return err
			}
			if !n.Tombstone && v.Expired(n, m.opts.Now()) { // a new append time would revive the file, so it is deleted instead
				n = &needle.Needle{Key: n.Key, Cookie: n.Cookie, Tombstone: true}
			}
			batch = append(batch, n)
			size += n.RecordLength()
		}
		if err := r.Merge(ctx, batch); err != nil {
			return err
		}
	}
	next, err := m.opts.Master.SendRequest(ctx, volume.Request{Kind: volume.RequestMerged, Volume: e.Volume, Epoch: e.Epoch, From: r.Self(), Copies: e.Fork.Copies})
	r.Learn(next)
	if err == nil {
		m.log.Info("copies merged", "volume", e.Volume, "records", len(picks), "epoch", next.Epoch)
	}
	return err
}

// missingRecords compares the primary's files v with the forked copies of e. It returns the records of those
// copies that win the merge (rule R16), sorted by copy and offset. In the result, source i is
// e.Fork.Copies[i-1].
func (m *merger) missingRecords(ctx context.Context, v *store.Volume, e volume.Entry) ([]foreign.Pick, error) {
	if v.Committed() != v.End() {
		return nil, fmt.Errorf("%w: the copies in sync have not confirmed the last writes yet", volume.ErrUnavailable)
	}
	surveys := make([][]foreign.SurveyRow, 1+len(e.Fork.Copies))
	for i, h := range e.Fork.Copies {
		rows, err := m.surveyForked(ctx, e.Volume, h)
		if err != nil {
			return nil, fmt.Errorf("read the copy on node %s: %w", h.Node, err)
		}
		surveys[1+i] = rows
	}
	var err error
	if surveys[0], err = v.Contents(ctx); err != nil {
		return nil, err
	}
	picks, _, err := foreign.Merge(surveys...)
	picks = slices.DeleteFunc(picks, func(p foreign.Pick) bool { return p.Source == 0 })
	slices.SortFunc(picks, func(a, b foreign.Pick) int {
		return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Offset, b.Offset))
	})
	return picks, err
}

// surveyForked lists the records of the forked copy h. That copy commits its whole log when it hears
// of the merge, and a list from before would be incomplete.
func (m *merger) surveyForked(ctx context.Context, id volume.ID, h volume.Holder) ([]foreign.SurveyRow, error) {
	got, err := m.holders.Verify(ctx, id, h, 0)
	if err != nil {
		return nil, err
	}
	if got.Committed != got.Size {
		return nil, fmt.Errorf("%w: it has not heard of the merge yet", volume.ErrUnavailable)
	}
	return m.holders.Survey(ctx, id, volume.Source{Node: h.Node, Print: holders.OwnCopy})
}

// fetch reads the record p from its forked copy. A deletion is not read, but made from p.
func (m *merger) fetch(ctx context.Context, e volume.Entry, p foreign.Pick) (*needle.Needle, error) {
	if p.Deleted() {
		return &needle.Needle{Key: p.Key, Cookie: p.Cookie, Checksum: p.Sum, Tombstone: true}, nil
	}
	h := e.Fork.Copies[p.Source-1]
	node, err := m.router.FindNode(ctx, e.Volume, h.Node)
	if err != nil {
		return nil, err
	}
	b, err := m.opts.Remote.Fetch(ctx, node, e.Volume, holders.RecordRef{Copy: h.Copy, Generation: e.Generation, Offset: p.Offset, Length: needle.Length(p.Size, needle.V3)})
	if err != nil {
		return nil, fmt.Errorf("read file %s from node %s: %w", volume.FileID{Volume: e.Volume, Key: p.Key, Cookie: p.Cookie}, h.Node, err)
	}
	n := new(needle.Needle)
	return n, n.Decode(b, needle.V3)
}
