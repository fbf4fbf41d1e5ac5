package daemontest_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
)

// awaitUnhealthy waits until the status has the texts. Meanwhile it must never say "healthy".
func (d s3Desk) awaitUnhealthy(texts ...string) {
	d.T.Helper()
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		exit, out := d.try(wholeLine)
		switch {
		case strings.Contains(out, "  healthy") || time.Since(began) > time.Minute:
			d.T.Fatalf("waiting for %q:\n%s", texts, out)
		case exit == 0 && hasAll(out, texts):
			return
		}
	}
}

func singleCopies(cfg *config.Config) {
	cfg.Master.DefaultReplication, cfg.Master.WritableVolumes = 0, 1
}

var oneFullNode = []cluster.Role{cluster.RoleMaster | cluster.RoleVolume}

func TestAForgottenVolumeIsNotHealthyUntilItsLossIsRepairedOrAccepted(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, oneFullNode, singleCopies)
		n, d, h := l.Nodes[0], s3Desk{l.Cluster}, &s3BackupHost{backupHost: newBackupHost(t, l.Cluster)}
		saved := l.bytes(100)
		l.must(n, http.MethodPut, "/saved", saved)
		h.backUp()
		h.update("photos", metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled), Lock: &metadata.BucketLock{}})
		l.must(n, http.MethodPut, "/held", l.bytes(2*labBlobSize))
		h.do(metadata.Command{Bucket: metadata.BucketRef{Name: "photos"}, UpdateObject: &metadata.UpdateObject{Key: "held", LegalHold: new(true)}})
		id := l.blobsOf("held")[0].ID.Volume
		d.await(wholeLine, 0, isHealthy)

		l.Expect(warnings.StateLost...)
		n.Stop()
		files, _ := filepath.Glob(strings.TrimSuffix(copyOf(n, id), "dat") + "*")
		for _, path := range files {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
		n.Start()
		d.await("weedd forget "+id.String(), 2, "2 objects of S3 (2 in photos) cannot be read without")
		d.await("weedd forget --yes "+id.String(), 0)
		d.awaitUnhealthy("objects are lost", "lack of 3 pieces", "run weedd restore DIR s3:// --repair, where DIR", "weedd s3 check --accept-loss")
		d.awaitPage(n, "/", "Objects are lost")
		d.awaitPage(n, "/metrics", "weedd_s3_lost_blobs 3\n")
		n.Kill()
		n.Start()
		d.awaitUnhealthy("lack of 3 pieces")

		h.restore(0, "s3:// --repair")
		l.expect(n, "/saved", saved)
		d.awaitUnhealthy("lack of 2 pieces")
		h.run(3, h.backupLine(), "photos/held")
		d.await(d.AwaitProblemOfType("objects-lost").Command, 0, "accepted: blob", "photos/held")
		h.run(0, h.backupLine(), "photos/held", "that loss was accepted")
		h.run(0, "backup prune /b --keep-last 1", "removed 2 backups of 3")
		d.await(wholeLine, 0, "  healthy")
		n.Kill()
		n.Start()
		d.await(wholeLine, 0, "  healthy")
		d.await("weedd s3 check", 0, "accepted: blob")
	})
}

// A compaction moves a damaged record to another offset.
func TestACompactionHidesNoDamagedBlob(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, oneFullNode, func(cfg *config.Config) { singleCopies(cfg); cfg.S3.GarbageAfter = time.Second })
		n, d, data := l.Nodes[0], s3Desk{l.Cluster}, l.bytes(100)
		l.must(n, http.MethodPut, "/other", l.bytes(1000))
		l.must(n, http.MethodPut, "/damaged", data)
		id := l.blobsOf("damaged")[0].ID.Volume
		l.Expect(warnings.Damaged...)
		flip(t, copyOf(n, id), data)
		if status, body, err := n.Do(http.MethodPost, "/admin/scrub", nil); err != nil || status/100 != 2 {
			t.Fatalf("scrub: %d %s %v", status, body, err)
		}
		d.await(wholeLine, 0, "lack of 1 piece ")
		l.must(n, http.MethodDelete, "/other", nil)
		l.Await("a compaction", func() error {
			_, _, err := n.Master(http.MethodPost, "/vol/vacuum?garbageThreshold=0.1")
			if v, _ := l.View(); !slices.ContainsFunc(v.Volumes, func(v cluster.ViewVolume) bool { return v.Entry.Volume == id && v.Entry.Generation > 0 }) {
				return fmt.Errorf("not yet: %v", err)
			}
			return nil
		})
		time.Sleep(20 * time.Second) // the blobs are checked in the new generation
		d.awaitUnhealthy("lack of 1 piece ")
	})
}

func TestTheStatusKnowsOfDamagedBlobsAndOfACopyThatWentBackInTime(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, []cluster.Role{cluster.RoleMaster, cluster.RoleVolume}, singleCopies)
		gateway, n, d := l.Nodes[0], l.Nodes[1], s3Desk{l.Cluster}
		data := l.bytes(100)
		l.must(gateway, http.MethodPut, "/damaged", data)
		path := copyOf(n, l.blobsOf("damaged")[0].ID.Volume)
		n.Stop()
		snapshot := t.TempDir()
		disk := n.Config.Volume.Disks[0].Path
		if err := os.CopyFS(snapshot, os.DirFS(disk)); err != nil {
			t.Fatal(err)
		}
		n.Start()
		l.must(gateway, http.MethodPut, "/newer", l.bytes(100))
		d.await(wholeLine, 0, "  healthy")

		n.Stop()
		if err := os.RemoveAll(disk); err != nil {
			t.Fatal(err)
		}
		if err := os.CopyFS(disk, os.DirFS(snapshot)); err != nil {
			t.Fatal(err)
		}
		n.Start()
		d.awaitUnhealthy("lack of 1 piece ", "the masters know of no backup")
		l.must(gateway, http.MethodDelete, "/newer", nil)
		d.await(wholeLine, 0, "  healthy")

		l.Expect(warnings.Damaged...)
		flip(t, path, data)
		if status, body, err := n.Do(http.MethodPost, "/admin/scrub", nil); err != nil || status/100 != 2 {
			t.Fatalf("scrub: %d %s %v", status, body, err)
		}
		d.await(wholeLine, 0, "not known yet")
		d.want(wholeLine+" --wait 1m", 0, "objects are lost")
		d.awaitUnhealthy("lack of 1 piece ")
		n.Stop()
		n.Start()
		d.awaitUnhealthy("lack of 1 piece ")
		h := newBackupHost(t, l.Cluster)
		h.run(3, h.backupLine(), "photos/damaged")
		d.await("weedd s3 check --accept-loss", 0, "photos/damaged")
		h.run(0, h.backupLine(), "that loss was accepted")
		d.await(wholeLine, 0, "  healthy")
	})
}
