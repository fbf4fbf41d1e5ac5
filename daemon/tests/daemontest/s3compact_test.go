package daemontest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
)

func TestCompactSaysWhatItHasFreedAndWhatMustWait(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1, func(_ int, c *config.Config) {
			c.Master.GarbageThreshold, c.Master.WritableVolumes, c.S3.GarbageAfter = 0, 1, 6*time.Hour
			c.S3.GarbageAfterSet = true
		})
		h.s3("PUT", "/photos/kept", "a cat")
		h.s3("PUT", "/photos/deleted", strings.Repeat("x", 100<<10))
		h.s3("DELETE", "/photos/deleted", "")
		h.admin(0, "compact", "freed 0 B", "not freed: 100.0 KiB of deleted and replaced objects", "s3.garbage_after")

		h.skipStoreTime(7 * time.Hour)
		var holder cluster.ViewVolume
		h.c.AwaitView("the blob is deleted", func(v cluster.View) error {
			for _, holder = range v.Volumes {
				if holder.Sum().Garbage > 0 {
					return nil
				}
			}
			return fmt.Errorf("%+v", v.Volumes)
		})
		master := " --master " + h.node().Self.MasterHTTP
		h.run(0, fmt.Sprint("readonly ", holder.Entry.Volume, master))
		h.admin(0, "compact", "freed 0 B", "not freed: 100", "it is read-only")
		h.run(0, fmt.Sprint("readonly --undo ", holder.Entry.Volume, master))
		if said := h.run(0, "s3 compact"+master, "freed 100", "in 1 volume"); strings.Contains(said, "not freed") {
			t.Errorf("nothing waits, but it says:\n%s", said)
		}
	})
}
