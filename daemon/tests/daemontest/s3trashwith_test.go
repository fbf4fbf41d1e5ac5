package daemontest_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/notification"

	"weedd/cluster"
	"weedd/daemon"
	"weedd/daemon/config"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
)

const aWeek = 7 * 24 * time.Hour

// keepTrashFor configures the trash of a store with one host, which s3BackupSettings leaves off.
func (h *s3BackupHost) keepTrashFor(d time.Duration) *s3BackupHost {
	n := h.node()
	n.Stop()
	n.Config.S3.TrashFor, n.Config.S3.TrashForSet = d, true
	n.Start()
	h.c.AwaitMetadata()
	h.c.Await("the store has its trash", func() error {
		if got := h.summary().Trash.For; got != d {
			return fmt.Errorf("it is kept for %v", got)
		}
		return nil
	})
	return h
}

// markTime returns a time for --at that lies between the writes before and after the call.
func markTime() string {
	time.Sleep(2 * time.Second)
	defer time.Sleep(2 * time.Second)
	return time.Now().UTC().Format(time.RFC3339)
}

// rewindTo lets the garbage be collected first, so that only the trash can have the bytes.
func (h *s3BackupHost) rewindTo(at, bucket string, says ...string) {
	h.t.Helper()
	time.Sleep(5 * time.Second)
	h.admin(0, fmt.Sprintf("rewind s3://%s --at %s --apply", bucket, at), says...)
}

func (h *s3BackupHost) wantTrashFor(want time.Duration, objects int64) {
	h.t.Helper()
	time.Sleep(time.Minute) // the leader would have changed or released it by then
	if got := h.summary().Trash; got.For != want || got.Usage.Objects != objects {
		h.t.Errorf("the trash is %+v, want %d objects for %v", got, objects, want)
	}
}

// withDefaultTrash gives a new store its trash.
func withDefaultTrash(i int, c *config.Config) {
	s3BackupSettings(i, c)
	c.S3.GarbageAfter = config.Default().S3.GarbageAfter
}

func TestARestoredStoreKeepsTheOldChoiceOfTrash(t *testing.T) {
	for _, saved := range []time.Duration{0, 3 * 24 * time.Hour} {
		t.Run(saved.String(), func(t *testing.T) {
			runParallel(t, func(t *testing.T) {
				h := newS3BackupHost(t, 1).keepTrashFor(saved)
				h.s3("PUT", "/cache", "")
				h.update("cache", metadata.UpdateBucket{NoTrash: new(true)})
				h.s3("PUT", "/photos/cat", "replaced")
				h.s3("PUT", "/photos/cat", "a cat")
				h.backUp()
				h.rebuild(withDefaultTrash)
				h.c.AwaitMetadata()
				h.restore(0, "--dry-run", "like the backup's")
				h.wantTrashFor(aWeek, 0)
				h.restore(0, "", "restored 1 object", "like the backup's")
				h.wantTrashFor(saved, 0)
				if !h.bucket("cache").NoTrash || h.bucket("photos").NoTrash {
					t.Error("the buckets have not kept their choices")
				}
			})
		})
	}
}

func TestARestoreLeavesTheTrashOfAStoreInUse(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.s3("PUT", "/films", "")
		h.s3("PUT", "/photos/cat", "a cat")
		h.backUp()
		h.rebuild(withDefaultTrash)
		h.key = h.c.AddS3Key("other")
		h.restore(0, "s3://films")
		h.wantTrashFor(aWeek, 0)

		h.s3("PUT", "/mine", "")
		h.s3("PUT", "/mine/only", "only in the trash")
		at := markTime()
		h.s3("DELETE", "/mine/only", "")
		h.restore(0, "s3://", "restored 1 object", "it keeps a trash for 7d, although the backup's had no trash")
		h.wantTrashFor(aWeek, 1)
		h.rewindTo(at, "mine")
		h.wantObject("/mine/only", "only in the trash")
	})
}

func TestARestoreDeletesNoVolumeWithTrash(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		files := h.backUpFilesAndRebuild(1)
		h.keepTrashFor(aWeek)
		h.s3("PUT", "/trial", "")
		h.s3("PUT", "/trial/a", "deleted")
		at := markTime()
		h.s3("DELETE", "/trial/a", "")
		h.restore(1, "", "in the trash", "weedd s3 trash s3://BUCKET --empty")
		h.rewindTo(at, "trial")
		h.wantObject("/trial/a", "deleted")

		h.s3("DELETE", "/trial/a", "")
		h.admin(0, "trash s3://trial --empty --yes")
		h.restore(0, "", "restored 1 object")
		h.files = files
		h.checkFiles(1)
	})
}

