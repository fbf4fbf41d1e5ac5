package placement_test

import (
	"testing"

	"weedd/cluster/placement"
)

func TestWhatTheLossOfTwoDisksWouldLeaveWithoutRoom(t *testing.T) {
	t.Parallel()
	stored := func(holders []string, free ...uint64) placement.View {
		v := host(free...)
		for _, on := range holders {
			if vol := store(&v, 2, on, 0); len(on) == 6 {
				inShards(vol)
			}
		}
		return v
	}
	for name, c := range map[string]struct {
		placement.View
		want int64
	}{
		"all fits":                           {stored([]string{"abc"}, 0, 0, 0, 41, 41), 0},
		"two copies need two disks":          {stored([]string{"abc"}, 0, 0, 0, 900, 0), 30 * gib},
		"each loss counts on the other disk": {stored([]string{"acd", "bcd"}, 900, 900, 0, 0, 0), 60 * gib},
		"both count on the same room":        {stored([]string{"acd", "bcd"}, 0, 0, 0, 0, 41), 30 * gib},
		"only one shard has a disk to go to": {stored([]string{"abcdef"}, 0, 0, 0, 0, 0, 0, 0), 30 * gib / 4},
		"no disk is left that lacks a shard": {stored([]string{"abcdef"}, 0, 0, 0, 0, 0, 0), 0},
	} {
		if got := placement.ShortfallOfTwo(c.View, "a", "b"); got != c.want || got > 0 && !placement.MayLackRoom(c.Nodes, 2) {
			t.Errorf("%s: %d bytes lack, want %d", name, got, c.want)
		}
	}
}
