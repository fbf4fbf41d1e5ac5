package volume_test

import (
	"testing"

	"weedd/volume"
)

func TestNounsAgreeWithTheirNumber(t *testing.T) {
	t.Parallel()
	for want, got := range map[string]string{
		"0 files": volume.Count(0, "file"), "1 file": volume.Count(1, "file"), "1 copy": volume.Count(1, "copy"),
		"2 old copies": volume.Count(2, "old copy"), "2 keys": volume.Count(2, "key"), "2 directories": volume.Count(2, "directory"),
		"2 days": volume.Count(2, "day"),
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
