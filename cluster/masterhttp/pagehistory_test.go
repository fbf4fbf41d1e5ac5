package masterhttp_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"weedd/cluster/history"
	"weedd/cluster/masterhttp"
)

// growing returns the points of a store that takes 1 GiB a day, and then has room for 23 more days.
func growing(hours int64) (ps history.Points) {
	begin := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for hour := range hours {
		p := history.Point{At: begin.Add(time.Duration(hour) * time.Hour), Bytes: hour << 30 / 24}
		p.Usable = 23<<30 + (hours-1-hour)<<30/24
		ps = append(ps, p)
	}
	return ps
}

func TestThePageDrawsTheHistory(t *testing.T) {
	t.Parallel()
	withDeadDisk := growing(90 * 24)
	for i := 1000; i < 1100; i++ {
		withDeadDisk[i].Usable = history.Unknown
	}
	nearlyATebibyte := growing(24)
	nearlyATebibyte[0].Usable = 700 << 30
	faster := growing(60 * 24)
	for hour := range int64(10 * 24) {
		faster[50*24+hour].Bytes += 9 * hour << 30 / 24
	}
	imported := growing(60 * 24)
	imported[len(imported)-1].Usable = 1 << 40
	imported[len(imported)-1].Bytes += 70 << 30
	usablePath := regexp.MustCompile(`data-graph="usable"[^>]*><path class="first" d="([^"]*)"`)
	for _, tc := range []struct {
		points history.Points
		says   []string
		lines  int // of the usable space
	}{
		{nil, []string{"once an hour"}, 0},
		{growing(1), []string{"once an hour"}, 0},
		{growing(24), []string{"The last 24 hours", "1 Jan 23:00 UTC", "needs three weeks", "<b>23 GiB</b>"}, 1},
		{nearlyATebibyte, []string{">1 TiB<"}, 1},
		{faster, []string{"In the last week the store has grown by 10.0 GiB a day", "full in about 2 days.<"}, 1},
		{imported, []string{"has grown by 11.0 GiB a day", "only once it has lasted for 9 days"}, 1},
		{withDeadDisk, []string{"The last 90 days", "31 Mar", "1.0 GiB a day, and will be full in about 23 days"}, 2},
	} {
		s := newSingle(t, func(o *masterhttp.Options) {
			o.Master = viewer{o.Master, threeHosts(10, 1)}
			o.Past, o.Forecast = func() history.Points { return tc.points }, tc.points.Forecast
		})
		page := text(t, s.do("GET", "/ui/index.html", ""))
		for _, want := range tc.says {
			if !strings.Contains(page, want) {
				t.Errorf("%d points: no %q", len(tc.points), want)
			}
		}
		path := usablePath.FindString(page)
		if strings.Count(path, "M") != tc.lines || strings.Contains(path, "NaN") {
			t.Errorf("%d points: the usable space is drawn as %s", len(tc.points), path)
		}
	}
}
