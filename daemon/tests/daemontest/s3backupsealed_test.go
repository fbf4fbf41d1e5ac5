package daemontest_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
)

// keyFile returns the flag that names a file with these keys.
func keyFile(t *testing.T, keys ...daemontest.EncryptionKey) string {
	cfg := config.Config{Data: filepath.Join(t.TempDir(), "data")}
	daemontest.WithEncryptionKeys(keys...)(0, &cfg)
	return " --encryption-key " + cfg.S3.EncryptionKey
}

// refused runs a restore that must change nothing, and must not speak of damage.
func (h *s3BackupHost) refused(args string, says ...string) {
	h.t.Helper()
	before := h.state()
	out := h.command(h.t.Context(), h.c.Dial, "restore /b --master "+h.node().Self.MasterHTTP+" "+args)
	if err := out.Want(1, append(says, "nothing was restored")...); err != nil || strings.Contains(out.Text(), "damage") {
		h.t.Fatalf("%v\n%s", err, out.Text())
	}
	h.wantState(before)
}

// runFormats returns the first line of each run.
func (h *s3BackupHost) runFormats() map[string]string {
	formats := map[string]string{}
	for name, data := range h.disk.Files() {
		if strings.HasSuffix(name, ".run") {
			first, _, _ := bytes.Cut(data, []byte("\n"))
			formats[strings.TrimLeft(filepath.Base(name)[:8], "0")] = string(first[9:])
		}
	}
	return formats
}

func TestEncryptedObjectsReturnOnlyWithTheirKeys(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		a, b := daemontest.KeyA.ID().String(), daemontest.KeyB.ID().String()
		h := newS3BackupHost(t, 1)
		fid := h.put("", 100)
		h.s3("PUT", "/photos/plain", "plain")
		h.backUp()
		h.c.Encrypt(daemontest.KeyA)
		h.s3("PUT", "/older", "")
		h.s3("PUT", "/older/a", "sealed with the first key")
		h.c.AddS3Key("first")
		h.c.Encrypt(daemontest.KeyA, daemontest.KeyB)
		h.s3("PUT", "/photos?encryption", "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm>"+
			"</ApplyServerSideEncryptionByDefault><BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes></Rule></ServerSideEncryptionConfiguration>")
		large := numbered(2<<20 + 70_000)
		h.putInParts("/photos/large", large)
		want, both, onlyB := h.state(), keyFile(t, daemontest.KeyA, daemontest.KeyB), keyFile(t, daemontest.KeyB)

		h.backUp()
		h.run(0, "backup check /b", "intact")
		h.run(0, "backup list /b", "KEYS", a+","+b)
		if got := h.runFormats(); got["1"] != "weedd-run 3" || got["2"] != "weedd-run 4" {
			t.Errorf("the runs have the formats %q", got)
		}
		if got := h.run(0, "restore /b s3://photos/large -o -"+onlyB); got != large {
			t.Errorf("-o has written %d other bytes", len(got))
		}
		h.run(0, "restore /b s3://photos/plain -o -", "plain")
		if got := h.run(1, "restore /b s3://older/a -o -"+onlyB, "needs the encryption key "+a, "has only "+b); got != "" {
			t.Errorf("-o has written %q without the key", got)
		}

		h.loseBlobs()
		h.run(1, "restore /b s3:// --repair --master "+h.node().Self.MasterHTTP+onlyB, "needs the encryption key "+a)
		h.restore(0, "s3:// --repair"+both, "repaired 3 objects")
		h.wantState(want)

		h.rebuild(s3BackupSettings)
		h.c.AwaitMetadata()
		h.refused("", "needs the encryption keys "+a+", "+b, "--encryption-key")
		h.refused(both, "the cluster has no encryption", "--decrypt")
		h.c.Encrypt(daemontest.KeyC)
		h.refused(keyFile(t, daemontest.KeyC), a, b)
		h.refused("s3://photos s3://older"+onlyB, "needs the encryption key "+a)
		if view, err := h.c.View(); err != nil || len(view.Volumes) > 0 {
			t.Fatalf("a refused restore has made %d volumes: %v", len(view.Volumes), err)
		}
		h.restore(3, "--skip-missing-keys"+onlyB, "restored 2 objects", "s3://older/a: it needs the encryption key "+a, "key first is left out")
		h.restore(0, "--keys"+both, "restored 1 object", "1 key")
		h.wantState(want)
		h.s3("GET", "/photos?encryption", "")
		h.awaitOnlyKey(daemontest.KeyC)
		h.expectAsServed(fid)

		h.rebuild(s3BackupSettings)
		h.c.AwaitMetadata()
		h.restore(3, "--decrypt"+both, "restored 3 objects", "bucket photos lacks the backup's encryption setting")
		if _, setting := h.s3("GET", "/photos?encryption", ""); !strings.Contains(setting, "SSE-C") || strings.Contains(setting, "AES256") {
			t.Errorf("a store without encryption has the setting %s", setting)
		}
		h.wantObject("/photos/large", large)
		if s := h.summary(); len(s.KeysInUse) > 0 {
			t.Errorf("a store without encryption uses %v", s.KeysInUse)
		}
	})
}

