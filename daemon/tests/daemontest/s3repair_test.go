package daemontest_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
)

// blobsOf returns the blobs of the current version of a key.
func (h *s3BackupHost) blobsOf(bucket, key string) [][]metadata.Blob {
	return h.ask(metadata.Query{Bucket: metadata.BucketRef{Name: bucket}, GetObject: &metadata.GetObject{Key: key, Blobs: true}}).Blobs
}

// loseBlobs removes the files of all volumes of S3 on a single host, and has the volumes forgotten.
func (h *s3BackupHost) loseBlobs() {
	h.t.Helper()
	h.c.Expect("copy is missing on this node")
	var ids []volume.ID
	for _, v := range h.c.Operate(cluster.Operation{Inventory: &cluster.InventoryQuery{}}).Inventory.Volumes {
		if volume.IsReserved(v.Entry.Spec.Collection) {
			ids = append(ids, v.Entry.Volume)
		}
	}
	n := h.node()
	n.Stop()
	for _, id := range ids {
		removeCopy(n, id)
	}
	n.Start()
	h.c.AwaitMetadata()
	h.forget(ids...)
}

func (h *s3BackupHost) forget(ids ...volume.ID) {
	h.c.Expect("volume forgotten at an operator's request")
	h.c.Await("the volumes are forgotten", func() error {
		_, err := h.c.TryOperate(cluster.Operation{Forget: &cluster.Forget{Volumes: ids}})
		return err
	})
}

// follow runs the command that a restore has printed after some words.
func (h *s3BackupHost) follow(wantExit int, said, words string, says ...string) {
	h.t.Helper()
	advice := regexp.MustCompile(words + `.*: weedd (.*)`).FindStringSubmatch(said)
	if advice == nil {
		h.t.Fatalf("no command follows %q in:\n%s", words, said)
	}
	h.run(wantExit, advice[1], says...)
}

func TestARestoreRepairsVersionsOfEveryKind(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.fillVersions()
		h.backUp()
		h.s3("PUT", "/photos/a?tagging", "<Tagging><TagSet><Tag><Key>after</Key><Value>the backup</Value></Tag></TagSet></Tagging>")
		want := h.state()
		h.loseBlobs()
		h.restore(3, "--dry-run", "would repair 15 objects")
		h.restore(3, "s3:// --dry-run --json", `"repaired":15`, `"unchanged":0`)
		h.restore(3, "", "repaired 15 objects", "and left alone: 1 object (s3://photos/a)") // for its tags
		h.wantState(want)
		if said := h.restore(3, "", "in the cluster already: 6 objects"); strings.Contains(said, "repaired") {
			t.Errorf("intact objects were repaired: %s", said)
		}
	})
}

func TestARepairBringsNothingElseBack(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.fill()
		h.putInParts("/photos/large", strings.Repeat("x", metadata.MinPartSize), "the end of the object")
		h.backUp()
		h.s3("DELETE", "/photos/2026/dog.jpg", "")
		h.s3("DELETE", "/public", "")
		h.s3("PUT", "/photos/2026x", "newer")
		h.do(metadata.Command{DeleteKey: new("reader")})
		want, large := h.state(), h.blobsOf("photos", "large")

		// Nobody has noticed the damage yet.
		h.c.Expect(warnings.RecordDamaged...)
		h.node().Stop()
		flip(t, copyOf(h.c.Nodes[0], large[1][0].ID.Volume), []byte("the end of the object"))
		h.c.Nodes[0].Start()
		h.c.AwaitMetadata()
		h.restore(2, "--repair", "s3:// --repair")
		h.restore(0, "s3:// --repair", "repaired 1 object", "already: 2 objects")
		h.wantState(want)
		if got := h.blobsOf("photos", "large"); got[0][0] != large[0][0] {
			t.Error("an intact part was written again")
		}
	})
}

