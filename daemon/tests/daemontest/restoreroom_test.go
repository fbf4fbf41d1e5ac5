package daemontest_test

import (
	"fmt"
	"strings"
	"testing"

	"weedd/daemon/tests/daemontest"
)

func TestARestoreOfObjectsWarnsOfTooLittleUsableSpace(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		for i := range 20 {
			h.s3("PUT", fmt.Sprint("/photos/", i), strings.Repeat("x", 1<<20))
		}
		h.backUp()
		if said := h.restore(0, "--dry-run"); strings.Contains(said, "usable space") {
			t.Errorf("the cluster has all objects, but the restore says:\n%s", said)
		}
		h.node().Kill()
		h.c = h.c.Neighbor()
		h.c.DiskSize, h.c.MinFree = scaledDisk, scaledDisk/8
		h.c.Start(1, daemontest.WithS3)
		h.c.AwaitMetadata()
		h.c.Expect("data directory is full", "could not create a volume")
		const warning = "warning: there are 20"
		h.restore(0, "--dry-run", warning)
		h.restore(1, "", warning, "no space left")
	})
}
