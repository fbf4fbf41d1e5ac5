package datadir

import (
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"weedd/volume/base/vfs"
)

func TestAMissingDirectoryHasTheMountAboveIt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	want, err := vfs.MountOf(dir)
	if got := mountFor(dir + "/a/b"); err != nil || got.Point != want.Point {
		t.Errorf("got %q, want %q: %v", got.Point, want.Point, err)
	}
}

func TestOnlyAPoolThatKeepsToOneBranchGetsAWarning(t *testing.T) {
	t.Parallel()
	for policy, warns := range map[string]bool{"epmfs": true, "epff": true, "newest": true, "mfs": false, "pfrd": false, "": false} {
		if got := policyWarning("/pool", policy); (got != "") != warns {
			t.Errorf("%q: %q", policy, got)
		}
	}
}

func TestOnlyALargeMinFreeSpaceGetsAWarning(t *testing.T) {
	t.Parallel()
	for size, warns := range map[int64]bool{0: false, 1 << 20: false, 150 << 20: true, 4 << 30: true} {
		if got := reserveWarning("/pool", size); strings.Contains(got, "minfreespace=1M") != warns {
			t.Errorf("%d: %q", size, got)
		}
	}
}

func TestAPoolIsNeverAdvisedToMoveOpenFiles(t *testing.T) {
	t.Parallel()
	for policy, want := range map[string]string{"": "", "false": "keep room on every branch", "mfs": "moveonenospc=false", "pfrd": "can lose"} {
		if got := fullBranchWarning("/pool", policy); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%q: %q", policy, got)
		}
	}
}

func TestALackOfSpaceIsBlamedOnlyOnAPool(t *testing.T) {
	t.Parallel()
	ofRaft := fmt.Errorf("permissions test failed: %v", syscall.ENOSPC)
	if !lacksSpace(ofRaft) || lacksSpace(syscall.EIO) || lacksSpace(nil) {
		t.Error("a lack of space is not told from other errors")
	}
	if got := WithPoolRemedy(ofRaft, t.TempDir()); got != ofRaft {
		t.Errorf("without a pool: %v", got)
	}
}

func TestOnlyAMountThatOpensPrivateFilesGetsAWarning(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		kind  string
		mode  fs.FileMode
		warns bool
	}{{"fuseblk", 0o777, true}, {"exfat", 0o755, true}, {"fuseblk", 0o700, false}, {"fuse.mergerfs", 0o640, false}, {"ext4", 0o644, false}} {
		got := modesWarning("/d/weedd-node", vfs.Mount{Point: "/d", Kind: c.kind}, c.mode)
		if strings.Contains(got, "umask=077") != c.warns || !c.warns && got != "" {
			t.Errorf("%s with %o: %q", c.kind, c.mode, got)
		}
	}
}
