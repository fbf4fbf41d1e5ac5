//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// s3Program is a client of S3 that may be installed. E2E_S3_CLIENTS names a directory that is
// searched for it before PATH.
//
// Its script runs in bash, in an empty home directory, and exits with 0 only if everything worked.
// ONE, TWO and SECURE are the URLs of the nodes, CERTIFICATE is the file that SECURE is trusted by,
// SITES is that node's port of web sites, and TREE is a directory to store.
type s3Program struct {
	name      string
	needs     string // the program, in the words of "is not installed"
	installed string // a command that succeeds if it is
	script    func(*testing.T, *s3Cluster) string
}

var s3Programs = []s3Program{
	{"README", "aws", "command -v aws && command -v curl", readmeScript},
	{"aws", "aws", "command -v aws", withReceiver(scriptIn("aws.sh"))},
	{"boto3", "boto3 1.36 or newer", `python3 -c 'import botocore as b; assert [int(n) for n in b.__version__.split(".")] >= [1, 36]'`, scriptIn("boto3.sh")},
	{"aws with a token", "aws", "command -v aws && command -v curl", withToken("token-aws", scriptIn("token-aws.sh"))},
	{"boto3 with a token", "boto3", "python3 -c 'import boto3' && command -v curl", withToken("token-boto3", scriptIn("token-boto3.sh"))},
	{"Go with a token", "bash", "true", withToken("token-go", goSDKs)},
	{"IAM", "aws and boto3", `command -v aws && python3 -c "import boto3"`, withAdminKey(scriptIn("iam.sh"))},
	{"JavaScript", "Amazon's SDK for JavaScript (in NODE_PATH)", javaScriptSDKInstalled, javaScriptIn("node", "sdk.js")},
	{"minio-js", "minio-js (in NODE_PATH)", `node -e 'require("minio")'`, javaScriptIn("node", "minio.js")},
	{"minio-py", "minio-py", "python3 -c 'import minio'", scriptIn("minio-py.sh")},
	{"Bun", "Bun", "command -v bun", withBucket("bun", javaScriptIn(bun, "bun.mjs"))},
	{"rclone", "rclone", "command -v rclone", scriptIn("rclone.sh")},
	{"restic", "restic", "command -v restic", scriptIn("restic.sh")},
	{"the trash", "restic and rclone", "command -v restic && command -v rclone", withWeedd(scriptIn("trash.sh"))},
	{"s3cmd", "s3cmd", "command -v s3cmd", scriptIn("s3cmd.sh")},
	{"mc", "MinIO's mc and curl", "mc --version | grep -i minio && command -v curl", withReceiver(scriptIn("mc.sh"))}, // Midnight Commander has the same name
	{"a key of the client", "aws, rclone and MinIO's mc", threeClientsInstalled, scriptIn("customer-key.sh")},
	{"events", "MinIO's mc and Python", "mc --version | grep -i minio && command -v python3", withReceiver(eventsScript)},
	{"OpenTofu", "OpenTofu 1.10 or newer", `tofu version | grep -E '^OpenTofu v(1\.[1-9][0-9]|[2-9])'`, scriptIn("tofu.sh")},
}

const threeClientsInstalled = "command -v aws && command -v rclone && mc --version | grep -i minio"

func scriptIn(name string) func(*testing.T, *s3Cluster) string {
	return func(t *testing.T, _ *s3Cluster) string {
		return string(must(os.ReadFile(filepath.Join("testdata", "s3", name)))(t))
	}
}

// withAdminKey begins a script with the reference's first example of IAM, after which it has the admin key "deployer".
func withAdminKey(script func(*testing.T, *s3Cluster) string) func(*testing.T, *s3Cluster) string {
	return func(t *testing.T, c *s3Cluster) string {
		example := strings.ReplaceAll(printed(t, "guide/ACCESS.md", "## An admin key", "sh"), "localhost", c.nodes[0].addr)
		return c.weeddFunction() + example + script(t, c)
	}
}

// withWeedd lets a script run weedd as an admin.
func withWeedd(script func(*testing.T, *s3Cluster) string) func(*testing.T, *s3Cluster) string {
	return func(t *testing.T, c *s3Cluster) string { return c.weeddFunction() + script(t, c) }
}

func (c *s3Cluster) weeddFunction() string {
	return fmt.Sprintf("weedd() { %q \"$@\" --master %s; }\n", c.nodes[0].binary, c.nodes[0].master())
}

