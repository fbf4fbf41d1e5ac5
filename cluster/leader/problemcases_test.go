package leader_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/history"
	"weedd/cluster/leader"
	"weedd/volume"
)

// The cases of TestEveryProblemEndsAsItSays.

var (
	thisMaster  = cluster.ViewMaster{ID: "m1", Address: "m1:9333", Voter: true, Alive: true, Leader: true}
	otherMaster = cluster.ViewMaster{ID: "m2", Address: "m2:9333", Voter: true, Alive: true, Version: cluster.ProtocolVersion}
)

func (l *lab) drain(node, dir string) {
	l.operate(cluster.Operation{Drain: &cluster.Drain{Node: node, Dir: dir}})
}

// badDisk lets the directory of a server have the trouble that d has.
func (l *lab) badDisk(id volume.NodeID, d volume.DiskReport) {
	l.reports(id, func(r *volume.Report) {
		r.Disks[0].Fenced, r.Disks[0].Full, r.Disks[0].Missing = d.Fenced, d.Full, d.Missing
	})
}

// nearlyFull returns a lab in which a has a full disk, and b and c have room.
func nearlyFull(t *testing.T, paused bool) *lab {
	l := grown(t, 1, "a", "b")
	if paused {
		l.operate(cluster.Operation{Balance: &cluster.Balance{Pause: 3600}})
	}
	l.start("c")
	l.disks(100_000, "b", "c")
	l.disks(1250, "a")
	l.reports("a", func(r *volume.Report) {
		if d := &r.Disks[0]; d.FreeB < 100 {
			d.Full, d.Fenced = true, "no room"
		}
	})
	return l
}

// aside is the cause of a problem about what a server has set aside.
func aside(a volume.SetAside) func(*testing.T) (*lab, func()) {
	return func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a")
		l.reports("a", func(r *volume.Report) { r.Aside = []volume.SetAside{a} })
		return l, func() { l.kill("a"); l.reports("a", nil); l.start("a") }
	}
}

// withFiles returns a lab whose volumes are not empty.
func withFiles(t *testing.T, p volume.Placement, nodes ...volume.NodeID) *lab {
	l := grown(t, p, nodes...)
	for _, n := range nodes {
		l.reportsCopies(n, func(c *volume.CopyReport) { c.Files = 1 })
	}
	return l
}

func (l *lab) grow(spec volume.Spec) {
	l.t.Helper()
	if _, err := l.current().Grow(context.Background(), leader.GrowRequest{Spec: spec, Count: 1}); err != nil {
		l.t.Fatal(err)
	}
}

