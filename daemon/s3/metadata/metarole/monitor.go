package metarole

import (
	"context"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metadb"
	"weedd/volume/base/pace"
)

// How long the monitor pauses while the metadata is whole, and while it is not. It also asks at once
// when gossip changes.
const (
	wholeInterval    = 2 * time.Second
	troubledInterval = 500 * time.Millisecond
)

// monitor keeps a recent state of the metadata in r.latest, so that no view, page or scrape waits for a master. It asks the
// masters until ctx ends, more often while the metadata is not whole. It also notes what the metadata waits for as the present
// obstacle. It has no timer while S3 is not in use.
func (r *Role) monitor(ctx context.Context) {
	for servedAt := time.Now(); ctx.Err() == nil; {
		_, moved := r.opts.Gossip.Watch()
		_, decided := r.opts.Catalog.Catalog()
		if r.isOff() {
			r.latest.Store(nil)
			r.obstacles.note("", false)
			await(ctx, noLimit, moved, decided)
			servedAt = time.Now()
			continue
		}
		state, needsOperator := r.state(ctx)
		r.obstacles.note(state.WaitsFor, needsOperator)
		v := &cluster.ViewS3{NamesState: state}
		last := r.latest.Load()
		if last != nil && v.Contents == nil {
			v.Targets = last.Targets // the last known backlogs tell an operator what a failover would lose
		}
		if v.IsServed() || last != nil && last.Phase != v.Phase {
			servedAt = time.Now() // UnservedSeconds starts anew in each phase
		}
		v.UnservedSeconds = int64(time.Since(servedAt) / time.Second)
		r.latest.Store(v)
		r.steady.note(v)
		if v.IsWhole() && !v.IsUnchecked() {
			await(ctx, pace.UntilTick(wholeInterval), moved, nil)
		} else {
			await(ctx, troubledInterval, moved, nil)
		}
	}
}

// View returns the state of S3 as it was a few seconds ago at most; nil while S3 is not in use. It
// never waits (rule N11). The caller must not change the result.
func (r *Role) View() *cluster.ViewS3 {
	if r.isOff() {
		return nil
	}
	if v := r.latest.Load(); v != nil && v.Phase != cluster.NamesOff {
		cat, _ := r.opts.Catalog.Catalog()
		if left := r.leftovers.in(cat); !slices.Equal(left, v.Leftovers) { // the status must tell of the loss as soon as a takeover ends
			v = new(*v)
			v.Leftovers = left
		}
		return v
	}
	return &cluster.ViewS3{Phase: cluster.NamesUnknown, WaitsFor: "the masters have not been asked yet"}
}

// readContents sums up what the store holds, and its targets, from the leader's rows. It returns nil if they cannot be
// read; that failure also stops the member.
func readContents(db *metadb.DB, buckets *surveyor, trash *trashMonitor, o Options) (_ *cluster.S3Contents, targets []cluster.S3Target) {
	rows, err := db.Snapshot()
	if err != nil {
		return nil, nil
	}
	defer rows.Close()
	answer, err := metadata.Ask(rows, metadata.Query{Caller: metadata.Caller{Admin: true}, Targets: new(struct{})})
	if err != nil {
		return nil, nil
	}
	c := contentsOf(*answer.Summary, o.Clock.Now(), o.Config.S3.GarbageAfter)
	c.GarbageHeld = isAllGarbageHeld(rows, answer.Summary)
	c.Usage = judgeExpected(buckets.usage(rows, answer.Summary.Index), o.Clock.Now())
	trash.complete(&c, rows, answer.Summary, o.Clock.Now())
	if endings, _ := metadata.Endings(rows, o.Clock.Now()); len(endings) > 0 {
		c.Expiring = cluster.S3Expiring{Count: int64(len(endings)), Key: endings[0].Key, At: endings[0].Expires}
	}
	if o.Sweep != nil {
		c.S3Sweep = o.Sweep()
	}
	for _, t := range answer.Targets {
		target := t.View(o.Clock.Now())
		if o.Delivery != nil {
			target.S3Delivery = o.Delivery(t.ID)
		}
		targets = append(targets, target)
	}
	return &c, targets
}

// isAllGarbageHeld reports whether a running backup keeps the collector from deleting any garbage. Otherwise the collector
// can still make room, so an upload to a full cluster waits instead of failing.
func isAllGarbageHeld(rows metadata.Reader, s *metadata.Summary) bool {
	if s.Holds == 0 {
		return false
	}
	answer, err := metadata.Ask(rows, metadata.Query{Caller: metadata.Caller{Admin: true}, Garbage: &metadata.GarbagePage{Limit: 1}})
	return err != nil || len(answer.Garbage) == 0
}

func contentsOf(s metadata.Summary, now time.Time, garbageAfter time.Duration) cluster.S3Contents {
	c := cluster.S3Contents{
		Buckets: s.Buckets, Keys: s.Keys, Objects: s.Usage.Objects, Uploads: s.Usage.Uploads, Bytes: s.Usage.Bytes, GarbageBytes: s.GarbageBytes,
		AheadSeconds: int64(max(s.Now.Sub(now), 0) / time.Second), Recovered: s.IsRecovered(),
	}
	trash := s.Trash.Usage
	c.Trash = cluster.S3Trash{Seconds: wholeSeconds(s.Trash.For), Objects: trash.Objects, Bytes: trash.Bytes, RowBytes: trash.RowBytes}
	if !s.ActiveKey.IsZero() {
		c.ActiveKey, c.NeededKeys = s.ActiveKey.String(), seal.Texts(s.NeededKeys())
	}
	for _, l := range s.Losses {
		c.Losses = append(c.Losses, cluster.NamesLoss{Store: s.Store, At: l.At, Dropped: l.Dropped, Keys: l.Keys})
	}
	if s.Garbage > 0 && s.Holds == 0 {
		c.GarbageOverdueSeconds = int64(max(now.Sub(s.OldestGarbage.Add(garbageAfter)), 0) / time.Second)
	}
	return c
}
