package volume_test

import (
	"errors"
	"testing"

	"weedd/volume"
)

func TestReservedCollectionsAreKnownByName(t *testing.T) {
	for name, want := range map[string]bool{
		volume.ReservedCollection("0123456789abcdef"): true,

		"": false, "photos": false, "weedd-s3-": false, "weedd-s3-backups": false, "weedd-s3-0123456789abcde": false,
		"weedd-s3-0123456789abcdef0": false, "weedd-s3-01234567x9abcdef": false, "weedd-s3-0123456789ABCDEF": false,
	} {
		if got := errors.Is(volume.CheckAccess(t.Context(), name), volume.ErrReserved); got != want || volume.IsReserved(name) != want {
			t.Errorf("%q: refused %t, want %t", name, got, want)
		}
		if err := volume.CheckAccess(volume.WithReservedAccess(t.Context()), name); err != nil {
			t.Errorf("%q, for weedd itself: %v", name, err)
		}
	}
}
