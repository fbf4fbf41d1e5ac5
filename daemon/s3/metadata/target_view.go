package metadata

import (
	"context"
	"time"

	"weedd/cluster"
)

var pauseTexts = map[Pause]string{
	PausedByOperator: cluster.PausedByOperator, PausedAfterRestore: "after a restore", PausedAfterRecovery: "after a recovery",
}

// ListTargets returns all targets of a store, without their secrets.
func ListTargets(ctx context.Context, store Store) ([]Target, error) {
	admin := Caller{Admin: true}
	a, err := store.Ask(ctx, Query{Caller: admin, Summary: new(struct{})})
	if err != nil || a.Summary.Targets == 0 { // the leader may be too old for the next query
		return nil, err
	}
	a, err = store.Ask(ctx, Query{Caller: admin, Targets: new(struct{})})
	return a.Targets, err
}

// View returns the state of the target's feed as operators see it. It lacks what only the deliveries know.
func (t *Target) View(now time.Time) cluster.S3Target {
	f := t.Feed
	v := cluster.S3Target{
		Name: t.Name, Kind: string(t.Kind), Bucket: t.Bucket.Name, BucketGone: f.BucketGone, Paused: pauseTexts[f.Paused],
		Backlog: f.Backlog, Dropped: f.Dropped, Incomplete: f.NeedsComparison(), Compared: f.Compared.Ended,
	}
	if f.Backlog > 0 {
		v.OldestSeconds = int64(max(now.Sub(f.Oldest), 0) / time.Second)
	}
	if t.Deletes {
		v.Extra = f.Compared.Extra
	}
	return v
}
