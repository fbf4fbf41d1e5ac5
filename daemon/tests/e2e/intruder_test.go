//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/lifecycle"

	"weedd/volume/base/testkit"
)

// intrusion has a store that is backed up, the vault with its backups, and the store that follows it.
type intrusion struct {
	t                  *testing.T
	lost, vault, fresh *node
	home               string
	env                []string
}

// outlivingAnIntruder follows the pages as they are printed: the recipe, the backup, the restore, and the
// reading with age alone. The vault is the MinIO whose program E2E_MINIO names, or else a weedd.
func outlivingAnIntruder(t *testing.T, binary string) {
	t.Parallel()
	x := &intrusion{t: t, lost: loneNode(t, binary), vault: loneNode(t, binary), fresh: loneNode(t, binary), home: t.TempDir()}
	x.env = append((&s3Cluster{nodes: [3]*node{x.lost, x.vault, x.fresh}}).environment(t), "HOME="+x.home, "TMPDIR="+t.TempDir())
	if out, err := x.try(x.lost, "command -v aws; command -v rclone; command -v age"); err != nil {
		notChecked(t, "the restore after an intruder: it needs aws, rclone and age, and has found only: "+out)
	}
	owner, nightly := x.followRecipe()
	page := strings.NewReplacer("ACCESS-KEY", nightly.AccessKeyID, "SECRET", nightly.SecretAccessKey)
	x.run(x.lost, "umask 077; cat >backup.credentials <<'END'\n"+page.Replace(printed(t, "guide/BACKUP.md", "## In a bucket", "ini"))+"END")

	x.start(x.lost)
	app := exportedKey(t, x.run(x.lost, "weedd s3 key add app"))
	content := []byte(strings.Repeat("a cat that nobody may see; ", 10_000))
	check(t, x.client(x.lost, app).MakeBucket(t.Context(), "private", minio.MakeBucketOptions{}))
	must(x.client(x.lost, app).PutObject(t.Context(), "private", "cat-photo.jpg", bytes.NewReader(content), int64(len(content)), minio.PutObjectOptions{}))(t)
	x.refusesItsOwnBucket(app)
	x.run(x.lost, printed(t, "guide/BACKUP.md", "## In a bucket", "sh"))
	if status := x.run(x.lost, "weedd status || true"); !strings.Contains(status, " in http://"+x.vault.addr+":9000/backups\n") {
		t.Errorf("the status does not say where the backup went:\n%s", status)
	}
	stop(t, x.lost)

	before := time.Now().Truncate(time.Second).Add(time.Second)
	testkit.AwaitTrue(t, "the times of versions are later", func() bool { return time.Since(before) > time.Second })
	destroy(t, x.client(x.vault, nightly))
	if out, err := x.try(x.lost, "weedd backup list https://vault.example.org:9000/backups --credentials backup.credentials --age-key backup-age.key"); err == nil {
		t.Fatalf("the intruder has left a backup:\n%s", out)
	}

	x.start(x.fresh)
	wayBack := printed(t, "guide/EMERGENCIES.md", "## An intruder has", "sh")
	x.run(x.fresh, export(owner)+strings.Replace(wayBack, "2026-03-01T00:00:00Z", before.UTC().Format(time.RFC3339), 1))
	object := must(x.client(x.fresh, app).GetObject(t.Context(), "private", "cat-photo.jpg", minio.GetObjectOptions{}))(t)
	if got, err := io.ReadAll(object); err != nil || !bytes.Equal(got, content) {
		t.Errorf("the restored object has %d bytes: %v", len(got), err)
	}
	stop(t, x.fresh)
	x.readWithAge(app.SecretAccessKey)
}