var nodeCases = []problemCase{
	{is: "node-down", says: "weedd doctor", command: "systemctl", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.kill("b")
		return l, nil
	}},
	{is: "node-down", when: "as planned", says: "after a planned stop", command: "systemctl", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.gossip("b", func(n *cluster.Node) { n.Ready, n.Stopping = false, true })
		l.kill("b")
		return l, nil
	}},
	{is: "node-down", when: "with another key", says: "another cluster key", command: "systemctl restart", cause: func(t *testing.T) (*lab, func()) {
		l, stopped := grown(t, 1, "a", "b"), cluster.ViewMaster{ID: "b", Address: "b:9333", Voter: true, Stopped: true}
		l.gossip("b", func(n *cluster.Node) { n.Ready, n.Stopping = false, true })
		l.kill("b")
		l.setMasters(thisMaster, stopped)
		hear := func(hosts ...string) { l.mu.Lock(); defer l.mu.Unlock(); l.wrongKeyHosts = hosts }
		hear("another", "b")
		l.gossip("a", func(n *cluster.Node) { n.Stranger = "another" }) // a member announces only one
		time.Sleep(3 * time.Second)
		v := l.view()
		if text := fmt.Sprint(v.Problems, v.Nodes[1].State(), v.Masters[1].State()); strings.Contains(text, "planned") || strings.Contains(text, "systemctl start") {
			t.Errorf("it runs, but the view says: %s", text)
		}
		return l, func() { hear() }
	}},
	{is: "node-drained", says: "down and drained", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b", "c")
		l.kill("c")
		l.drain("c", "")
		return l, func() { l.start("c") }
	}},
	{is: "node-replaced", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.wipe("b", "fresh")
		return l, nil
	}},
	{is: "name-shared", says: "change name in the configuration", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.gossip("a", func(n *cluster.Node) { n.Name = "store" })
		l.gossip("b", func(n *cluster.Node) { n.Name = "store" })
		return l, func() { l.gossip("b", func(n *cluster.Node) { n.Name = "other" }) }
	}},
	{is: "node-unheard", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.elect()
		return l, nil
	}},
	{is: "node-not-ready", says: "weedd doctor", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.gossip("a", func(n *cluster.Node) { n.Ready = false })
		return l, func() { l.gossip("a", func(n *cluster.Node) { n.Ready = true }) }
	}},
	{is: "master-down", says: "weedd doctor", command: "systemctl", cause: func(t *testing.T) (*lab, func()) {
		l, down := newLab(t), otherMaster
		down.Alive = false
		l.setMasters(thisMaster, down)
		return l, nil
	}},
	{is: "master-down", says: "weedd master remove 85c8", cause: func(t *testing.T) (*lab, func()) {
		l, taker := newLab(t), thisMaster
		taker.Internal = "m2:9332"
		l.setMasters(taker, cluster.ViewMaster{Address: "m2:9332", RaftID: "85c8"})
		time.Sleep(time.Minute) // the leader is no longer new
		return l, func() { l.setMasters(taker) }
	}},
	{is: "master-down", when: "after a replaced host was back", command: "weedd master remove a:9333", cause: func(t *testing.T) (*lab, func()) {
		l, third, former := grown(t, 0, "a", "b"), otherMaster, otherMaster
		third.ID, third.Address = "m3", "m3:9333"
		former.ID, former.Address, former.Alive = "a", "a:9333", false
		l.operate(cluster.Operation{Drain: &cluster.Drain{Node: "a"}})
		l.setMasters(thisMaster, otherMaster, third, former)
		return l, func() { l.setMasters(thisMaster, otherMaster, third) }
	}},
	{is: "master-unseen", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t)
		l.setMasters(thisMaster, cluster.ViewMaster{Address: "m2:9332"})
		return l, nil
	}},
	{is: "master-old", says: "upgrade it", cause: func(t *testing.T) (*lab, func()) {
		l, behind := grown(t, 0, "a", "b"), otherMaster
		l.operate(cluster.Operation{Replication: &cluster.Replication{Placement: new(volume.Placement(1))}})
		behind.Version = 1
		l.setMasters(thisMaster, behind)
		return l, func() { l.setMasters(thisMaster, otherMaster) }
	}},
	{is: "upgrade-awaited", says: "waits for the upgrade of master m2", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t)
		waits := func(e *cluster.UpgradeError) { l.log.mu.Lock(); defer l.log.mu.Unlock(); l.log.waits = e }
		waits(&cluster.UpgradeError{Masters: []string{"m2", "m3"}, Unseen: []string{"m3"}})
		return l, func() { waits(&cluster.UpgradeError{Masters: []string{"m3"}, Unseen: []string{"m3"}}) } // m3 is merely down
	}},
	{is: "strange-key", says: "need the same cluster_key", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a")
		l.gossip("a", func(n *cluster.Node) { n.Stranger = "x" })
		return l, func() { l.gossip("a", func(n *cluster.Node) { n.Stranger = "" }) }
	}},
	{is: "no-cluster-key", says: "path in cluster_key", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t)
		l.lacksKey = true
		l.elect()
		return l, func() { l.lacksKey = false; l.elect() }
	}},
	{is: "deletes-refused", says: `add admin = ["10.0.0.5", "10.0.0.6"] under [access]`, cause: func(t *testing.T) (*lab, func()) {
		l, denied := newLab(t, "a", "b", "c"), map[volume.NodeID]string{"a": "10.0.0.6", "b": "10.0.0.5", "c": "10.0.0.6"}
		for id, host := range denied {
			l.gossip(id, func(n *cluster.Node) { n.Denied = host })
		}
		return l, func() { // a node that restarts has refused nobody yet
			for id := range denied {
				l.gossip(id, func(n *cluster.Node) { n.Denied = "" })
			}
		}
	}},
	{is: "certificate-expires", says: "replace its files", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a", "b")
		l.gossip("b", func(n *cluster.Node) { n.Expiring = true })
		return l, func() { l.gossip("b", func(n *cluster.Node) { n.Expiring = false }) }
	}},
	{is: "clock-wrong", says: "volume server b:8080", command: "timedatectl", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a", "b")
		l.reports("b", func(r *volume.Report) { r.Now = time.Now().Add(time.Hour) })
		return l, nil
	}},
	{is: "clock-wrong", when: "at the leader", says: "master m1:9333: its clock is off by -1h", command: "timedatectl", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a", "b")
		time.Sleep(time.Second) // until the nodes have reported
		l.leaderBehind(time.Hour)
		time.Sleep(5 * time.Second)
		if all := l.view().Problems; len(all) != 1 {
			t.Errorf("only the leader's clock is wrong: %+v", all)
		}
		return l, nil
	}},
	{is: "disk-full", when: "and no other has room", says: "free space on that disk", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.badDisk("a", volume.DiskReport{Full: true, Fenced: "no room"})
		return l, func() { l.reports("a", nil) }
	}},
	{is: "disk-full", when: "and another has room", says: "being moved", cause: func(t *testing.T) (*lab, func()) {
		l := nearlyFull(t, false)
		l.with("c", func(s *server) { s.behind = true })
		return l, func() { l.with("c", func(s *server) { s.behind = false }) }
	}},
	{is: "disk-full", when: "during a pause", command: "weedd balance", cause: func(t *testing.T) (*lab, func()) { return nearlyFull(t, true), nil }},
	{is: "nearly-full", says: "uploads will be refused after about", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		taken := 200 * int64(len(l.cat().Volumes()))
		withRoom := func(bytes int64) int64 { return bytes * 4 / 3 } // so small a disk keeps a quarter for compactions
		l.disks(withRoom(taken+taken/10), "a")
		return l, func() { l.disks(withRoom(taken+taken/8), "a") }
	}},
	{is: "nearly-full", when: "beside a full disk", says: "add a disk", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a", "b")
		for _, id := range []volume.NodeID{"a", "b"} {
			l.disks(200*int64(len(l.on(id)))*4/3+50, id) // room for the compactions, and for 50 bytes
		}
		l.reports("b", func(r *volume.Report) { r.Disks[0].Full, r.Disks[0].Fenced = true, "no room" })
		return l, func() { l.disks(10_000, "a") }
	}},
	{is: "full-soon", says: "days: it grows by 1000 B a day; make room", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.disks(40_000, "a")
		var past history.Points
		for day := range int64(40) {
			at := time.Now().AddDate(0, 0, int(day)-40)
			past = append(past, history.Point{At: at, Bytes: 1000 * day, Usable: 1000 * (60 - day)})
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.forecast = past.Forecast()
		return l, func() { l.disks(200_000, "a") }
	}},
	{is: "full-soon", when: "in a surge", says: "as in the last week, by 1000 B a day; find the job", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.disks(20_000, "a")
		var past history.Points
		for day := range int64(40) {
			at, added := time.Now().AddDate(0, 0, int(day)-40), 1000*max(day-29, 0)
			past = append(past, history.Point{At: at, Bytes: added - 10_000, Usable: 19_000 - added})
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.forecast = past.Forecast()
		return l, func() { l.disks(200_000, "a") }
	}},
	{is: "uploads-refused", when: "with full disks", says: "free space", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.reports("a", func(r *volume.Report) {
			r.Disks[0].Full, r.Disks[0].Fenced = true, "no room"
			for i := range r.Copies {
				r.Copies[i].NoRoom = true
			}
		})
		l.isCalled("uploads are refused, 2 warnings")
		return l, func() { l.reports("a", nil); l.isCalled("healthy") }
	}},
	{is: "room-coming", says: "of deleted data; wait", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.garbage = 0.3
		l.elect()
		l.reports("a", func(r *volume.Report) {
			r.Disks[0].Full, r.Disks[0].Fenced = true, "no room"
			for i := range r.Copies {
				c := &r.Copies[i]
				c.NoRoom, c.Compacting, c.Dir, c.Size, c.DeletedB = true, true, r.Disks[0].Dir, 1<<30, 1<<29
			}
		})
		return l, func() { l.isCalled("uploads wait for room, 2 warnings"); l.reports("a", nil) }
	}},
	{is: "uploads-slowed", says: "compactions are freeing deleted data", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.reports("a", func(r *volume.Report) {
			r.Disks[0].AllB, r.Disks[0].FreeB = 100<<30, 10<<30
			for i := range r.Copies {
				r.Copies[i].Compacting, r.Copies[i].Dir = true, r.Disks[0].Dir
			}
		})
		l.within(time.Minute, "the leader sets a pace", func() bool {
			pace, err := l.current().Pace(t.Context(), cluster.PaceRequest{From: "a", Slowed: true})
			return err == nil && pace.Rate > 0
		})
		return l, nil
	}},
	{is: "uploads-refused", when: "with full volumes in all slots", says: "add a disk or a volume server", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		noSlots := func(r *volume.Report) { r.Disks[0].Max = r.Disks[0].Used }
		l.reports("a", noSlots)
		time.Sleep(time.Minute)
		l.isCalled("healthy") // its volumes still take files
		l.with("a", func(s *server) { s.size = 1 << 40 })
		l.isCalled("uploads are refused, 1 warning")
		return l, func() { l.start("b") }
	}},
	{is: "uploads-refused", when: "with no slot for S3", says: "uploads to S3 are refused", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.with("a", func(s *server) { s.size = 200 }) // empty volumes would give their slots up
		l.reports("a", func(r *volume.Report) { r.Disks[0].Max = r.Disks[0].Used })
		for _, step := range []catalog.MetadataStep{catalog.FoundMetadata, catalog.OpenMetadata} {
			change := catalog.MetadataChange{Step: step, Store: s3Store, Founding: 1, Founder: "a"}
			if _, err := l.log.Propose(t.Context(), catalog.Command{Metadata: &change}); err != nil {
				t.Fatal(err)
			}
		}
		return l, func() { l.start("b") }
	}},
	{is: "uploads-refused", when: "with too few servers", says: "placement 001 needs", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a")
		l.replication = 1
		l.elect()
		l.isCalled("uploads are refused, 1 warning")
		return l, func() { l.start("b"); l.isCalled("healthy") }
	}},
	{is: "disk-failed", command: "weedd drain", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b", "c")
		l.badDisk("a", volume.DiskReport{Fenced: "input/output error"})
		return l, nil
	}},
	{is: "disk-failed", when: "without a place for its copies", says: "add a disk or a volume server", command: "weedd drain", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.badDisk("a", volume.DiskReport{Fenced: "input/output error"})
		return l, func() { l.start("c") }
	}},
	{is: "disk-failed", when: "with the only copy", says: "start weedd there if it has ended; then if the disk still fails, stop weedd there", command: "weedd drain", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.start("b")
		l.reports("a", func(r *volume.Report) {
			r.Disks[0].Fenced = "input/output error"
			for i := range r.Copies {
				r.Copies[i].State = volume.CopyLost
			}
		})
		return l, func() { l.reports("a", nil) }
	}},
	{is: "disk-failed", when: "and missing", says: "stop weedd there, unmount the disk, check it with fsck, mount it, and start weedd; then go on only if the disk is permanently lost", command: "weedd drain", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b", "c")
		l.badDisk("a", volume.DiskReport{Missing: true, Fenced: "it is missing"})
		return l, nil
	}},
	{is: "disk-drained", says: "replace the disk", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b", "c")
		l.badDisk("a", volume.DiskReport{Fenced: "input/output error"})
		l.drain("a", "/d")
		return l, func() {
			l.reports("a", nil)
			l.operate(cluster.Operation{Drain: &cluster.Drain{Node: "a", Dir: "/d", Undo: true}})
		}
	}},
	{is: "disk-drained", when: "although it works", says: "weedd drain --undo c:8080 /d", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b", "c")
		l.drain("c", "/d")
		return l, func() { l.operate(cluster.Operation{Drain: &cluster.Drain{Node: "c", Dir: "/d", Undo: true}}) }
	}},
	{is: "disk-retyped", says: `set type = "hdd"`, command: "systemctl restart", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		configure := func(disk volume.DiskType) { l.with("a", func(s *server) { s.configured = disk }) }
		configure("ssd")
		l.restart("a")
		return l, func() { configure("") }
	}},
	{is: "drain-stuck", says: "add a volume server", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.drain("a", "")
		return l, func() { l.start("c") }
	}},
	{is: "drain-stuck", when: "on volumes without any copy", says: "permanently lost", command: "weedd forget 1", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a")
		l.grow(volume.Spec{})
		l.start("b")
		l.kill("a")
		l.drain("a", "")
		return l, nil
	}},
	{is: "drain-stuck", when: "on a volume whose other copy is down", command: "systemctl start", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 2, "a", "b", "c")
		l.kill("a")
		l.kill("b")
		l.kill("c")
		l.start("d")
		l.drain("a", "")
		return l, nil
	}},
	{is: "drain-stuck", when: "on too few shards", says: "bring back the nodes or disks", cause: func(t *testing.T) (*lab, func()) {
		l := coded(t)
		l.kill("b")
		l.kill("c")
		l.drain("c", "")
		return l, func() { l.start("b"); l.startCoder("d") }
	}},
	{is: "drops-stalled", long: true, says: "remove the cause", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a", "b")
		l.reports("a", func(r *volume.Report) { r.RemovedVolumes = nil })
		l.drain("a", "")
		time.Sleep(9 * time.Minute)
		return l, func() { l.kill("a"); l.start("a") }
	}},
	{is: "files-unusable", says: "remove the cause", cause: aside(volume.SetAside{Path: "/d/7.dat", Reason: "torn"})},
	{is: "index-left-over", says: "move it, its .ecj and its .vif", cause: aside(volume.SetAside{Path: "/d/7.ecx", Bare: true})},
	{is: "aside-kept", says: "delete what was set aside", cause: aside(volume.SetAside{Path: "/d/aside/7", Moved: true})},
	{is: "aside-unique", says: "save what you need", cause: aside(volume.SetAside{Path: "/d/aside/7", Moved: true, Only: 2})},
}

