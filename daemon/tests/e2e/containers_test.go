//go:build e2e

package e2e

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"weedd/daemon/s3/access/signature"
	"weedd/volume/base/testkit"
)

// TestE2EContainers builds the image, and runs it with podman. E2E_PODMAN may name a directory that has
// podman in bin and its helpers in lib/podman. All of it happens in a process with its own network, mounts
// and process ids, so no container outlives the test. Requests come from outside of the containers.
func TestE2EContainers(t *testing.T) {
	dir := os.Getenv("E2E_CONTAINERS")
	if dir == "" {
		runWithPodman(t)
		return
	}
	preparePodman(t, dir)
	mustRun(t, "make", "--silent", "--directory", "../../..", "image", "BUILDER=podman")
	t.Run("one command gives a store with S3 alone", oneCommand)
	t.Run("without a key the image is as it was", imageWithoutKey)
	t.Run("weedd run needs only variables", imageWithVariables)
	t.Run("the compose file", composeFile)
	t.Run("a compose file of MinIO", composeFileOfMinIO)
	t.Run("a directory that weedd cannot use", unusableDirectories)
	t.Run("several disks", imageWithDisks)
}

// runWithPodman repeats the test in namespaces. The shell is their first process, and reaps the others.
func runWithPodman(t *testing.T) {
	if prefix := os.Getenv("E2E_PODMAN"); prefix != "" {
		t.Setenv("PATH", filepath.Join(prefix, "bin")+":"+os.Getenv("PATH"))
	}
	for _, program := range []string{"podman", "runc", "make"} {
		if _, err := exec.LookPath(program); err != nil {
			notRun(t, "running the container image: %v", err)
		}
	}
	const namespaces = "--net --mount --pid --fork --kill-child --mount-proc"
	if out, err := exec.Command("unshare", append(strings.Fields(namespaces), "ip", "link", "add", "type", "bridge")...).CombinedOutput(); err != nil {
		notRun(t, "running the container image: this machine gives a test no network of its own: %v %s", err, out)
	}
	cmd := exec.Command("unshare", append(strings.Fields(namespaces), "bash", "-c", `"$@"; exit`, "bash", os.Args[0], "-test.v", "-test.timeout=10m", "-test.run=^"+t.Name()+"$")...)
	cmd.Env = append(os.Environ(), "E2E_CONTAINERS="+t.TempDir())
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}

// preparePodman keeps all of podman's state in dir and in memory.
func preparePodman(t *testing.T, dir string) {
	mustRun(t, "sh", "-ec", `ip link set lo up; for d in /run /dev/shm /var/lib/containers; do [ ! -d $d ] || mount -t tmpfs tmpfs $d; done`)
	const settings = `
[containers]
default_ulimits = []
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
helper_binaries_dir = [%q, "/usr/lib/podman", "/usr/libexec/podman"]
[network]
network_config_dir = "/run/networks"
`
	t.Setenv("CONTAINERS_CONF", writeIn(t, dir, "containers.conf", fmt.Sprintf(settings, podmanHelpers())))
	t.Setenv("CONTAINERS_STORAGE_CONF", writeIn(t, dir, "storage.conf", fmt.Sprintf("[storage]\ndriver = \"vfs\"\nrunroot = \"/run/storage\"\ngraphroot = %q\n", dir+"/storage")))
	t.Setenv("PODMAN_IGNORE_CGROUPSV1_WARNING", "1")

	empty := filepath.Join(dir, "empty")
	if err := os.Mkdir(empty, 0o755); err != nil {
		t.Fatal(err)
	}
	// The runtime gets as far as the missing program only where containers can run.
	out, _ := exec.Command("podman", "run", "--rm", "--publish", "9000:9000", "--rootfs", empty, "/missing").CombinedOutput()
	if !strings.Contains(string(out), "/missing") {
		notRun(t, "running the container image: podman cannot run containers on this machine: %s", out)
	}
}

// notRun skips the test, and adds the reason to those that CI lists at its end.
func notRun(t *testing.T, format string, args ...any) {
	t.Helper()
	why := fmt.Sprintf(format, args...)
	mustRun(t, "sh", "-ec", `mkdir -p ../../../dist; printf '%s\n' "$0" >>../../../dist/not-checked`, why)
	t.Skip("NOT CHECKED: " + why)
}

func podmanHelpers() string { return filepath.Join(os.Getenv("E2E_PODMAN"), "lib/podman") }

