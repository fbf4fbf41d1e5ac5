package format

import (
	"slices"
	"testing"

	"weedd/volume"
)

func TestOnlyTheEpochsAfterTheDamageAreSalvaged(t *testing.T) {
	t.Parallel()
	epochs := []volume.EpochStart{{Epoch: 1, Start: 8}, {Epoch: 2, Start: 80}, {Epoch: 3, Start: 800}}
	for at, first := range map[int]int{0: 0, CopyHeaderSize: 1, CopyHeaderSize + CopyEntrySize: 2, CopyHeaderSize + 2*CopyEntrySize: 3} {
		b := EncodeCopyFile(7, 70, epochs)
		b[at] ^= 1
		if got := SalvageEpochs(b); !slices.Equal(got, epochs[first:]) {
			t.Errorf("byte %d is damaged: %v", at, got)
		}
	}
}
