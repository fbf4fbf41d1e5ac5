package server

import (
	"strings"
	"testing"

	"weedd/volume"
)

// A node went down just after it had made a new copy, and missed a compaction.
func TestACopyOfAnOlderGenerationIsDeletedOnlyIfItIsEmpty(t *testing.T) {
	t.Parallel()
	b := volume.Holder{Node: "b", Copy: 2}
	d := volume.Drop{Volume: 7, Copy: 1, Epoch: 5, Keep: []volume.Holder{b}}
	e := volume.Entry{Volume: 7, Epoch: 5, InSync: d.Keep}
	for name, tc := range map[string]struct {
		size        int64
		epoch       volume.Epoch
		drop, aside bool
	}{
		"it is empty":                      {size: 8, epoch: 5, drop: true},
		"it has a pending record":          {size: 48, epoch: 5, aside: true},
		"the other is in an earlier epoch": {size: 8, epoch: 4},
	} {
		s, err := newSparing(d, "a", e, Verification{Committed: 8, At: 8, Size: tc.size, Checksum: 1})
		if err != nil {
			t.Fatal(err)
		}
		s.Heard(b, Verification{Epoch: tc.epoch, Generation: 1, Committed: 200, Size: 200, At: 8, Checksum: 2}, nil)
		err = s.Verdict()
		if (err == nil) != tc.drop || otherBytes(err) != tc.aside || tc.aside && !strings.Contains(err.Error(), "missed a compaction") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
