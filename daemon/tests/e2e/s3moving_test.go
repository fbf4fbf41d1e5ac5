//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"weedd/volume/base/testkit"
)

// The key of the server that is left. Its secret has what shells and URLs escape.
const (
	oldAccessKey = "old-server"
	oldSecret    = "se cret/+&$x12345"
)

// movingScript returns the commands of MOVING.md, between a script that fills the old server and one
// that compares both.
func movingScript(t *testing.T, c *s3Cluster) string {
	host, provider := startOldServer(t, c.nodes[0].binary)
	var page string
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(must(os.ReadFile("../../docs/guide/MOVING.md"))(t), -1) {
		page += string(block[1])
	}
	page = strings.NewReplacer("minio.example.org", host, "=Minio", "="+provider, "localhost", c.nodes[0].addr, "=ACCESS-KEY", "="+oldAccessKey, "=SECRET", "='"+oldSecret+"'").Replace(page)
	variables, steps, _ := strings.Cut(page, "(umask")
	python := func(step string) string {
		return fmt.Sprintf("python3 %q %s \"$OLD\" \"$TWO\"\n", must(filepath.Abs("testdata/s3/moving.py"))(t), step)
	}
	before := fmt.Sprintf("no_proxy+=,%s\nweedd() { %q \"$@\" --master %s; }\n", host, c.nodes[0].binary, c.nodes[0].master())
	return before + variables + python("fill") + "(umask" + steps + python("compare")
}

// startOldServer starts the MinIO whose program E2E_MINIO names, or else a weedd. It runs until the test ends.
func startOldServer(t *testing.T, binary string) (host, provider string) {
	n := loneNode(t, binary)
	if program := os.Getenv("E2E_MINIO"); program != "" {
		startMinIO(t, program, n.addr, oldAccessKey, oldSecret)
		return n.addr, "Minio"
	}
	n.env = []string{"WEEDD_S3_HTTP=" + n.addr + ":9000"}
	n.start()
	t.Cleanup(func() { stop(t, n) })
	testkit.Await(t, "the old server is ready", func() error { return getOK("http://" + n.addr + ":9000/_health") })
	secretFile := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secretFile, []byte(oldSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, out, errOut := tool(t, binary, "s3", "key", "add", "old", "--access-key", oldAccessKey, "--secret-file", secretFile, "--master", n.master()); code != 0 {
		t.Fatalf("s3 key add: exit code %d\n%s%s", code, out, errOut)
	}
	return n.addr, "Other"
}

// startMinIO starts a MinIO at port 9000 of a host. It runs until the test ends.
func startMinIO(t *testing.T, program, host, accessKey, secret string) {
	minio := &testkit.Process{
		Command: []string{program, "server", t.TempDir(), "--address", host + ":9000"}, LogFile: filepath.Join(t.TempDir(), "minio.log"),
		Env: []string{"HOME=" + t.TempDir(), "MINIO_ROOT_USER=" + accessKey, "MINIO_ROOT_PASSWORD=" + secret, "MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off"},
	}
	minio.Start(t)
	testkit.Await(t, "MinIO is ready", func() error { return getOK("http://" + host + ":9000/minio/health/cluster") })
}