// removedForGood returns a lab in which a cannot write back the files of its copies.
func removedForGood(t *testing.T) *lab {
	l := grown(t, 1, "a", "b", "c")
	l.reportsCopies("a", func(c *volume.CopyReport) {
		c.Removed = volume.Removed{Files: c.Volume.String() + ".dat", Err: "no space"}
	})
	return l
}

var volumeCases = []problemCase{
	{is: "volume-unreadable", when: "while its host is down", command: "systemctl", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.kill("a")
		return l, nil
	}},
	{is: "volume-unreadable", when: "after its host was given up", says: "permanently lost", command: "weedd forget", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.kill("a")
		l.drain("a", "")
		return l, nil
	}},
	{is: "volume-unreadable", when: "after its host has lost its data directory", says: "permanently lost", command: "weedd promote", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.wipe("a", "fresh")
		var kept []volume.CopyReport // a real node does not drop them, because no other copy confirms their bytes
		for _, e := range l.cat().Volumes() {
			kept = append(kept, volume.CopyReport{Volume: e.Volume, Copy: e.InSync[0].Copy, State: volume.CopyHealthy})
		}
		l.reports("fresh", func(r *volume.Report) { r.Copies = append(r.Copies, kept...) })
		return l, nil
	}},
	{is: "volume-unreadable", when: "because its copy has failed", says: "repair the disk", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.reportsCopies("a", func(c *volume.CopyReport) { c.State = volume.CopyFailed })
		return l, func() { l.reports("a", nil) }
	}},
	{is: "volume-unwritable", command: "systemctl", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 2, "a", "b", "c")
		l.kill("b")
		l.kill("c")
		return l, nil
	}},
	{is: "volume-degraded", when: "while a host is down", command: "systemctl", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 2, "a", "b", "c")
		l.kill("c")
		return l, nil
	}},
	{is: "volume-degraded", when: "during a repair", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 2, "a", "b", "c")
		l.wipe("c", "fresh")
		return l, nil
	}},
	{is: "primary-down", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.log.mu.Lock()
		l.log.before = func(catalog.Command) { time.Sleep(time.Second) }
		l.log.mu.Unlock()
		l.kill(l.cat().Volumes()[0].Primary)
		return l, nil
	}},
	{is: "volume-read-only", command: "weedd readonly --undo", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.operate(cluster.Operation{ReadOnly: &cluster.ReadOnly{Volumes: []volume.ID{1}}})
		if h := l.view().Health(); h != "healthy" {
			t.Errorf("the cluster is %s", h)
		}
		return l, nil
	}},
	{is: "single-copies", command: "weedd replication '(default)' 001 && weedd replication docs 001", cause: func(t *testing.T) (*lab, func()) {
		l := withFiles(t, 0, "a", "b")
		l.grow(volume.Spec{Collection: "docs"})
		return l, nil
	}},
	{is: "single-copies", when: "beside volumes with three", command: "weedd replication --volume 1,2,3,4,5,6,7 001", cause: func(t *testing.T) (*lab, func()) {
		l := withFiles(t, 0, "a", "b", "c")
		l.grow(volume.Spec{Placement: 2})
		return l, nil
	}},
	{is: "single-copies", when: "in two racks", command: "weedd replication '(default)' 010", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a", "b")
		l.gossip("b", func(n *cluster.Node) { n.Rack = "other" })
		time.Sleep(time.Second)
		l.reportsCopies("a", func(c *volume.CopyReport) { c.Files = 1 })
		return l, nil
	}},
	{is: "copies-together", says: "a rack of its own", cause: func(t *testing.T) (*lab, func()) {
		l := withFiles(t, 1, "a", "b")
		l.gossip("b", func(n *cluster.Node) { n.VolumeHTTP = "a:8081" })
		l.start("c")
		return l, func() {
			l.gossip("c", func(n *cluster.Node) { n.Rack = "c" })
			time.Sleep(time.Second)
			l.operate(cluster.Operation{Replication: &cluster.Replication{Placement: new(volume.Placement(10))}})
		}
	}},
	{is: "repair-stuck", says: "a:8080 already has one; b:8080 already has one; add a volume server", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.kill("b")
		time.Sleep(3 * time.Second)
		if v := l.view(); v.RepairWaits.Copies+v.Repair.Copies != 6 || v.RepairWaits.Copies == 0 || v.RepairWaits.Seconds < 590 {
			t.Errorf("before the repair: %+v, %+v", v.RepairWaits, v.Repair)
		}
		l.operate(cluster.Operation{Repair: &cluster.Repair{}})
		return l, func() { l.start("c") }
	}},
	{is: "repair-stuck", when: "beside a drained disk that works", says: "c:8080 /d is drained, and so gets no copies; if it is to be used again, run weedd drain --undo c /d", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b", "c")
		l.drain("c", "/d")
		l.within(5*time.Minute, "c is drained", func() bool { return len(l.on("c")) == 0 })
		l.kill("b")
		time.Sleep(3 * time.Second)
		l.operate(cluster.Operation{Repair: &cluster.Repair{}})
		return l, func() { l.operate(cluster.Operation{Drain: &cluster.Drain{Node: "c", Dir: "/d", Undo: true}}) }
	}},
	{is: "repair-stuck", when: "for the room to make shards", says: "c:8080 has no space", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.mu.Lock()
		l.coding.IdleAfter = time.Hour
		l.mu.Unlock()
		l.disks(10_000, "a", "b")
		time.Sleep(3 * time.Second)
		l.kill("b")
		l.start("c")
		// A copy fits, but not with half its size beside it.
		l.reports("c", func(r *volume.Report) { r.Disks[0].AllB, r.Disks[0].FreeB = 10_000, 250 })
		time.Sleep(3 * time.Second)
		l.operate(cluster.Operation{Repair: &cluster.Repair{}})
		return l, func() { l.reports("c", nil) }
	}},
	{is: "copying-stalled", when: "in a drain", says: "the copy on c:8080 is catching up", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.start("c")
		l.with("c", func(s *server) { s.behind = true })
		l.drain("a", "")
		return l, func() { l.with("c", func(s *server) { s.behind = false }) }
	}},
	{is: "copying-stalled", when: "because new copies fail", says: "is failed (no room); remove the cause", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.wipe("b", "fresh")
		l.with("fresh", func(s *server) { s.broken = true })
		return l, func() { l.with("fresh", func(s *server) { s.broken = false }) }
	}},
	{is: "volumes-unsure", says: "still missing: b:8080", command: "weedd recover --without b", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.kill("b")
		l.recoverWithout()
		return l, nil
	}},
	{is: "volumes-unsure", when: "and other masters may have joined", says: "move the directory raft away on all but this one", command: "weedd recover --without b", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.kill("b")
		l.recoverWithout()
		return l, nil
	}},
	{is: "volumes-unsure", when: "because a copy has failed", says: "may be the only complete one", command: "weedd recover --without b", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.end()
		l.reportsCopies("b", func(c *volume.CopyReport) { c.State = volume.CopyFailed })
		l.recoverWithout()
		return l, nil
	}},
	{is: "volumes-unsure", when: "because no copy is left", says: "add --yes", command: "weedd forget 1", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.kill("a")
		l.kill("b")
		l.recoverWithout("a", "b")
		return l, nil
	}},
	{is: "decisions-lost", says: "the first of volume 1", command: "weedd recover", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.reportsCopies("b", func(c *volume.CopyReport) { c.Epoch = max(c.Epoch, 9) })
		return l, nil
	}},
	{is: "decisions-lost", says: "newer than the masters know", command: "weedd recover", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.reportsCopies("b", func(c *volume.CopyReport) { c.EntryVersion = 99 }) // in the same epoch
		return l, nil
	}},
	{is: "decisions-lost", says: "the first of volume 1", command: "weedd recover", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.reportsCopies("b", func(c *volume.CopyReport) { c.EntryVersion = 99 })
		time.Sleep(5 * time.Second)
		l.reportsCopies("b", func(c *volume.CopyReport) { c.EntryVersion = 0 }) // as if the catalog had caught up
		time.Sleep(5 * time.Second)
		return l, nil
	}},
	{is: "volumes-untold", says: "run weedd drain on it", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.kill("b")
		l.elect()
		return l, func() { l.drain("b", "") }
	}},
	{is: "records-damaged", says: "delete the files", command: "weedd volume check --server a:8080 --volume 1", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.reportsCopies("a", func(c *volume.CopyReport) { c.Damaged = 1 })
		return l, func() {}
	}},
	{is: "files-removed", says: "is writing them back", cause: func(t *testing.T) (*lab, func()) {
		l, began := grown(t, 0, "a"), time.Now()
		l.reportsCopies("a", func(c *volume.CopyReport) {
			if time.Since(began) < 10*time.Second {
				c.Removed.Files = c.Volume.String() + ".dat"
			}
		})
		return l, nil
	}},
	{is: "files-removed", when: "from a full disk", says: "make space in /d", cause: func(t *testing.T) (*lab, func()) {
		l := removedForGood(t)
		return l, func() { l.reports("a", nil) }
	}},
	{is: "files-removed", when: "from a disk that is then drained", says: "drain that directory", cause: func(t *testing.T) (*lab, func()) {
		l := removedForGood(t)
		return l, func() { l.drain("a", "/d") }
	}},
	{is: "unknown-copy", command: "weedd takeover", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a")
		l.inherit("a", 900)
		return l, nil
	}},
	{is: "unknown-copy", when: "with too few shards", says: "900.dat on a:8080 cannot be taken over (volume 900: 2 of 6 shards", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a")
		l.server("a").set(volume.CopyReport{Volume: 900, Copy: 1, State: volume.CopyHealthy, Epoch: 3, Shards: volume.Shards{Data: 4, Parity: 2, End: 1 << 20, Here: 3}})
		return l, func() { l.removeCopy("a", 900) }
	}},
	{is: "master-survived", says: "A master has survived", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a")
		l.inherit("a", 900)
		join := l.meetEarlierMaster(cluster.RoleMaster)
		l.within(time.Second, "no takeover is advised", func() bool { return l.takeoverProblem().What == "" })
		return l, join
	}},
	{is: "second-cluster", says: "Losing the first host", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a", "b", "c")
		for _, id := range []volume.NodeID{"a", "b", "c"} {
			l.addDisk(id, true)
		}
		leave := l.meetEarlierMaster(cluster.RoleMaster)
		l.gossip("old", func(n *cluster.Node) { n.Ready = true })
		return l, leave
	}},
	{is: "master-outdated", says: "move raft and cluster-id out", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		return l, l.meetEarlierMaster(cluster.RoleMaster)
	}},
	{is: "master-outdated", when: "with volumes", says: "move raft and cluster-id out", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.start("old")
		l.inherit("old", 900)
		join := l.meetEarlierMaster(cluster.RoleMaster | cluster.RoleVolume)
		l.sees("only the takeover is advised", func(all []cluster.ViewProblem) bool {
			return l.takeoverProblem().Command == "weedd takeover" && !strings.Contains(fmt.Sprint(all), "cluster-id")
		})
		l.operate(cluster.Operation{TakeOver: &cluster.TakeOver{}})
		return l, join
	}},
	{is: "copy-left-over", says: "move it out of the data directory", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.start("b")
		l.server("b").set(volume.CopyReport{Volume: 1, State: volume.CopyHealthy})
		return l, func() { l.removeCopy("b", 1) }
	}},
	{is: "compaction-off", says: "until the leader changes", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.memo(cluster.MemoryRequest{Vacuum: &cluster.Vacuum{Off: true}})
		return l, l.elect
	}},
}