func writeIn(t *testing.T, dir, name, text string) (path string) {
	path = filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// mustRun runs a program that must succeed, and returns its output.
func mustRun(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
	return string(out)
}

func podman(t *testing.T, line string) string {
	t.Helper()
	return mustRun(t, "podman", strings.Fields(line)...)
}

// startContainer replaces the container "store" by a new one, and waits for its health check.
func startContainer(t *testing.T, args string) {
	t.Helper()
	podman(t, "run --detach --replace --name store "+args)
	awaitHealthy(t, "store")
}

// withContainer removes the container "store" at the end of the test.
func withContainer(t *testing.T) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(podman(t, "logs store"))
		}
		podman(t, "rm --force --time 0 store")
	})
}

func awaitHealthy(t *testing.T, container string) {
	t.Helper()
	testkit.AwaitWithin(t, 2*time.Minute, container+" is healthy", func() error {
		return exec.Command("podman", "healthcheck", "run", container).Run()
	})
}

// published sends a request such as "GET 9000/bucket" to a published port, on a new connection. The zero
// key does not sign.
func published(t *testing.T, key signature.Signer, request, body string, want int) string {
	t.Helper()
	method, target, _ := strings.Cut(request, " ")
	req := must(http.NewRequestWithContext(t.Context(), method, "http://127.0.0.1:"+target, strings.NewReader(body)))(t)
	req.Close = true
	if key.AccessKey != "" {
		key.Sign(req, time.Now())
	}
	r := must(testkit.Do(http.DefaultClient, req))(t)
	if err := r.Want(want); err != nil {
		t.Fatal(err)
	}
	return string(r.Body)
}

var (
	rootKey  = signature.Signer{AccessKey: "root", Secret: "Zt1k9Qm3vXw7Lp5r"}
	stranger signature.Signer
)

// addKey adds a key as the pages say, and returns it.
func addKey(t *testing.T, container string) signature.Signer {
	out := podman(t, "exec "+container+" /weedd s3 key add app")
	found := regexp.MustCompile(`(?s)AWS_ACCESS_KEY_ID='?([^'\s]+).*AWS_SECRET_ACCESS_KEY='?([^'\s]+)`).FindStringSubmatch(out)
	if found == nil {
		t.Fatalf("no key in %q", out)
	}
	return signature.Signer{AccessKey: found[1], Secret: found[2]}
}

func oneCommand(t *testing.T) {
	withContainer(t)
	const ports = "--publish 9000:9000 --publish 9333:9333 --volume one:/data "
	args := ports + "--env MINIO_ROOT_USER=root --env MINIO_ROOT_PASSWORD=" + rootKey.Secret + " --env MINIO_DEFAULT_BUCKETS=photos,site:download,gone weedd"
	startContainer(t, args)
	published(t, rootKey, "PUT 9000/photos/cat", "a cat", http.StatusOK)
	published(t, stranger, "GET 9000/photos/cat", "", http.StatusForbidden)
	published(t, stranger, "GET 9000/site", "", http.StatusOK)
	published(t, stranger, "GET 9333/dir/assign", "", http.StatusUnauthorized)
	published(t, rootKey, "DELETE 9000/gone", "", http.StatusNoContent)
	podman(t, "exec store /weedd s3 bucket list")
	if strings.Contains(podman(t, "logs store"), rootKey.Secret) {
		t.Error("the log has the secret")
	}

	podman(t, "stop --time 60 store")
	if code := podman(t, "inspect --format {{.State.ExitCode}} store"); code != "0\n" {
		t.Errorf("the exit code after a stop is %s", code)
	}
	startContainer(t, args)
	if got := published(t, rootKey, "GET 9000/photos/cat", "", http.StatusOK); got != "a cat" {
		t.Errorf("the new container has %q", got)
	}
	published(t, rootKey, "HEAD 9000/gone", "", http.StatusNotFound)

	callIAM(t, rootKey, "CreateUser&UserName=ann", http.StatusForbidden)
	app := addKey(t, "store")
	podman(t, "exec store /weedd s3 key remove declared")
	startContainer(t, args)
	published(t, rootKey, "GET 9000/photos/cat", "", http.StatusForbidden)

	startContainer(t, ports+"weedd")
	published(t, app, "PUT 9000/mine", "", http.StatusOK)
	published(t, stranger, "GET 9333/dir/assign", "", http.StatusUnauthorized)
}

