//go:build e2e

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"weedd/volume/base/testkit"
)

// TestMovingWithAClientsKey imports what clients have encrypted at a MinIO, whose program E2E_MINIO names.
func TestMovingWithAClientsKey(t *testing.T) {
	program, binary := programOf(t, "E2E_MINIO"), testkit.Build(t, "weedd/daemon/weedd")
	c := startEncryptedS3(t, binary)
	certificates, old := t.TempDir(), c.nodes[withTLS].addr+":9100"
	for from, to := range map[string]string{c.certificate: "public.crt", filepath.Join(filepath.Dir(c.certificate), "public.key"): "private.key"} {
		if err := os.Link(from, filepath.Join(certificates, to)); err != nil {
			t.Fatal(err)
		}
	}
	minio := &testkit.Process{
		Command: []string{program, "server", t.TempDir(), "--address", old, "--certs-dir", certificates}, LogFile: filepath.Join(t.TempDir(), "minio.log"),
		Env: minIOEnvironment(t, c.accessKey, c.secret),
	}
	minio.Start(t)
	testkit.Await(t, "MinIO is ready", func() error {
		resp, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: c.transport(t, withTLS).TLSClientConfig}}).Get("https://" + old + "/minio/health/cluster")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s", resp.Status)
		}
		return nil
	})
	script := func(t *testing.T, c *s3Cluster) string {
		return fmt.Sprintf("OLD=https://%s\nweedd() { %q \"$@\" --master %s; }\n", old, binary, c.nodes[0].master()) + scriptIn("customer-key-import.sh")(t, c)
	}
	s3Program{name: "import", needs: "aws, rclone and MinIO's mc", installed: threeClientsInstalled, script: script}.run(t, c, writeTree(t))
	stop(t, c.nodes[:]...)
}