// fork lets the primary of a volume find that the other copy took different writes.
func (l *lab) fork(id volume.ID) (primary, other volume.NodeID) {
	l.t.Helper()
	e, _ := l.cat().Volume(id)
	from, _, _ := e.Holder(e.Primary)
	others := slices.DeleteFunc(slices.Clone(e.InSync), func(h volume.Holder) bool { return h == from })
	if _, err := l.current().HandleRequest(context.Background(), volume.Request{Kind: volume.RequestFork, Volume: id, Epoch: e.Epoch, From: from, Copies: others}); err != nil {
		l.t.Fatal(err)
	}
	return e.Primary, others[0].Node
}

// stuckMerge returns a lab in which the primary of volume 1 cannot merge its copies.
func stuckMerge(t *testing.T) (l *lab, primary volume.NodeID) {
	l = grown(t, 1, "a", "b")
	primary, _ = l.fork(1)
	l.with(primary, func(s *server) { s.noMerge = "no space" })
	l.operate(cluster.Operation{Merge: &cluster.Merge{Volumes: []volume.ID{1}}})
	return l, primary
}

var forkCases = []problemCase{
	{is: "volume-forked", command: "weedd merge 1 2", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		l.fork(1)
		l.fork(2)
		return l, nil
	}},
	{is: "volume-forked", when: "while the other host is down", says: "start that node", command: "weedd merge 1", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		_, other := l.fork(1)
		l.kill(other)
		return l, func() { l.start(other); time.Sleep(time.Second) }
	}},
	{is: "volume-forked", when: "while the primary is down", says: "which has to do the merge", command: "weedd merge 1", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 1, "a", "b")
		primary, _ := l.fork(1)
		l.kill(primary)
		return l, func() { l.start(primary); time.Sleep(time.Second) }
	}},
	{is: "volume-forked", when: "and the merge is stuck", says: "no space; remove the cause", cause: func(t *testing.T) (*lab, func()) {
		l, primary := stuckMerge(t)
		return l, func() { l.with(primary, func(s *server) { s.noMerge = "" }) }
	}},
	{is: "volume-forked", when: "and one copy is chosen", says: "weedd merge 1 --keep NODE", cause: func(t *testing.T) (*lab, func()) {
		l, primary := stuckMerge(t)
		return l, func() {
			l.operate(cluster.Operation{Merge: &cluster.Merge{Volumes: []volume.ID{1}, Keep: string(primary)}})
		}
	}},
}