func imageWithoutKey(t *testing.T) {
	withContainer(t)
	const ports = "--publish 9333:9333 --publish 8080:8080 --publish 9000:9000 --volume files:/data "
	startContainer(t, ports+"weedd")
	file := must(submit("127.0.0.1:9333", "a.txt", []byte("a file")))(t)

	podman(t, "secret create keys "+writeIn(t, t.TempDir(), "keys", strings.Repeat("5e", 32)))
	const keys = "--secret keys,uid=9333,mode=0400 --env WEEDD_S3_ENCRYPTION_KEY=/run/secrets/keys "
	startContainer(t, ports+keys+"--env WEEDD_S3_HTTP=9000 --env MINIO_ROOT_USER=root --env MINIO_ROOT_PASSWORD="+rootKey.Secret+" weedd")
	published(t, stranger, "GET 8080/"+file, "", http.StatusOK)
	testkit.Await(t, "S3 begins", func() error { return getOK("http://127.0.0.1:9000/_health") })
	published(t, rootKey, "GET 9000/", "", http.StatusOK)
	podman(t, "exec store /weedd s3 encryption use")
	published(t, addKey(t, "store"), "PUT 9000/mine", "", http.StatusOK)
}

func imageWithVariables(t *testing.T) {
	withContainer(t)
	secret := writeIn(t, t.TempDir(), "secret", "\ufeff"+rootKey.Secret+"\r\n")
	startContainer(t, "--publish 9000:9000 --read-only --cap-drop all --volume run:/data --volume "+secret+":/run/secrets/s3:ro"+
		" --env WEEDD_ROLES=master,volume --env WEEDD_DATA=/data --env WEEDD_ADDRESS=127.0.0.1 --env WEEDD_S3_HTTP=0.0.0.0:9000"+
		" --env WEEDD_S3_ACCESS_KEY=root --env WEEDD_S3_SECRET_KEY_FILE=/run/secrets/s3 --env WEEDD_S3_BUCKETS=photos --env WEEDD_S3_ADMIN=true weedd run")
	callIAM(t, rootKey, "CreateUser&UserName=ann", http.StatusOK)
	published(t, rootKey, "PUT 9000/photos/cat", "a cat", http.StatusOK)
	podman(t, "exec store /weedd config check")
}

// imageWithDisks uses named volumes. "make host-disks" has real disks, and their faults.
func imageWithDisks(t *testing.T) {
	withContainer(t)
	args := "--read-only --read-only-tmpfs=false --mount type=tmpfs,destination=/dev/shm,tmpfs-mode=1777 --cap-drop all --publish 9000:9000" +
		" --volume d1:/data1 --volume d2:/data2 --volume d3:/data3 --volume d4:/data4" +
		" --env MINIO_ROOT_USER=root --env MINIO_ROOT_PASSWORD=" + rootKey.Secret + " --env MINIO_DEFAULT_BUCKETS=photos weedd server /data{1...4}"
	out, err := exec.Command("podman", strings.Fields("run --name store --timeout 120 "+args)...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "WEEDD_DISKS_TRIAL=true") {
		t.Fatalf("volumes on one device: %v\n%s", err, out)
	}
	startContainer(t, "--env WEEDD_DISKS_TRIAL=true "+args)
	published(t, rootKey, "PUT 9000/photos/cat", "a cat", http.StatusOK)
	podman(t, "exec store /weedd s3 bucket list")
	if list := podman(t, "exec store /weedd disk list"); !strings.Contains(list, "/data4") {
		t.Errorf("the disks are:\n%s", list)
	}
	podman(t, "stop --time 60 store")
	if code := podman(t, "inspect --format {{.State.ExitCode}} store"); code != "0\n" {
		t.Errorf("the exit code after a stop is %s", code)
	}
}

// composeIn returns a function that runs Docker Compose for the file compose.yml in dir.
func composeIn(t *testing.T, dir, project string) (compose func(line string) string) {
	_, noCompose := exec.LookPath("docker-compose")
	if _, noDNS := os.Stat(filepath.Join(podmanHelpers(), "aardvark-dns")); noCompose != nil || noDNS != nil {
		notRun(t, "the compose file: %v", errors.Join(noCompose, noDNS))
	}
	socket := "unix:///run/" + project + ".sock"
	service := &testkit.Process{Command: []string{"podman", "system", "service", "--time", "0", socket}, LogFile: filepath.Join(dir, "service.log")}
	service.Start(t)
	testkit.Await(t, "podman's socket", func() error { return exec.Command("podman", "--url", socket, "version").Run() })
	t.Setenv("DOCKER_HOST", socket)
	t.Setenv("DOCKER_CONFIG", dir)
	compose = func(line string) string {
		return mustRun(t, "docker-compose", append([]string{"--project-name", project, "--file", filepath.Join(dir, "compose.yml")}, strings.Fields(line)...)...)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(compose("logs"))
		}
		compose("down --timeout 0")
	})
	return compose
}

