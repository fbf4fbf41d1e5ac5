package names

import (
	"time"

	"weedd/cluster"
)

var pauseTexts = map[Pause]string{
	PausedByOperator: cluster.PausedByOperator, PausedAfterRestore: "after a restore", PausedAfterRecovery: "after a recovery",
}

// View returns the state of the target's feed as operators see it. It lacks what only the deliveries know.
func (t *Target) View(now time.Time) cluster.S3Target {
	f := t.Feed
	v := cluster.S3Target{
		Name: t.Name, Kind: string(t.Kind), Bucket: t.Bucket.Name, BucketGone: f.BucketGone, Paused: pauseTexts[f.Paused],
		Backlog: f.Backlog, Dropped: f.Dropped, Incomplete: f.NeedsComparison(),
	}
	if f.Backlog > 0 {
		v.OldestSeconds = int64(max(now.Sub(f.Oldest), 0) / time.Second)
	}
	if t.Deletes {
		v.Extra = f.Compared.Extra
	}
	return v
}