// inShards returns a lab that puts its volumes into shards as soon as it can.
func inShards(t *testing.T, nodes ...volume.NodeID) *lab {
	l := coders(t, nodes...)
	l.mu.Lock()
	l.coding.IdleAfter = time.Second
	l.mu.Unlock()
	return l
}

// startCoder starts a server that can keep shards.
func (l *lab) startCoder(id volume.NodeID) {
	l.start(id)
	l.with(id, func(s *server) { s.codes = "yes" })
	l.elect() // the new leader gets full reports
}

// coded returns a lab whose volumes are in shards on a, b and c.
func coded(t *testing.T) *lab {
	l := inShards(t, "a", "b", "c")
	l.becomes("6 in shards, 0 on their way, 0 plain")
	time.Sleep(2 * time.Second) // until the nodes have reported it
	return l
}

// reportsFirst is reports for all copies of volume 1 in a lab that coded has made.
func (l *lab) reportsFirst(edit func(*volume.CopyReport)) {
	for _, n := range []volume.NodeID{"a", "b", "c"} {
		l.reportsCopies(n, func(c *volume.CopyReport) {
			if c.Volume == 1 && edit != nil {
				edit(c)
			}
		})
	}
}

// spoil damages the shards of volume 1 until it is rewritten.
func (l *lab) spoil() {
	l.reportsFirst(func(c *volume.CopyReport) { c.Unrepairable = c.Generation == 0 })
}

