//go:build e2e

package e2e

import (
	"bytes"
	"debug/buildinfo"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// portableBuild runs the twins that macOS and FreeBSD get in place of Linux's calls.
func portableBuild(t *testing.T, _ string) {
	skipBuildIfShort(t)
	binary := filepath.Join(t.TempDir(), "weedd")
	mustRun(t, "go", "build", "-tags", "portable", "-o", binary, "weedd/daemon/weedd")
	if code, _, said := tool(t, "env", "WEEDD_S3_ACCESS_KEY=admin", "WEEDD_S3_SECRET_KEY=a-secret-for-this-test", binary, "server", "--address", newNetwork()+"1:9000", t.TempDir(), t.TempDir(), t.TempDir()); code != 2 || !strings.Contains(said, "needs Linux") {
		t.Errorf("several disks: exit code %d\n%s", code, said)
	}

	c := startS3(t, binary)
	client, content := c.amazonsClient(0, c.transport(t, 0)), randomBytes(3<<20)
	must(client.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: new("ledger")}))(t)
	objects := newLedger(t, client)
	for range 32 {
		if err := objects.writeNext(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	fid := must(submit(c.nodes[0].master(), "file", content))(t)
	for _, n := range c.nodes {
		n.kill()
	}
	for _, n := range c.nodes {
		n.start()
	}
	awaitWhole(t, c.nodes[0])
	for _, number := range objects.stored {
		if err := objects.read(t.Context(), number); err != nil {
			t.Error(err)
		}
	}
	if status, got, err := request(http.MethodGet, "http://"+c.nodes[1].volume()+"/"+fid); !bytes.Equal(got, content) {
		t.Errorf("the file: %d, %d bytes, %v", status, len(got), err)
	}
	stop(t, c.nodes[:]...)
}

// goInstall types the README's command in a shell that has none of the Makefile's variables.
func goInstall(t *testing.T, _ string) {
	const root = "../../.."
	command := regexp.MustCompile("`([^`]*go install [^`]*)`").FindSubmatch(must(os.ReadFile(root + "/README.md"))(t))
	dir := t.TempDir()
	shell := exec.Command("sh", "-ec", fmt.Sprintf("unset CGO_ENABLED GOFLAGS MAKEFLAGS; export GOBIN=%s; %s; make build", dir, command[1]))
	shell.Dir = root
	if out, err := shell.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	describe := func(program string) string {
		info := must(buildinfo.ReadFile(program))(t)
		info.Settings = slices.DeleteFunc(info.Settings, func(s debug.BuildSetting) bool { return s.Key == "-ldflags" }) // they strip the symbols, and give the version
		return info.String()
	}
	if installed, made := describe(dir+"/weedd"), describe(root+"/weedd"); installed != made || !strings.Contains(installed, "CGO_ENABLED=0") {
		t.Errorf("go install has built\n%s\nand make\n%s", installed, made)
	}
}
