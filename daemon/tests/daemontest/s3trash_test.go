package daemontest_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/alerts/alertstest"
	"weedd/daemon/alerts/channel"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
	"weedd/volume/base/vfs"
)

// trashOf returns the trash once the view has caught up.
func trashOf(c *daemontest.Cluster) cluster.S3Trash {
	time.Sleep(6 * time.Second)
	return c.AwaitView("the contents of S3 are known", func(v cluster.View) error {
		if v.S3 == nil || v.S3.Contents == nil {
			return fmt.Errorf("%+v", v.S3)
		}
		return nil
	}).S3.Contents.Trash
}

func wantTrashFor(t *testing.T, c *daemontest.Cluster, when string, want time.Duration) {
	t.Helper()
	if got := time.Duration(trashOf(c).Seconds) * time.Second; got != want {
		t.Fatalf("%s, the trash is kept for %v; want %v", when, got, want)
	}
}

func wantNoProblem(t *testing.T, c *daemontest.Cluster, kind string) {
	t.Helper()
	if v, err := c.View(); err != nil || slices.ContainsFunc(v.Problems, func(p cluster.ViewProblem) bool { return p.Type == kind }) {
		t.Fatalf("%+v, %v", v.Problems, err)
	}
}

func restartWith(c *daemontest.Cluster, n *daemontest.Node, change func(*config.S3)) {
	n.Stop()
	change(&n.Config.S3)
	n.Start()
	c.AwaitReady()
	c.AwaitMetadata()
}

func TestOnlyAllMastersTogetherShortenTheTrash(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, daemontest.WithS3, fewVolumes)
		c.AwaitMetadata()
		wantTrashFor(t, c, "in a new store", aWeek)
		for _, n := range c.Nodes[:2] { // one of them leads at some time
			restartWith(c, n, func(s *config.S3) { s.GarbageAfterSet = true })
		}
		c.Nodes[2].Stop()
		wantTrashFor(t, c, "while the master without a setting is down", aWeek)
		c.Nodes[2].Start()
		c.AwaitProblemOfType("trash-disputed")
		wantTrashFor(t, c, "while the masters differ", aWeek)
		restartWith(c, c.Nodes[2], func(s *config.S3) { s.TrashFor = 0 })
		wantTrashFor(t, c, "once they agree", 0)
		wantNoProblem(t, c, "trash-disputed")
		restartWith(c, c.Nodes[2], func(s *config.S3) { s.TrashFor = 2 * aWeek })
		wantTrashFor(t, c, "once one master asks for more", 2*aWeek)
	})
}

func TestAnExistingStoreHasNoTrashUntilItIsSet(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		c := daemontest.New(t)
		c.Protocol = cluster.TrashVersion - 1
		h := &backupHost{t: t, c: c.Start(1, daemontest.WithS3, fewVolumes)}
		n := c.Nodes[0]
		createBucket(t, n, "first")
		restartWith(c, n, func(s *config.S3) { s.TrashForSet = true })
		c.AwaitProblemOfType("trash-waits")
		wantTrashFor(t, c, "with an old master", 0)

		c.Protocol = 0
		restartWith(c, n, func(s *config.S3) { s.TrashForSet, s.GarbageAfterSet = false, true })
		wantTrashFor(t, c, "with s3.garbage_after", 0)
		wantNoProblem(t, c, "trash-suggested")
		restartWith(c, n, func(s *config.S3) { s.GarbageAfterSet = false })
		c.AwaitProblemOfType("trash-suggested")
		c.Skip(aWeek)
		restartWith(c, n, func(*config.S3) {})
		wantTrashFor(t, c, "after the upgrade", 0)
		wantNoProblem(t, c, "trash-suggested")
		h.wantOldest("0.4.0", "the upgrade")

		restartWith(c, n, func(s *config.S3) { s.TrashForSet = true })
		wantTrashFor(t, c, "with s3.trash_for", aWeek)
		if err := c.Weedd("events --master "+n.Self.MasterHTTP).Want(0, "S3 keeps deleted objects in the trash for 7d"); err != nil {
			t.Error(err)
		}
		restartWith(c, n, func(s *config.S3) { s.TrashForSet = false })
		wantTrashFor(t, c, "without the key again", aWeek)
	})
}

