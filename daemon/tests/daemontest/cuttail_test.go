package daemontest_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/cli"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
)

// preparePowerCut notes the checkpoint and the index of a copy. cut kills n, takes both back to that state, as a power
// cut does, and damages the record with data, unless that is nil.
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
		if data != nil {
			flip(t, dat, data)
		}
	}
}

var cutEvent = regexp.MustCompile(`info .* Save them with weedd (volume export .*), and delete them with rm -r (\S+),`)

// exportInto runs an advised export as if dir were the working directory, and returns the path of the tar file.
func exportInto(t *testing.T, dir, command string) (daemontest.Output, string) {
	args := strings.Fields(command)
	out := &args[slices.Index(args, "--out")+1]
	*out = filepath.Join(dir, *out)
	return daemontest.Command(t.Context(), cli.Env{}, args...), *out
}

// formerDiskWith returns a directory of volumes that has the one in dir set aside, and an unreadable copy of it in use.
func formerDiskWith(t *testing.T, dir string) string {
	volumes := t.TempDir()
	logs, _ := filepath.Glob(filepath.Join(dir, "*.dat"))
	err := errors.Join(os.WriteFile(filepath.Join(volumes, filepath.Base(logs[0])), nil, 0o600),
		os.Mkdir(filepath.Join(volumes, "aside"), 0o700), os.Rename(dir, filepath.Join(volumes, "aside", "copy")))
	if err != nil {
		t.Fatal(err)
	}
	return volumes
}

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
				d.awaitUnhealthy("objects are lost", "2 objects of S3 cannot be read for lack of 3 pieces", "weedd s3 salvage --from ")
				l.expect(gateway, "/earlier", earlier)

				advice := cutEvent.FindStringSubmatch(d.await("weedd events", 0, "intact records were cut off"))
				if advice == nil {
					t.Fatal("the event has no advice")
				}
				d.awaitUnhealthy("weedd s3 salvage --from " + filepath.Dir(advice[2]) + "\n")
				d.await("weedd events", 0, "weedd s3 salvage --from "+advice[2]+", and go on only if that exits with 0. Save them")
				out, path := exportInto(t, t.TempDir(), advice[1])
				if out.Exit != 1 || !strings.Contains(out.Stderr, "wrote 2 files") {
					t.Errorf("%s: %+v", advice[1], out)
				}
				if saved, err := os.ReadFile(path); !bytes.Contains(saved, later[:labBlobSize]) || !bytes.Contains(saved, later[labBlobSize:]) {
					t.Errorf("the export lacks bytes of the later object: %v", err)
				}
				n.Stop()
				n.Start()
				d.awaitUnhealthy("2 objects of S3")
				if events := d.await("weedd events", 0); len(cutEvent.FindAllString(events, -1)) != 1 {
					t.Errorf("after a restart:\n%s", events)
				}
				unpacked := t.TempDir()
				d.want("weedd s3 salvage --from "+path, 2, "weedd volume import DIR "+path)
				if out := daemontest.Command(t.Context(), cli.Env{}, "volume", "import", unpacked, path, "--volume", l.blobsOf("earlier")[0].ID.Volume.String()); out.Exit != 0 {
					t.Fatalf("%+v", out)
				}
				empty := t.TempDir()
				d.want("weedd s3 salvage --from "+empty, 2, "has no volume of S3")
				d.want("weedd s3 salvage --from "+empty+" --from "+formerDiskWith(t, unpacked), 1, "is left out", "repaired: photos/later", "not repaired: photos/damaged")
				l.expect(gateway, "/later", later)
				d.want("weedd s3 check --accept-loss", 0)
				d.want("weedd s3 salvage --from "+advice[2], 0, "not repaired: photos/damaged")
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