func composeFile(t *testing.T) {
	dir := t.TempDir()
	writeIn(t, dir, "compose.yml", string(must(os.ReadFile("../../../packaging/compose.yml"))(t)))
	writeIn(t, dir, ".env", "WEEDD_S3_ACCESS_KEY=root\nWEEDD_S3_SECRET_KEY="+rootKey.Secret+"\nWEEDD_S3_BUCKETS=photos\nWEEDD_ACCESS_S3_ONLY=true\n")
	mustRun(t, "sh", "-ec", `cd "$0"; (umask 077; head -c 32 /dev/urandom | base64 >cluster.key) && chown 9333 cluster.key`, dir)

	compose := composeIn(t, dir, "three")
	compose("up --detach")
	for _, node := range []string{"three-weedd1-1", "three-weedd2-1", "three-weedd3-1"} {
		awaitHealthy(t, node)
	}
	published(t, rootKey, "PUT 9000/photos/cat", "a cat", http.StatusOK)
	published(t, stranger, "GET 9334/dir/assign", "", http.StatusUnauthorized)
	published(t, addKey(t, "three-weedd3-1"), "PUT 9001/mine", "", http.StatusOK)
	compose("stop weedd1")
	published(t, rootKey, "GET 9002/photos/cat", "", http.StatusOK)
}

// callIAM sends an action of IAM, with its parameters, to the published port of S3.
func callIAM(t *testing.T, key signature.Signer, action string, want int) string {
	t.Helper()
	body := "Version=2010-05-08&Action=" + action
	req := must(http.NewRequestWithContext(t.Context(), http.MethodPost, "http://127.0.0.1:9000/", strings.NewReader(body)))(t)
	req.Close = true
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	credentials := aws.Credentials{AccessKeyID: key.AccessKey, SecretAccessKey: key.Secret}
	if err := v4.NewSigner().SignHTTP(t.Context(), credentials, req, fmt.Sprintf("%x", sha256.Sum256([]byte(body))), "iam", "us-east-1", time.Now()); err != nil {
		t.Fatal(err)
	}
	r := must(testkit.Do(http.DefaultClient, req))(t)
	if err := r.Want(want); err != nil {
		t.Fatal(err)
	}
	return string(r.Body)
}

// composeFileOfMinIO runs the file that CONTAINERS.md shows.
func composeFileOfMinIO(t *testing.T) {
	page := must(os.ReadFile("../../../packaging/CONTAINERS.md"))(t)
	file := regexp.MustCompile("(?s)## Coming from MinIO.*?```yaml\n(.*?)```").FindSubmatch(page)
	dir := t.TempDir()
	writeIn(t, dir, "compose.yml", string(file[1]))
	writeIn(t, dir, ".env", "S3_SECRET="+rootKey.Secret+"\n")
	compose := composeIn(t, dir, "moved")
	compose("up --detach")
	awaitHealthy(t, "moved-s3-1")

	root := signature.Signer{AccessKey: "app", Secret: rootKey.Secret}
	published(t, root, "PUT 9000/photos/cat", "a cat", http.StatusOK)
	published(t, stranger, "GET 9001/", "", http.StatusOK)
	published(t, stranger, "GET 9001/dir/assign", "", http.StatusNotFound)
	callIAM(t, root, "CreateUser&UserName=ann", http.StatusOK)
	made := regexp.MustCompile(`(?s)<AccessKeyId>(.*?)<.*<SecretAccessKey>(.*?)<`).FindStringSubmatch(callIAM(t, root, "CreateAccessKey&UserName=ann", http.StatusOK))
	ann := signature.Signer{AccessKey: made[1], Secret: made[2]}
	published(t, ann, "GET 9000/photos/cat", "", http.StatusForbidden)
	callIAM(t, root, "PutUserPolicy&UserName=ann&PolicyName=read&PolicyDocument="+url.QueryEscape(`{"Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}]}`), http.StatusOK)
	published(t, ann, "GET 9000/photos/cat", "", http.StatusOK)
}

// unusableDirectories mounts directories of root, as Docker creates them and as MinIO leaves them.
func unusableDirectories(t *testing.T) {
	for content, want := range map[string]string{".": "chown -R 9333:9333 /data`", ".minio.sys": "weedd s3 import"} {
		dir := filepath.Join(t.TempDir(), "data")
		mustRun(t, "install", "--directory", "--mode=755", dir, filepath.Join(dir, content))
		out, err := exec.Command("podman", "run", "--rm", "--network", "none", "--timeout", "60", "--volume", dir+":/data",
			"--env", "MINIO_ROOT_USER=root", "--env", "MINIO_ROOT_PASSWORD=secret", "weedd", "server", "/data").CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("with %s: %v, want %s in:\n%s", content, err, want, out)
		}
	}
}
