package metarole

import (
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster"
)

func TestASiteIsSteadyUntilItMayHaveLostSomething(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Role
		r.steady.since = time.Now()
		lost := &cluster.S3Loss{}
		v := &cluster.ViewS3{Phase: cluster.NamesOpen, Store: "a", Contents: &cluster.S3Contents{Lost: lost}}
		for _, step := range []struct {
			what     string
			change   func()
			isSteady bool
		}{
			{"the first check", func() { lost.Checked = "1" }, true},
			{"a new leader of the metadata", func() { lost.Checked = "" }, true},
			{"its check", func() { lost.Checked = "1" }, true},
			{"a forgotten volume", func() { lost.Checked = "2" }, false},
			{"a recovery at another master", func() { v.Founding++ }, false},
			{"a loss of metadata", func() { v.Contents.Recovered = true }, false},
		} {
			<-time.After(time.Minute)
			step.change()
			r.steady.note(v)
			if got := r.Steady(); got <= 0 || (got >= time.Minute) != step.isSteady {
				t.Errorf("after %s it is steady for %v", step.what, got)
			}
		}
	})
}
