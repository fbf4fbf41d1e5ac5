//go:build e2e

package e2e

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
)

// consoleScenario runs scenario.js and console.js of testdata/files against one cluster. The first node has plain HTTP, the
// second is behind HAProxy, and the last has TLS. E2E_SCREENSHOTS may name a directory for pictures of the views.
// With E2E_EVERY_VIEW set, Firefox does all steps too, and each view is audited in both sizes.
func consoleScenario(t *testing.T, binary string) {
	chromium := requireChromium(t)
	t.Parallel()
	c := &s3Cluster{nodes: threeHosts(t, binary)}
	behind := c.nodes[1]
	behind.env = []string{"WEEDD_S3_PUBLIC_URL=http://" + behind.addr + "0:9080"}
	c.start(t)
	setup := map[string]string{"chromium": chromium, "directory": t.TempDir(), "plain": c.nodes[0].addr, "secure": c.nodes[withTLS].addr, "accessKey": c.accessKey, "secret": c.secret}
	if _, err := exec.LookPath("haproxy"); err == nil { // behindProxies tells if it is missing
		haproxy.start(t, [3]*node{behind, behind, behind})
		setup["balancer"] = behind.addr + "0"
		testkit.Await(t, "HAProxy serves the page", func() error { return getOK("http://" + setup["balancer"] + ":9001/ui/files") })
	}
	runScript(t, "testdata/files/scenario.js", setup)
	behind.logs.Expect("response interrupted") // an archive breaks off at an object that a policy denies
	behind.logs.Expect(warnings.TargetAway...) // a webhook answers 503
	runScript(t, "testdata/files/console.js", setup)
	t.Run("Firefox", func(t *testing.T) {
		setup["firefox"] = requireFirefox(t)
		runScript(t, "testdata/files/console.js", setup)
	})
	stop(t, c.nodes[:]...)
}

// requireFirefox returns the program.
func requireFirefox(t *testing.T) string {
	t.Helper()
	firefox, err := exec.LookPath("firefox-esr")
	if err != nil || exec.Command("node", "-e", "require.resolve('playwright-for-esr')").Run() != nil {
		notChecked(t, "the console in Firefox: firefox-esr, or the library playwright-for-esr of .ci/run, is not installed")
	}
	return firefox
}

// largeFolder measures the console with 100,000 objects in one folder, at one node.
func largeFolder(t *testing.T, binary string) {
	if os.Getenv("E2E_EVERY_VIEW") == "" {
		t.Skip("make nightly runs it, with E2E_EVERY_VIEW=1")
	}
	const objects = 100_000
	chromium, n := requireChromium(t), loneNode(t, binary)
	n.start()
	endpoint := "http://" + n.addr + ":9000"
	testkit.Await(t, "S3 is ready", func() error { return getOK(endpoint + "/_health") })
	var signer signature.Signer
	_, out, errOut := tool(t, binary, "s3", "key", "add", "owner", "--master", n.master())
	if _, err := fmt.Sscanf(out, "export AWS_ACCESS_KEY_ID=%s\nexport AWS_SECRET_ACCESS_KEY=%s\n", &signer.AccessKey, &signer.Secret); err != nil {
		t.Fatalf("s3 key add: %v\n%s", err, errOut)
	}
	var puts errgroup.Group
	puts.SetLimit(64)
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}
	put := func(path string, size int) error {
		r := must(http.NewRequest(http.MethodPut, endpoint+path, bytes.NewReader(make([]byte, size))))(t)
		r.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
		signer.Sign(r, time.Now())
		response, err := client.Do(r)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("PUT %s: %s", path, response.Status)
		}
		return nil
	}
	if err := put("/large", 0); err != nil {
		t.Fatal(err)
	}
	for i := range objects {
		puts.Go(func() error { return put(fmt.Sprintf("/large/photo-%06d.jpg", i), i%100) })
	}
	if err := puts.Wait(); err != nil {
		t.Fatal(err)
	}
	runScript(t, "testdata/files/large.js", map[string]any{"chromium": chromium, "plain": n.addr, "accessKey": signer.AccessKey, "secret": signer.Secret, "objects": objects})
	stop(t, n)
}

// runScript gives node a script, and an input in JSON.
func runScript(t *testing.T, script string, input any) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "node", script)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stdin = bytes.NewReader(must(json.Marshal(input))(t))
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Errorf("%s: %v", script, err)
	}
}

// pageSigner compares the console's signatures with those of package signature.
func pageSigner(t *testing.T, _ string) {
	if _, err := exec.LookPath("node"); err != nil {
		notChecked(t, "the signer of the console: node is not installed")
	}
	var cases []map[string]any
	texts := []string{"a", awkwardKey, "../a//./b", "!*'()#?;:@ ", "日本語/🌱", "two  spaces\t\x01", strings.Repeat("long/", 200)}
	for i := range 140 { // secrets and bodies of all lengths around a block of SHA-256
		text, body := texts[i%len(texts)], randomBytes(i)
		signer := signature.Signer{AccessKey: "KEY", Secret: "+/ä" + strings.Repeat("s", i)}
		now := time.Date(2026, 12, 31, 23, 59, i, 0, time.UTC)
		u := url.URL{Scheme: "http", Host: "[::1]:9000", Path: "/photos/" + text, RawQuery: url.Values{"prefix": {text}, "a-b": {"1"}, "a": {""}}.Encode()}
		signed, link := must(http.NewRequest(http.MethodPut, u.String(), nil))(t), must(http.NewRequest(http.MethodGet, u.String(), nil))(t)
		signed.Header.Set("X-Amz-Content-Sha256", fmt.Sprintf("%x", sha256.Sum256(body)))
		signed.Header.Set("Content-Type", "text/plain;  charset=utf-8")
		signer.Sign(signed, now)
		signer.Presign(link, now, time.Hour)
		cases = append(cases, map[string]any{
			"secret": signer.Secret, "millis": now.UnixMilli(), "host": u.Host, "path": u.Path, "query": map[string]string{"prefix": text, "a-b": "1", "a": ""},
			"type": signed.Header.Get("Content-Type"), "body": body, "authorization": signed.Header.Get("Authorization"), "linkQuery": link.URL.RawQuery,
		})
	}
	runScript(t, "testdata/files/signer.mjs", cases)
}