// bun runs a script with Bun. Its client of S3 ignores no_proxy, and would send even requests for the nodes to the proxy.
const bun = "http_proxy= https_proxy= DO_NOT_TRACK=1 bun --no-install"

// withBucket creates the bucket of a client that cannot do that.
func withBucket(name string, script func(*testing.T, *s3Cluster) string) func(*testing.T, *s3Cluster) string {
	return func(t *testing.T, c *s3Cluster) string {
		must(c.amazonsClient(0, c.transport(t, 0)).CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &name}))(t)
		return script(t, c)
	}
}

const javaScriptSDKInstalled = `node -e 'for (const name of ["client-s3", "lib-storage", "s3-presigned-post", "s3-request-presigner"]) require("@aws-sdk/" + name)'`

func javaScriptIn(runtime, name string) func(*testing.T, *s3Cluster) string {
	return func(t *testing.T, _ *s3Cluster) string {
		return fmt.Sprintf(`NODE_EXTRA_CA_CERTS=$CERTIFICATE %s %q`, runtime, must(filepath.Abs(filepath.Join("testdata", "s3", name)))(t))
	}
}

func (p s3Program) run(t *testing.T, c *s3Cluster, tree string) {
	home := t.TempDir()
	env := append(c.environment(t), "HOME="+home, "TMPDIR="+t.TempDir(), "TREE="+tree)
	bash := func(script string) ([]byte, error) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		cmd := exec.CommandContext(ctx, "bash", "-euxo", "pipefail", "-c", script)
		cmd.Dir, cmd.Env, cmd.SysProcAttr = home, env, &syscall.SysProcAttr{Setpgid: true}
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
		return cmd.CombinedOutput()
	}
	if out, err := bash(p.installed); err != nil {
		t.Logf("%v\n%s", err, out)
		notChecked(t, fmt.Sprintf("S3 with %s: it is not installed; E2E_S3_CLIENTS may name the directory of programs", p.needs))
	}
	if out, err := bash(p.script(t, c)); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// clientsPath returns the PATH in which the clients of S3 are found.
func clientsPath() string {
	if dir := os.Getenv("E2E_S3_CLIENTS"); dir != "" {
		return dir + ":" + os.Getenv("PATH")
	}
	return os.Getenv("PATH")
}

// environment returns the variables of a program. It inherits only PATH and NODE_PATH, so it finds no keys or
// endpoints of the user. A request to any other host than the nodes goes to a proxy that fails the test.
func (c *s3Cluster) environment(t *testing.T) []string {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("the program wanted to reach %s", r.Host)
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(proxy.Close)
	return []string{
		"PATH=" + clientsPath(), "LC_ALL=C.UTF-8", "ONE=" + c.url(0), "TWO=" + c.url(1), "SECURE=" + c.url(withTLS), "CERTIFICATE=" + c.certificate,
		"SITES=" + c.nodes[withTLS].addr + ":" + sitePort,
		"AWS_ACCESS_KEY_ID=" + c.accessKey, "AWS_SECRET_ACCESS_KEY=" + c.secret, "AWS_EC2_METADATA_DISABLED=true",
		"NODE_PATH=" + os.Getenv("NODE_PATH"), "CHECKPOINT_DISABLE=1", "MC_UPDATE=off", "MINIO_UPDATE=off",
		"http_proxy=" + proxy.URL, "https_proxy=" + proxy.URL, "no_proxy=" + strings.Join([]string{c.nodes[0].addr, c.nodes[1].addr, c.nodes[2].addr}, ","),
	}
}

// readmeScript returns the README's example with aws, for the first node in place of localhost.
func readmeScript(t *testing.T, c *s3Cluster) string {
	before := fmt.Sprintf(`unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
cp -r "$TREE" Pictures; echo text >README.md
echo 'exec %q "$@" --master %s' >weedd; chmod +x weedd
`, c.nodes[0].binary, c.nodes[0].master())
	const after = `aws --endpoint-url "$TWO" s3 sync s3://photos back; diff -r Pictures back`
	for block := range strings.SplitSeq(string(must(os.ReadFile("../../../README.md"))(t)), "```") {
		if strings.Contains(block, "\naws ") {
			return before + strings.ReplaceAll(block, "localhost", c.nodes[0].addr) + after
		}
	}
	t.Fatal("README.md has no example with aws")
	return ""
}
