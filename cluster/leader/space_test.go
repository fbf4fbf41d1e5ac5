package leader

import "testing"

func TestUsableSpaceNeedsRoomOnAsManyNodesAsThereAreCopies(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		room   []int64
		copies int
		want   int64
	}{
		{nil, 2, 0}, {[]int64{10}, 1, 10}, {[]int64{10}, 2, 0}, {[]int64{10, 10, 10}, 2, 15}, {[]int64{100, 10}, 2, 10},
		{[]int64{10, 100, 10}, 2, 20}, {[]int64{100, 4, 100, 6}, 3, 10}, {[]int64{10, 0, 10}, 3, 0},
	} {
		if got := usable(c.room, c.copies); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}