func TestARestoreTakesBytesFromTheBackupThatHasThem(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.s3("PUT", "/photos/a", "a cat")
		h.s3("PUT", "/photos/b", "a dog")
		h.backUp()
		want := h.state()
		h.loseBlobs()
		h.run(3, h.backupLine(), "missing from S3")
		h.s3("DELETE", "/photos/b", "")
		h.run(0, "restore /b s3://photos/b -o -", "a dog", "are from backup 1")
		h.restore(0, "", "from backup 2", "restored 1 object", "repaired 1 object", "are from backup 1")
		h.wantState(want)

		// The objects have other blobs now, which no backup has.
		h.loseBlobs()
		h.run(3, h.backupLine(), "missing from S3")
		h.run(1, "restore /b s3://photos/b -o -", "--at 2 has it whole")
		said := h.restore(3, "s3://", "not restored: s3://photos/a", "not in the backup")
		h.follow(0, said, "has bytes that this one lacks", "repaired 2 objects")
		h.wantState(want)
	})
}

func TestARepairTakesEachObjectFromAnyEarlierBackup(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		keys := keyFile(t, daemontest.KeyA, daemontest.KeyB)
		h.s3("PUT", "/photos/plain", "a cat")
		h.backUp()
		h.c.Encrypt(daemontest.KeyA)
		h.admin(0, "encryption reseal")
		h.s3("PUT", "/photos/sealed", "a dog")
		h.backUp()

		// Resealing gives both objects blobs that no backup has.
		h.c.Encrypt(daemontest.KeyA, daemontest.KeyB)
		h.admin(0, "encryption reseal")
		h.s3("PUT", "/photos/never-saved", "a mouse")
		h.loseBlobs()
		h.run(3, h.backupLine(), "missing from S3")
		h.restore(3, "s3:// --repair --skip-missing-keys"+keyFile(t, daemontest.KeyB), "repaired 1 object", "are from backup 1",
			"s3://photos/sealed: it needs the encryption key "+daemontest.KeyA.ID().String())
		h.restore(3, "s3://"+keys, "backup 2 of", "has bytes that this one lacks")
		said := h.restore(3, "s3:// --repair"+keys, "repaired 1 object", "are from backup 2", "not restored: s3://photos/never-saved")
		if strings.Count(said, "not restored") != 1 {
			t.Errorf("a repaired object counts as not restored: %s", said)
		}
		h.wantObject("/photos/plain", "a cat")
		h.wantObject("/photos/sealed", "a dog")

		// Only the earlier backup needs the first key. That must not let its objects into a store without encryption.
		h.rebuild(s3BackupSettings)
		h.c.AwaitMetadata()
		h.restore(0, "s3:// --at 2 --decrypt"+keys)
		h.loseBlobs()
		h.restore(3, "s3://photos/sealed --repair --skip-missing-keys"+keyFile(t, daemontest.KeyA), "repaired 0 objects")
		h.restore(0, "s3://photos/sealed --repair --decrypt"+keys, "repaired 1 object")
	})
}

// Metadata that was rolled back has such objects, too.
func TestARepairFindsAnObjectThatTheNewestBackupDoesNotName(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.s3("PUT", "/photos/a", "a cat")
		h.backUp()
		h.s3("DELETE", "/photos/a", "")
		h.s3("PUT", "/photos/b", "a dog")
		h.backUp()
		h.restore(0, "s3://photos/a", "restored 1 object")
		h.loseBlobs()
		h.restore(0, "s3:// --repair", "from backup 2", "repaired 2 objects", "are from backup 1")
		h.wantObject("/photos/a", "a cat")
	})
}

func TestARestoreDoesNotCountObjectsOnAHostThatIsDown(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 3)
		for i := range 40 {
			h.s3("PUT", fmt.Sprint("/photos/", i), "a cat")
		}
		h.backUp()
		want, lost := h.state(), h.blobsOf("photos", "0")[0][0].ID
		h.holders(lost.String())[0].Kill()
		h.restore(3, "s3:// --repair", fmt.Sprintf("s3://photos/0: its volume %d cannot be read", lost.Volume), "repaired 0 objects")
		for _, v := range h.c.Operate(cluster.Operation{Inventory: &cluster.InventoryQuery{}}).Inventory.Volumes {
			if len(v.Readers) == 0 {
				h.forget(v.Entry.Volume)
			}
		}
		h.restore(0, "s3:// --repair")
		h.wantState(want)
	})
}

