package store

import (
	"slices"
	"testing"

	"weedd/volume"
)

// Rule R14: only bytes that went into a compaction vouch for a left-over copy.
func TestFormerPrefixesAreOfWhatWasCompacted(t *testing.T) {
	t.Parallel()
	_, _, v := newVolume(t)
	enter := func(e volume.Epoch) Prefix {
		must(t, v.AddEpoch(EpochStart{Epoch: e, Start: v.End()}))
		sum, err := v.Checksum(v.End())
		must(t, err)
		return Prefix{Length: v.End(), Checksum: sum}
	}
	enter(1)
	must(t, write(v, record(t, v, 1, []byte("committed"))))
	committed := v.End()
	sum, err := v.Checksum(committed)
	must(t, err)
	must(t, v.Append(record(t, v, 2, []byte("cut"))))
	enter(2)
	must(t, v.Truncate(committed))
	must(t, write(v, record(t, v, 3, []byte("later"))))
	later := enter(3)
	if got := FormerPrefixes(v); len(got) > 0 {
		t.Errorf("before the compaction: %v", got)
	}
	must(t, compact(v, 4))
	if got, want := FormerPrefixes(v), []Prefix{{Length: committed, Checksum: sum}, later}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
