//go:build e2e

package e2e

import (
	"os/exec"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/tests/warnings"
)

// upgradingDisks restarts a host with disks under load: with this build, and then with the last release again. Each
// replaces a disk, so that the other reads its labels.
func upgradingDisks(t *testing.T, binary string) {
	t.Parallel()
	releases := cluster.EarlierReleases()
	release := releases[len(releases)-1]
	released := buildRelease(t, release.Name, binary)
	h := newDiskHost(t, released, 4)
	h.logs.Expect(warnings.Stopped...)
	h.startWhole()
	l := newLedger(t, h.sdk())
	l.load()
	for i, next := range []string{binary, released} {
		l.await(50)
		h.lose(h.disk(i + 1))
		h.awaitState(h.disk(i+1), cluster.DiskMissing)
		h.weedd("disk", "replace", h.disk(i+1))
		h.awaitWhole()
		l.wantNoFailure("replacing a disk", errBrokenOff)
		if oldest := must(view(t.Context(), h.node))(t).Oldest; oldest.Protocol == 0 || oldest.Protocol > release.Protocol {
			t.Fatalf("nothing new was used, but the oldest release is %s", oldest)
		}
		h.stop()
		h.binary = next
		h.startWhole()
		l.await(50)
		l.interval() // a restart of the whole host fails requests
	}
	l.await(50)
	l.wantNoFailure("after going back")
	l.verify()
	h.stop()
}

// openingReleasedDisks opens three disks that 0.5.0 has written. They have the first 15 objects of a ledger, an admin key, and
// a key with a policy and two access keys.
func openingReleasedDisks(t *testing.T, binary string) {
	t.Parallel()
	h := startOnReleasedDisks(t, binary, "released-disks.tar.gz", 3)
	keys := h.weedd("s3", "key", "list", "--json")
	for _, want := range []string{`"admin": true`, "keep-first", "AKSECONDOFREADER"} {
		if !strings.Contains(keys, want) {
			t.Errorf("the keys lack %s:\n%s", want, keys)
		}
	}
	h.wantFirstObjectKept()
	h.stop()
}

// openingDisksThatSurviveTwo opens six disks that 0.6.0 has written. They have the first 15 objects of a ledger, a bucket
// like MinIO, and a key that gets a named policy from its group. The archive lacks their reserves, which a node writes again.
func openingDisksThatSurviveTwo(t *testing.T, binary string) {
	t.Parallel()
	h := startOnReleasedDisks(t, binary, "released-six-disks.tar.gz", 6)
	h.awaitTwoToSpare()
	if buckets := h.weedd("s3", "bucket", "list", "--json"); !strings.Contains(buckets, `"like_minio": true`) {
		t.Errorf("no bucket is like MinIO:\n%s", buckets)
	}
	h.wantFirstObjectKept()
	h.stop()
}

// startOnReleasedDisks starts a host on the disks in an archive, and reads their first 15 objects.
func startOnReleasedDisks(t *testing.T, binary, archive string, disks int) diskHost {
	h := newDiskHost(t, binary, disks)
	if out, err := exec.Command("tar", "-xzf", "testdata/"+archive, "--no-same-owner", "-C", h.data).CombinedOutput(); err != nil {
		t.Fatalf("unpack: %v: %s", err, out)
	}
	h.startWhole()
	l := newLedger(t, h.sdk())
	for number := 1; number < 16; number++ {
		check(t, l.read(t.Context(), number))
	}
	return h
}

// wantFirstObjectKept checks that the policy keep-first decides whether the key reader may delete the first object.
func (h diskHost) wantFirstObjectKept() {
	h.t.Helper()
	_, verdict, _ := tool(h.t, h.binary, "s3", "explain", "DeleteObject", "ledger/object-1", "--key", "reader", "--master", h.master())
	if !strings.Contains(verdict, "keep-first") {
		h.t.Errorf("the policy does not decide:\n%s", verdict)
	}
}