func TestAKeyOfTheSameNameIsNamedAndInheritsNothing(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.s3("PUT", "/photos/a", "a cat")
		auditor, reader := h.c.AddS3Key("auditor"), h.c.AddS3Key("reader")
		h.do(metadata.Command{Bucket: metadata.BucketRef{Name: "photos"}, Grant: &metadata.Grant{Key: "reader", Right: rights.Read}})
		h.update("photos", metadata.UpdateBucket{Policy: new(`{"Version":"2012-10-17","Statement":[` +
			`{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam:::user/auditor"},"Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*"}]}`)})
		h.backUp()
		wantGet := func(key signature.Signer, want int) {
			t.Helper()
			if status, _, err := h.node().S3(key, "GET", "/photos/a", nil); status != want {
				t.Errorf("GET with %s: %d, %v; want %d", key.AccessKey, status, err, want)
			}
		}

		h.do(metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "reader", Secret: "a-rotated-secret"}, Replace: true}})
		h.restore(0, "", "another secret than in the backup, and keep it: reader")
		wantGet(reader, http.StatusForbidden)

		h.rebuild(s3BackupSettings)
		h.c.AwaitMetadata()
		var namesakes []signature.Signer
		for name, accessKey := range map[string]string{"app": "AKapp", "auditor": "AKother1", "reader": "AKother2"} {
			h.do(metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: name, AccessKey: accessKey, Secret: "another-secret"}}})
			namesakes = append(namesakes, signature.Signer{AccessKey: accessKey, Secret: "another-secret"})
		}
		h.restore(1, "--replace-key nobody", `no key named "nobody"`)
		h.restore(3, "s3://photos --json", `"other_keys":["app","auditor","reader"]`, `"without_rights":["photos"]`)
		said := h.restore(3, "--keys", "other keys of their names: app auditor reader", "of the backup's: photos")
		for _, key := range namesakes {
			wantGet(key, http.StatusForbidden)
		}
		h.follow(0, said, "to restore them with their rights", "3 keys")
		for _, key := range []signature.Signer{h.key, auditor, reader} {
			wantGet(key, http.StatusOK)
		}
		h.restore(0, "")
	})
}

func TestARestoreRepairsAnObjectWhoseShardsAreLost(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 3, twoCopies)
		data := strings.Repeat("12345678", 7<<16)
		h.s3("PUT", "/photos/a", data)
		id := h.blobsOf("photos", "a")[0][0].ID.Volume
		h.c.OrderShards(id)
		h.awaitEntry("the volume is only in shards", id, func(e volume.Entry) bool { return e.Coding != nil && e.Coding.Stage == volume.CodingDone })
		h.backUp()
		h.restore(0, "s3:// --repair", "repaired 0 objects", "already: 1 object")

		// Two hosts lose their shards, and the third has too few.
		h.c.Expect("copy is missing on this node", "copy set aside instead of deleted")
		for _, n := range h.c.Nodes[:2] {
			n.Kill()
			removeCopy(n, id)
		}
		for _, n := range h.c.Nodes[:2] {
			n.Start()
		}
		h.c.AwaitMetadata()
		h.restore(3, "s3:// --repair", "s3://photos/a: its volume 1 cannot be read")
		h.forget(id)
		h.restore(0, "s3:// --repair", "repaired 1 object")
		h.wantObject("/photos/a", data)
	})
}

// removeCopy removes the files that a stopped node has of a volume of S3.
func removeCopy(n *daemontest.Node, id volume.ID) {
	for _, d := range n.Config.Volume.Disks {
		files, _ := filepath.Glob(filepath.Join(d.Path, fmt.Sprintf("*_%d.*", id)))
		for _, file := range files {
			os.Remove(file)
		}
	}
}