func TestABackupIsWholeWhateverTheTrashDoesMeanwhile(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1).keepTrashFor(aWeek)
		for _, key := range []string{"erased", "returned", "live"} {
			h.s3("PUT", "/photos/"+key, key)
		}
		at := markTime()
		h.s3("DELETE", "/photos/erased", "")
		h.s3("PUT", "/photos/returned", "displaced")
		first := h.backUp()
		if n := first.Metadata; n.Objects != 2 || n.Bytes != int64(len("displaced"+"live")) || first.Files != 4 {
			t.Errorf("the backup has %d files, and of S3 %+v", first.Files, n)
		}

		h.s3("PUT", "/photos/new", "new")
		want := h.state()
		h.meanwhile(func() {
			h.admin(0, "rewind s3://photos/returned --apply --at "+at)
			h.s3("DELETE", "/photos/new", "")
			h.admin(0, "trash s3://photos --empty --yes", "erased 3 objects")
			time.Sleep(20 * time.Second)
			h.admin(0, "compact")
		})
		h.backUp()
		h.wantObject("/photos/returned", "returned")
		h.run(0, "backup check /b")
		h.rebuild(withDefaultTrash)
		h.restore(0, "")
		h.wantState(want)
		h.wantTrashFor(aWeek, 0)
	})
}

func TestTheBackupAfterAnAccidentWarnsAndSparesTheOneBefore(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.s3("PUT", "/films", "")
		h.s3("PUT", "/films/large", numbered(100_000))
		remove := func(from, to int) {
			var c metadata.DeleteObjects
			for i := from; i < to; i++ {
				c.Objects = append(c.Objects, metadata.Deletion{Key: fmt.Sprint(i)})
			}
			h.do(metadata.Command{Bucket: metadata.BucketRef{Name: "photos"}, DeleteObjects: &c})
		}
		for i := range 110 {
			h.s3("PUT", fmt.Sprint("/photos/", i), "a photo")
		}
		h.s3("PUT", "/photos?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
		backUp := func(flags string, says ...string) string {
			out := h.command(t.Context(), h.c.Dial, h.backupLine()+" --keep-last 1"+flags)
			if err := out.Want(0, says...); err != nil {
				t.Fatal(err)
			}
			return out.Text()
		}
		backUp("")
		offSite := bucketPlace(h.backupHost)
		offSite.run(0, "backup DIR")
		remove(0, 10)
		if said := backUp("", "removed 1 backup"); strings.Contains(said, "far less") {
			t.Errorf("after an ordinary deletion it says %s", said)
		}
		remove(10, 100)
		offSite.run(0, "backup DIR --keep-last 1", "far less of s3://photos than backup 1", "removed 0 backups")
		said := backUp(" --json", "far less of s3://photos than backup 2: 10 objects", `"shrunk"`, `"spared_until"`)
		h.follow(3, said, "would bring back", "from backup 2", "90 objects")
		for range 2 { // the first removes the backup that has warned
			if said := backUp("", "backup 2 stays until", "--accept-shrinking"); strings.Contains(said, "warning") {
				t.Errorf("a later backup says %s", said)
			}
		}
		h.run(0, "backup prune /b --keep-daily 1", "last before S3 shrank", "removed 0 backups")
		h.run(0, "backup prune /b --keep-daily 1 --accept-shrinking", "removed 1 backup of 2")
	})
}

func TestTheBackupFromBeforeAMassOverwriteIsSpared(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1).keepTrashFor(aWeek)
		putAll := func(content string) {
			for i := range 110 {
				h.s3("PUT", fmt.Sprint("/photos/", i), content)
			}
		}
		putAll("a photo")
		h.skipStoreTime(8 * 24 * time.Hour)
		h.backUp()
		time.Sleep(time.Minute)
		putAll("ransom!")
		h.c.AwaitProblemOfType("mass-deletion")
		h.do(metadata.Command{Bucket: metadata.BucketRef{Name: "photos"}, ChangeTrash: &metadata.ChangeTrash{AnswerBrake: &struct{}{}}}) // as a rewind that was undone
		backUp := func(says ...string) string {
			out := h.command(t.Context(), h.c.Dial, h.backupLine()+" --keep-last 1")
			if err := out.Want(0, says...); err != nil {
				t.Fatal(err)
			}
			return out.Text()
		}
		backUp("most of s3://photos was overwritten or deleted since backup 1", "removed 0 backups")
		if said := backUp("backup 1 stays until"); strings.Contains(said, "warning") {
			t.Errorf("a later backup says %s", said)
		}

		putAll("a new photo")
		h.skipStoreTime(8 * 24 * time.Hour)
		backUp()
		time.Sleep(time.Minute)
		putAll("ransom again")
		backUp("most of s3://photos was overwritten or deleted since backup 4", "backup 1 stays until", "backup 4 stays until")
	})
}

