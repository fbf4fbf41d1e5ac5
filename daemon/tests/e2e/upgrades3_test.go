//go:build e2e

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"filippo.io/age"

	"weedd/cluster"
	"weedd/daemon/cli/probe"
	"weedd/daemon/s3/access/signature"
	"weedd/volume/base/testkit"
)

// sealingVersion is the first protocol version with encryption and targets.
const sealingVersion = 4

// releasedObjects is what a release has stored by S3, and its backup of that.
type releasedObjects struct {
	key      signature.Signer
	client   *http.Client
	versions map[string][]byte // by path and query
	backups  string

	// The rest is empty before sealingVersion.
	keyFile string   // of encryption
	replica *node    // it keeps the release
	events  sync.Map // the ids of the versions that a webhook was told of
}

// storeObjects starts the nodes of a release, and has them store versions in a bucket with object lock, and back them up.
func storeObjects(t *testing.T, release cluster.Release, nodes [3]*node) *releasedObjects {
	o := &releasedObjects{versions: map[string][]byte{}, backups: filepath.Join(t.TempDir(), "backups")}
	if release.Protocol >= sealingVersion {
		o.keyFile = tempFile(t, fmt.Sprintf("%x\n", randomBytes(32)))
	}
	o.key = startWithS3(t, nodes, o.env()...)
	o.client = probe.Signing(newConnections(), o.key)
	n := nodes[0]
	o.request(t, n, http.MethodPut, "/released", nil, "X-Amz-Bucket-Object-Lock-Enabled", "true")
	if release.Protocol >= sealingVersion {
		succeeds(t, n.binary, "s3", "encryption", "use", "--master", n.master())
		o.addWebhook(t, n)
		o.addReplica(t, n)
	}
	for _, size := range []int{0, 1000, 5 << 20} {
		o.addVersion(t, n, size)
	}
	succeeds(t, n.binary, "backup", o.backups, "--master", n.master())
	return o
}

// env returns what a node needs for the objects.
func (o *releasedObjects) env() []string {
	if o.keyFile == "" {
		return nil
	}
	return []string{"WEEDD_S3_ENCRYPTION_KEY=" + o.keyFile}
}

func (o *releasedObjects) addVersion(t *testing.T, n *node, size int) {
	t.Helper()
	testkit.Await(t, n.addr+" serves S3", func() error { return getOK("http://" + n.addr + ":9000/_health") })
	body := randomBytes(size)
	header, _ := o.request(t, n, http.MethodPut, "/released/key", body, "X-Amz-Object-Lock-Legal-Hold", "ON")
	if isSealed := header.Get("X-Amz-Server-Side-Encryption") != ""; isSealed != (o.keyFile != "") {
		t.Errorf("a version that %s has stored is sealed: %t", n.addr, isSealed)
	}
	o.versions["/released/key?versionId="+header.Get("X-Amz-Version-Id")] = body
}

func (o *releasedObjects) addWebhook(t *testing.T, n *node) {
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var message struct {
			Records []struct {
				S3 struct{ Object struct{ VersionID string } }
			}
		}
		_ = json.NewDecoder(r.Body).Decode(&message) // a master that stops may break it off
		for _, record := range message.Records {
			o.events.Store(record.S3.Object.VersionID, true)
		}
	}))
	t.Cleanup(receiver.Close)
	succeeds(t, n.binary, "s3", "target", "add", "hook", "--webhook", receiver.URL, "--master", n.master())
	o.request(t, n, http.MethodPut, "/released?notification", []byte("<NotificationConfiguration><QueueConfiguration>"+
		"<Queue>arn:aws:sqs:::hook</Queue><Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>"))
}

