package daemontest_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
)

func TestLifecycleRulesDeleteWhatADryRunHasShown(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, threeFullNodes[:1], func(cfg *config.Config) { cfg.Master.DefaultReplication, cfg.S3.GarbageAfter = 0, time.Hour })
		d, n := s3Desk{l.Cluster}, l.Nodes[0]
		expectHeader := func(method, path, name, want string) {
			t.Helper()
			resp, err := l.send(n, method, path, http.NoBody, 0)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if got := resp.Header.Get(name); resp.StatusCode != http.StatusOK || !strings.HasSuffix(got, want) || (got == "") != (want == "") {
				t.Errorf("%s %s: %s, with %s: %q", method, path, resp.Status, name, got)
			}
		}
		const rules = `<LifecycleConfiguration><Rule><ID>logs</ID><Status>Enabled</Status><Filter><Prefix>logs/</Prefix></Filter><Expiration><Days>1</Days></Expiration>` +
			`<AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation></AbortIncompleteMultipartUpload></Rule></LifecycleConfiguration>`
		file := filepath.Join(t.TempDir(), "rules.xml")
		if err := os.WriteFile(file, []byte(rules), 0o600); err != nil {
			t.Fatal(err)
		}
		l.must(n, http.MethodPut, "/logs/old", l.bytes(100))
		d.await("weedd s3 lifecycle photos", 0, "has no lifecycle rules")
		d.await("weedd s3 lifecycle photos --at 2999-01-01 --list --rules "+file, 0, "logs/old: current version (100 B), by rule logs", "would delete 1 of 1")
		d.await("weedd s3 lifecycle missing", 1, "does not exist")
		d.await("weedd s3 lifecycle photos --at soon", 2, "--at")

		l.must(n, http.MethodPut, "?lifecycle", []byte(rules))
		for _, method := range []string{http.MethodPut, http.MethodGet, http.MethodHead} {
			expectHeader(method, "/logs/new", "X-Amz-Expiration", `00:00:00 GMT", rule-id="logs"`)
			expectHeader(method, "/kept", "X-Amz-Expiration", "")
		}
		expectHeader(http.MethodPost, "/logs/upload?uploads", "X-Amz-Abort-Date", "00:00:00 GMT")
		d.await("weedd s3 lifecycle photos --json", 0, `"examined": 3`, `"totals": []`)

		d.await("weedd s3 lifecycle photos --at 2999-01-01", 0, "would delete 3 of 3")

		l.Skip(48 * time.Hour)
		time.Sleep(time.Minute)
		d.await("weedd s3 lifecycle photos", 0, "would delete 0 of 0")
		l.expect(n, "/kept", nil)
		if !strings.Contains(n.Log(), "current_versions=2 old_versions=0 delete_markers=0 uploads=1 bytes=100") {
			t.Error("the leader has not logged its pass")
		}
	})
}

func TestTwoOtherHostsOutvoteTheClockOfASoleMaster(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, []cluster.Role{cluster.RoleMaster, cluster.RoleVolume, cluster.RoleVolume}, func(cfg *config.Config) { cfg.S3.GarbageAfter = time.Hour })
		l.Expect("this host's clock is wrong")
		master := l.Nodes[0]
		master.Stop()
		master.Ahead = 1000 * 24 * time.Hour
		master.Start()
		l.AwaitMetadata()
		time.Sleep(10 * time.Second) // it reads the clocks of both
		l.must(master, http.MethodPut, "/empty", nil)
		a, err := master.Metadata().Ask(t.Context(), metadata.Query{Caller: metadataAdmin, Summary: new(struct{})})
		if err != nil || time.Since(a.Summary.Now).Abs() > time.Minute {
			t.Errorf("the store is %+v, %v", a.Summary, err)
		}
	})
}
