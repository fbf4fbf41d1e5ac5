package daemontest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/tests/daemontest"
)

// awaitStatusAtEveryMaster waits until weedd status --whole succeeds at each running master, and says all the texts.
func (h *s3BackupHost) awaitStatusAtEveryMaster(texts ...string) {
	h.t.Helper()
	for _, n := range h.c.Running() {
		h.c.Await("the status says "+texts[0], func() error {
			return h.c.Weedd("status --whole --master "+n.Self.MasterHTTP).Want(0, texts...)
		})
	}
}

// awaitOverdueMetric waits until exactly one master exports the metric of the bucket photos, with this value.
func (h *s3BackupHost) awaitOverdueMetric(value int) {
	h.t.Helper()
	want := fmt.Sprintf("weedd_s3_bucket_overdue{bucket=\"photos\"} %d\n", value)
	h.c.Await("one master exports "+want, func() error {
		found := 0
		for _, n := range h.c.Running() {
			_, text, _ := n.Master("GET", "/metrics")
			found += strings.Count(string(text), want)
		}
		if found != 1 {
			return fmt.Errorf("%d do", found)
		}
		return nil
	})
}

func TestABucketSaysWhenItsBackupsStop(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		const healthy, overdue = "  healthy", "  bucket photos is overdue, "
		h := newS3BackupHost(t, 3)
		h.admin(0, "bucket set photos --expect-every 2m --expect-prefix snapshots/",
			`it expects an upload below "snapshots/" every 2m; weedd status warns if none has come by`)
		h.s3("PUT", "/photos/snapshots/1", "a backup")
		time.Sleep(135 * time.Second) // it is late, but by less than a quarter
		h.s3("PUT", "/photos/locks/1", "a backup that fails")
		if v, err := h.c.View(); err != nil || v.S3.Contents.Usage.Overdue != 0 {
			t.Fatalf("%+v, %v", v.Problems, err)
		}
		h.awaitOverdueMetric(0)

		time.Sleep(15 * time.Second)
		h.awaitStatusAtEveryMaster(overdue, "from key app", "weedd s3 bucket set photos --expect-every 0")
		h.awaitOverdueMetric(1)
		h.admin(0, "bucket list", `"snapshots/"`, "OVERDUE")
		h.admin(0, "bucket list --json", `"last_key": "app"`, `"overdue": true`)
		h.admin(0, "bucket set photos --expect-every 120s", "is overdue since") // a repeated playbook ends no warning

		former := h.metadataLeader()
		former.Stop()
		h.c.AwaitView("another leader finds the bucket overdue", func(v cluster.View) error {
			if v.S3.Contents == nil || v.S3.Leader == former.Self.ID || v.S3.Contents.Usage.Overdue != 1 {
				return fmt.Errorf("%+v", v.S3)
			}
			return nil
		})
		former.Start()
		h.awaitStatusAtEveryMaster(overdue, "from key app")

		h.s3("PUT", "/photos/snapshots/2", "the next backup")
		h.awaitStatusAtEveryMaster(healthy)
		h.admin(0, "bucket set photos --expect-every 0", "it expects no upload")
		h.admin(1, "bucket set photos --expect-prefix snapshots/", "needs a time")
	})
}

func TestTheWaitOfABucketBeginsWhenItIsRestored(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.admin(0, "bucket set photos --expect-every 1m")
		h.s3("PUT", "/photos/cat", "a backup")
		h.backUp()
		time.Sleep(75 * time.Second)
		h.c.AwaitProblemOfType(cluster.BucketOverdue)
		h.c.KillAll()
		h.rebuild(s3BackupSettings)
		h.c.AwaitMetadata()
		h.restore(0, "")
		h.admin(0, "bucket list", "none yet", "due by")
		time.Sleep(75 * time.Second)
		if p := h.c.AwaitProblemOfType(cluster.BucketOverdue); !strings.Contains(p.What, "none has come") {
			t.Error(p.What)
		}
	})
}

func TestABucketExpectsUploadsOnlyOnceAllMastersKnowThat(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		c := daemontest.New(t)
		c.Protocol = 6
		h := &s3BackupHost{backupHost: newBackupHost(t, c.Start(3, s3BackupSettings))}
		h.key = c.AddS3Key("app")
		h.s3("PUT", "/photos", "")
		h.admin(2, "bucket set photos --expect-every 24h", "waits for the upgrade of master")
		h.upgrade()
		h.admin(0, "bucket set photos --expect-every 0 --quota-objects 9")
		h.s3("PUT", "/photos/cat", "a backup")
		h.admin(0, "bucket set photos --expect-every 24h", "rules out a downgrade to releases before 0.7.0")
	})
}