// followRecipe starts the vault, and returns the keys of its bucket.
func (x *intrusion) followRecipe() (owner, nightly credentials.Value) {
	t := x.t
	recipe := printed(t, "guide/BACKUP.md", "### Against an intruder", "sh")
	program := os.Getenv("E2E_MINIO")
	if program == "" {
		x.start(x.vault)
		t.Cleanup(func() { stop(t, x.vault) })
		nightly = exportedKey(t, x.run(x.vault, recipe+"export -p | grep ' AWS_' | sed 's/^declare -x/export/' >owner"))
		return exportedKey(t, x.run(x.vault, "cat owner")), nightly
	}
	owner = credentials.Value{AccessKeyID: "owner", SecretAccessKey: "owner-secret"}
	nightly = credentials.Value{AccessKeyID: "nightly", SecretAccessKey: "nightly-secret"}
	startMinIO(t, program, x.vault.addr, owner.AccessKeyID, owner.SecretAccessKey)
	_, recipe, _ = strings.Cut(recipe, "\n")
	recipe, _, _ = strings.Cut(recipe, "weedd s3 key add nightly")
	x.run(x.vault, export(owner)+recipe+"cat >policy.json <<'END'\n"+printed(t, "reference/BACKUP-DETAILS.md", "### A protected bucket", "json")+`END
mc alias set vault "$AWS_ENDPOINT_URL" owner owner-secret
mc admin user add vault nightly nightly-secret
mc admin policy create vault nightly policy.json
mc admin policy attach vault nightly --user nightly`)
	return owner, nightly
}

func (x *intrusion) refusesItsOwnBucket(app credentials.Value) {
	out, err := x.try(x.lost, export(app)+"weedd backup http://"+x.lost.addr+":9000/private/backups")
	if err == nil || !strings.Contains(out, "would be lost with it") {
		x.t.Errorf("a backup into the same cluster: %v\n%s", err, out)
	}
	for o := range x.client(x.lost, app).ListObjects(x.t.Context(), "private", minio.ListObjectsOptions{Prefix: "backups/"}) {
		x.t.Errorf("the refused backup has left %s: %v", o.Key, o.Err)
	}
}

// destroy overwrites and deletes all that the backup's key can, and tries what it must not.
func destroy(t *testing.T, c *minio.Client) {
	ctx := t.Context()
	expiry := &lifecycle.Configuration{Rules: []lifecycle.Rule{{
		ID: "now", Status: "Enabled", NoncurrentVersionExpiration: lifecycle.NoncurrentVersionExpiration{NoncurrentDays: 1},
	}}}
	const allowAll = `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": "arn:aws:s3:::backups/*"}]}`
	forbidden := map[string]error{
		"suspend versioning": c.SuspendVersioning(ctx, "backups"),
		"shorten the rule":   c.SetBucketLifecycle(ctx, "backups", expiry),
		"delete the rule":    c.SetBucketLifecycle(ctx, "backups", &lifecycle.Configuration{}),
		"replace the policy": c.SetBucketPolicy(ctx, "backups", allowAll),
		"delete the policy":  c.SetBucketPolicy(ctx, "backups", ""),
		"delete the bucket":  c.RemoveBucketWithOptions(ctx, "backups", minio.RemoveBucketOptions{ForceDelete: true}),
	}
	var keys []string
	for o := range c.ListObjects(ctx, "backups", minio.ListObjectsOptions{Recursive: true}) {
		check(t, o.Err)
		keys = append(keys, o.Key)
	}
	for _, key := range keys {
		version := must(c.StatObject(ctx, "backups", key, minio.StatObjectOptions{}))(t).VersionID
		forbidden["delete a version of "+key] = c.RemoveObject(ctx, "backups", key, minio.RemoveObjectOptions{VersionID: version})
		forbidden["hold the space of "+key] = c.PutObjectRetention(ctx, "backups", key, minio.PutObjectRetentionOptions{
			Mode: new(minio.Compliance), RetainUntilDate: new(time.Now().AddDate(99, 0, 0)),
		})
		batch := make(chan minio.ObjectInfo, 1)
		batch <- minio.ObjectInfo{Key: key, VersionID: version}
		close(batch)
		forbidden["delete in a batch a version of "+key] = (<-c.RemoveObjects(ctx, "backups", batch, minio.RemoveObjectsOptions{})).Err
		_ = c.RemoveObject(ctx, "backups", key, minio.RemoveObjectOptions{ForceDelete: true}) // MinIO's way to delete all versions, which weedd refuses
		must(c.PutObject(ctx, "backups", key, strings.NewReader("pay"), 3, minio.PutObjectOptions{}))(t)
		check(t, c.RemoveObject(ctx, "backups", key, minio.RemoveObjectOptions{}))
	}
	must(c.PutObject(ctx, "backups", "runs/00000002-20300101T000000Z.run", strings.NewReader("pay"), 3, minio.PutObjectOptions{}))(t)
	for call, err := range forbidden {
		if minio.ToErrorResponse(err).Code != "AccessDenied" {
			t.Errorf("the backup's key may %s: %v", call, err)
		}
	}
}