func TestTheSuccessorOfALostStoreHasNoTrash(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, daemontest.WithS3, fewVolumes)
		n := c.Nodes[0]
		putPublicObject(t, c, n, "open")
		n.Stop()
		typeRecover(t, n, "--names --empty-names --yes", 0)
		n.Start()
		wantBuckets(t, c)
		wantTrashFor(t, c, "after the loss", 0)
	})
}

func TestAStoreThatIsTakenOverHasNoTrash(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, daemontest.WithS3, fewVolumes)
		c.Expect(warnings.StateLost...)
		n := c.Nodes[0]
		putPublicObject(t, c, n, "open")
		n.Stop()
		takeoverWipe(c, n.Config.Data)
		n.Start()
		takeoverDo(c, 1)
		c.AwaitMetadata()
		wantTrashFor(t, c, "after the takeover", 0)
	})
}

func TestExpiredTrashIsNotOverdueGarbage(t *testing.T) {
	inScaledCluster(t, 1, byS3, func(a *application) {
		a.add(3)
		a.keep(0)
		a.c.Skip(aWeek - time.Hour)
		time.Sleep(time.Minute)
		if trash := trashOf(a.c); trash.Objects != 3 {
			a.t.Fatalf("before a week has passed: %+v", trash)
		}
		a.c.Skip(time.Hour)
		for range 130 {
			wantNoProblem(a.t, a.c, "garbage-overdue")
			time.Sleep(time.Second)
		}
		if v, err := a.c.View(); err != nil || v.S3.Contents.Trash.Objects+v.S3.Contents.GarbageBytes > 0 {
			a.t.Fatalf("after a week: %+v, %v", v.S3.Contents, err)
		}
	})
}

// The clients delete what has filled 85 % of a store. Later they fill it with other objects.
func TestAnEmptiedStoreKeepsItsTrashUntilUploadsNeedTheRoom(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		a := smallDisks{nodes: 1, disk: scaledDisk, object: 64 << 10, way: byS3, writers: 1}.start(t, func(_ int, cfg *config.Config) {
			cfg.Alerts.To = []channel.Address{channel.Address("http://127.0.0.1:2586/" + alertstest.Secret)}
		})
		l, err := a.c.Net.Listen("127.0.0.1:2586", net.KeepAliveConfig{})
		if err != nil {
			t.Fatal(err)
		}
		inbox := alertstest.Serve(l)
		t.Cleanup(inbox.Close)
		usable := a.settledView().Space.Usable
		objects := int(usable) * 85 / 100 / a.object
		a.add(objects)
		a.c.Skip(aWeek + time.Hour)
		time.Sleep(10 * time.Second) // the masters' time follows
		a.keep(0)

		testkit.AwaitWithin(t, 10*time.Minute, "the owner gets a message", func() error {
			time.Sleep(10 * time.Second)
			if !slices.ContainsFunc(inbox.Messages(), func(m alertstest.Message) bool { return strings.Contains(m.Body, "weedd s3 rewind s3://docs --at") }) {
				return fmt.Errorf("%+v", inbox.Messages())
			}
			return nil
		})
		p := a.awaitProblem("mass-deletion", fmt.Sprintf("key app has deleted or replaced %d of its %d objects", objects, objects))
		preview := a.c.Weedd(strings.TrimPrefix(p.Command, "weedd ") + " --master " + a.node(0).Self.MasterHTTP)
		if err := preview.Want(0, fmt.Sprint(objects)); err != nil {
			t.Error(err)
		}
		t.Log(p, preview.Text())
		a.expectShare("usable beside the trash", a.settledView().Space.Usable, usable, 0.95)

		a.add(objects / 10) // less than a tenth is free then
		time.Sleep(2 * time.Minute)
		if trash := trashOf(a.c); trash.Objects != int64(objects) {
			t.Fatalf("of %d objects, the trash has %+v", objects, trash)
		}
		if a.add(objects / 5) {
			t.Fatal("an upload was refused")
		}
		time.Sleep(time.Minute)
		a.expectShare("of the trash has stayed", trashOf(a.c).Objects, int64(objects), 0.7)
		a.fill()
		a.expectShare("of the usable space was filled", a.bytes(), usable, 0.95)
	})
}

