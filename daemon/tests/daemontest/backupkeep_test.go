package daemontest_test

import (
	"strings"
	"syscall"
	"testing"

	"weedd/daemon/tests/daemontest"
	"weedd/volume/base/vfs/faultfs"
)

func TestABackupPrunesInTheSameRun(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newBackupHost(t, daemontest.Start(t, 1, backupSettings))
		h.put("", 100)
		h.run(0, h.backupLine()+" --keep-last 2", "removed 0 backups of 1")
		h.run(0, h.backupLine())
		h.run(0, h.backupLine()+" --keep-last 2 --json", `"removed": 1`)
		h.run(0, "status --master "+h.node().Self.MasterHTTP, ":/b\n")

		stranger := h.c.Neighbor().Start(1, backupSettings)
		h.c, stranger = stranger, h.c
		h.run(1, h.backupLine()+" --keep-last 1", "another cluster")
		h.c = stranger
		if list := h.run(0, "backup list /b"); strings.Count(list, "complete") != 2 {
			t.Errorf("a backup that was refused has pruned:\n%s", list)
		}

		h.put("", 100_000)
		h.disk.SetSize(h.disk.Used() + 50_000)
		h.run(1, h.backupLine()+" --keep-last 1", "is full", "removed 1 backup of 2")

		h.disk.SetSize(1 << 30)
		h.run(0, h.backupLine())
		h.disk.SetFault(func(op faultfs.Op) error { // it has no room even for the first, empty file
			if strings.HasSuffix(op.Path, "/writing") {
				return syscall.ENOSPC
			}
			return nil
		})
		h.run(1, h.backupLine()+" --keep-last 1", "is full", "removed 1 backup of 2")
	})
}
