package daemontest_test

import (
	"net/http"
	"testing"
)

func (h *s3BackupHost) admin(wantExit int, args string, says ...string) {
	h.t.Helper()
	h.run(wantExit, "s3 "+args+" --master "+h.node().Self.MasterHTTP, says...)
}

func (h *s3BackupHost) wantAtEveryMaster(want int) {
	h.t.Helper()
	for _, n := range h.c.Nodes {
		if status, answer, err := n.S3(h.key, http.MethodGet, "/photos/cat", nil); status != want {
			h.t.Errorf("%s: %d %s %v, want %d", n.Self.MasterHTTP, status, answer, err, want)
		}
	}
}

func TestADisabledKeyIsRefusedAtEveryMasterAndAfterARestore(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 3)
		h.s3("PUT", "/photos/cat", "a cat")
		h.wantAtEveryMaster(http.StatusOK)
		h.admin(0, "key set app --all-buckets read --bucket-limit 7")
		h.admin(0, "key disable app")
		h.wantAtEveryMaster(http.StatusForbidden)
		h.backUp()

		h.rebuild(s3BackupSettings)
		h.c.AwaitMetadata()
		h.restore(0, "")
		h.wantAtEveryMaster(http.StatusForbidden)
		h.admin(0, "key list", "disabled", "up to 7", "* (read), photos (own)")
		h.admin(0, "key enable app")
		h.wantAtEveryMaster(http.StatusOK)
	})
}