// readWithAge checks that the backup shows nothing, and then reads it as the page of the format says.
func (x *intrusion) readWithAge(secret string) {
	x.run(x.fresh, fmt.Sprintf(`secret=%q
cd before
if grep -r -a -e 'nobody may see' -e cat-photo -e "$secret" -e "$(age-keygen -y ../backup-age.key)" . || gzip -t names/*; then exit 1; fi
grep " age $(age-keygen -y ../backup-age.key | sha256sum | cut -c -16)$" weedd-backup
%s
cd ../plain
zcat names/* >../lines
grep -F -e "$secret" ../lines
grep cat-photo ../lines
grep -r -a -q 'nobody may see' volumes
weedd backup check .`, secret, printed(x.t, "internals/BACKUP-FORMAT.md", "## Encryption with age", "sh")))
}

func (x *intrusion) start(n *node) {
	n.env = []string{"WEEDD_S3_HTTP=" + n.addr + ":9000"}
	n.start()
	awaitReady(x.t, n)
	testkit.Await(x.t, "S3 is ready", func() error { return getOK("http://" + n.addr + ":9000/_health") })
}

// try runs a script in bash, as on the host of n.
func (x *intrusion) try(n *node, script string) (string, error) {
	weedd := fmt.Sprintf(`weedd() { case "$1 ${2:-}" in "backup check" | "backup list") %[1]q "$@" ;; *) %[1]q "$@" --master %s ;; esac; }`, n.binary, n.master())
	script = strings.ReplaceAll(script, "https://vault.example.org", "http://"+x.vault.addr)
	cmd := exec.CommandContext(x.t.Context(), "bash", "-euo", "pipefail", "-c", weedd+"\n"+script)
	cmd.Dir, cmd.Env = x.home, x.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (x *intrusion) run(n *node, script string) string {
	x.t.Helper()
	out, err := x.try(n, script)
	if err != nil {
		x.t.Fatalf("%s\n%v\n%s", script, err, out)
	}
	return out
}

func (x *intrusion) client(n *node, key credentials.Value) *minio.Client {
	options := &minio.Options{Creds: credentials.NewStaticV4(key.AccessKeyID, key.SecretAccessKey, ""), Region: "us-east-1"}
	return must(minio.New(n.addr+":9000", options))(x.t)
}

// printed returns the first block of a language after a heading of a page.
func printed(t *testing.T, page, heading, language string) string {
	_, section, _ := strings.Cut(string(must(os.ReadFile(filepath.Join("../../docs", page)))(t)), "\n"+heading)
	_, block, found := strings.Cut(section, "```"+language+"\n")
	if !found {
		t.Fatalf("%s has no block of %s after %q", page, language, heading)
	}
	block, _, _ = strings.Cut(block, "```")
	return block
}

func export(key credentials.Value) string {
	return fmt.Sprintf("export AWS_ACCESS_KEY_ID='%s' AWS_SECRET_ACCESS_KEY='%s'\n", key.AccessKeyID, key.SecretAccessKey)
}

// exportedKey returns the key in lines for a shell.
func exportedKey(t *testing.T, lines string) credentials.Value {
	value := func(name string) string {
		match := regexp.MustCompile(name + `=['"]?([^\s'"]+)`).FindStringSubmatch(lines)
		if match == nil {
			t.Fatalf("there is no %s in:\n%s", name, lines)
		}
		return match[1]
	}
	return credentials.Value{AccessKeyID: value("AWS_ACCESS_KEY_ID"), SecretAccessKey: value("AWS_SECRET_ACCESS_KEY")}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
