package replica

import (
	"testing"

	"weedd/volume"
)

func TestTheEpochOfTheLastRecord(t *testing.T) {
	t.Parallel()
	// The follower of epoch 3 became the primary of epoch 4 before it had all bytes.
	list := []volume.EpochStart{{Epoch: 1, Start: 8}, {Epoch: 3, Start: 200}, {Epoch: 4, Start: 104}}
	compacted := append(list[:3:3], volume.EpochStart{Epoch: 5, Start: 64, Generation: 1}, volume.EpochStart{Epoch: 6, Start: 64, Generation: 1})
	for _, tt := range []struct {
		epochs []volume.EpochStart
		end    int64
		want   volume.Epoch
	}{{nil, 8, 0}, {list, 8, 1}, {list, 104, 1}, {list, 304, 4}, {compacted, 64, 5}, {compacted, 96, 6}} {
		if got := lastRecordEpoch(tt.epochs, tt.end); got != tt.want {
			t.Errorf("%v up to %d: epoch %d, want %d", tt.epochs, tt.end, got, tt.want)
		}
	}
}
