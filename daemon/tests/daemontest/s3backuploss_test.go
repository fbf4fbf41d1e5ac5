package daemontest_test

import (
	"testing"
	"time"

	"weedd/daemon"
	"weedd/volume"
)

// The timer goes on after the metadata was lost. Its backups must not take the place of the one that has the metadata.
func TestABackupAfterALossOfMetadataHidesNoEarlierOne(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		n := h.node()
		master := " --master " + n.Self.MasterHTTP
		lastBackup := func() time.Time {
			view, err := h.c.View()
			if err != nil {
				t.Fatal(err)
			}
			return view.Backup.Last
		}
		h.s3("PUT", "/photos/old", "from before")
		before, collection := h.backUp(), volume.ReservedCollection(h.summary().Store)
		n.Stop()
		loseDirs(t, n, "names")
		recoverNode(t, n, daemon.RecoverOptions{MetadataOnly: true, EmptyMetadata: true})
		n.Start()
		h.c.AwaitMetadata()
		h.key = h.c.AddS3Key("other")
		h.s3("PUT", "/films", "")
		h.s3("PUT", "/films/new", "the new store has as much as the old one")
		for range 2 {
			h.run(0, h.backupLine(), "warning: S3 has lost metadata")
			h.run(0, "backup prune /b --keep-last 1", "last before a loss")
		}
		if last := lastBackup(); !last.Equal(before.Began) {
			t.Errorf("the last good backup is that of %v, not of %v", last, before.Began)
		}
		h.run(0, "backup list /b", "backup 1 is the last from before S3 lost metadata", "complete, but after a loss")
		h.run(3, "restore /b"+master, "restore s3:// with --at 1")
		h.run(0, "restore /b s3://films"+master, "from backup 3")
		h.run(0, "restore /b s3://"+master, "from backup 1", "restore /b s3:// --at 3")
		h.run(0, "collection delete "+collection+" --yes"+master)
		if after := h.backUp(); after.Metadata.Objects != 2 || !lastBackup().Equal(after.Began) {
			t.Errorf("after the loss was accepted: %+v, and the last good backup is that of %v", after.Metadata, lastBackup())
		}
		h.run(0, "backup prune /b --keep-last 1", "removed 2 backups of 3")

		n.Stop()
		recoverNode(t, n, daemon.RecoverOptions{MetadataOnly: true})
		n.Start()
		h.c.AwaitMetadata()
		h.run(0, h.backupLine(), "warning: S3 has lost metadata")
		h.run(0, "backup prune /b --keep-last 1", "removed 0 backups of 2")
	})
}
