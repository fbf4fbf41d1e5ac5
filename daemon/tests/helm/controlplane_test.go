//go:build e2e

package helm

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"weedd/volume/base/testkit"
)

const (
	gateway   = "10.244.0.1" // the test's address in the pods' network
	apiServer = "https://127.0.0.1:6443"
	apiToken  = "token-of-the-test"
	core      = "/api/v1/namespaces/default/"

	// patience is the limit of a wait that takes a few seconds on an idle machine.
	patience = 4 * time.Minute
)

// isolate runs the test again, with a network, mounts and processes of its own. It reports whether this
// is that second run.
func isolate(t *testing.T) bool {
	if os.Getenv("E2E_ISOLATED_WEEDD") != "" {
		return true
	}
	for _, name := range []string{"helm", "etcd", "kube-apiserver", "kube-controller-manager"} {
		program(t, name)
	}
	unshare := []string{"--net", "--mount", "--pid", "--mount-proc", "--kill-child"}
	trial := "ip link add type bridge; ip link add type veth; command -v openssl; chroot --userspec=9333:9333 / true"
	if out, err := exec.Command("unshare", append(unshare, "sh", "-ec", trial)...).CombinedOutput(); err != nil {
		t.Skipf("NOT CHECKED: the pods of the Helm chart: they need root, namespaces and openssl: %v %s", err, out)
	}
	cmd := exec.Command("unshare", append(unshare, os.Args[0], "-test.v", "-test.timeout=15m", "-test.run=^"+t.Name()+"$")...)
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "TMPDIR=" + t.TempDir(), "E2E_KUBERNETES=" + os.Getenv("E2E_KUBERNETES"),
		"E2E_ISOLATED_WEEDD=" + testkit.Build(t, "weedd/daemon/weedd"),
	}
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
	return false
}

// sh runs a script in dir, with args as $1 and so on.
func sh(dir, script string, args ...string) error {
	cmd := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", script, err, out)
	}
	return nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// controlPlane is Kubernetes without nodes. Its namespace default enforces the Pod Security level
// "restricted".
type controlPlane struct {
	dir  string // has tls.crt and tls.key, for the name s3.example.org and for the API server
	http *http.Client
}

// kubeconfig is for helm and the controllers.
const kubeconfig = `{"apiVersion": "v1", "kind": "Config", "current-context": "test",
"clusters": [{"name": "test", "cluster": {"server": "` + apiServer + `", "insecure-skip-tls-verify": true}}],
"users": [{"name": "test", "user": {"token": "` + apiToken + `"}}],
"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}`

// startControlPlane also makes the pods' network. Call it only when isolated.
func startControlPlane(t *testing.T) *controlPlane {
	c := &controlPlane{dir: t.TempDir(), http: &http.Client{Timeout: patience, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true,
	}}}
	must(t, sh(c.dir, `mount -t tmpfs run /run
		ip link set lo up
		ip link add pods address 02:00:00:00:00:01 type bridge
		ip address add "$1/24" dev pods
		ip link set pods up
		echo "$2,test,1,system:masters" >tokens
		echo "$3" >kubeconfig
		openssl req -x509 -newkey rsa:2048 -nodes -days 365 -keyout tls.key -out tls.crt \
			-subj /CN=s3.example.org -addext "subjectAltName=DNS:s3.example.org,DNS:$4"`, gateway, apiToken, kubeconfig, apiService))

	c.start(t, "etcd", "--data-dir=/run/etcd")
	c.start(t, "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1", "--advertise-address="+gateway,
		"--tls-cert-file=tls.crt", "--tls-private-key-file=tls.key", "--token-auth-file=tokens", "--service-cluster-ip-range=10.96.0.0/24",
		"--service-account-issuer="+accountIssuer, "--service-account-key-file=tls.key", "--service-account-signing-key-file=tls.key")
	await(t, "the API server is ready", func() error {
		return errors.Join(c.get("/readyz", nil), c.get("/api/v1/namespaces/default", nil))
	})
	c.openToPods(t)
	c.start(t, "kube-controller-manager", "--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0",
		"--controllers=statefulset,endpoint,disruption,serviceaccount,pvc-protection")
	must(t, c.send(http.MethodPatch, "/api/v1/namespaces/default", `{"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}`))
	await(t, "a pod without a security context is refused", func() error {
		err := c.send(http.MethodPost, core+"pods?dryRun=All", `{"metadata": {"name": "plain"}, "spec": {"containers": [{"name": "a", "image": "a"}]}}`)
		if err == nil || !strings.Contains(err.Error(), "violates PodSecurity") {
			return fmt.Errorf("the answer is %v", err)
		}
		return nil
	})
	return c
}

// start runs a program until the end of the test. Should it exit because the one before it is not up yet,
// it is started again.
func (c *controlPlane) start(t *testing.T, name string, args ...string) {
	again := []string{"sh", "-c", `until "$@"; do sleep 1; done`, "sh", program(t, name)}
	p := &testkit.Process{Command: append(again, args...), Dir: c.dir, LogFile: filepath.Join(c.dir, name+".log")}
	p.Start(t)
}

func await(t *testing.T, what string, f func() error) {
	t.Helper()
	testkit.AwaitWithin(t, patience, what, f)
}

func (c *controlPlane) get(path string, answer any) error {
	return c.call(http.MethodGet, path, "", answer)
}

func (c *controlPlane) send(method, path, body string) error { return c.call(method, path, body, nil) }

// call sends JSON to the API server. answer may be nil.
func (c *controlPlane) call(method, path, body string, answer any) error {
	req, err := http.NewRequest(method, apiServer+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+apiToken)
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	data, err := fetch(c.http, req)
	if err != nil || answer == nil {
		return err
	}
	return json.Unmarshal(data, answer)
}

// fetch returns the body of a response. A status other than 2xx is an error.
func fetch(client *http.Client, req *http.Request) ([]byte, error) {
	r, err := testkit.Do(client, req)
	if err == nil && !r.Succeeded() {
		err = fmt.Errorf("%s: %d: %s", r.Request, r.Status, r.Body)
	}
	return r.Body, err
}

func (c *controlPlane) addSecret(t *testing.T, name string, entries map[string]string) {
	t.Helper()
	body, err := json.Marshal(map[string]any{"metadata": map[string]string{"name": name}, "stringData": entries})
	must(t, err)
	must(t, c.send(http.MethodPost, core+"secrets", string(body)))
}

func (c *controlPlane) helm(t *testing.T, args ...string) {
	t.Helper()
	cmd := exec.Command(program(t, "helm"), args...)
	cmd.Env = []string{"HOME=" + c.dir, "KUBECONFIG=" + filepath.Join(c.dir, "kubeconfig")}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("helm %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// endpoint is a pod behind a Service.
type endpoint struct {
	IP        string
	Hostname  string
	TargetRef struct{ UID string }
	port      int
}

// endpoints returns the pods that get requests, by the name of their Service.
func (c *controlPlane) endpoints() (map[string][]endpoint, error) {
	var list struct {
		Items []struct {
			Metadata struct{ Name string }
			Subsets  []struct {
				Addresses []endpoint
				Ports     []struct{ Port int }
			}
		}
	}
	err := c.get(core+"endpoints", &list)
	all := map[string][]endpoint{}
	for _, service := range list.Items {
		name := service.Metadata.Name
		all[name] = nil
		for _, subset := range service.Subsets {
			for _, e := range subset.Addresses {
				e.port = subset.Ports[0].Port
				all[name] = append(all[name], e)
			}
		}
	}
	return all, err
}