// losing returns a lab in which a rewrite has lost these files of volume 1.
func losing(t *testing.T, ids ...string) *lab {
	l := grown(t, 0, "a")
	l.with("a", func(s *server) { s.lost = ids })
	return l
}

var decodeFirst = cluster.Operation{Code: &cluster.Code{Volumes: []volume.ID{1}, Undo: true}}

var shardCases = []problemCase{
	{is: "coding-stalled", says: "no space; remove that cause", cause: func(t *testing.T) (*lab, func()) {
		l := coded(t)
		l.reportsFirst(func(c *volume.CopyReport) {
			if c.Whole > 0 { // it was told to restore the volume
				c.Whole, c.CodingErr = 0, "no space"
			}
		})
		l.operate(decodeFirst)
		return l, func() { l.reportsFirst(nil); l.becomes("5 in shards, 0 on their way, 1 plain") }
	}},
	{is: "coding-waiting", long: true, says: "remove that cause", cause: func(t *testing.T) (*lab, func()) {
		l := coded(t)
		l.kill("b")
		l.kill("c")
		time.Sleep(3 * time.Second)
		l.operate(decodeFirst)
		time.Sleep(time.Minute)
		return l, func() { l.start("b"); l.start("c"); l.becomes("5 in shards, 0 on their way, 1 plain") }
	}},
	{is: "shards-missing", says: "5 of 6 shards", cause: func(t *testing.T) (*lab, func()) {
		l, began := coded(t), time.Now()
		l.reportsFirst(func(c *volume.CopyReport) {
			if time.Since(began) < 10*time.Second { // then its node has rebuilt it
				c.Shards.Here &^= 1
			}
		})
		return l, nil
	}},
	{is: "shards-too-few", says: "bring back the nodes or disks", cause: func(t *testing.T) (*lab, func()) {
		l := coded(t)
		l.kill("b")
		l.kill("c")
		return l, func() { l.start("b") }
	}},
	{is: "shards-damaged", says: "wait until that is done", cause: func(t *testing.T) (*lab, func()) {
		l := coded(t)
		l.spoil()
		return l, nil
	}},
	{is: "shards-damaged", when: "while a host is down", says: "permanently lost, run weedd drain", command: "systemctl start weedd", cause: func(t *testing.T) (*lab, func()) {
		l := coded(t)
		l.kill("c")
		time.Sleep(3 * time.Second)
		l.spoil()
		return l, nil
	}},
	{is: "files-lost", says: "of which you have a backup", command: "weedd rm 1,01637037d6 1,02a1b2c3d4", cause: func(t *testing.T) (*lab, func()) {
		return losing(t, "1,01637037d6", "1,02a1b2c3d4"), nil
	}},
	{is: "files-lost", when: "more than are named", says: "repeat both", command: "weedd rm 1,01637037d6 1,02a1b2c3d4", cause: func(t *testing.T) (*lab, func()) {
		l := losing(t, "1,01637037d6", "1,02a1b2c3d4", "1,03a1b2c3d4")
		return l, func() {
			for _, command := range []string{"weedd rm 1,01637037d6 1,02a1b2c3d4", "weedd rm 1,03a1b2c3d4"} {
				l.sees(command, func(all []cluster.ViewProblem) bool {
					return slices.ContainsFunc(all, func(p cluster.ViewProblem) bool { return p.Command == command })
				})
				l.enter(cluster.ViewProblem{}, command)
			}
		}
	}},
	{is: "coding-short", says: "need 3 nodes", cause: func(t *testing.T) (*lab, func()) {
		l := inShards(t, "a", "b")
		return l, func() { l.startCoder("c"); l.becomes("6 in shards, 0 on their way, 0 plain") }
	}},
	{is: "coding-failed", long: true, says: "punches no holes", command: "weedd code", cause: func(t *testing.T) (*lab, func()) {
		l := inShards(t, "a", "b", "c")
		l.with("b", func(s *server) { s.codes = "the file system punches no holes" })
		return l, func() { l.with("b", func(s *server) { s.codes = "yes" }) }
	}},
	{is: "shards-stuck", says: "add a node", cause: func(t *testing.T) (*lab, func()) {
		l := coded(t)
		l.kill("c")
		l.drain("c", "")
		return l, func() {
			l.startCoder("d")
			l.within(5*time.Minute, "c is drained", func() bool { return len(l.on("c")) == 0 })
		}
	}},
}

