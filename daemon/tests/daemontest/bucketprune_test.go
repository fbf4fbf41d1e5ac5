package daemontest_test

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"weedd/daemon/cli"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
)

// vaultLab is a cluster that makes its backups into the bucket photos of another, its vault.
type vaultLab struct {
	*backupHost
	vault *s3BackupHost
	url   string
}

func newVaultLab(t *testing.T) *vaultLab {
	l := &vaultLab{vault: newS3BackupHost(t, 1)}
	l.backupHost = newBackupHost(t, l.vault.c.Neighbor().Start(1, backupSettings))
	l.url = "http://" + l.vault.node().Self.S3HTTP + "/photos"
	return l
}

// inVault runs a command line with the vault's key. URL stands for the bucket, and MASTER for the flag.
func (l *vaultLab) inVault(wantExit int, line string, says ...string) string {
	l.t.Helper()
	line = strings.NewReplacer("URL", l.url, "MASTER", "--master "+l.node().Self.MasterHTTP).Replace(line)
	env := cli.Env{Dial: l.c.Dial, FS: l.disk, Environ: []string{"TMPDIR=/", "AWS_ACCESS_KEY_ID=" + l.vault.key.AccessKey, "AWS_SECRET_ACCESS_KEY=" + l.vault.key.Secret}}
	out := daemontest.Command(l.t.Context(), env, strings.Fields(line)...)
	if err := out.Want(wantExit, says...); err != nil {
		l.t.Fatalf("weedd %s: %v", line, err)
	}
	return out.Text()
}

// makeObsoleteBackup leaves a backup of 100 kB that the next does not build on, and a next one.
func (l *vaultLab) makeObsoleteBackup() (said string) {
	l.put("collection=old", 100_000)
	said = l.inVault(0, "backup URL MASTER")
	l.run(0, "collection delete old --yes --master "+l.node().Self.MasterHTTP)
	return said + l.inVault(0, "backup URL MASTER")
}

func (l *vaultLab) usage() metadata.Usage {
	return l.vault.ask(metadata.Query{Bucket: metadata.BucketRef{Name: "photos"}, GetBucket: new(policy.GetBucketACL)}).Bucket.Usage
}

func (l *vaultLab) setQuota(q metadata.Quota) {
	l.vault.do(metadata.Command{Bucket: metadata.BucketRef{Name: "photos"}, UpdateBucket: &metadata.UpdateBucket{Quota: &q}})
}

// advisedIn returns the command that a text advises, without the program's name. It begins with these words.
func advisedIn(t *testing.T, text, begins string) string {
	t.Helper()
	found := regexp.MustCompile("weedd (" + begins + "[^`;,\n]*)").FindStringSubmatch(text)
	if found == nil {
		t.Fatalf("there is no advice to run weedd %s in:\n%s", begins, text)
	}
	return found[1]
}

func TestAPruneMakesRoomInAFullBucket(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		l := newVaultLab(t)
		l.makeObsoleteBackup()
		full := l.usage()
		l.setQuota(metadata.Quota{Objects: full.Objects})
		l.inVault(1, "backup prune URL --keep-last 1", "too full even for an empty lock", "raise its quota")
		if now := l.usage(); now != full {
			t.Fatalf("a prune without its lock has changed the bucket from %+v to %+v", full, now)
		}

		l.setQuota(metadata.Quota{Bytes: full.Bytes - 1})
		l.put("", 50_000)
		said := l.inVault(1, "backup URL MASTER", "the bucket is full")
		preview := advisedIn(t, said, "backup prune")
		l.inVault(0, preview, "would remove 1 backup of 2")
		l.inVault(0, strings.TrimSuffix(preview, " --dry-run"), "removed 1 backup of 2")
		l.inVault(0, "backup URL MASTER")

		l.setQuota(metadata.Quota{})
		l.makeObsoleteBackup()
		l.setQuota(metadata.Quota{Bytes: l.usage().Bytes})
		l.put("", 50_000)
		l.inVault(1, "backup URL MASTER --keep-last 1", "the bucket is full", "removed 3 backups of 4") // as the timer does
		l.inVault(0, "backup URL MASTER --keep-last 1")
		l.inVault(0, "backup check URL")
	})
}

func TestAPruneInAVersionedBucketReportsOnlyWhatItHasFreed(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		const forEver = "no lifecycle rule expires them"
		l := newVaultLab(t)
		prune := func(flags string) (result struct{ Freed, Retained int64 }) {
			t.Helper()
			said := l.inVault(0, "backup prune URL --keep-last 1 --json "+flags)
			if err := json.NewDecoder(strings.NewReader(said)).Decode(&result); err != nil {
				t.Fatal(err)
			}
			return result
		}
		if said := l.makeObsoleteBackup(); strings.Contains(said, "versions") {
			t.Errorf("without versioning:\n%s", said)
		}
		if r := prune(""); r.Freed < 100_000 || r.Retained != 0 {
			t.Errorf("without versioning: %+v", r)
		}

		l.vault.s3("PUT", "/photos?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
		if said := l.makeObsoleteBackup(); !hasAll(said, []string{forEver, `"Against an intruder" in BACKUP.md`}) {
			t.Errorf("a backup does not warn of old versions:\n%s", said)
		}
		if r := prune("--dry-run"); r.Freed != 0 || r.Retained < 100_000 {
			t.Errorf("a dry run: %+v", r)
		}
		l.vault.s3("PUT", "/photos?policy", `{"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Principal": "*",
			"Action": "s3:GetBucketVersioning", "Resource": "arn:aws:s3:::photos"}]}`)
		before := l.usage().Bytes
		l.inVault(0, "backup prune URL --keep-last 1", "and freed 0 B", "as old versions", forEver)
		if now := l.usage().Bytes; now != before {
			t.Errorf("a prune has deleted old versions: %d bytes are left of %d", now, before)
		}

		l.vault.s3("PUT", "/photos?lifecycle", ruleAgainstAnIntruder(t))
		l.makeObsoleteBackup()
		if said := l.inVault(0, "backup URL MASTER --keep-last 1", "and freed 0 B"); strings.Contains(said, forEver) {
			t.Errorf("with the guide's rule:\n%s", said)
		}
	})
}

// ruleAgainstAnIntruder returns the lifecycle rule of the guide, as aws sends it.
func ruleAgainstAnIntruder(t *testing.T) string {
	page, err := os.ReadFile("../../docs/guide/BACKUP.md")
	days := regexp.MustCompile(`(?s)### Against an intruder.*"Filter": {}, "NoncurrentVersionExpiration": {"NoncurrentDays": (\d+)}`).FindSubmatch(page)
	if days == nil {
		t.Fatalf("the guide has no rule for old versions: %v", err)
	}
	return fmt.Sprintf("<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status><Filter/><NoncurrentVersionExpiration>"+
		"<NoncurrentDays>%s</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>", days[1])
}
