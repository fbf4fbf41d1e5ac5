//go:build e2e

package e2e

import (
	"bytes"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"weedd/cluster/s3/signature"
	"weedd/daemon/probe"
	"weedd/volume/base/testkit"
)

// releasedObjects is what a release has stored by S3, and its backup of that.
type releasedObjects struct {
	client   *http.Client
	versions map[string][]byte // by path and query
	backups  string
}

// storeObjects has the release at n store versions in a bucket with object lock, and back them up.
func storeObjects(t *testing.T, n *node, key signature.Signer) *releasedObjects {
	o := &releasedObjects{client: probe.Signing(newConnections(), key), versions: map[string][]byte{}, backups: filepath.Join(t.TempDir(), "backups")}
	o.request(t, n, http.MethodPut, "/released", nil, "X-Amz-Bucket-Object-Lock-Enabled", "true")
	for _, size := range []int{0, 1000, 5 << 20} {
		body := randomBytes(size)
		header, _ := o.request(t, n, http.MethodPut, "/released/key", body, "X-Amz-Object-Lock-Legal-Hold", "ON")
		o.versions["/released/key?versionId="+header.Get("X-Amz-Version-Id")] = body
	}
	succeeds(t, n.binary, "backup", o.backups, "--master", n.master())
	return o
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
	check(t, os.WriteFile(key, []byte(must(age.GenerateX25519Identity())(t).String()), 0o600))
	succeeds(t, binary, "backup", dir, "--age-key", key, "--master", n.master())
	for _, args := range [][]string{{"backup", dir, "--master", n.master()}, {"backup", "prune", dir, "--keep-last", "1"}, {"restore", dir, "--master", n.master()}} {
		if code, _, said := tool(t, released, args...); code != exitError || !strings.Contains(said, "newer weedd") {
			t.Errorf("the release's %v: exit code %d, %s", args, code, said)
		}
	}
	succeeds(t, binary, "backup", "check", dir, "--age-key", key)
}

// restoreWith restores the newest backup into a new node of a build, and reads every version there.
func (o *releasedObjects) restoreWith(t *testing.T, binary string) {
	t.Helper()
	n := loneNode(t, binary)
	n.start()
	awaitReady(t, n)
	succeeds(t, binary, "backup", "check", o.backups)
	succeeds(t, binary, "restore", o.backups, "s3://released", "--keys", "--master", n.master())
	o.check(t, n)
	stop(t, n)
}

func succeeds(t *testing.T, binary string, args ...string) {
	t.Helper()
	if code, out, errOut := tool(t, binary, args...); code != 0 {
		t.Fatalf("weedd %s: exit code %d\n%s%s", strings.Join(args, " "), code, out, errOut)
	}
}
