package daemontest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/cluster"
	"weedd/daemon/backup"
	"weedd/daemon/backup/backuprun"
	"weedd/daemon/cli"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
)

// backupHost runs the commands for backups, with its directory on a disk in memory. It knows what a
// backup must have.
type backupHost struct {
	t       *testing.T
	c       *daemontest.Cluster
	disk    *faultfs.FS
	files   map[string][]byte // nil for a deleted one
	volumes int               // in the last complete backup
}

func newBackupHost(t *testing.T, c *daemontest.Cluster) *backupHost {
	return &backupHost{t: t, c: c, disk: faultfs.New(1), files: map[string][]byte{}}
}

func (h *backupHost) node() *daemontest.Node { return h.c.Running()[0] }

func (h *backupHost) try(ctx context.Context, line string) (exit int, stdout, stderr string) {
	out := h.command(ctx, h.c.Dial, line)
	return out.Exit, out.Stdout, out.Stderr
}

// command runs a command line on the host, which connects through dial.
func (h *backupHost) command(ctx context.Context, dial func(context.Context, string, string) (net.Conn, error), line string) daemontest.Output {
	return daemontest.Command(ctx, cli.Env{Dial: dial, FS: h.disk}, strings.Fields(line)...)
}

func (h *backupHost) run(wantExit int, line string, says ...string) (stdout string) {
	h.t.Helper()
	out := h.command(h.t.Context(), h.c.Dial, line)
	if err := out.Want(wantExit, says...); err != nil {
		h.t.Fatalf("weedd %s: %v", line, err)
	}
	return out.Stdout
}

func (h *backupHost) backupLine() string { return "backup /b --master " + h.node().Self.MasterHTTP }

// backUp makes a backup that must be complete.
func (h *backupHost) backUp() (r backuprun.Result) {
	h.t.Helper()
	if err := json.Unmarshal([]byte(h.run(0, h.backupLine()+" --json", `"complete": true`)), &r); err != nil {
		h.t.Fatal(err)
	}
	h.volumes = r.Volumes
	h.checkFiles(r.Number)
	return r
}

// checkFiles reads all files from a backup.
func (h *backupHost) checkFiles(number uint64) {
	h.t.Helper()
	for fid, want := range h.files {
		exit, got, said := h.try(h.t.Context(), fmt.Sprintf("restore /b %s --at %d -o -", fid, number))
		if got != string(want) || (exit == 0) != (want != nil) {
			h.t.Errorf("backup %d has %d bytes of %s, want %d; exit code %d: %s", number, len(got), fid, len(want), exit, said)
		}
	}
}

func (h *backupHost) wantNothingAdded(when string) {
	h.t.Helper()
	const emptyVolume = 88 // the cluster may have made some
	before := h.volumes
	if r := h.backUp(); r.Added != int64(emptyVolume*(r.Volumes-before)) {
		h.t.Errorf("%s, a backup added %d bytes", when, r.Added)
	}
}

func (h *backupHost) put(query string, size int) (fid string) {
	h.t.Helper()
	data := bytes.Repeat(fmt.Appendf(nil, "file %4d ", len(h.files)), size/10)
	fid = h.node().MustSubmit(query, data)
	h.files[fid] = data
	return fid
}

func (h *backupHost) delete(fid string) {
	h.t.Helper()
	wantStatus(h.t, h.node(), http.MethodDelete, fid, http.StatusAccepted, "")
	h.files[fid] = nil
}

// expectAsServed notes files that are there already.
func (h *backupHost) expectAsServed(fids ...string) {
	h.t.Helper()
	for _, fid := range fids {
		h.c.Await("a read of "+fid, func() (err error) {
			h.files[fid], err = h.node().Read(fid)
			return err
		})
	}
}

