package daemontest_test

import (
	"net/http"
	"testing"
)

func TestABackupKeepsTheMarkInAFormatThatOlderReleasesRefuse(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		succeeds := func(method, path string) {
			t.Helper()
			if status, answer, err := h.node().S3(h.key, method, path, nil); status != http.StatusOK {
				t.Errorf("%s %s: %d %s %v", method, path, status, answer, err)
			}
		}
		h.admin(0, "bucket set photos --like-minio")
		succeeds(http.MethodPut, "/photos//avatar")
		h.backUp()
		if formats := h.runFormats(); formats["1"] != "weedd-run 6" {
			t.Errorf("the formats are %v", formats)
		}
		h.c.KillAll()
		h.rebuild(s3BackupSettings)
		h.c.AwaitMetadata()
		h.restore(0, "")
		succeeds(http.MethodGet, "/photos///avatar")
	})
}
