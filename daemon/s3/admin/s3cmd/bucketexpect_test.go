package s3cmd

import (
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/admin/s3admin"
)

func TestTheTimeOfExpectEvery(t *testing.T) {
	const refused = -1
	for text, want := range map[string]int64{
		"0": 0, "24h": 86400, "7d": 7 * 86400, "1h30m": 5400,
		"24": refused, "": refused, "-1h": refused, "500ms": refused, "daily": refused, "9999d": refused,
	} {
		seconds, err := parseExpectEvery(text)
		if err != nil {
			seconds = refused
		}
		if seconds != want {
			t.Errorf("%q gives %d, %v", text, seconds, err)
		}
	}
}

func TestTheListShowsWhatBucketsExpectAndKeepsAPrefixText(t *testing.T) {
	at := time.Date(2030, 1, 31, 2, 0, 0, 0, time.UTC)
	var got strings.Builder
	writeExpected(&got, []s3admin.Bucket{
		{Name: "db", Expected: cluster.S3Expected{
			EverySeconds: 86400, Prefix: "\x1b[2J\t", LastUpload: at, LastKey: "app", Due: at, Overdue: true}},
		{Name: "moving", Expected: cluster.S3Expected{EverySeconds: 60}},
		{Name: "photos"},
		{Name: "web", Expected: cluster.S3Expected{EverySeconds: 7 * 86400, Due: at}},
	})
	const want = `
BUCKET  EXPECTS EVERY  PREFIX       LAST UPLOAD           BY KEY  STATE
db      24h            "\x1b[2J\t"  2030-01-31 02:00 UTC  app     OVERDUE
moving  1m             -            none yet              -       waits for its import
web     7d             -            none yet              -       due by 2030-01-31 02:00 UTC
`
	if got.String() != want {
		t.Errorf("the table is%s", &got)
	}
}
