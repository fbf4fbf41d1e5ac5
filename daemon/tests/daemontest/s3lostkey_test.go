package daemontest_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"weedd/daemon/cli"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/volume/base/vfs"
)

// emergency returns a section of the page of emergencies.
func emergency(t *testing.T, name, heading string) string {
	page, err := os.ReadFile("../../docs/" + name)
	_, section, found := strings.Cut(string(page), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("there is no section %q: %v", heading, err)
	}
	section, _, _ = strings.Cut(section, "\n#")
	return section
}

// obey runs the command that a text advises, which begins with these words. blanks are pairs of a placeholder
// and what the operator types for it.
func (h *s3BackupHost) obey(wantExit int, text, begins string, blanks ...string) (said string) {
	h.t.Helper()
	line := strings.NewReplacer(blanks...).Replace(advisedIn(h.t, text, begins))
	if !strings.Contains(line, "--master") {
		line += " --master " + h.node().Self.MasterHTTP
	}
	return h.say(wantExit, line)
}

// say is run, but also returns what the command has written to its standard error.
func (h *s3BackupHost) say(wantExit int, line string, says ...string) string {
	h.t.Helper()
	out := h.command(h.t.Context(), h.c.Dial, line)
	if err := out.Want(wantExit, says...); err != nil {
		h.t.Fatalf("weedd %s: %v", line, err)
	}
	return out.Text()
}

func (h *s3BackupHost) putLocked(key string) {
	h.s3("PUT", "/vault/"+key, key, "X-Amz-Object-Lock-Mode", "COMPLIANCE",
		"X-Amz-Object-Lock-Retain-Until-Date", time.Now().AddDate(1, 0, 0).Format(time.RFC3339))
}

func secretFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// loseSecondKey makes backup 1 with the first key, reseals with a second, makes backup 2, and loses that key.
// between runs before backup 2.
func (h *s3BackupHost) loseSecondKey(between func()) {
	h.c.Encrypt(daemontest.KeyA)
	h.s3("PUT", "/vault", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
	h.putLocked("saved")
	h.putInParts("/photos/large", "in one part")
	h.backUp()
	h.c.Encrypt(daemontest.KeyA, daemontest.KeyB)
	h.admin(0, "encryption reseal")
	between()
	h.backUp()
	h.node().SetEncryptionKeys(daemontest.KeyA)
}

// Rule R33. The key is lost after a reseal, and the timer goes on until the operator follows the guide.
func TestTheGuideForALostKeyBringsBackWhatTheLastReadableBackupHas(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		d, lost := s3Desk{h.c}, daemontest.KeyB.ID().String()
		h.loseSecondKey(func() {
			h.putLocked("newer")
			h.admin(0, "target add hook --webhook http://hook.test/in")
		})
		status := d.await(wholeLine, 1, "an encryption key is missing, 1 error", "no master that is up has the active encryption key "+lost, "is no longer good", "(needs a missing key)")
		guide := emergency(t, "guide/EMERGENCIES.md", regexp.MustCompile(`follow "(.*)" in EMERGENCIES.md`).FindStringSubmatch(status)[1])

		for range 2 {
			h.run(0, h.backupLine()+" --keep-last 1", "needs the encryption key "+lost, "does not count as good")
		}
		d.await(wholeLine, 1, "(needs a missing key)")
		h.run(0, "backup prune /b --keep-last 1", "last that needs no lost key", "removed 0 backups of 3")
		if list := h.run(0, "backup list /b"); strings.Count(list, "not good: no master has the encryption key "+lost) != 2 {
			t.Errorf("backups 2 and 4 need the lost key:\n%s", list)
		}
		keys := keyFile(t, daemontest.KeyA)
		said := h.say(1, "restore /b s3://vault/saved -o -"+keys, "is the last backup that needs no missing key")
		h.run(0, "restore /b s3://vault/saved -o - "+regexp.MustCompile(`--at \d+`).FindString(said)+keys, "saved")
		h.restore(3, "s3:// --repair --at 1"+keys, "once a new key is in use")

		h.c.Encrypt(daemontest.KeyA, daemontest.KeyC)
		d.await(wholeLine, 0, "an encryption key is missing")
		said = h.obey(1, guide, "s3 encryption reseal")
		h.key = d.newSecret(advisedIn(t, said, "s3 key set"))
		h.obey(0, said, "s3 target set", "FILE for a webhook", secretFile(t, "the-secret-of-the-hook"))
		said = h.obey(3, guide, "restore", "/mnt/backup/weedd", "/b"+keys)
		if !hasAll(said, []string{"repaired 2 objects", "s3://vault/newer: it needs the encryption key " + lost}) {
			t.Errorf("the repair says:\n%s", said)
		}
		h.wantObject("/vault/saved", "saved")
		h.wantObject("/photos/large", "in one part")
		h.wantVersions("vault", "saved", 1)
		if said := h.obey(1, guide, "s3 encryption reseal"); strings.Count(said, "not encrypted with the active key") != 1 {
			t.Errorf("only the newer version should be left:\n%s", said)
		}

		h.run(0, h.backupLine(), "does not count as good")
		accept := regexp.MustCompile(`--accept-lost-key KEY-ID`).FindString(guide)
		if said := h.say(0, h.backupLine()+" --keep-last 1 "+strings.Replace(accept, "KEY-ID", lost, 1), "removed 4 backups of 5"); strings.Contains(said, "warning") {
			t.Errorf("the loss is accepted:\n%s", said)
		}
		h.run(0, "backup list /b", "accepted as lost: the encryption key "+lost)
		if status := d.await(wholeLine, 0); strings.Contains(status, "missing key") {
			t.Errorf("the last backup is good:\n%s", status)
		}
		h.run(2, h.backupLine()+" --accept-lost-key "+lost[1:], "16 hexadecimal digits")
	})
}

