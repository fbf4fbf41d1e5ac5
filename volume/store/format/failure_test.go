package format

import (
	"slices"
	"strings"
	"testing"
)

// The failure mark of older programs has no durable length.
func TestAnOldMarkOfAFailedCopyVouchesForWhatWasCommitted(t *testing.T) {
	t.Parallel()
	b := EncodeFailureMark(7, 70, TrustedLengths{4096, 8192}, "why")
	if got, why := DecodeFailureMark(b, 70); got != (TrustedLengths{4096, 8192}) || why != "why" {
		t.Errorf("%+v, %q", got, why)
	}
	old := slices.Concat(b[:32], b[40:len(b)-4])
	old[9] = 1
	if got, why := DecodeFailureMark(AppendChecksum(old, 0), 70); got != (TrustedLengths{4096, 4096}) || why != "why" {
		t.Errorf("of format 1: %+v, %q", got, why)
	}
	newer := slices.Clone(b[:len(b)-4])
	newer[9] = 3
	if got, why := DecodeFailureMark(AppendChecksum(newer, 0), 70); got != (TrustedLengths{SuperBlockSize, SuperBlockSize}) || !strings.Contains(why, "format 3") {
		t.Errorf("of format 3: %+v, %q", got, why)
	}
}