// loseMasters loses all that a single master knows, also that encryption was on, and takes its volumes over.
func (h *s3BackupHost) loseMasters() {
	h.c.Expect(warnings.StateLost...)
	n := h.node()
	n.Stop()
	loseDirs(h.t, n, "raft", "names")
	n.Start()
	h.c.Await("the volumes are taken over", func() error {
		out, err := h.c.TryOperate(cluster.Operation{TakeOver: &cluster.TakeOver{}})
		if err == nil && !out.TakeOver.Done {
			err = fmt.Errorf("%+v", *out.TakeOver)
		}
		return err
	})
	h.c.AwaitMetadata()
	h.c.AwaitWhole()
}

func TestEncryptedObjectsAreSalvagedOnlyWithTheirKeys(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newSalvageHost(t, 1)
		want := map[string]string{"photos/plain": "plain", "photos/older": "sealed with the first key", "photos/large": numbered(1<<20 + 65_536)}
		h.s3("PUT", "/photos/plain", want["photos/plain"])
		h.c.Encrypt(daemontest.KeyA)
		h.s3("PUT", "/photos/older", want["photos/older"])
		h.c.Encrypt(daemontest.KeyB)
		h.s3("PUT", "/photos/large", want["photos/large"])
		h.loseMasters()

		dir := filepath.Join(t.TempDir(), "salvaged")
		h.salvage(0, "--dry-run", "3 objects without metadata", "0 of them incomplete")
		h.salvage(1, "--dir "+dir, "nothing was copied", "lacks the encryption key "+daemontest.KeyA.ID().String())
		if _, err := os.Stat(dir); err == nil {
			t.Error("a refused salvage has made its directory")
		}
		h.salvage(1, "--skip-missing-keys --dir "+dir, "2 copied", "1 failed", daemontest.KeyA.ID().String())
		h.node().SetEncryptionKeys(daemontest.KeyA, daemontest.KeyB)
		h.salvage(0, "--dir "+dir, "1 copied, 2 present")
		wantCopies(t, filesBelow(t, dir), want)
		h.salvage(1, "--bucket salvaged", "nothing was copied", "weedd s3 encryption use")
		h.admin(0, "encryption use")
		h.key = h.c.AddS3Key("app")
		h.salvage(0, "--bucket salvaged", "3 copied")
		wantCopies(t, h.objectsIn("salvaged"), want)
		h.awaitOnlyKey(daemontest.KeyB)
	})
}

// The backup is older than the key, so it can bring the objects back.
func TestARestoreGoesOnAfterWhatALostKeyHasEncrypted(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1, declaring(rootWith("declared-before-encryption")))
		h.s3("PUT", "/photos/deleted", "deleted")
		h.s3("PUT", "/photos/locked-out", "locked out")
		h.backUp()
		h.s3("DELETE", "/photos/deleted", "")
		h.c.Encrypt(daemontest.KeyA)
		h.admin(0, "encryption reseal", "2 secrets")
		h.c.Encrypt(daemontest.KeyB)
		h.c.AwaitProblemOfType("encryption-key-missing")

		lockedOut := "s3://photos/locked-out: the cluster has it, encrypted with the key " + daemontest.KeyA.ID().String()
		before := h.blobsOf("photos", "locked-out")
		h.restore(3, "s3:// --overwrite", "restored 1 object", lockedOut, "restore with --repair")
		if after := h.blobsOf("photos", "locked-out"); after[0][0] != before[0][0] {
			t.Error("an object without its key has got other blobs")
		}
		h.restore(0, "s3:// --repair", "repaired 1 object")
		h.restore(0, "s3:// --replace-key app")
		h.wantObject("/photos/locked-out", "locked out")
	})
}
