package daemontest_test

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
	"weedd/volume/base/testkit"
)

// These tests are about rule R32: damage costs the damaged files and no others.

// damageLab has one master, some volume servers, and one volume. Its file at index 1 is the one to damage.
type damageLab struct {
	*daemontest.Cluster
	id      volume.ID
	fids    []string
	data    [][]byte
	holders []*daemontest.Node // at first
}

func startDamageLab(t *testing.T, servers int, replication string) *damageLab {
	l := &damageLab{Cluster: daemontest.New(t)}
	for range 1 + servers {
		l.Add(1, func(i int, cfg *config.Config) {
			cfg.Roles = map[bool]cluster.Role{true: cluster.RoleMaster, false: cluster.RoleVolume}[i == 0]
			cfg.Master.WritableVolumes, cfg.Master.RepairAfter, cfg.Master.Balance = 1, 20*time.Second, config.Hours{Off: true}
			cfg.Volume.RepairRate = config.MiB // so that a test can interrupt a coding
		})
	}
	l.AwaitReady()
	l.AwaitReported()
	l.Expect(slices.Concat(warnings.Damaged, warnings.DiskGone)...)
	l.fids, l.data = stored(t, l.Nodes[0], "replication="+replication, 4)
	l.id = volumeOf(t, l.fids[0])
	l.holders = slices.DeleteFunc(slices.Clone(l.Nodes[1:]), func(n *daemontest.Node) bool { return copyOf(n, l.id) == "" })
	l.Await("the rows are written", func() error {
		for _, path := range daemontest.Glob(l.id.String()+".idx", l.holders...) {
			if info, err := os.Stat(path); err != nil || info.Size() != 4*16 {
				return fmt.Errorf("%s lacks some: %v", path, err)
			}
		}
		return nil
	})
	return l
}

// wipe gives the nodes empty disks.
func wipe(pattern string, nodes ...*daemontest.Node) {
	for _, n := range nodes {
		n.Kill()
	}
	for _, path := range daemontest.Glob(pattern, nodes...) {
		os.Remove(path)
	}
}

// awaitCopies waits until the volume has its copies in sync on nodes that run, all with these bytes.
func awaitCopies(c *daemontest.Cluster, id volume.ID, data ...[]byte) {
	c.T.Helper()
	c.AwaitView("the volume has its copies", func(v cluster.View) error {
		vol := v.Volumes[slices.IndexFunc(v.Volumes, func(v cluster.ViewVolume) bool { return v.Entry.Volume == id })]
		whole := 0
		for _, n := range c.Running() {
			log, _ := os.ReadFile(copyOf(n, id))
			lacks := func(d []byte) bool { return !bytes.Contains(log, d) }
			if volume.HasNode(vol.Entry.InSync, volume.NodeID(n.Self.ID)) && !slices.ContainsFunc(data, lacks) {
				whole++
			}
		}
		if whole != vol.Entry.Copies() {
			return fmt.Errorf("%d have all bytes: %+v", whole, vol)
		}
		return daemontest.Whole(vol)
	})
}

func (l *damageLab) awaitIntactFiles() {
	l.T.Helper()
	awaitCopies(l.Cluster, l.id, l.data[0], l.data[2], l.data[3])
	l.AwaitProblem("that names the damaged file", func(p cluster.ViewProblem) bool { return p.Command == "weedd rm "+l.fids[1] })
	l.WantFiles(map[string][]byte{l.fids[0]: l.data[0], l.fids[2]: l.data[2], l.fids[3]: l.data[3]})
}

func (l *damageLab) awaitNoDamage() {
	l.T.Helper()
	l.AwaitView("the damage is gone", func(v cluster.View) error {
		if i := slices.IndexFunc(v.Problems, func(p cluster.ViewProblem) bool { return p.Type == "records-damaged" }); i >= 0 {
			return fmt.Errorf("%+v", v.Problems[i])
		}
		return nil
	})
}

func TestTheIntactFilesOfALastDamagedCopyGetTheirCopiesBack(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		replication string
		copies      int
		meanwhile   func(*damageLab)
	}{
		"two copies":                     {"001", 2, func(*damageLab) {}},
		"three copies, too few to write": {"002", 3, func(*damageLab) {}},
		"after a crash": {"002", 3, func(l *damageLab) {
			l.holders[0].Kill()
			l.holders[0].Start()
		}},
		"a size that is never reached": {"001", 2, func(l *damageLab) {
			path := copyOf(l.holders[0], l.id)
			log, _ := os.ReadFile(path)
			f, err := os.OpenFile(path, os.O_RDWR, 0)
			if err == nil {
				defer f.Close()
				_, err = f.WriteAt([]byte{1}, int64(bytes.Index(log, l.data[1][:20])-8))
			}
			if err != nil {
				l.T.Fatal(err)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			daemontest.Run(t, func(t *testing.T) {
				l := startDamageLab(t, c.copies, c.replication)
				wipe(l.id.String()+".*", l.holders[1:]...)
				flip(t, copyOf(l.holders[0], l.id), l.data[1])
				c.meanwhile(l)
				for _, n := range l.holders[1:] {
					n.Start()
				}
				l.awaitIntactFiles()

				if err := l.Weedd("readonly --undo --master " + l.MasterList() + " " + l.id.String()).Want(0); name == "after a crash" && err != nil {
					t.Fatal(err)
				}
				l.holders[1].Overwrite(l.fids[1], l.data[1])
				l.awaitNoDamage()
				awaitCopies(l.Cluster, l.id, l.data...)
			})
		})
	}
}

