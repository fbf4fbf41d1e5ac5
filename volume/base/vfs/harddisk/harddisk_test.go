package harddisk

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestADiskChargesForJumpsBytesAndItsQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const tenth = Rate / 10
		d := New(2)
		first, next, elsewhere := d.Write(0, tenth), d.Write(tenth, tenth), d.Read(0, 0)
		if first != 200*time.Millisecond-lateBy || next-first != 200*time.Millisecond || elsewhere-next != 2*Seek {
			t.Errorf("the requests end after %v, %v and %v", first, next, elsewhere)
		}
		if w := d.Work(); w.Seeks != 1 || w.Written != 2*tenth {
			t.Errorf("%+v", w)
		}
	})
}
