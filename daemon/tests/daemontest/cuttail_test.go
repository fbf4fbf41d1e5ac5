package daemontest_test

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/cli"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
)

// preparePowerCut notes the checkpoint and the index of a copy. cut kills n, takes both back to that state, as a power
// cut does, and damages the record with data.
func preparePowerCut(t *testing.T, n *daemontest.Node, dat string) (cut func(data []byte)) {
	t.Helper()
	synced := map[string][]byte{}
	for _, ext := range []string{"wckpt", "idx"} {
		path := strings.TrimSuffix(dat, "dat") + ext
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		synced[path] = b
	}
	return func(data []byte) {
		n.Kill()
		for path, b := range synced {
			if err := os.WriteFile(path, b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		flip(t, dat, data)
	}
}

var cutEvent = regexp.MustCompile(`info .* Save them with weedd (volume export .*), and delete them with rm -r (\S+),`)

func TestObjectsThatRecoveryCutsOffAreCountedAndCanBeExported(t *testing.T) {
	t.Parallel()
	for name, roles := range map[string][]cluster.Role{"one node": oneFullNode, "the master stays up": {cluster.RoleMaster, cluster.RoleVolume}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			daemontest.Run(t, func(t *testing.T) {
				l := startBlobLab(t, roles, singleCopies)
				gateway, n, d := l.Nodes[0], l.Nodes[len(roles)-1], s3Desk{l.Cluster}
				earlier, damaged, later := l.bytes(100), l.bytes(100), l.bytes(2*labBlobSize)
				l.must(gateway, http.MethodPut, "/earlier", earlier)
				cutPower := preparePowerCut(t, n, copyOf(n, l.blobsOf("earlier")[0].ID.Volume))
				l.must(gateway, http.MethodPut, "/damaged", damaged)
				l.must(gateway, http.MethodPut, "/later", later)
				d.await(wholeLine, 0, "  healthy")
				cutPower(damaged)
				n.Start()
				d.awaitUnhealthy("objects are lost", "2 objects of S3 cannot be read for lack of 3 pieces", "weedd events says how to save them")
				l.expect(gateway, "/earlier", earlier)

				advice := cutEvent.FindStringSubmatch(d.await("weedd events", 0, "intact records were cut off"))
				if advice == nil {
					t.Fatal("the event has no advice")
				}
				tar := filepath.Join(t.TempDir(), "saved.tar")
				out := daemontest.Command(t.Context(), cli.Env{}, append(strings.Fields(advice[1]), "--out", tar)...)
				if out.Exit != 1 || !strings.Contains(out.Stderr, "wrote 2 files") {
					t.Errorf("%s: %+v", advice[1], out)
				}
				if saved, err := os.ReadFile(tar); !bytes.Contains(saved, later[:labBlobSize]) || !bytes.Contains(saved, later[labBlobSize:]) {
					t.Errorf("the export lacks bytes of the later object: %v", err)
				}
				n.Stop()
				n.Start()
				d.awaitUnhealthy("2 objects of S3")
				if events := d.await("weedd events", 0); len(cutEvent.FindAllString(events, -1)) != 1 {
					t.Errorf("after a restart:\n%s", events)
				}
				if err := os.RemoveAll(advice[2]); err != nil || len(daemontest.Glob("cut/*", n)) > 0 {
					t.Errorf("the advice leaves %v: %v", daemontest.Glob("cut/*", n), err)
				}
			})
		})
	}
}

func TestCutRecordsOfNoObjectOnlyMakeAnEvent(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, oneFullNode, singleCopies)
		n, d, damaged := l.Nodes[0], s3Desk{l.Cluster}, l.bytes(100)
		l.must(n, http.MethodPut, "/object", l.bytes(100))
		id, _, _ := strings.Cut(n.AwaitSubmit("", l.bytes(100)), ",")
		cutPower := preparePowerCut(t, n, filepath.Join(n.Config.Volume.Disks[0].Path, id+".dat"))
		n.MustSubmit("", damaged)
		n.MustSubmit("", l.bytes(100))
		cutPower(damaged)
		n.Start()
		d.await("weedd events", 0, "intact records were cut off")
		if out := d.await(wholeLine, 0, "  healthy"); strings.Contains(out, "warning") {
			t.Errorf("the status warns:\n%s", out)
		}
	})
}

func TestCutRecordsThatAnotherCopyHasLeaveNothingBehind(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, []cluster.Role{cluster.RoleMaster, cluster.RoleVolume, cluster.RoleVolume}, func(cfg *config.Config) { cfg.Master.WritableVolumes = 1 })
		gateway, n, d, damaged := l.Nodes[0], l.Nodes[1], s3Desk{l.Cluster}, l.bytes(100)
		l.must(gateway, http.MethodPut, "/earlier", l.bytes(100))
		cutPower := preparePowerCut(t, n, copyOf(n, l.blobsOf("earlier")[0].ID.Volume))
		l.must(gateway, http.MethodPut, "/damaged", damaged)
		l.must(gateway, http.MethodPut, "/later", l.bytes(100))
		cutPower(damaged)
		n.Start()
		l.Await("the records are kept, and then deleted", func() error {
			if kept := daemontest.Glob("cut/*", n); len(kept) > 0 || !strings.Contains(n.Log(), "cut off, and kept") {
				return fmt.Errorf("there are %v", kept)
			}
			return nil
		})
		d.await(wholeLine, 0, "  healthy")
		l.expect(gateway, "/damaged", damaged)
		if events := d.await("weedd events", 0); strings.Contains(events, "cut off") {
			t.Errorf("the events are:\n%s", events)
		}
	})
}
