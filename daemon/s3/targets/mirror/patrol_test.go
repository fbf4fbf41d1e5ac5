package mirror_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
)

// leadFilled stores objects at different times, and leads until the mirror has them.
func (l *lab) leadFilled(count int) (stop func()) {
	for i := range count {
		l.here.metadata.SetTime(time.Now())
		l.here.put(fmt.Sprintf("%04d", i), "")
		<-time.After(time.Millisecond)
	}
	l.add()
	stop = l.lead()
	l.pass(time.Minute)
	return stop
}

func (l *lab) pass(d time.Duration) {
	for ; d > 0; d -= time.Minute {
		l.here.metadata.SetTime(time.Now())
		<-time.After(min(d, time.Minute))
	}
}

func TestAMirrorIsComparedEachDayAtABoundedCost(t *testing.T) {
	if testing.Short() {
		t.Skip("it needs a look at several pages in each minute of a day")
	}
	inLab(t, func(l *lab) {
		l.target.Deletes = true
		stop := l.leadFilled(600)
		defer func() { stop() }()
		first := l.stored().Feed
		l.there.send("DELETE", "0300", "", "")
		l.there.put("0550", "by another writer")
		l.there.put("extra", "")
		l.proxy.Inject(nil)
		l.pass(23 * time.Hour)
		if n := l.proxy.Requests(); n > 3*23*60 {
			l.Errorf("the looks took %d requests", n)
		}
		for minute := range 65 {
			if minute == 60 { // the next leader goes on
				stop()
				stop = l.lead()
			}
			l.proxy.Inject(nil)
			l.pass(time.Minute)
			if n, f := l.proxy.Requests(), l.stored().Feed; n > metadata.MaxFoundVersions+15 || f.NeedsComparison() {
				l.Fatalf("%d requests in a minute, with %+v", n, f)
			}
		}
		if c := l.stored().Feed.Compared; c.Checked != 600 || c.Lacking != 2 || c.Ended.Sub(first.Compared.Ended) < 24*time.Hour {
			l.Errorf("the last comparison is %+v", c)
		}
		l.wantVerdicts("extra:extra")
	})
}

func TestALargeLossEndsTheSlowComparison(t *testing.T) {
	if testing.Short() {
		t.Skip("it needs six pages of objects, and a look in each minute of a day")
	}
	inLab(t, func(l *lab) {
		defer l.leadFilled(1500)()
		for i := 250; i < 1500; i++ {
			l.there.send("DELETE", fmt.Sprintf("%04d", i), "", "")
		}
		l.pass(24*time.Hour + 2*time.Minute)
		l.wantVerdicts("")
	})
}

func TestAPausedMirrorIsNeitherLookedAtNorHealed(t *testing.T) {
	inLab(t, func(l *lab) {
		defer l.leadFilled(3)()
		l.here.do(metadata.Command{SteerTarget: &metadata.SteerTarget{Target: l.target.Ref(), Pause: true}})
		l.there.send("DELETE", "0000", "", "")
		l.proxy.Inject(nil)
		l.pass(48 * time.Hour)
		if n, f := l.proxy.Requests(), l.stored().Feed; n > 0 || f.Backlog > 0 {
			l.Errorf("%d requests, with %+v", n, f)
		}
	})
}

func TestAnObjectInTheBacklogIsNoSignOfALoss(t *testing.T) {
	inLab(t, func(l *lab) {
		l.when(http.MethodPut, "0000", refusing(http.StatusBadRequest, "InvalidArgument"))
		defer l.leadFilled(3)()
		l.here.put("0000-new", "")
		l.pass(share(time.Hour, 3*time.Minute))
		if f := l.stored().Feed; f.Wanted != 1 || f.Backlog != 2 {
			l.Errorf("the feed is %+v", f)
		}
	})
}
