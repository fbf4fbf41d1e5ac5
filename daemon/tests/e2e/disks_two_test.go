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
	"weedd/daemon/tests/warnings"
	"weedd/volume"
	"weedd/volume/base/testkit"
)

// survivingTwo has the release put objects into shards on four disks. Under load the host grows to six, is made to survive two with
// a crash on the way, and then loses pairs of disks.
func survivingTwo(t *testing.T, binary string) {
	t.Parallel()
	released := buildRelease(t, releaseNumbered("0.5.0").Name, binary)
	h := newDiskHost(t, released, 4)
	h.logs.Expect("raft: ")
	h.env = append(h.env, "WEEDD_MASTER_VOLUME_SIZE_LIMIT=16MiB", "WEEDD_MASTER_CODE_AFTER=1s", "WEEDD_MASTER_WRITABLE_VOLUMES=1", "WEEDD_MASTER_BALANCE=off")
	h.startWhole()
	l := newLedger(t, h.sdk())
	for range 20 {
		l.begun += 15 // the objects between have only kilobytes
		check(t, l.writeNext(t.Context()))
	}
	h.awaitShards()
	h.stop()
	h.binary = binary
	h.startWhole()
	h.refuses("takes 6, and there are 4", "disk", "survive", "2", "--master", h.master())
	for _, number := range []int{5, 6} {
		mkdir(t, h.disk(number))
		h.weedd("disk", "add", h.disk(number))
	}
	h.awaitWhole()

	l.load()
	h.logs.Expect(warnings.Stopped...)
	command := &testkit.Process{Command: []string{binary, "disk", "survive", "2", "--master", h.master()}, LogFile: filepath.Join(t.TempDir(), "log")}
	command.Start(t)
	testkit.AwaitTrue(t, "a fourth disk has a master", func() bool { return len(h.masterDisks()) > 3 })
	command.Kill()
	l.wantNoFailure("beginning the change")
	l.end()
	h.kill()
	h.startWhole()
	l.interval()
	l.load()
	h.weedd("disk", "survive", "2")
	l.wantNoFailure("changing")
	v := h.awaitTwoToSpare()
	first := v.Volumes[0].Entry
	if first.Coding == nil || len(first.InSync) != 6 || v.Oldest.Protocol < cluster.SurviveTwoVersion {
		t.Fatalf("the first volume is %+v, and the oldest release %s", first, v.Oldest)
	}

	leading, _ := v.FindDisk(v.Leader.ID)
	others := slices.DeleteFunc(h.masterDisks(), func(path string) bool { return path == leading.Path })
	h.losePair(l, "the leader's and another master's disk", leading.Path, others[0])
	h.rot(h.disk(2), first.Volume)
	h.losePair(l, "a disk beside a rotten shard", h.disk(3))
	l.verify()

	h.stop()
	h.binary = released
	h.refuses("only a later release of weedd can read", "run", h.config)
}

// awaitTwoToSpare waits for a whole store with five masters, in which all volumes have replication 002. The status of a trial promises nothing.
func (h diskHost) awaitTwoToSpare() (v cluster.View) {
	h.t.Helper()
	h.awaitWhole()
	lacks := func(vol cluster.ViewVolume) bool {
		return vol.Entry.Spec.Placement != cluster.ThreeDisks || len(vol.Entry.InSync) < 3
	}
	isOut := func(m cluster.ViewMaster) bool { return !m.Voter || !m.Alive }
	testkit.AwaitWithin(h.t, wholeWithin, "the store can spare two disks", func() (err error) {
		v, err = view(h.t.Context(), h.node)
		if err == nil && (len(v.Masters) != 5 || slices.ContainsFunc(v.Masters, isOut) || slices.ContainsFunc(v.Volumes, lacks)) {
			return fmt.Errorf("%+v, %+v", v.Masters, v.Volumes)
		}
		return err
	})
	return v
}

// losePair loses disks at once. Reads and writes must go on, and the disks are replaced without --force.
func (h diskHost) losePair(l *ledger, which string, paths ...string) {
	h.t.Helper()
	for _, path := range paths {
		h.lose(path)
	}
	for _, path := range paths {
		h.awaitState(path, cluster.DiskMissing)
	}
	l.await(100)
	for _, number := range l.stored[:20] {
		check(h.t, l.read(h.t.Context(), number))
	}
	for _, p := range must(view(h.t.Context(), h.node))(h.t).Problems {
		if strings.Contains(p.First+p.Command, "--force") {
			h.t.Errorf("without %s: %+v", which, p)
		}
	}
	for _, path := range paths {
		h.weedd("disk", "replace", path)
	}
	h.awaitTwoToSpare()
	l.wantNoFailure("without "+which, errBrokenOff)
}

// rot flips a byte in the shard that a disk has of a volume.
func (h diskHost) rot(disk string, id volume.ID) {
	h.t.Helper()
	h.logs.Expect(warnings.RecordDamaged...)
	shards := must(filepath.Glob(fmt.Sprintf("%s/weedd-node/volumes/*_%d.ec[0-9][0-9]", disk, id)))(h.t)
	if len(shards) != 1 {
		h.t.Fatalf("%s has the shards %v", disk, shards)
	}
	content := must(os.ReadFile(shards[0]))(h.t)
	f := must(os.OpenFile(shards[0], os.O_WRONLY, 0))(h.t)
	must(f.WriteAt([]byte{^content[5000]}, 5000))(h.t)
	check(h.t, f.Close())
}
