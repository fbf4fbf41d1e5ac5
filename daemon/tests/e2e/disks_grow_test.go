//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
)

// joiner returns an ordinary host that joins h, as HOST-DISKS.md configures it.
func (h diskHost) joiner(addr, key string) diskHost {
	dir := h.t.TempDir()
	n := &node{t: h.t, logs: h.logs, binary: h.binary, addr: addr, ports: usual, data: dir, config: filepath.Join(dir, "weedd.toml")}
	check(h.t, os.WriteFile(n.config, fmt.Appendf(nil, `address = %q
rack = %[1]q
data = %q
cluster_key = %q
roles = ["master", "volume"]
[gossip]
join = ["http://%s"]
[master]
default_replication = "010"
require_two_copies = true
[volume]
[s3]
`, addr, dir, key, h.master()), 0o600))
	return diskHost{n}
}

// growing takes a host with disks to three hosts, which then survive the loss of the first.
func growing(t *testing.T, binary string) {
	t.Parallel()
	h := newDiskHost(t, binary, 4)
	h.env = append(h.env, "WEEDD_MASTER_CODE_SHARDS=4+2")
	h.startWhole()
	l := newLedger(t, h.sdk())
	l.load()
	l.await(100)
	l.end()
	files := filled(t, h.node, 1, 256<<10)
	id, _, _ := strings.Cut(slices.Min(slices.Collect(maps.Keys(files))), ",")
	awaitShards := func() {
		t.Helper()
		testkit.Await(t, "weedd code takes the volume", func() error {
			if code, _, said := tool(t, binary, "code", "--master", h.master(), id); code != 0 {
				return errors.New(said)
			}
			return nil
		})
		testkit.AwaitWithin(t, wholeWithin, "the volume is in shards", func() error {
			v, err := view(t.Context(), h.node)
			if err == nil && (v.Coding.Coded.Volumes != 1 || len(v.Coding.Into)+len(v.Coding.Out) > 0) {
				err = fmt.Errorf("%+v", v.Coding)
			}
			return err
		})
	}
	awaitShards()
	h.refuses("two other hosts", "disk", "masters", "1", "--master", h.master())

	h.stop()
	network, key := newNetwork(), tempFile(t, strings.Repeat("0123456789abcdef", 4)+"\n")
	h.edit(fmt.Sprintf("address = %q", h.addr), fmt.Sprintf("address = %q\nrack = \"first\"\ncluster_key = %q", network+"1", key))
	h.addr = network + "1"
	h.logs.Expect(warnings.Stopped...)
	h.startWhole()
	second, third := h.joiner(network+"2", key), h.joiner(network+"3", key)
	second.startWhole()
	h.refuses("two other hosts", "disk", "masters", "1", "--master", h.master())
	third.startWhole()
	l.client = second.sdk()
	l.load()
	warns := func(want ...string) {
		t.Helper()
		status := second.weedd("status")
		for _, loss := range []string{"would make files unreadable", "would stop S3"} {
			if strings.Contains(status, loss) != slices.Contains(want, loss) {
				t.Errorf("want the warnings %q:\n%s", want, status)
			}
		}
	}
	warns("would make files unreadable", "would stop S3")
	h.weedd("s3", "replication", "--wait", "010")
	h.weedd("replication", "--wait", "cold0", "010")
	warns("would stop S3")
	h.weedd("disk", "masters", "1")
	h.weedd("disk", "masters", "1")
	awaitShards()
	wantThreeMasters := func() {
		t.Helper()
		testkit.AwaitWithin(t, wholeWithin, "three masters vote", func() error {
			v, err := view(t.Context(), second.node)
			if err == nil && (len(v.Masters) != 3 || len(v.S3.Members) != 3 || !v.S3.IsWhole()) {
				err = fmt.Errorf("%+v, %+v", v.Masters, v.S3.Members)
			}
			return err
		})
		second.awaitWhole()
	}
	wantThreeMasters()
	warns()
	l.wantNoFailure("growing")

	h.weedd("disk", "remove", h.masterDisks()[0]) // the heir has had a master before
	wantThreeMasters()
	seat := h.masterDisks()[0]
	h.lose(seat)
	h.awaitState(seat, cluster.DiskMissing)
	p := newPatient(h)
	if _, status := p.typeIn(p.told("only other hosts have masters").Command); !strings.Contains(status, "weedd disk replace") {
		t.Errorf("the status of another host:\n%s", status)
	}
	h.weedd("disk", "replace", seat)
	wantThreeMasters()
	l.wantNoFailure("changing disks", errBrokenOff)

	h.stop()
	l.await(50)
	l.wantNoFailure("a planned stop")
	testkit.Await(t, "the others know that the stop was planned", func() error {
		v, err := view(t.Context(), second.node)
		if err == nil && !slices.ContainsFunc(v.Masters, func(m cluster.ViewMaster) bool { return m.Stopped }) {
			err = fmt.Errorf("%+v", v.Masters)
		}
		return err
	})
	h.startWhole()
	h.kill()
	l.await(100)
	l.verify()
	l.wantNoFailure("without the first host", errBrokenOff)
	testkit.StartLoad(t, testkit.LoadOptions{Existing: files}).Verify(second.endpoint())
}
