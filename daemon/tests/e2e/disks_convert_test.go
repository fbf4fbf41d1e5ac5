//go:build e2e

package e2e

import (
	"errors"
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

// refuses runs a command that must fail, and say why.
func (h diskHost) refuses(why string, args ...string) {
	h.t.Helper()
	if code, out, errOut := tool(h.t, h.binary, args...); code == 0 || !strings.Contains(errOut, why) {
		h.t.Fatalf("weedd %q: exit code %d, and not %q:\n%s%s", args, code, why, out, errOut)
	}
}

// edit replaces a text in the configuration.
func (h diskHost) edit(old, new string) {
	h.t.Helper()
	text := string(must(os.ReadFile(h.config))(h.t))
	if !strings.Contains(text, old) {
		h.t.Fatalf("the configuration lacks %q", old)
	}
	check(h.t, os.WriteFile(h.config, []byte(strings.Replace(text, old, new, 1)), 0o600))
}

// lose takes a disk away, and leaves a blank one.
func (h diskHost) lose(path string) {
	h.t.Helper()
	h.logs.Expect(warnings.HostDiskLost...)
	rename(h.t, path, filepath.Join(h.t.TempDir(), "lost"))
	mkdir(h.t, path)
}

func (h diskHost) masterDisks() (paths []string) {
	for _, d := range h.list().Disks {
		if d.Master {
			paths = append(paths, d.Path)
		}
	}
	return paths
}

func (l *ledger) wantNoFailure(during string, excused ...error) {
	l.t.Helper()
	failures, slowest := l.interval()
	failures = slices.DeleteFunc(failures, func(err error) bool { return volume.IsAny(err, excused...) })
	l.t.Logf("%s: the slowest request took %v", during, slowest)
	if len(failures) > 0 {
		l.t.Errorf("%s: %d requests failed, first: %v", during, len(failures), failures[0])
	}
}

// converting has the release store encrypted objects and files on three disks, and converts them under load. All processes are
// killed twice on the way.
func converting(t *testing.T, binary string) {
	t.Parallel()
	released := buildRelease(t, releaseNumbered("0.4.0").Name, binary)
	h := newDiskHost(t, released, 3)
	h.logs.Expect("until `weedd disk convert` has finished", "a setting is ignored", "raft: ")
	h.env = append(h.env, "WEEDD_S3_ENCRYPTION_KEY="+tempFile(t, fmt.Sprintf("%x\n", randomBytes(32))))
	newKeys := fmt.Sprintf("disks = [%q]\ndisks_trial = true\n", h.data+"/disk*")
	oldData := fmt.Sprintf("data = %q\n", filepath.Join(h.data, "state"))
	oldDisks := fmt.Sprintf("[[volume.disks]]\npath = %q\n[[volume.disks]]\npath = %q\n[[volume.disks]]\npath = %q\n", h.disk(1), h.disk(2)+"/volumes", h.disk(3)+"/a/b")
	mkdir(t, h.disk(3)+"/a")
	h.edit(newKeys, oldData)
	h.edit("[s3]", oldDisks+"[s3]")
	h.startWhole()
	h.weedd("s3", "encryption", "use")
	l := newLedger(t, h.sdk())
	l.load()
	files := testkit.StartLoad(t, testkit.LoadOptions{Endpoints: []testkit.Endpoint{h.endpoint()}, Client: newConnections(), DeleteEvery: 5})
	l.await(200)
	files.Await(50)
	restart := func(end, change func()) {
		t.Helper()
		files.Use()
		l.end()
		end()
		change()
		h.start()
		awaitReady(t, h.node)
		l.interval()
		l.load()
		files.Use(h.endpoint())
		l.await(20)
	}

	restart(h.stop, func() {
		h.binary = binary
		h.edit(oldData, newKeys+fmt.Sprintf("data = %q\n", filepath.Join(h.data, "unmounted")))
		h.refuses("has the volumes of an earlier store", "run", h.config)
		h.edit("unmounted", "state")
	})
	h.awaitWhole()
	h.weedd("disk", "convert", "--dry-run")
	h.refuses("not converted yet", "disk", "add", h.disk(1), "--master", h.master())
	if made, _ := filepath.Glob(h.data + "/disk*/weedd-node"); len(made) > 0 {
		t.Fatalf("before the conversion there are %v", made)
	}
	restart(h.stop, func() { h.binary = released; h.edit(newKeys, "") }) // a downgrade is still possible
	restart(h.stop, func() { h.binary = binary; h.edit(oldData, newKeys+oldData) })
	h.awaitWhole()

	h.logs.Expect(warnings.Stopped...)
	isOldMasterGone := func(m cluster.ViewMaster) bool { return m.Name == "" && !m.Alive }
	for _, isTime := range []func(cluster.View) bool{
		func(v cluster.View) bool { return len(v.Masters) > 1 },
		func(v cluster.View) bool {
			return len(v.Masters) == 3 || slices.ContainsFunc(v.Masters, isOldMasterGone)
		},
	} {
		command := &testkit.Process{Command: []string{binary, "disk", "convert", "--master", h.master()}, LogFile: filepath.Join(t.TempDir(), "log")}
		command.Start(t)
		testkit.AwaitWithin(t, wholeWithin, "the conversion advances", func() error {
			if v, err := view(t.Context(), h.node); err != nil || !isTime(v) || len(v.Masters) == 3 && len(v.Drains) == 0 {
				return fmt.Errorf("%+v, %v", v.Masters, err)
			}
			return nil
		})
		command.Kill()
		l.wantNoFailure("converting")
		restart(h.kill, func() {})
	}
	h.weedd("disk", "convert")
	l.wantNoFailure("converting")
	h.awaitWhole()
	v := must(view(t.Context(), h.node))(t)
	if v.Oldest.Protocol < 5 {
		t.Errorf("the status offers a downgrade to %s", v.Oldest)
	}
	for _, vol := range v.Volumes {
		if len(vol.Entry.InSync) != 2 {
			t.Errorf("after the conversion: %+v", vol.Entry)
		}
	}
	if len(v.Masters) != 3 || h.list().Converting != "" {
		t.Errorf("after the conversion: %+v, %+v", v.Masters, h.list())
	}

	restart(h.stop, func() {
		h.edit(newKeys, "")
		h.refuses("is one of the disks of a store", "run", h.config)
		h.edit(oldData, newKeys)
		h.edit(oldDisks, "")
		for _, dir := range []string{h.data + "/state", h.disk(2) + "/volumes", h.disk(3) + "/a"} {
			check(t, os.RemoveAll(dir))
		}
	})
	h.awaitWhole()
	files.Use()
	h.lose(h.disk(1))
	h.awaitState(h.disk(1), cluster.DiskMissing)
	l.await(100)
	l.verify()
	l.wantNoFailure("without a disk", errBrokenOff)
	files.Verify(h.endpoint())
}

// recoveringOnDisks loses two of the three disks with masters, and follows the advice.
func recoveringOnDisks(t *testing.T, binary string) {
	t.Parallel()
	h := newDiskHost(t, binary, 3)
	h.env = append(h.env, "WEEDD_MASTER_DEFAULT_REPLICATION=002") // so that the last disk has all objects
	h.env = append(h.env, "WEEDD_MASTER_CODE_AFTER=0s")           // three disks take no shards then
	h.startWhole()
	l := newLedger(t, h.sdk())
	l.load()
	l.await(100)
	l.end()
	h.awaitWhole()
	h.stop()
	h.refuses("each have a master", "recover", "--yes", "--config", h.config)
	h.lose(h.disk(1))
	h.lose(h.disk(3))
	h.refuses("no working disk with a master", "recover", "--yes", "--disk", h.disk(1))
	succeeds(t, binary, "recover", "--yes", "--config", h.config)
	h.logs.Expect(warnings.Died...)
	h.start()
	awaitReady(t, h.node)
	h.weedd("disk", "replace", "--force", h.disk(1))
	h.weedd("disk", "replace", "--force", h.disk(3))
	testkit.AwaitWithin(t, wholeWithin, "three masters have all", func() error {
		v, err := view(t.Context(), h.node)
		if err == nil && (v.S3 == nil || v.S3.CountCurrent() != 3) {
			err = fmt.Errorf("%+v", v.S3)
		}
		v.Problems = nil // the possible loss waits to be accepted
		return errors.Join(err, restored(v))
	})
	l.verify()
	l.load()
	l.await(20)
	l.verify()
}
