package daemontest_test

import (
	"fmt"
	"strings"
	"testing"

	"weedd/daemon/cli"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
)

// The source is lost, and restored from a backup that is older than its mirror.
func TestAMirrorIsComparedAndOutlivesARestore(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		far := &s3BackupHost{backupHost: newBackupHost(t, h.c.Neighbor().Neighbor().Start(1, s3BackupSettings))}
		far.key = far.c.AddS3Key("app")
		far.s3("PUT", "/photos", "")
		target := func(exit int, line string, says ...string) {
			t.Helper()
			env := cli.Env{Dial: h.c.Dial, Environ: []string{"AWS_ACCESS_KEY_ID=" + far.key.AccessKey, "AWS_SECRET_ACCESS_KEY=" + far.key.Secret}}
			out := daemontest.Command(t.Context(), env, strings.Fields("s3 target "+line+" --master "+h.node().Self.MasterHTTP)...)
			if err := out.Want(exit, says...); err != nil {
				t.Fatalf("%s: %v", line, err)
			}
		}
		settle := func() {
			t.Helper()
			h.c.Await("the mirror has caught up", func() error {
				if f := h.ask(metadata.Query{Targets: new(struct{})}).Targets[0].Feed; f.Backlog > 0 || f.NeedsComparison() {
					return fmt.Errorf("%+v", f)
				}
				return nil
			})
		}
		for _, key := range []string{"a", "b", "c"} {
			h.s3("PUT", "/photos/"+key, "old")
		}
		target(0, "add far --deletes --bucket photos --mirror http://"+far.c.Address(0)+":9000/photos")
		settle()
		target(0, "compare far", "far has all that bucket photos has: 3 objects compared")
		target(1, "compare near", "there is no target")

		far.s3("DELETE", "/photos/a", "")
		far.s3("DELETE", "/photos/b", "")
		far.s3("PUT", "/photos/%1B%5B2J", "extra")
		target(1, "compare far --limit 1", "missing at the target: 2\n  \"a\"\n  and 1 more", `"\x1b[2J"`, "weedd s3 target compare far --heal")
		target(1, "compare far --json", `"lacking": 2`, `"verdict": "extra"`)
		target(2, "compare far --remove-extra", "add --yes")
		target(1, "compare far --heal", "the leader now sends")
		settle()
		target(0, "compare far --remove-extra --yes", "only at the target: 1")
		settle()
		far.wantFolder("", h.folder(""))

		h.backUp()
		h.s3("PUT", "/photos/a", "new")
		h.s3("PUT", "/photos/d", "new")
		settle()
		newer := far.folder("")
		h.rebuild(s3BackupSettings)
		h.c.AwaitMetadata()
		h.restore(0, "")
		h.s3("DELETE", "/photos/b", "")
		target(1, "compare far --heal", "with other bytes at the target: 1", "only at the target: 2", "is paused", "weedd s3 target resume far")
		far.wantFolder("", newer)
		target(0, "resume far --yes")
		settle()
		far.wantFolder("", h.folder("")+far.folder("d"))
		target(0, "compare far", "only at the target: 1\n  \"d\"")
	})
}