// meanwhile has event happen when the next backup first writes a segment. The backup waits for it.
// The directory must exist.
func (h *backupHost) meanwhile(event func()) {
	var once sync.Once
	done := make(chan struct{})
	h.disk.SetHang(func(op faultfs.Op) <-chan struct{} {
		if op.Kind != faultfs.Write || strings.HasSuffix(op.Path, backup.LeaseFile) {
			return nil
		}
		once.Do(func() {
			go func() {
				defer close(done)
				event()
			}()
		})
		return done
	})
}

func (h *backupHost) awaitEntry(what string, id volume.ID, ok func(volume.Entry) bool) {
	h.t.Helper()
	h.c.Await(what, func() error {
		view, err := h.c.View()
		if err == nil && !slices.ContainsFunc(view.Volumes, func(v cluster.ViewVolume) bool { return v.Entry.Volume == id && ok(v.Entry) }) {
			err = fmt.Errorf("%+v", view.Volumes)
		}
		return err
	})
}

func (h *backupHost) holders(fid string) []*daemontest.Node {
	return slices.DeleteFunc(slices.Clone(h.c.Nodes), func(n *daemontest.Node) bool { return copyOf(n, volumeOf(h.t, fid)) == "" })
}

func backupSettings(_ int, c *config.Config) {
	c.Master.WritableVolumes, c.Master.GarbageThreshold, c.Master.Balance = 1, 0, config.Hours{Off: true}
}

// Backups hold files of every kind, and copy only what has changed. Then the operator lists, checks,
// repairs and prunes them, following the printed advice.
func TestBackupsOfAClusterFromFirstRunToPrune(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		dir := daemontest.TempDir(t)
		seaweedVolume(t, dir, 50, 0, seaweedFile{key: 1, at: 10, data: "one"}, seaweedFile{key: 2, at: 20, data: "two"}, seaweedFile{key: 2, at: 30, data: "-"})
		h := newBackupHost(t, daemontest.Start(t, 3, backupSettings, func(i int, c *config.Config) {
			if i == 0 {
				c.Volume.Disks[0].Path = dir
			}
		}))
		h.awaitEntry("it is adopted", 50, func(e volume.Entry) bool { return e.Adopted() && !e.Adopting() })
		h.files[fidOf(50, 1)], h.files[fidOf(50, 2)] = []byte("one"), nil
		plain := h.put("replication=001", 100_000)
		h.put("replication=001&maxMB=1&collection=long", 2_200_000)
		h.put("replication=001&ttl=3d", 100)
		h.delete(h.put("replication=001", 100))
		h.run(1, "backup list /b", "does not exist")
		if r := h.backUp(); r.Bytes < 2_300_000 || r.Bytes > 2_302_000 {
			t.Errorf("the files have %d bytes", r.Bytes)
		}
		first := maps.Clone(h.files)
		h.wantNothingAdded("without changes")
		h.put("replication=001", 1000)
		h.delete(plain)
		if r := h.backUp(); r.Added < 1000 || r.Added > 2000 {
			t.Errorf("a file of 1000 bytes and a deletion added %d", r.Added)
		}
		if view, err := h.c.View(); err != nil || view.Backup.Last.IsZero() {
			t.Errorf("the masters know of no backup: %v", err)
		}
		vacuum(h.c, h.node(), "0.001")
		if r := h.backUp(); r.Added == 0 || r.Added > 3000 {
			t.Errorf("a compaction added %d bytes", r.Added)
		}
		h.run(0, "backup list /b", "\n4 ", "complete")
		h.run(0, "backup list /b --json", `"number": 4`)
		h.run(0, "backup check /b", "4 backups", "intact")

		for path, data := range h.disk.Files() {
			if len(data) > 1<<20 {
				h.disk.Flip(path, 500_000)
			}
		}
		h.run(3, "backup check /b", "backups 1, 2, 3, 4 need it", "lost: ", "\n  weedd backup /b --verify\n")
		h.run(3, "backup check /b --json", `"intact": false`)
		h.run(0, h.backupLine()+" --verify", "repaired")
		h.run(0, "backup check /b", "it was replaced", "intact")
		h.files, first = first, h.files
		h.checkFiles(1)
		h.files = first

		used := h.disk.Used()
		h.run(2, "backup prune /b", "--keep-daily")
		h.run(0, "backup prune /b --keep-daily 7 --dry-run", "would remove 4 backups of 5")
		if h.disk.Used() != used {
			t.Error("a dry run has changed the directory")
		}
		h.run(0, "backup prune /b --keep-daily 7 --json", `"removed": 4`)
		if said := h.run(0, "backup check /b", "1 backup,"); strings.Contains(said, "replaced") || h.disk.Used() > used-1<<20 {
			t.Errorf("%d of %d bytes are left: %s", h.disk.Used(), used, said)
		}
		h.wantNothingAdded("after a prune")
	})
}