// No backup has run since the loss, so no run knows of it.
func TestAPruneOnAMastersHostKnowsOfALostKey(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.loseSecondKey(func() {})
		config := secretFile(t, fmt.Sprintf("data = %q\naddress = '127.0.0.1'\nroles = ['master']\ncluster_key = %q\n[master]\nexpect = 1\n[s3]\nencryption_key = %q\n",
			t.TempDir(), secretFile(t, strings.Repeat("weedd", 8)+"key="), h.node().Config.S3.EncryptionKey))
		env := cli.Env{FS: h.disk, Environ: []string{"WEEDD_CONFIG=" + config}}
		if err := daemontest.Command(t.Context(), env, "backup", "prune", "/b", "--keep-last", "1").Want(0, "removed 0 backups of 2"); err != nil {
			t.Error(err)
		}
	})
}

// The operator takes a key from the files that the store no longer needs, but the last backup does.
func TestTheStatusCallsNoBackupGoodWhoseKeyIsGone(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 3, twoCopies)
		d := s3Desk{h.c}
		h.c.Encrypt(daemontest.KeyA)
		h.s3("PUT", "/photos/cat", "a cat")
		h.backUp()
		h.c.Encrypt(daemontest.KeyA, daemontest.KeyB)
		h.admin(0, "encryption reseal")
		h.awaitOnlyKey(daemontest.KeyB)
		h.c.Encrypt(daemontest.KeyB)
		for _, n := range h.c.Nodes {
			n.Stop()
			n.Start()
			h.c.AwaitMetadata()
		}
		p := d.AwaitProblemOfType("backup-key-missing")

		h.c.Nodes[2].SetEncryptionKeys(daemontest.KeyA, daemontest.KeyB) // "put its line back"
		d.await(wholeLine, 0, "min ago, in")
		h.c.Nodes[2].SetEncryptionKeys(daemontest.KeyB)
		d.await(wholeLine, 0, "(needs a missing key)")
		h.obey(0, p.First, "backup", "DIR", "/b")
		d.await(wholeLine, 0, "min ago, in")
	})
}

func TestTheGuideTurnsEncryptionOnAgainAfterATakeover(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.c.Encrypt(daemontest.KeyA)
		h.s3("PUT", "/photos/cat", "a cat")
		h.loseMasters()
		h.obey(0, emergency(t, "reference/BY-HAND.md", "All masters have lost their state"), "s3 encryption")
		if active := h.summary().ActiveKey; active != daemontest.KeyA.ID() {
			t.Errorf("the active key is %q", active)
		}
	})
}

// Each message is met in a store of its own, and its command must turn encryption on.
func TestEachAdviceToTurnEncryptionOnWorks(t *testing.T) {
	for name, provoke := range map[string]func(*s3BackupHost) string{
		"the status": func(h *s3BackupHost) string { return h.c.AwaitProblemOfType("encryption-off").Command },
		"reseal": func(h *s3BackupHost) string {
			return h.say(1, "s3 encryption reseal --master "+h.node().Self.MasterHTTP)
		},
		"S3": func(h *s3BackupHost) string {
			_, err := h.node().Metadata().Do(h.t.Context(), metadata.Command{Caller: metadata.Caller{Admin: true}, Bucket: metadata.BucketRef{Name: "photos"},
				UpdateBucket: &metadata.UpdateBucket{Encryption: &metadata.BucketEncryption{Algorithm: metadata.AES256}}})
			return strings.ReplaceAll(err.Error(), `"`, "`")
		},
		"restore": func(h *s3BackupHost) string {
			keys := h.c.Encrypt(daemontest.KeyA)
			h.s3("PUT", "/photos/cat", "a cat")
			h.backUp()
			h.rebuild(s3BackupSettings)
			h.c.AwaitMetadata()
			h.node().SetEncryptionKeys(daemontest.KeyA)
			return h.say(1, "restore /b --encryption-key "+keys+" --master "+h.node().Self.MasterHTTP)
		},
		"salvage": func(h *s3BackupHost) string {
			h.c.Encrypt(daemontest.KeyA)
			h.s3("PUT", "/photos/cat", "a cat")
			h.loseMasters()
			return strings.TrimSuffix(h.say(1, "s3 salvage --bucket salvaged --master "+h.node().Self.MasterHTTP), " first\n")
		},
	} {
		t.Run(name, func(t *testing.T) {
			runParallel(t, func(t *testing.T) {
				h := newS3BackupHost(t, 1)
				h.node().SetEncryptionKeys(daemontest.KeyA)
				h.obey(0, provoke(h), "s3 encryption")
				if h.summary().ActiveKey.IsZero() {
					t.Error("encryption is still off")
				}
			})
		})
	}
}

