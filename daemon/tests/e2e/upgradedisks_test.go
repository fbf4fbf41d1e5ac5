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
		l.wantNoFailure("replacing a disk")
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
	h := newDiskHost(t, binary, 3)
	if out, err := exec.Command("tar", "-xzf", "testdata/released-disks.tar.gz", "--no-same-owner", "-C", h.data).CombinedOutput(); err != nil {
		t.Fatalf("unpack: %v: %s", err, out)
	}
	h.startWhole()
	l := newLedger(t, h.sdk())
	for number := 1; number < 16; number++ {
		check(t, l.read(t.Context(), number))
	}
	keys := h.weedd("s3", "key", "list", "--json")
	for _, want := range []string{`"admin": true`, "keep-first", "AKSECONDOFREADER"} {
		if !strings.Contains(keys, want) {
			t.Errorf("the keys lack %s:\n%s", want, keys)
		}
	}
	if _, verdict, _ := tool(t, binary, "s3", "explain", "DeleteObject", "ledger/object-1", "--key", "reader", "--master", h.master()); !strings.Contains(verdict, "keep-first") {
		t.Errorf("the policy does not decide:\n%s", verdict)
	}
	h.stop()
}
