//go:build !portable

package kernel

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestRoomIsCountedInFragments(t *testing.T) {
	for what, st := range map[string]unix.Statfs_t{
		"a disk":                   {Blocks: 1000, Bfree: 500, Bavail: 400, Bsize: 4096, Frsize: 4096},
		"large transfers are best": {Blocks: 1000, Bfree: 500, Bavail: 400, Bsize: 1 << 20, Frsize: 4096},
		"no fragments are named":   {Blocks: 1000, Bfree: 500, Bavail: 400, Bsize: 4096},
	} {
		if got, want := Describe(&st), (FileSystem{All: 4096000, Free: 1638400}); got != want {
			t.Errorf("%s: %+v, want %+v", what, got, want)
		}
	}
}