func TestAnEmptiedStoreIsWhollyRewoundADayLater(t *testing.T) {
	inScaledCluster(t, 1, byS3, func(a *application) {
		a.add(int(a.settledView().Space.Usable) * 85 / 100 / a.object)
		stored, before := maps.Clone(a.stored), time.Now().Format(time.RFC3339)
		time.Sleep(time.Minute)
		a.keep(0)
		a.c.Skip(24 * time.Hour)
		time.Sleep(2 * time.Minute)
		rewind := a.c.Weedd("s3 rewind s3://docs --apply --at " + before + " --master " + a.node(0).Self.MasterHTTP)
		if err := rewind.Want(0, fmt.Sprintf("changed %d keys, and copied 0 B", len(stored))); err != nil {
			a.t.Fatal(err)
		}
		a.stored = stored
		a.checkObjects()
	})
}

func TestTrashGivesWayUntilATenthIsFree(t *testing.T) {
	inScaledCluster(t, 1, byS3, func(a *application) {
		usable := a.settledView().Space.Usable
		objects := int(usable) * 85 / 100 / a.object
		a.add(objects)
		a.keep(0)
		time.Sleep(2 * time.Minute)
		if trash := trashOf(a.c); trash.Objects != int64(objects) {
			a.t.Fatalf("of %d objects, the trash has %+v", objects, trash)
		}
		a.add(objects * 12 / 85)
		time.Sleep(3 * time.Minute)
		if share := float64(trashOf(a.c).Bytes+a.bytes()) / float64(usable); share < 0.87 || share > 0.91 {
			a.t.Errorf("objects and trash take %.2f of the store", share)
		}
	})
}

func TestTrashGivesWayInAStoreThatLacksOnlySlots(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		a := smallDisks{nodes: 2, disk: scaledDisk, object: 64 << 10, way: byS3, writers: 1}.start(t, func(_ int, cfg *config.Config) {
			cfg.S3.GarbageAfter, cfg.S3.TrashForSet, cfg.Master.VolumeSizeLimit = 5*time.Second, true, config.MiB
		})
		a.c.Expect(slices.Concat(warnings.Died, warnings.DiskTrouble)...)
		for _, n := range a.c.Nodes {
			n.Stop()
			n.Config.Volume.Disks[0].Max = 4
			n.Start()
		}
		a.c.AwaitReady()
		a.c.AwaitMetadata()
		a.rate = 64 << 10 // so the volumes hardly exceed their limit
		a.fill()
		a.keep(0)
		before := trashOf(a.c)

		a.c.Nodes[1].Kill()
		time.Sleep(20 * time.Second)
		for range 3 {
			_ = a.put(-1) // it cannot succeed, and must not cost the trash
		}
		if after := trashOf(a.c); after.Bytes != before.Bytes {
			t.Fatalf("while a copy is down, the trash goes from %+v to %+v", before, after)
		}
		a.c.Nodes[1].Start()
		a.c.AwaitWhole()
		a.retries = 9 // as rclone has
		if a.add(1) {
			t.Fatal("an upload was refused")
		}
	})
}

func TestTrashGivesWayToARebuild(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		a := smallDisks{nodes: 3, disk: scaledDisk, object: 128 << 10, way: byS3, writers: 1}.start(t, func(_ int, cfg *config.Config) {
			cfg.Master.RepairAfter, cfg.S3.GarbageAfter, cfg.S3.TrashForSet = 30*time.Second, 5*time.Second, true
		})
		a.c.Expect(slices.Concat(warnings.Died, warnings.DiskTrouble)...)
		a.add(int(a.settledView().Space.Usable) * 80 / 100 / a.object)
		a.keep(len(a.stored) / 4)
		before := trashOf(a.c)
		a.c.Nodes[2].Kill()
		time.Sleep(15 * time.Second)
		if trash := trashOf(a.c); trash.Bytes != before.Bytes {
			t.Fatalf("while the node may return, the trash goes from %+v to %+v", before, trash)
		}
		a.awaitRebuild()
		a.expectShare("of the trash has stayed", trashOf(a.c).Bytes, before.Bytes, 0.1)
	})
}