func TestTheTrashOutlastsARotationOfTheEncryptionKey(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1).keepTrashFor(aWeek)
		h.c.Encrypt(daemontest.KeyA)
		for i := range 12 {
			h.s3("PUT", fmt.Sprint("/photos/", i), "stays")
		}
		h.s3("PUT", "/photos/erased", "1234")
		h.putInParts("/photos/returned", "in a part")
		at := markTime()
		h.s3("DELETE", "/photos/erased", "")
		h.s3("DELETE", "/photos/returned", "")
		until := h.summary().Now.Add(aWeek).UTC().Format("until about 2006-01-02")

		h.c.Encrypt(daemontest.KeyA, daemontest.KeyB)
		out := h.resealUntil(func(func()) { h.admin(0, "rewind s3://photos/returned --apply --at "+at) })
		if err := out.Want(0, "13 objects", "4 B in the trash", until, "weedd s3 trash s3://BUCKET --empty"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		h.admin(0, "encryption status", daemontest.KeyA.ID().String()+"  4 B", until)
		h.admin(0, "compact", "not freed: 4 B in the trash")

		n := h.node()
		n.SetEncryptionKeys(daemontest.KeyB)
		n.Stop()
		n.Start()
		h.c.AwaitMetadata()
		h.wantObject("/photos/returned", "in a part")
		if advice := h.c.AwaitProblemOfType("encryption-key-missing").First; !strings.Contains(advice, "weedd s3 trash") {
			t.Errorf("the advice for a key that only the trash needs is %q", advice)
		}
		h.admin(0, "trash s3://photos --empty --yes")
		h.awaitOnlyKey(daemontest.KeyB)
	})
}

func TestObjectsWithAClientsKeyReturnFromTheTrash(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1, behindProxy).keepTrashFor(aWeek)
		h.putSecrets()
		at := markTime()
		h.s3("PUT", "/photos/whole", "ransom")
		h.s3("DELETE", "/photos/parts", "")
		h.rewindTo(at, "photos", "changed 2 keys")
		h.wantSecrets("/photos/")
	})
}

func TestARewindFromTheTrashBreaksNoLock(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1).keepTrashFor(aWeek)
		h.s3("PUT", "/vault", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
		unlocked, _ := h.s3("PUT", "/vault/a", "the first")
		at := markTime()
		h.s3("DELETE", "/vault/a?versionId="+unlocked.Get("X-Amz-Version-Id"), "")
		h.putLocked("a")
		h.update("vault", metadata.UpdateBucket{Lock: &metadata.BucketLock{Mode: metadata.Compliance, Days: 1}})
		h.rewindTo(at, "vault", "changed 1 key")
		h.wantObject("/vault/a", "the first")
		h.wantVersions("vault", "a", 2)
		for _, o := range h.versions("vault", "a") { // the one that has returned has the bucket's default
			if status, _, err := h.node().S3(h.key, "DELETE", versionPath("vault", o), nil); status != http.StatusForbidden {
				t.Errorf("the deletion of version %s: %d, %v", o.Version, status, err)
			}
		}
		h.wantTrashFor(aWeek, 0)
	})
}

func TestAWebhookHearsOfAReturnAndOfNoRelease(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1).keepTrashFor(aWeek)
		var mu sync.Mutex
		got := map[string][]string{}
		startReceiver(h.c, func(_ http.ResponseWriter, r *http.Request) {
			var m notification.Info
			_ = json.NewDecoder(r.Body).Decode(&m) // the test message has no records
			mu.Lock()
			defer mu.Unlock()
			for _, e := range m.Records {
				got[e.S3.Object.Key] = append(got[e.S3.Object.Key], fmt.Sprint(e.EventName, "/", e.S3.Object.Size))
			}
		})
		h.s3("PUT", "/photos/returned", "a cat")
		h.s3("PUT", "/photos/erased", "a dog")
		h.admin(0, "target add app --webhook "+hookURL)
		rules := []metadata.NotificationRule{{Target: "app", Events: []string{"s3:ObjectCreated:*", "s3:ObjectRemoved:*"}}}
		h.update("photos", metadata.UpdateBucket{Notifications: &rules})
		at := markTime()
		h.s3("DELETE", "/photos/returned", "")
		h.s3("DELETE", "/photos/erased", "")
		h.admin(0, "trash s3://photos/erased --empty --yes")
		h.rewindTo(at, "photos", "changed 1 key")
		time.Sleep(10 * time.Second)
		mu.Lock()
		defer mu.Unlock()
		if want := "map[erased:[ObjectRemoved:Delete/0] returned:[ObjectRemoved:Delete/0 ObjectCreated:Copy/5]]"; fmt.Sprint(got) != want {
			t.Errorf("the receiver has %v, want %s", got, want)
		}
	})
}