func TestABackupCopiesNothingAgainAfterCodingOrMoving(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newBackupHost(t, daemontest.Start(t, 3, backupSettings, func(_ int, c *config.Config) { c.Master.VolumeSizeLimit = 4 * config.MiB }))
		var cold string
		for in := map[volume.ID]int{}; cold == "" || in[volumeOf(t, cold)] < 7; in[volumeOf(t, cold)]++ {
			cold = h.put("replication=001&collection=cold", 480<<10)
		}
		id, single := volumeOf(t, cold), h.put("replication=000", 100)
		h.backUp()

		from := h.holders(single)[0]
		h.c.Operate(cluster.Operation{Drain: &cluster.Drain{Node: from.Self.VolumeHTTP}})
		h.awaitEntry("it has moved", volumeOf(t, single), func(e volume.Entry) bool { return len(e.InSync) == 1 && e.Primary != from.Self.ID })
		h.wantNothingAdded("after a move")
		h.c.Operate(cluster.Operation{Drain: &cluster.Drain{Node: from.Self.VolumeHTTP, Undo: true}})

		h.c.OrderShards(id)
		h.awaitEntry("it is in shards", id, func(e volume.Entry) bool { return e.Coding != nil && e.Coding.Stage == volume.CodingDone })
		h.wantNothingAdded("after coding")

		h.delete(cold)
		h.c.Nodes[slices.IndexFunc(h.c.Nodes, func(n *daemontest.Node) bool { return len(h.holders(single)) == 1 && n != h.holders(single)[0] })].Kill()
		h.disk = faultfs.New(1)
		h.backUp() // all of it from shards, some of which are on a host that is down
	})
}

func TestABackupOfForeignVolumes(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newBackupHost(t, overForeign(t, false))
		h.expectAsServed(markedFile, fidOf(50, 1))
		h.files[fidOf(50, 2)] = nil
		h.backUp()
		h.wantNothingAdded("without changes")
		h.c.Nodes[0].Kill()
		h.run(3, h.backupLine()+" --wait 10s", "missing from volume 6", "all writes and deletions since 2030-")
		h.checkFiles(3)
		h.run(0, "backup list /b", "incomplete", "missing from volume 6")
		h.c.Nodes[0].Start()
		h.wantNothingAdded("after its host has returned")
	})
}

func TestABackupOfSeaweedFSsShardsAddsOnlyTombstones(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		c, _ := overShards(t, time.Hour)
		h := newBackupHost(t, c)
		h.expectAsServed(codedFiles...)
		h.backUp()
		h.wantNothingAdded("without changes")
		h.delete(codedFiles[0])
		if r := h.backUp(); r.Added == 0 || r.Added > 500 {
			t.Errorf("a deletion added %d bytes", r.Added)
		}
		if c.Leader() == c.Nodes[2] { // a new leader would not know which foreign volumes the dead host has
			c.Nodes[2].Stop()
			c.Nodes[2].Start()
			c.AwaitReady()
			c.AwaitReported()
		}
		c.Nodes[2].Kill()
		h.delete(codedFiles[1])
		if r := h.backUp(); r.Added == 0 || r.Added > 500 {
			t.Errorf("a deletion while a host is down added %d bytes", r.Added)
		}
	})
}

