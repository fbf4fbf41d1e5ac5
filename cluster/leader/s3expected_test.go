package leader

import (
	"strings"
	"testing"
	"time"

	"weedd/cluster"
)

func TestAnOverdueBucketNamesWhoWroteLast(t *testing.T) {
	at := time.Date(2030, 1, 31, 2, 0, 0, 0, time.UTC)
	for want, e := range map[string]cluster.S3Expected{
		`upload every 24h, but none has come since the wait began at 2030-01-31 02:00 UTC`: {
			EverySeconds: 86400, Since: at},
		`upload below "snapshots/" every 7d, but the last came at 2030-01-31 02:00 UTC, from key web1`: {
			EverySeconds: 7 * 86400, Prefix: "snapshots/", LastUpload: at, LastKey: "web1"},
		`upload below "\x1b[2J\n%s" every 90m, but the last came at 2030-01-31 02:00 UTC, from an anonymous client`: {
			EverySeconds: 5400, Prefix: "\x1b[2J\n%s", LastUpload: at},
	} {
		e.Bucket, e.Overdue = "db", true
		problems := overdueProblems(cluster.S3Usage{Overdue: 1, Expected: []cluster.S3Expected{e}})
		if len(problems) != 1 || problems[0].About != "db" || problems[0].What != "bucket db expects an "+want {
			t.Errorf("want %s, got %+v", want, problems)
		}
	}
}

func TestOverdueBucketsThatAreNotListedAreCounted(t *testing.T) {
	listed := []cluster.S3Expected{{Bucket: "db", Overdue: true}, {Bucket: "web", Overdue: true}}
	problems := overdueProblems(cluster.S3Usage{Overdue: 5, Expected: listed})
	if len(problems) != 3 || problems[0].Headline != "5 buckets are overdue" {
		t.Fatalf("%+v", problems)
	}
	if !strings.HasPrefix(problems[2].What, "3 of the overdue buckets") {
		t.Error(problems[2].What)
	}
}