// seaweeds is the cause of a problem with the files of SeaweedFS's volume 500 on two servers.
// The person makes the files as they are in after; none are left where that has none.
func seaweeds(before, after []volume.CopyReport) func(*testing.T) (*lab, func()) {
	return func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a", "b")
		have := func(copies []volume.CopyReport) {
			for i, n := range []volume.NodeID{"a", "b"} {
				if i >= len(copies) {
					l.removeCopy(n, 500)
					continue
				}
				c := copies[i]
				c.Volume, c.State = 500, volume.CopyHealthy
				l.server(n).set(c)
			}
		}
		have(before)
		if after == nil {
			return l, nil
		}
		return l, func() { have(after) }
	}
}

// shardsOf describes the copies that have these of SeaweedFS's shards.
func shardsOf(shards ...volume.Shards) (copies []volume.CopyReport) {
	for _, s := range shards {
		s.Data, s.Parity = 10, 4
		copies = append(copies, volume.CopyReport{Shards: s})
	}
	return copies
}

var (
	allShards = shardsOf(volume.Shards{Here: 0x00ff}, volume.Shards{Here: 0x3f00})
	adoptable = volume.CopyReport{Adoptable: true}
)

var seaweedCases = []problemCase{
	{is: "not-adopted", says: "run weedd readonly --undo 500", cause: seaweeds([]volume.CopyReport{{Marked: true}}, []volume.CopyReport{adoptable})},
	{is: "adoption-refused", says: "differ in their", cause: seaweeds([]volume.CopyReport{adoptable, {Adoptable: true, Spec: volume.Spec{Collection: "x"}}}, []volume.CopyReport{adoptable})},
	{is: "adoption-runs", cause: func(t *testing.T) (*lab, func()) {
		l, _ := seaweeds([]volume.CopyReport{adoptable}, nil)(t)
		began := time.Now()
		l.reports("a", func(r *volume.Report) {
			if time.Since(began) < 10*time.Second {
				r.Copies = slices.DeleteFunc(r.Copies, func(c volume.CopyReport) bool { return c.Copy != 0 })
			}
		})
		return l, nil
	}},
	{is: "adoption-failed", says: "no room", cause: func(t *testing.T) (*lab, func()) {
		l, _ := seaweeds([]volume.CopyReport{adoptable}, nil)(t)
		l.reportsCopies("a", func(c *volume.CopyReport) {
			if c.Copy != 0 {
				c.State, c.Reason = volume.CopyFailed, "no room"
			}
		})
		return l, func() { l.reports("a", nil) }
	}},
	{is: "files-changed", says: "move its data directory elsewhere", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.reportsCopies("a", func(c *volume.CopyReport) { c.State, c.Changed = volume.CopyLost, true })
		return l, func() { l.end(); l.log.set(newFakeLog().cat); l.elect() }
	}},
	{is: "foreign-shards-lost", says: "bring back the disks", cause: seaweeds(allShards[:1], allShards)},
	{is: "foreign-shards-missing", says: "unless the missing shards return", cause: seaweeds(shardsOf(volume.Shards{Here: 0x0fff}), allShards)},
	{is: "foreign-shards-mixed", says: "move the shards of the older encoding", cause: seaweeds(shardsOf(volume.Shards{Here: 0x3fff, Run: 1}, volume.Shards{Here: 1, Run: 2}), shardsOf(volume.Shards{Here: 0x3fff, Run: 1}))},
	{is: "foreign-shards-behind", says: "know yet", cause: seaweeds(shardsOf(volume.Shards{Here: 0x00ff, Deleted: 5}, volume.Shards{Here: 0x3f00}), allShards)},
}