// addReplica starts another site, in which the same key owns the bucket.
func (o *releasedObjects) addReplica(t *testing.T, n *node) {
	other := startWeedd(t, n.binary, true)
	o.replica = other.node
	for _, args := range [][]string{
		{"key", "add", "owner", "--access-key", o.key.AccessKey, "--secret-file", tempFile(t, o.key.Secret)},
		{"bucket", "add", "released", "--owner", "owner"},
		{"replica", "accept", "released", "--key", "app", "--lock"},
	} {
		succeeds(t, n.binary, slices.Concat([]string{"s3"}, args, []string{"--master", o.replica.master()})...)
	}
	credentials := tempFile(t, fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", other.key.AccessKey, other.key.Secret))
	succeeds(t, n.binary, "s3", "target", "add", "other", "--replica", other.url+"/released", "--bucket", "released", "--credentials", credentials, "--master", n.master())
}

// awaitTargets waits until the webhook and the replica have every version.
func (o *releasedObjects) awaitTargets(t *testing.T, n *node) {
	t.Helper()
	for path := range o.versions {
		_, id, _ := strings.Cut(path, "versionId=")
		testkit.AwaitTrue(t, "the webhook is told of "+path, func() bool { _, told := o.events.Load(id); return told })
		testkit.Await(t, "the replica has "+path, func() error {
			_, err := testkit.Get(t.Context(), o.client, "http://"+o.replica.addr+":9000"+path)
			return err
		})
	}
	o.check(t, o.replica)
	succeeds(t, n.binary, "s3", "target", "compare", "other", "--master", n.master())
	stop(t, o.replica)
}

// request sends a request that must succeed. header has names and values in turns.
func (o *releasedObjects) request(t *testing.T, n *node, method, path string, body []byte, header ...string) (http.Header, []byte) {
	t.Helper()
	r := must(testkit.Send(o.client, method, "http://"+n.addr+":9000"+path, body, header...))(t)
	if err := r.Want(http.StatusOK); err != nil {
		t.Fatal(err)
	}
	return r.Header, r.Body
}

// check reads every version at n.
func (o *releasedObjects) check(t *testing.T, n *node) {
	t.Helper()
	testkit.Await(t, n.addr+" serves S3", func() error { return getOK("http://" + n.addr + ":9000/_health") })
	for path, want := range o.versions {
		header, got := o.request(t, n, http.MethodGet, path, nil)
		if hold := header.Get("X-Amz-Object-Lock-Legal-Hold"); !bytes.Equal(got, want) || hold != "ON" {
			t.Errorf("%s at %s: %d bytes and the legal hold %q; want %d other bytes, and the hold", path, n.addr, len(got), hold, len(want))
		}
	}
}

// refusesEncryptedBackup checks that a release changes nothing in a backup that this build has encrypted.
func refusesEncryptedBackup(t *testing.T, released, binary string, n *node) {
	t.Helper()
	dir, key := filepath.Join(t.TempDir(), "backups"), filepath.Join(t.TempDir(), "key")
	//lint:ignore SA1019 the backups of earlier releases have such keys
	check(t, os.WriteFile(key, []byte(must(age.GenerateX25519Identity())(t).String()), 0o600))
	succeeds(t, binary, "backup", dir, "--age-key", key, "--master", n.master())
	for _, args := range [][]string{{"backup", dir, "--master", n.master()}, {"backup", "prune", dir, "--keep-last", "1"}, {"restore", dir, "--master", n.master()}} {
		if code, _, said := tool(t, released, args...); code != exitError || !strings.Contains(said, "newer weedd") {
			t.Errorf("the release's %v: exit code %d, %s", args, code, said)
		}
	}
	succeeds(t, binary, "backup", "check", dir, "--age-key", key)
}

// cutAndBackUp cuts the last byte off each segment, and has this build make a backup that is intact all the same.
func (o *releasedObjects) cutAndBackUp(t *testing.T, binary string, n *node) {
	t.Helper()
	for _, segment := range must(filepath.Glob(filepath.Join(o.backups, "volumes/*/*.seg")))(t) {
		check(t, os.Truncate(segment, must(os.Stat(segment))(t).Size()-1))
	}
	succeeds(t, binary, "backup", o.backups, "--master", n.master(), "--keep-last", "1") // older ones may need what was compacted since
	succeeds(t, binary, "backup", "check", o.backups)
	succeeds(t, binary, "backup", o.backups, "--master", n.master(), "--verify") // as the status advises
}

// restoreWith restores the newest backup into a new node of a build, and reads every version there.
func (o *releasedObjects) restoreWith(t *testing.T, binary string) {
	t.Helper()
	n := startWeedd(t, binary, false, o.env()...).node
	awaitReady(t, n)
	restore := []string{"restore", o.backups, "s3://released", "--keys", "--master", n.master()}
	if o.keyFile != "" {
		succeeds(t, binary, "s3", "encryption", "use", "--master", n.master())
		restore = append(restore, "--encryption-key", o.keyFile)
	}
	succeeds(t, binary, "backup", "check", o.backups)
	succeeds(t, binary, restore...)
	o.check(t, n)
	stop(t, n)
}

func succeeds(t *testing.T, binary string, args ...string) {
	t.Helper()
	if code, out, errOut := tool(t, binary, args...); code != 0 {
		t.Fatalf("weedd %s: exit code %d\n%s%s", strings.Join(args, " "), code, out, errOut)
	}
}