func TestADeletionThatIsCutOffIsToldAndCanBeRepeated(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, oneFullNode, singleCopies)
		n, d, damaged := l.Nodes[0], s3Desk{l.Cluster}, l.bytes(100)
		deleted := n.AwaitSubmit("", l.bytes(100))
		id, _, _ := strings.Cut(deleted, ",")
		cutPower := preparePowerCut(t, n, filepath.Join(n.Config.Volume.Disks[0].Path, id+".dat"))
		n.MustSubmit("", damaged)
		d.want("weedd rm "+deleted, 0)
		cutPower(damaged)
		n.Start()
		advice := cutEvent.FindStringSubmatch(d.await("weedd events", 0, "deleted ones are back"))
		if out, _ := exportInto(t, t.TempDir(), advice[1]); !strings.Contains(out.Stderr, "weedd rm "+deleted+"\n") {
			t.Errorf("the export does not name the deletion: %+v", out)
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

// loseToSnapshot has write store something, and then cuts it off: the primary of the volume is restored from an earlier snapshot, and
// the follower has lost power before its checkpoint covered the writes. It returns that follower.
func loseToSnapshot(t *testing.T, c *restoredCase, write func()) *daemontest.Node {
	c.AwaitWhole()
	old, newer := c.holders()
	restore, cutPower := c.snapshot(old), preparePowerCut(t, newer, copyOf(newer, c.id))
	write()
	cutPower(nil) // first, or the follower might become the primary
	old.Kill()
	restore()
	c.awaitDown(old)
	c.awaitDown(newer)
	old.Start()
	if !volume.IsReserved(c.entry().Spec.Collection) { // without a request, the other copy would stay in sync, and win
		c.write(old, 0, 100)
	}
	c.Await("the restored copy leads alone", func() error {
		if e := c.entry(); len(e.InSync) > 1 {
			return fmt.Errorf("%+v", e)
		}
		return nil
	})
	newer.Start()
	return newer
}

func startWithTwoCopies(t *testing.T, change ...func(*config.Config)) *blobLab {
	change = append(change, func(cfg *config.Config) { cfg.Master.WritableVolumes = 1 })
	l := startBlobLab(t, []cluster.Role{cluster.RoleMaster, cluster.RoleVolume, cluster.RoleVolume}, change...)
	l.Expect(warnings.CopyDiffers...)
	l.must(l.Nodes[0], http.MethodPut, "/earlier", l.bytes(100))
	return l
}

var (
	advisedSalvage = regexp.MustCompile(`run on the host of \S+: (weedd s3 salvage .*)`)
	advisedDir     = regexp.MustCompile(`--from (\S+)`)
)

func TestObjectsThatARestoredHostHasCutOffComeBackAsAdvised(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startWithTwoCopies(t)
		gateway, d := l.Nodes[0], s3Desk{l.Cluster}
		c := &restoredCase{Cluster: l.Cluster, id: l.blobsOf("earlier")[0].ID.Volume}
		objects := map[string][]byte{"first": l.bytes(2*labBlobSize + 1), "second": l.bytes(100)}
		var n *daemontest.Node
		for i, key := range slices.Sorted(maps.Keys(objects)) {
			n = loseToSnapshot(t, c, func() { l.must(gateway, http.MethodPut, "/"+key, objects[key]) })
			l.Await("the records are cut off, and the status says where", func() error {
				if _, out := d.try(wholeLine); !advisedDir.MatchString(out) || len(daemontest.Glob("cut/*", l.Nodes...)) != i+1 {
					return errors.New(out)
				}
				return nil
			})
		}
		n.Stop()
		n.Start()
		d.await("weedd s3 check", 1, "see weedd status, which names", "directory in cut/")
		d.await("weedd s3 salvage --dry-run", 0, "0 objects")
		status, saved := d.await(wholeLine, 0, "2 objects of S3", "only for a week", "run on the host of "+n.Self.VolumeHTTP), "weedd s3 salvage"
		for _, advice := range advisedDir.FindAllStringSubmatch(status, -1) {
			dir := t.TempDir()
			if err := errors.Join(os.CopyFS(dir, os.DirFS(advice[1])), os.RemoveAll(advice[1])); err != nil {
				t.Fatal(err)
			}
			saved += " --from " + dir
		}
		l.Await("the status no longer names what was deleted", func() error {
			if _, out := d.try(wholeLine); !strings.Contains(out, "2 objects of S3") || strings.Contains(out, "cut off") {
				return errors.New(out)
			}
			return nil
		})
		d.want(saved, 0, "repaired 2 of 2")
		for key, want := range objects {
			l.expect(gateway, "/"+key, want)
		}
		d.await(wholeLine, 0, "  healthy")
	})
}

// The damaged copy leads alone, so the intact one is cut too when it returns.
func TestEncryptedObjectsOfACopyThatReturnsLateComeBackAsAdvised(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startWithTwoCopies(t, func(cfg *config.Config) {
			if cfg.Has(cluster.RoleMaster) {
				daemontest.WithEncryptionKeys(daemontest.KeyA)(0, cfg)
			}
		})
		gateway, d := l.Nodes[0], s3Desk{l.Cluster}
		d.await("weedd s3 encryption use", 0)
		c := &restoredCase{Cluster: l.Cluster, id: l.blobsOf("earlier")[0].ID.Volume}
		c.AwaitWhole()
		damaged, intact := c.holders()
		cutDamaged, cutIntact := preparePowerCut(t, damaged, copyOf(damaged, c.id)), preparePowerCut(t, intact, copyOf(intact, c.id))
		object := l.bytes(4 * labBlobSize)
		l.must(gateway, http.MethodPut, "/object", object)
		stored, err := os.ReadFile(copyOf(damaged, c.id))
		if err != nil {
			t.Fatal(err)
		}
		cutIntact(nil)
		cutDamaged(stored[3*labBlobSize/2:][:100]) // one blob stays in the volume
		damaged.Start()
		d.await(wholeLine, 1, "1 object of S3", "weedd s3 salvage --from ")
		intact.Start()
		status := d.await(wholeLine, 0, "run on the host of "+intact.Self.VolumeHTTP)
		for _, advice := range advisedSalvage.FindAllStringSubmatch(status, -1) {
			d.try(advice[1])
		}
		l.expect(gateway, "/object", object)
		d.await(wholeLine, 0, "  healthy")
	})
}

// The status cannot tell these records from the unacknowledged ones that any failover cuts off.
func TestFilesThatARestoredHostHasCutOffOnlyMakeAnEvent(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startWithTwoCopies(t)
		gateway, d, data := l.Nodes[0], s3Desk{l.Cluster}, l.bytes(100)
		id, err := volume.ParseFileID(gateway.AwaitSubmit("", l.bytes(100)))
		if err != nil {
			t.Fatal(err)
		}
		loseToSnapshot(t, &restoredCase{Cluster: l.Cluster, id: id.Volume, files: map[string][]byte{}}, func() { gateway.MustSubmit("", data) })
		advice := cutEvent.FindStringSubmatch(d.await("weedd events", 0, "were cut off, and are kept for a week"))
		if advice == nil {
			t.Fatal("the event has no advice")
		}
		out, path := exportInto(t, t.TempDir(), advice[1])
		if saved, err := os.ReadFile(path); out.Exit != 0 || !bytes.Contains(saved, data) {
			t.Errorf("the export lacks the file: %+v, %v", out, err)
		}
		if out := d.await(wholeLine, 0, "  healthy"); strings.Contains(out, "cut") {
			t.Errorf("the status warns:\n%s", out)
		}
	})
}
