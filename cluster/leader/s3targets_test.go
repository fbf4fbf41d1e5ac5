package leader_test

import (
	"testing"

	"weedd/cluster"
)

var targetCases = []problemCase{
	{is: "target-behind", when: "and failing", says: "has failed for 1m0s; remove the cause, and weedd goes on by itself; weedd s3 target test far tries it now (refused)", cause: withS3(withTarget(cluster.S3Target{
		FailingSeconds: 60, LastError: "refused"}))},
	{is: "target-behind", when: "and a new leader fails", says: "weedd s3 target test far", cause: withS3(withTarget(cluster.S3Target{
		Backlog: 1, OldestSeconds: 300, FailingSeconds: 1}))},
	{is: "target-behind", says: "mirror far of bucket photos is 5m0s behind", cause: withS3(withTarget(cluster.S3Target{Backlog: 1, OldestSeconds: 300}))},
	{is: "target-rejects", says: "too long", cause: withS3(withTarget(cluster.S3Target{OldestSeconds: 300, Rejected: 1, LastError: "too long"}))},
	{is: "target-dropped", says: "never get 7 events", command: "weedd s3 target resume far", cause: endedByCommand(withTarget(cluster.S3Target{Dropped: 7}))},
	{is: "target-paused", says: "resuming undoes them", command: "weedd s3 target resume far", cause: endedByCommand(withTarget(cluster.S3Target{Paused: cluster.PausedByOperator}))},
	{is: "target-paused", when: "after a restore", says: "may have newer objects", command: "weedd s3 target resume far", cause: endedByCommand(withTarget(cluster.S3Target{Paused: "after a restore"}))},
	{is: "target-secret", says: "give the secret again", cause: withS3(withTarget(cluster.S3Target{SecretUnopened: true, FailingSeconds: 60}))},
	{is: "target-bucket-gone", command: "weedd s3 target remove far", cause: endedByCommand(withTarget(cluster.S3Target{BucketGone: true}))},
	{is: "target-promoted", says: "SECOND-SITE.md", cause: withS3(withTarget(cluster.S3Target{Promoted: true, FailingSeconds: 60}))},
	{is: "target-incomplete", says: "more than its backlog", cause: withS3(withTarget(cluster.S3Target{Incomplete: true}))},
	{is: "target-incomplete", when: "and failing", says: "by itself (denied)", cause: withS3(withTarget(cluster.S3Target{Incomplete: true, LastError: "denied"}))},
	{is: "target-extra", says: "--remove-extra", cause: withS3(withTarget(cluster.S3Target{Extra: 2}))},
}

func withTarget(t cluster.S3Target) func(*cluster.ViewS3) {
	t.Name, t.Kind, t.Bucket = "far", "mirror", "photos"
	return func(s *cluster.ViewS3) { s.Targets = []cluster.S3Target{t} }
}

func TestOnlyALossAtATargetIsAnError(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 0, "a")
		for _, c := range []struct {
			target cluster.S3Target
			want   string
		}{
			{cluster.S3Target{Backlog: 9, OldestSeconds: 299, Incomplete: true, FailingSeconds: 59}, "healthy"},
			{cluster.S3Target{Paused: cluster.PausedByOperator, Backlog: 9, OldestSeconds: 299}, "healthy"},
			{cluster.S3Target{Backlog: 9, OldestSeconds: 86400, FailingSeconds: 86400}, "healthy, 1 warning"},
			{cluster.S3Target{Dropped: 1}, "1 error"},
		} {
			s := wholeS3()
			withTarget(c.target)(s)
			l.setS3(s)
			if v := l.view(); v.Health() != c.want {
				t.Errorf("%+v: %q, want %q: %v", c.target, v.Health(), c.want, v.Problems)
			}
		}
	})
}
