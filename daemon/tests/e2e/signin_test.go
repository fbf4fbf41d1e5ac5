//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"weedd/volume/base/testkit"
)

// signingIn runs testdata/files/people.js, which starts a real provider of OpenID Connect, and a balancer in front of
// the first two nodes. The second provider never runs.
func signingIn(t *testing.T, binary string) {
	chromium := requireChromium(t)
	if exec.Command("node", "-e", "require('oidc-provider')").Run() != nil {
		notChecked(t, "the sign-in at a provider: node finds no oidc-provider; NODE_PATH may name where it is")
	}
	t.Parallel()
	c, dir := &s3Cluster{nodes: threeHosts(t, binary)}, t.TempDir()
	beside, secretFile := c.nodes[0].addr+"0", filepath.Join(dir, "client.key")
	if err := os.WriteFile(secretFile, []byte("\ufeffsecret-of-the-console\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	issuers := fmt.Sprintf(`[{url = "http://%s:9444", name = "Example ID", client_id = "weedd", client_secret_file = %q, scopes = "email groups"},
		{url = "http://%[1]s:9445", name = "Old ID", client_id = "weedd"}]`, beside, secretFile)
	for _, n := range c.nodes {
		n.env = []string{"WEEDD_S3_ISSUERS=" + strings.Join(strings.Fields(issuers), " "), "WEEDD_LOG_LEVEL=debug", "WEEDD_S3_AUDIT_LOG=" + auditLogOf(n)}
	}
	c.nodes[0].logs.Expect("cannot fetch the keys of an issuer")
	c.start(t)
	secretsFile := filepath.Join(dir, "secrets")
	runScript(t, "testdata/files/people.js", map[string]any{
		"chromium": chromium, "binary": binary, "masters": []string{c.nodes[0].addr, c.nodes[1].addr}, "beside": beside, "sitePort": sitePort,
		"accessKey": c.accessKey, "secret": c.secret, "secretsFile": secretsFile,
	})
	stop(t, c.nodes[:]...)

	var logs string
	for _, n := range c.nodes {
		audit, _ := os.ReadFile(auditLogOf(n)) // the last node has had no request
		logs += n.Log.String() + string(audit)
	}
	for _, want := range []string{"/ui/files/signin", `"subject":"ann"`, `"operation":"SignIn"`} {
		if !strings.Contains(logs, want) {
			t.Errorf("no log has %s", want)
		}
	}
	for secret := range strings.FieldsSeq(string(must(os.ReadFile(secretsFile))(t))) {
		if strings.Contains(logs, secret) {
			t.Errorf("a log has the secret %s", secret)
		}
	}
}

// oneSignIn runs testdata/files/onesignin.js against a store with S3 alone. With E2E_EVERY_VIEW set, Firefox does so too.
func oneSignIn(t *testing.T, binary string) {
	chromium := requireChromium(t)
	t.Parallel()
	n := loneNode(t, binary)
	n.env = []string{"WEEDD_ACCESS_S3_ONLY=true", "WEEDD_CLUSTER_KEY=" + newKeyFile(t)}
	n.start()
	testkit.Await(t, "S3 is ready", func() error { return getOK("http://" + n.addr + ":9000/_health") })
	setup := map[string]string{"chromium": chromium, "binary": binary, "master": n.addr, "beside": n.addr + "0"}
	runScript(t, "testdata/files/onesignin.js", setup)
	if firefox, err := exec.LookPath("firefox-esr"); err == nil && os.Getenv("E2E_EVERY_VIEW") != "" {
		setup["firefox"] = firefox
		runScript(t, "testdata/files/onesignin.js", setup)
	}
	stop(t, n)
}
