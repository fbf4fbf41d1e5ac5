//go:build e2e

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"weedd/daemon/s3/access/signature"
	"weedd/volume/base/testkit"
)

// initScripts are those of testdata/init, with the exit code of their second run.
var initScripts = []struct {
	name  string
	again int
}{{"one-user", 0}, {"own-policy", 0}, {"root-accounts", 1}, {"team", 0}, {"anew", 0}}

// initVerdicts has for each access key of the scripts whether it may get, put and delete data/ann/a, and delete data/secret/a.
var initVerdicts = map[string]string{
	"writer": "yyyy", "shop": "yyy-", "viewer": "y---", "nightly": "y---", "ann": "yyy-", "bob": "y---", "worker": "-y--", "job": "-y--", "retired": "----",
}

var initRoot = signature.Signer{AccessKey: "the-root", Secret: "made-up-root"}

func madeUp(accessKey string) signature.Signer {
	return signature.Signer{AccessKey: accessKey, Secret: "made-up-" + accessKey}
}

// initContainers runs scripts such as compose files have against weedd server. If there is a MinIO, it runs them against
// that too, and compares what their users may do.
func initContainers(t *testing.T, binary string) {
	t.Parallel()
	path := os.Getenv("E2E_S3_CLIENTS") + ":" + os.Getenv("PATH")
	if exec.Command("env", "PATH="+path, "mc", "--version").Run() != nil {
		notChecked(t, "the scripts of init containers: MinIO's client mc is not installed")
	}
	n := loneNode(t, binary)
	weedd := &testkit.Process{Command: []string{binary, "server", t.TempDir(), "--address", n.addr + ":9000"}, LogFile: filepath.Join(t.TempDir(), "weedd.log"), Env: []string{
		"MINIO_ROOT_USER=" + initRoot.AccessKey, "MINIO_ROOT_PASSWORD=" + initRoot.Secret, "WEEDD_S3_ADMIN=true", "WEEDD_ADDRESS=" + n.addr,
		"MINIO_DEFAULT_BUCKETS=wall:public",
	}}
	weedd.Start(t)
	here := s3Server{T: t, url: "http://" + n.addr + ":9000", key: initRoot, node: n}
	testkit.Await(t, "S3 is ready", func() error { return getOK(here.url + "/_health") })
	here.closeDeclaredBucket(path, "wall")
	here.initialize(path)

	t.Run("MinIO", func(t *testing.T) {
		host := newNetwork() + "9"
		startMinIO(t, programOf(t, "E2E_MINIO"), host, initRoot.AccessKey, initRoot.Secret)
		old := s3Server{T: t, url: "http://" + host + ":9000", key: initRoot}
		old.initialize(path)
		var sent, allowed int
		for accessKey := range initVerdicts {
			for _, p := range questionsAbout("data") {
				if strings.HasSuffix(p.path, "?acl") && p.method == "PUT" { // a bucket like MinIO refuses a public ACL with 501, as MinIO does
					continue
				}
				refusedThere, refusedHere := p.isRefused(old, madeUp(accessKey)), p.isRefused(here, madeUp(accessKey))
				if refusedThere != refusedHere && !(refusedHere && p.needsMore) {
					t.Errorf("%s: %s %s %q is refused by MinIO: %v, by weedd: %v", accessKey, p.method, p.path, p.header, refusedThere, refusedHere)
				}
				sent++
				if !refusedHere {
					allowed++
				}
			}
		}
		t.Logf("each store got %d requests, and weedd allowed %d", sent, allowed)
	})
}

// closeDeclaredBucket checks that mc can make a bucket private that was declared public.
func (s s3Server) closeDeclaredBucket(path, bucket string) {
	must(s.request("PUT", "/"+bucket+"/a", []byte("x")))(s.T)
	if err := getOK(s.url + "/" + bucket + "/a"); err != nil {
		s.Fatal(err)
	}
	alias := strings.Replace(s.url, "//", "//"+s.key.AccessKey+":"+s.key.Secret+"@", 1)
	out, err := exec.CommandContext(s.Context(), "env", "PATH="+path, "HOME="+s.TempDir(), "MC_HOST_store="+alias, "mc", "anonymous", "set", "none", "store/"+bucket).CombinedOutput()
	if err != nil || getOK(s.url+"/"+bucket+"/a") == nil {
		s.Errorf("the bucket is still public: %v\n%s", err, out)
	}
}

// initialize runs each script twice, checks initVerdicts, and leaves the objects that questionsAbout needs.
func (s s3Server) initialize(path string) {
	for _, script := range initScripts {
		for _, want := range []int{0, script.again} {
			run := exec.CommandContext(s.Context(), "sh", "-x", must(filepath.Abs(filepath.Join("testdata", "init", script.name+".sh")))(s.T))
			run.Dir = s.TempDir()
			run.Env = []string{"HOME=" + run.Dir, "PATH=" + path, "ENDPOINT=" + s.url, "MINIO_ROOT_USER=" + s.key.AccessKey, "MINIO_ROOT_PASSWORD=" + s.key.Secret}
			if out, _ := run.CombinedOutput(); run.ProcessState.ExitCode() != want {
				s.Fatalf("%s at %s: %v, want exit code %d\n%s", script.name, s.url, run.ProcessState, want, out)
			}
		}
	}
	must(s.request("PUT", "/photos", nil))(s.T) // the source of copies
	must(s.request("PUT", "/photos/secret/a", []byte("x")))(s.T)
	fill := func() {
		for _, folder := range askedFolders {
			must(s.request("PUT", "/data/"+folder+"a", []byte("x")))(s.T)
		}
	}
	for accessKey, want := range initVerdicts {
		fill()
		got := ""
		for _, p := range []question{{method: "GET", path: "/data/ann/a"}, {method: "PUT", path: "/data/ann/a"}, {method: "DELETE", path: "/data/ann/a"}, {method: "DELETE", path: "/data/secret/a"}} {
			got += map[bool]string{true: "-", false: "y"}[p.isRefused(s, madeUp(accessKey))]
		}
		if got != want {
			s.Errorf("%s at %s: %s, want %s", accessKey, s.url, got, want)
		}
	}
	fill()
	must(s.request("PUT", "/data?versioning", []byte("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")))(s.T)
}
