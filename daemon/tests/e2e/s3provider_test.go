//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"weedd/volume/base/testkit"
)

// TestE2EProvider manages buckets with OpenTofu and Terraform's provider for AWS, in a network of its
// own. E2E_AWS_PROVIDER names the provider's directory of plugins, such as the directory plugins of an
// environment with conda-forge's terraform-provider-aws.
func TestE2EProvider(t *testing.T) {
	plugins := os.Getenv("E2E_AWS_PROVIDER")
	if plugins == "" {
		notChecked(t, "S3 with Terraform's provider for AWS: E2E_AWS_PROVIDER names no directory of plugins")
	}
	if !alone() {
		runAlone(t, testkit.Build(t, "weedd/daemon/weedd"))
		return
	}
	sh("ip link set lo up")
	c := startS3(t, filepath.Join(os.Getenv("E2E_ALONE"), "bin", "weedd"))
	configuration := must(filepath.Abs(filepath.Join("testdata", "s3", "provider.tf")))(t)
	script := func(t *testing.T, c *s3Cluster) string {
		return fmt.Sprintf("PLUGINS=%q\ncp %q main.tf\n%s", plugins, configuration, scriptIn("provider.sh")(t, c))
	}
	s3Program{name: "provider", needs: "OpenTofu", installed: "command -v tofu", script: withReceiver(script)}.run(t, c, writeTree(t))
	stop(t, c.nodes[:]...)
}