func TestABackupOfDamagedRecords(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newBackupHost(t, daemontest.Start(t, 3, backupSettings))
		var fids []string
		for range 8 {
			fids = append(fids, h.put("replication=001&collection=pics", 1000))
		}
		follower, primary := h.holders(fids[0])[0], h.holders(fids[0])[1]
		if h.c.AwaitWhole().Volumes[0].Entry.Primary != primary.Self.ID {
			follower, primary = primary, follower
		}
		h.c.Expect(warnings.RecordDamaged...)
		h.c.Expect("cannot read all of the volume's files from this copy")
		damage := func(atFollower, atPrimary string) {
			synctest.Wait() // or a scrub that the last backup has caused might repair one copy before the other is damaged
			for n, fid := range map[*daemontest.Node]string{follower: atFollower, primary: atPrimary} {
				if fid != "" {
					flip(t, copyOf(n, volumeOf(t, fid)), h.files[fid])
				}
			}
			h.disk = faultfs.New(1)
		}
		damage(fids[0], "")
		h.backUp()
		h.wantNothingAdded("after the log came from the other copy")
		damage(fids[1], fids[3])
		h.backUp()
		damage(fids[2], fids[2])
		h.run(3, h.backupLine(), `of collection "pics": 1 file (`+fids[2]+")")
		h.files[fids[2]] = nil
		h.checkFiles(1)
		h.delete(fids[2])
		h.backUp()
	})
}

// The event finds some volumes half copied, and others only described.
func TestABackupKeepsItsPromiseWhateverHappensMeanwhile(t *testing.T) {
	for name, event := range map[string]func(h *backupHost){
		"its master dies":   func(h *backupHost) { h.c.Nodes[0].Kill() },
		"the leader dies":   func(h *backupHost) { h.c.Leader().Kill() },
		"a host is cut off": func(h *backupHost) { h.c.Nodes[1].Isolate() },
		"compaction and a deleted collection": func(h *backupHost) {
			if status, said, err := h.c.Nodes[0].Master(http.MethodGet, "/col/delete?collection=c6"); err != nil || status/100 != 2 {
				h.t.Errorf("delete a collection: %d %s %v", status, said, err)
			}
			vacuum(h.c, h.c.Nodes[0], "0.001")
		},
	} {
		t.Run(name, func(t *testing.T) {
			runParallel(t, func(t *testing.T) {
				h := newBackupHost(t, daemontest.Start(t, 3, backupSettings))
				h.backUp()
				for i := range 7 {
					query := fmt.Sprint("replication=001&collection=c", i)
					if fid := h.put(query, []int{2_500_000, 10_000}[min(i, 1)]); i == 6 {
						delete(h.files, fid) // it may be deleted meanwhile
					}
					h.delete(h.put(query, 10_000))
				}
				h.meanwhile(func() { event(h) })
				if r := h.backUp(); r.Ended.Sub(r.Began) > 20*time.Second {
					t.Errorf("it took %v", r.Ended.Sub(r.Began))
				}
			})
		})
	}
}

// Some of the volumes are being copied when they expire, and others are only described.
func TestVolumesThatExpireDuringABackupAreLeftOut(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newBackupHost(t, daemontest.Start(t, 1, backupSettings))
		h.backUp()
		h.put("", 1000)
		expiring := map[volume.ID]bool{}
		for i := range 6 {
			fid := h.put(fmt.Sprint("ttl=1m&collection=c", i), 1000)
			h.files[fid], expiring[volumeOf(t, fid)] = nil, true
		}
		h.meanwhile(func() {
			time.Sleep(150 * time.Second)
			if view, err := h.c.View(); err != nil || slices.ContainsFunc(view.Volumes, func(v cluster.ViewVolume) bool { return expiring[v.Entry.Volume] }) {
				t.Errorf("not all volumes have expired: %v", err)
			}
		})
		if r := h.backUp(); r.Files != 1 {
			t.Errorf("it has %d files", r.Files)
		}
	})
}