func TestARewindFromTheTrashReachesTheOtherSite(t *testing.T) {
	for _, kind := range []metadata.TargetKind{metadata.Mirror, metadata.Replica} {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			inTwoSites(t, kind, func(s *twoSites) {
				s.here.keepTrashFor(aWeek)
				s.here.putInParts("/photos/parts", "in a part")
				s.settle()
				at := markTime()
				for _, o := range s.here.versions("photos", "") {
					s.here.s3("DELETE", versionPath("photos", o), "")
					s.here.s3("PUT", "/photos/"+o.Key, "ransom")
				}
				s.settle()
				s.far.wantObject("/photos/a", "ransom")
				s.here.rewindTo(at, "photos", "changed 4 keys")
				s.settle()
				s.far.wantObject("/photos/a", "the first a")
				s.far.wantObject("/photos/parts", "in a part")
				s.at(s.here, 0, "weedd s3 target compare far", "far has all")
			})
		})
	}
}

func TestTheTrashOutlastsARecoveryAndIsNotSalvaged(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newSalvageHost(t, 1).keepTrashFor(time.Hour)
		h.s3("PUT", "/photos/erased", "erased")
		h.putInParts("/photos/returned", "in a part")
		at := markTime()
		h.s3("DELETE", "/photos/erased", "")
		h.s3("DELETE", "/photos/returned", "")
		h.admin(0, "trash s3://photos/erased --empty --yes")
		n := h.node()
		n.Stop()
		recoverNode(t, n, daemon.RecoverOptions{MetadataOnly: true})
		n.Start()
		h.c.AwaitMetadata()
		h.c.AwaitReported()
		h.salvage(0, "--dry-run --json", `"objects": []`)
		h.admin(0, "check", "that a rewind can bring back")

		h.skipStoreTime(2 * time.Hour)
		h.wantTrashFor(time.Hour, 1)
		h.admin(0, "rewind s3://photos --apply --at "+at, "changed 1 key")
		h.wantObject("/photos/returned", "in a part")
		h.wantVersions("photos", "", 1)
	})
}

func TestARewindWarnsWhileAVolumeCannotBeRead(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		a := smallDisks{nodes: 1, disk: scaledDisk, object: 1 << 10, way: byS3, writers: 1, hasOwnMasters: true}.start(t)
		a.c.Expect(warnings.Died...)
		a.add(3)
		rewind := "s3 rewind s3://docs --at " + markTime() + " --master " + a.c.Nodes[0].Self.MasterHTTP
		a.keep(0)
		if out := a.c.Weedd(rewind); out.Want(0, "would change 3 keys") != nil || strings.Contains(out.Text(), "WARNING") {
			t.Fatal(out.Text())
		}
		a.c.Nodes[1].Kill()
		time.Sleep(time.Minute)
		if err := a.c.Weedd(rewind+" --apply").Want(1, "may be unreadable"); err != nil {
			t.Error(err)
		}
	})
}

func TestAnObjectThatWasLostInTheTrashIsReportedAndRepairedAfterItsReturn(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1).keepTrashFor(aWeek)
		h.s3("PUT", "/photos/cat", "a cat")
		h.backUp()
		at := markTime()
		h.s3("DELETE", "/photos/cat", "")
		h.loseBlobs()
		h.admin(0, "check", "lost trash")
		time.Sleep(time.Minute) // the leader learns of it
		preview := h.run(0, "s3 rewind s3://photos --at "+at+" --master "+h.node().Self.MasterHTTP, "may come back unreadable")
		h.run(1, lastRewind(t, preview), "may be unreadable")
		h.c.AwaitProblemOfType(cluster.ObjectsLost)
		h.admin(1, "check", "of photos/cat")
		h.restore(0, "s3:// --repair", "repaired 1 object")
		h.wantObject("/photos/cat", "a cat")
	})
}