// From a file that others may read and a master that is lost, to a store without a plain byte.
func TestTheCommandsOfEncryptionLeadFromOneToTheNext(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 3, twoCopies, daemontest.WithEncryptionKeys(daemontest.KeyA))
		d, use := s3Desk{h.c}, "s3 encryption use --master "+h.node().Self.MasterHTTP
		d.Expect(keyFileWarning)
		h.s3("PUT", "/photos/cat", "a cat")
		h.obey(0, strings.Replace(h.say(2, use+" nonsense"), " shows", ";", 1), "s3 encryption status")

		if err := os.Chmod(h.node().Config.S3.EncryptionKey, 0o644); err != nil {
			t.Fatal(err)
		}
		chmod := regexp.MustCompile("`(chmod .*)`").FindStringSubmatch(h.say(1, use, "chmod"))[1]
		if out, err := exec.Command("sh", "-c", chmod).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", chmod, err, out)
		}
		h.c.Nodes[2].Stop()
		d.AwaitProblemOfType("master-down")
		h.obey(0, d.await("weedd s3 encryption use", 1, "does not answer"), "master remove")

		said := d.await("weedd s3 encryption use", 0)
		compact := h.obey(0, said, "s3 encryption reseal")
		h.key = d.newSecret(strings.Replace(advisedIn(t, said, "s3 key set"), "NAME", "app", 1))
		h.awaitOnlyKey(daemontest.KeyA)
		h.obey(0, compact, "s3 compact")
		wantObjectStatus(t, h.node(), h.key, http.MethodPut, "dog", http.StatusOK)
	})
}

func TestTheAdviceOfAPruneWorks(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.backUp()
		h.backUp()
		h.backUp()
		_, example, _ := strings.Cut(h.say(2, "backup prune /b"), "example: ")
		example, _, _ = strings.Cut(example, "\n")
		for name := range h.disk.Files() {
			if strings.Contains(name, "runs/00000001-") {
				if err := vfs.Write(h.disk, name, []byte("damaged")); err != nil {
					t.Fatal(err)
				}
			}
		}
		file := regexp.MustCompile(`because (\S+) may need it`).FindStringSubmatch(h.say(3, "backup prune /b "+example, "delete it"))[1]
		h.disk.Unlink("/b/" + file)
		h.run(0, "backup prune /b "+example)
	})
}

// The status and reseal both advise to give the secret again.
func TestAMirrorGoesOnOnceItsLostSecretIsGivenAgain(t *testing.T) {
	for name, advice := range map[string]func(*s3BackupHost) string{
		"the status": func(h *s3BackupHost) string {
			return advisedIn(h.t, h.c.AwaitProblemOfType("target-secret").First, "s3 target set") + " --credentials FILE"
		},
		"reseal": func(h *s3BackupHost) string {
			_, forMirror, _ := strings.Cut(h.say(1, "s3 encryption reseal --master "+h.node().Self.MasterHTTP), "or else")
			return advisedIn(h.t, forMirror, "s3 target set")
		},
	} {
		t.Run(name, func(t *testing.T) {
			runParallel(t, func(t *testing.T) {
				h := newS3BackupHost(t, 1)
				far := &s3BackupHost{backupHost: newBackupHost(t, h.c.Neighbor().Start(1, s3BackupSettings))}
				far.key = far.c.AddS3Key("app")
				far.s3("PUT", "/photos", "")
				file := secretFile(t, fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", far.key.AccessKey, far.key.Secret))
				h.c.Encrypt(daemontest.KeyA)
				h.admin(0, "target add far --bucket photos --mirror http://"+far.node().Self.S3HTTP+"/photos --credentials "+file)
				h.c.Encrypt(daemontest.KeyB)
				h.node().Stop()
				h.c.Nodes[0].Start()
				h.c.AwaitMetadata()
				h.s3("PUT", "/photos/cat", "a cat")
				h.run(0, strings.Replace(advice(h), "FILE", file, 1)+" --master "+h.node().Self.MasterHTTP)
				h.c.Await("the mirror has the object", func() error {
					if len(far.versions("photos", "cat")) == 0 {
						return errors.New("it has not")
					}
					return nil
				})
			})
		})
	}
}
