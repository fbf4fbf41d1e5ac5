//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/internalnet"
	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
)

func newKeyFile(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "cluster.key")
	check(t, os.WriteFile(path, []byte(internalnet.NewKey().Text()), 0o600))
	return path
}

// stayingAlone has 0.5.0 begin a store by weedd server, in a directory whose name looks like a pattern. A node without a key
// then tries to join this build, and the release.
func stayingAlone(t *testing.T, binary string) {
	t.Parallel()
	released := buildRelease(t, releaseNumbered("0.5.0").Name, binary)
	h := diskHost{&node{t: t, logs: newLog(t), addr: newNetwork() + "1", ports: usual, data: t.TempDir()}}
	h.logs.Expect("another cluster key", "raft: ")
	h.env = []string{"MINIO_ROOT_USER=" + diskHostKey, "MINIO_ROOT_PASSWORD=" + diskHostSecret, "MINIO_DEFAULT_BUCKETS=ledger", "WEEDD_ADDRESS=" + h.addr}
	l := newLedger(t, h.sdk())
	run := func(program string) {
		t.Helper()
		h.binary, h.typed = program, fmt.Sprintf("exec %s server 'store[1]' --address %s:9000", program, h.addr)
		h.start()
		awaitReady(t, h.node)
		h.awaitWhole()
		l.load()
		l.await(20)
		l.verify()
	}
	hasProblem := func(kind string) bool { return strings.Contains(h.weedd("status", "--json"), `"`+kind+`"`) }
	stranger := &node{t: t, logs: h.logs, addr: h.addr, ports: [2]string{"", "8081"}, data: t.TempDir(),
		typed: fmt.Sprintf("exec %s weed volume -dir=. -ip=%s -port=8081 -master=%s", binary, h.addr, h.master())}
	isMember := func() bool { return strings.Contains(h.weedd("status"), "\n"+stranger.volume()) }

	run(released)
	token := h.weedd("token")
	stop(t, h.node)
	run(binary)
	if hasProblem("no-cluster-key") || h.weedd("token") != token {
		t.Errorf("the token has changed, or the status warns:\n%s", h.weedd("status"))
	}
	_, asFile, _ := tool(t, binary, "weed", "server", "-s3.auto", "-dir="+h.data+"/store[1]", "-ip="+h.addr, "-toml")
	if _, report, _ := tool(t, binary, "doctor", tempFile(t, asFile)); strings.Contains(report, "different cluster key") || !strings.Contains(report, "checks passed") {
		t.Errorf("doctor:\n%s", report)
	}
	stranger.start()
	testkit.AwaitTrue(t, "the stranger is refused", func() bool { return hasProblem("strange-key") })
	if isMember() {
		t.Fatal("the stranger was admitted")
	}

	stop(t, h.node)
	run(released)
	testkit.AwaitTrue(t, "the release admits the stranger", isMember)
	stop(t, h.node)
	h.logs.Expect(warnings.NoClusterKey...)
	run(binary)
	if !isMember() || !hasProblem("no-cluster-key") {
		t.Errorf("a cluster without a key does not go on, or gets no warning:\n%s", h.weedd("status"))
	}

	stop(t, h.node, stranger)
	key := "WEEDD_CLUSTER_KEY=" + newKeyFile(t)
	h.env, stranger.env = append(h.env, key), []string{key}
	stranger.start()
	run(binary)
	if !isMember() || hasProblem("no-cluster-key") {
		t.Errorf("with a key:\n%s", h.weedd("status"))
	}
	stop(t, h.node, stranger)
}

func releaseNumbered(number string) cluster.Release {
	releases := cluster.EarlierReleases()
	return releases[slices.IndexFunc(releases, func(r cluster.Release) bool { return r.Number == number })]
}
