package metarole

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAnObstacleThatLastsRefusesRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var s obstacles
		expect := func(refused bool, after time.Duration) {
			t.Helper()
			began := time.Now()
			if err := s.check(t.Context()); (err != nil) != refused || time.Since(began) != after {
				t.Errorf("%v after %v", err, time.Since(began))
			}
		}
		s.note("they are being founded", false)
		expect(false, 0)
		s.note("two masters lack the section", true)
		expect(true, obstacleGrace)
		s.note("two masters lack the section", true)
		expect(true, 0)
		s.note("one master lacks it", true)
		time.AfterFunc(time.Second, func() { s.note("", false) })
		expect(false, time.Second)
	})
}