func TestABackupThatIsInterruptedOrFindsTheDiskFull(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newBackupHost(t, daemontest.Start(t, 1, backupSettings))
		h.backUp()
		for range 30 {
			h.put("", 100_000)
		}
		ctx, interrupt := context.WithCancel(t.Context())
		h.meanwhile(func() {
			h.run(1, h.backupLine(), "another backup or prune")
			h.run(1, "backup prune /b --keep-last 1", "another backup or prune")
			interrupt()
		})
		if exit, _, said := h.try(ctx, h.backupLine()); exit != 1 || !strings.Contains(said, "interrupted") {
			t.Fatalf("exit code %d: %s", exit, said)
		}
		h.disk.SetSize(h.disk.Used() + 1000)
		h.run(1, h.backupLine(), "the disk of /b is full")
		h.disk.SetSize(1 << 30)
		if r := h.backUp(); r.Number != 2 || r.Added > 2_500_000 {
			t.Errorf("backup %d added %d bytes", r.Number, r.Added)
		}
		h.run(0, "backup check /b")
	})
}

func TestABackupAfterAPromoteHasTheShorterLog(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		c := daemontest.New(t)
		for i := range 3 {
			c.Add(1, backupSettings, func(_ int, cfg *config.Config) {
				cfg.Roles = []cluster.Role{cluster.RoleMaster, cluster.RoleVolume}[min(i, 1)]
			})
		}
		c.AwaitReady()
		c.AwaitReported()
		h, ahead, behind := newBackupHost(t, c), c.Nodes[1], c.Nodes[2]
		fid := h.put("replication=001", 50_000)
		h.backUp()
		overwrite := func(n *daemontest.Node, data string) {
			c.Await("a write of "+data, func() error {
				status, answer, err := n.Do(http.MethodPut, "/"+fid, []byte(data))
				if err == nil && status/100 != 2 {
					err = fmt.Errorf("%d %s", status, answer)
				}
				return err
			})
			h.files[fid] = []byte(data)
		}
		behind.Kill()
		overwrite(ahead, "lost")
		h.backUp()
		ahead.Kill()
		behind.Start()
		h.run(3, h.backupLine()+" --wait 5s", "all writes and deletions since") // a copy that is behind is not read
		c.Expect("operator promoted a copy")
		c.Await("the copy is promoted", func() error {
			_, err := c.TryOperate(cluster.Operation{Promote: &cluster.Promote{Volume: volumeOf(t, fid), Node: behind.Self.VolumeHTTP}})
			return err
		})
		overwrite(behind, "kept") // the log has the old length again
		if r := h.backUp(); r.Added > 1000 {
			t.Errorf("it added %d bytes", r.Added)
		}
		h.files[fid] = []byte("lost")
		h.checkFiles(2)
	})
}

// BenchmarkBackupOfThousandUnchangedVolumes runs in real time, with one node in this process.
func BenchmarkBackupOfThousandUnchangedVolumes(b *testing.B) {
	c := daemontest.NewOnLoopback(b)
	n := c.Add(1, backupSettings, func(_ int, cfg *config.Config) { cfg.Volume.Disks[0].Max = 2000 })
	c.AwaitReady()
	var uploads errgroup.Group
	uploads.SetLimit(16)
	for i := range 1000 {
		uploads.Go(func() error {
			_, err := n.Submit(fmt.Sprint("collection=c", i), []byte("one file"))
			return err
		})
	}
	if err := uploads.Wait(); err != nil {
		b.Fatal(err)
	}
	dir := filepath.Join(b.TempDir(), "backup")
	backUp := func() {
		if exit := cli.Run(b.Context(), cli.Env{Stderr: os.Stderr}, []string{"backup", dir, "--master", n.Self.MasterHTTP}); exit != 0 {
			b.Fatalf("exit code %d", exit)
		}
	}
	backUp()
	for b.Loop() {
		backUp()
	}
}
