package progress_test

import (
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume/base/progress"
)

func TestAYardstickGoesByTheLongestRequestOfLate(t *testing.T) {
	t.Parallel()
	const ms, s = time.Millisecond, time.Second
	synctest.Test(t, func(t *testing.T) {
		var y progress.Yardstick
		for _, c := range []struct{ pause, took, patience, stretched, hedge time.Duration }{
			{0, 10 * ms, 200 * ms, s, 100 * ms},
			{0, s, 20 * s, 2 * s, 2 * s},
			{30 * s, 10 * ms, 20 * s, 2 * s, 2 * s},
			{31 * s, 100 * ms, 2 * s, s, 200 * ms},
			{0, time.Hour, 30 * s, 5 * s, 2 * s},
		} {
			time.Sleep(c.pause) // in fake time
			y.Note(time.Now().Add(-c.took))
			if y.Patience() != c.patience || y.Stretch(s) != c.stretched || y.Hedge(100*ms) != c.hedge {
				t.Errorf("%+v: %v, %v, %v", c, y.Patience(), y.Stretch(s), y.Hedge(100*ms))
			}
		}
	})
}

func TestIdleDisksGetTheMostPatienceForAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own := new(progress.Yardstick)
		others := own.ForOthers()
		own.NoteIdle()
		own.Note(time.Now()) // one of them has not slept
		if own.Patience() != progress.MaxPatience || others.Patience() != progress.MaxPatience {
			t.Errorf("the patience is %v, and %v for others", own.Patience(), others.Patience())
		}
		time.Sleep(time.Minute)
		if got := others.Stretch(time.Second); got != time.Second {
			t.Errorf("a second is still stretched to %v", got)
		}
	})
}