func TestTheAdviceFreesARebuildFromTheTrashOfAnAccident(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		a := smallDisks{nodes: 3, disk: scaledDisk, object: 64 << 10, way: byS3, writers: 1}.start(t, func(_ int, cfg *config.Config) {
			cfg.Master.RepairAfter, cfg.S3.GarbageAfter, cfg.S3.TrashForSet = 30*time.Second, 5*time.Second, true
		})
		a.c.Expect(slices.Concat(warnings.Died, warnings.DiskTrouble)...)
		a.add(int(a.settledView().Space.Usable) * 80 / 100 / a.object)
		a.c.Skip(aWeek + time.Hour)
		time.Sleep(10 * time.Second) // the masters' time follows
		a.keep(len(a.stored) / 4)
		a.awaitProblem("mass-deletion", "docs")
		before := trashOf(a.c)
		a.c.Nodes[2].Kill()
		a.awaitProblem("trash-in-the-way", "take the room that a rebuild needs")
		if trash := trashOf(a.c); trash.Bytes != before.Bytes {
			t.Fatalf("the trash has gone from %+v to %+v", before, trash)
		}
		if err := a.c.Weedd("s3 trash s3://docs --empty --yes --master "+a.node(0).Self.MasterHTTP).Want(0, "erased"); err != nil {
			t.Fatal(err)
		}
		a.awaitRebuild()
		wantNoProblem(t, a.c, "trash-in-the-way")
	})
}

// The released bytes are spread over all volumes, and at first too few for any of them to be compacted.
func TestTrashGivesWayUntilShardsAreRebuilt(t *testing.T) {
	skipIfShort(t)
	inCodingStore(t, codingStore{7, 8}, func(a *application) {
		a.c.Expect(slices.Concat(warnings.Died, warnings.DiskTrouble)...)
		a.add(int(a.settledView().Space.Usable) * 88 / 100 / a.object)
		a.settledView()
		a.keep(len(a.stored) / 3)
		a.c.Nodes[len(a.c.Nodes)-1].Kill()
		a.awaitRebuild()
	}, func(_ int, cfg *config.Config) {
		cfg.Master.RepairAfter, cfg.S3.GarbageAfter, cfg.S3.TrashFor = 5*time.Second, 5*time.Second, time.Hour
	})
}

func (a *application) awaitRebuild() {
	testkit.AwaitWithin(a.t, 10*time.Minute, "all is rebuilt", func() error {
		time.Sleep(10 * time.Second)
		if v, err := a.c.View(); err != nil || v.Repair.Copies+v.RepairWaits.Copies > 0 {
			return fmt.Errorf("%+v, %+v, %v", v.Repair, v.Space, err)
		}
		return nil
	})
}

func TestTrashIsNeitherPromisedNorWastedWhileAnotherProgramFillsTheDisk(t *testing.T) {
	inScaledCluster(t, 1, byS3, func(a *application) {
		a.c.Expect(warnings.DiskTrouble...)
		a.add(int(a.settledView().Space.Usable) / 2 / a.object)
		a.keep(len(a.stored) / 2)
		before, disk := trashOf(a.c), a.c.Nodes[0].Disk
		if err := vfs.Write(disk, "/other", make([]byte, scaledDisk-disk.Used()-64<<10)); err != nil {
			a.t.Fatal(err)
		}
		p := a.awaitProblem("uploads-refused", "may belong to another program")
		for range 10 {
			if !a.add(1) {
				a.t.Fatal("the full disk has taken an upload")
			}
			time.Sleep(10 * time.Second)
		}
		// A tenth of the store is to be free, and half of what it has is trash.
		a.expectShare("of the trash has stayed", trashOf(a.c).Bytes, before.Bytes, 0.65)
		disk.SetSize(scaledDisk + a.bytesToFree(p))
		a.awaitUpload()
	})
}

