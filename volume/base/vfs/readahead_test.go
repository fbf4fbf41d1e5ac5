package vfs

import (
	"slices"
	"testing"
)

func TestAFileIsReadAheadInFewLongPieces(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	run := func(from, to int64) (reads []int64) {
		for ; from < to; from++ {
			reads = append(reads, from)
		}
		return reads
	}
	for name, c := range map[string]struct {
		reads []int64    // in MiB
		want  [][2]int64 // likewise
	}{
		"one blob":        {run(101, 104), [][2]int64{{101, 104}}},
		"a long run":      {run(0, 24), [][2]int64{{0, 4}, {4, 8}, {8, 16}, {16, 24}, {24, 32}}},
		"out of order":    {[]int64{1, 0, 3, 2}, [][2]int64{{1, 4}}},
		"another reader":  {[]int64{0, 500, 1}, [][2]int64{{0, 4}, {500, 504}, {1, 4}}},
		"back after long": {append(run(0, 40), 0), [][2]int64{{0, 4}, {4, 8}, {8, 16}, {16, 24}, {24, 32}, {32, 40}, {40, 48}, {0, 4}}},
	} {
		var r ReadAhead
		var got [][2]int64
		for _, off := range c.reads {
			if from, to := r.advance(off * mib); from < to {
				got = append(got, [2]int64{from / mib, to / mib})
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