func TestALastDamagedCopyOnItsWayIntoShardsGetsASecond(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startDamageLab(t, 3, "001")
		l.Expect("erasure coding step failed")
		l.data[0] = make([]byte, 3600<<10) // enough for shards to save space
		rand.Read(l.data[0])
		l.data[1] = bytes.Repeat([]byte("the coding reads this last "), 100)
		for i := range 2 {
			l.holders[0].Overwrite(l.fids[i], l.data[i])
		}
		if err := l.Weedd("code --master " + l.MasterList() + " " + l.id.String()).Want(0); err != nil {
			t.Fatal(err)
		}
		testkit.AwaitTrue(t, "both copies make shards", func() bool { return len(daemontest.Glob("*.wcode", l.holders...)) == 2 })
		wipe(l.id.String()+".*", l.holders[1])
		flip(t, copyOf(l.holders[0], l.id), l.data[1])
		l.holders[1].Start()
		l.awaitIntactFiles()
	})
}

func TestCopiesThatAreDamagedInTheSameRecordGetAThird(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startDamageLab(t, 3, "002")
		wipe(l.id.String()+".*", l.holders[2])
		flip(t, copyOf(l.holders[0], l.id), l.data[1])
		flip(t, copyOf(l.holders[1], l.id), l.data[1][:100])
		l.holders[2].Start()
		l.awaitIntactFiles()
	})
}

func TestAHolderThatWasOnlyDownRepairsTheFileBeforeItsCopyIsDeleted(t *testing.T) {
	t.Parallel()
	for _, restarts := range []bool{false, true} {
		t.Run(fmt.Sprint("the others restart: ", restarts), func(t *testing.T) {
			t.Parallel()
			daemontest.Run(t, func(t *testing.T) {
				l := startDamageLab(t, 3, "001")
				away := l.holders[1]
				away.Stop()
				flip(t, copyOf(l.holders[0], l.id), l.data[1])
				for range 4 { // more than the share of garbage that has a volume compacted
					l.data[0] = append(l.data[0], '+')
					l.holders[0].Overwrite(l.fids[0], l.data[0])
				}
				awaitCopies(l.Cluster, l.id, l.data[0], l.data[2], l.data[3])
				l.AwaitProblem("that names the file and the host", func(p cluster.ViewProblem) bool {
					return strings.Contains(p.What, l.fids[1]) && strings.Contains(p.First, "nothing is lost once it is back")
				})
				if restarts { // they forget which record is damaged
					l.Expect(warnings.CompactionInterrupted...)
					for _, n := range l.Running()[1:] {
						n.Stop()
						n.Config.Volume.Scrub = 0
						n.Start()
					}
				}
				time.Sleep(30 * time.Second) // in fake time, for a compaction that must not come
				away.Start()
				l.Await("its copy is deleted", func() error {
					if left := slices.Concat(daemontest.Glob("*.dat", away), daemontest.Glob("aside/*", away)); len(left) > 0 {
						return fmt.Errorf("there is %v", left)
					}
					return nil
				})
				awaitCopies(l.Cluster, l.id, l.data...)
				l.awaitNoDamage()
			})
		})
	}
}

func TestALockedObjectThatIsDamagedOnItsLastCopyCostsNoOtherAndIsRestored(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, threeFullNodes, func(cfg *config.Config) { cfg.Master.DefaultReplication, cfg.Master.WritableVolumes = 2, 1 })
		n, d, h := l.Nodes[0], s3Desk{l.Cluster}, &s3BackupHost{backupHost: newBackupHost(t, l.Cluster)}
		held, other := l.bytes(1000), l.bytes(1000)
		h.update("photos", metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled), Lock: &metadata.BucketLock{}})
		l.must(n, http.MethodPut, "/held", held)
		l.must(n, http.MethodPut, "/other", other)
		h.do(metadata.Command{Bucket: metadata.BucketRef{Name: "photos"}, UpdateObject: &metadata.UpdateObject{Key: "held", LegalHold: new(true)}})
		h.backUp()
		id := l.blobsOf("held")[0].ID.Volume
		l.Expect(slices.Concat(warnings.RecordDamaged, warnings.DiskGone)...)
		wipe(fmt.Sprintf("*_%d.*", id), l.Nodes[1:]...)
		flip(t, copyOf(n, id), held)
		l.Nodes[1].Start()
		l.Nodes[2].Start()

		awaitCopies(l.Cluster, id, other)
		d.await(wholeLine, 0, "objects are lost", "lack of 1 piece ")
		d.await("weedd s3 check", 1, "photos/held")
		l.expect(n, "/other", other)
		h.restore(0, "s3:// --repair")
		l.expect(n, "/held", held)
		d.await(wholeLine, 0, "  healthy")
	})
}