func TestSlowingUploadsForShardsReleasesNoTrash(t *testing.T) {
	skipIfShort(t)
	inCodingStore(t, codingStore{3, 8}, func(a *application) {
		usable := a.settledView().Space.Usable
		a.add(int(usable) / 10 / a.object)
		a.keep(0)
		before := trashOf(a.c)
		if a.add(int(usable) * 7 / 10 / a.object) {
			a.t.Fatal("an upload was refused")
		}
		if after := trashOf(a.c); after.Bytes != before.Bytes || after.Bytes == 0 {
			a.t.Errorf("the trash has gone from %+v to %+v", before, after)
		}
	}, func(_ int, cfg *config.Config) { cfg.S3.TrashFor, cfg.Volume.RepairRate = aWeek, 512<<10 })
}

func TestTheStatusPromisesNoRoomFromTrashThatLacksACopy(t *testing.T) {
	inScaledCluster(t, 2, byS3, func(a *application) {
		a.fill()
		a.c.Nodes[1].Kill()
		a.keep(a.half())
		a.awaitProblem("disk-full", "cannot be freed while a copy is down")
		a.c.Nodes[1].Start()
		a.awaitUpload()
	})
}

// withDeadThirdDisk fills a store to a percentage, deletes a percentage of the oldest objects at random, and kills a
// disk. oldest is a percentage too. Two disks have no place for the shards of a third, so those stay missing.
func withDeadThirdDisk(t *testing.T, filled, deleted, oldest int, test func(a *application)) {
	inCodingStore(t, codingStore{3, 8}, func(a *application) {
		a.c.Expect(slices.Concat(warnings.Died, warnings.DiskTrouble)...)
		a.add(int(a.settledView().Space.Usable) * filled / 100 / a.object)
		a.settledView()
		candidates := len(a.stored) * oldest / 100
		victims := rand.New(rand.NewPCG(1, 2)).Perm(candidates)[:candidates*deleted/100]
		for _, i := range victims {
			a.remove(i)
		}
		a.c.Nodes[len(a.c.Nodes)-1].Kill()
		time.Sleep(10 * time.Second)
		a.expectShare("of the deleted objects is in the trash", trashOf(a.c).Objects, int64(len(victims)), 0.99)
		test(a)
		a.checkObjects()
	}, func(_ int, cfg *config.Config) { cfg.S3.GarbageAfter, cfg.S3.TrashFor = time.Hour, 2*time.Hour }) // so only waiting uploads hurry
}

func TestTrashGivesWayToUploadsAsSoonAsADiskIsDead(t *testing.T) {
	skipIfShort(t)
	for _, filled := range []int{60, 85} { // mostly in copies, and mostly in shards
		t.Run(fmt.Sprint(filled), func(t *testing.T) {
			withDeadThirdDisk(t, filled, 80, 100, func(a *application) {
				if a.add(codingDisk * 3 / 10 / a.object) {
					v, _ := a.c.View()
					a.t.Fatalf("an upload was refused: %+v, %+v", v.S3.Contents.Trash, v.Problems)
				}
			})
		})
	}
}

func TestTrashThatCannotFreeRoomBesideADeadDiskStays(t *testing.T) {
	skipIfShort(t)
	// The newest objects are still in copies. Where both have survived, trash frees some room, and so rightly goes on.
	withDeadThirdDisk(t, 85, 35, 80, func(a *application) {
		before := trashOf(a.c)
		for i, refusals := int(a.uploads), 0; refusals < 30; i++ {
			if a.put(i) != nil {
				refusals++
				time.Sleep(time.Second)
			}
		}
		a.awaitProblem("disk-full", "cannot be freed while a copy is down")
		a.expectShare("of the trash has stayed", trashOf(a.c).Bytes, before.Bytes, 0.4)
	})
}
