package leader_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// onDisks returns a lab whose nodes are the disks of the host h, with files. The first three have masters.
func onDisks(t *testing.T, p volume.Placement, nodes ...volume.NodeID) *lab {
	l := withFiles(t, p, nodes...)
	l.replication = p
	l.repairSoon()
	for _, id := range nodes {
		l.addDisk(id, len(l.view().Masters) < 3)
	}
	return l
}

func (l *lab) addDisk(id volume.NodeID, isMaster bool) {
	port := 9400 + 4*len(l.view().Disks.Members())
	l.gossip(id, func(n *cluster.Node) { n.Name, n.VolumeHTTP = "disk-"+string(id), fmt.Sprint("h:", port+3) })
	if isMaster {
		l.setMasters(append(l.view().Masters, cluster.ViewMaster{ID: id, Address: fmt.Sprint("h:", port+2), Voter: true, Alive: true})...)
	}
	l.changeDisks(func(h *cluster.HostDisks) {
		h.Disks = append(h.Disks, cluster.HostDisk{Path: "/mnt/" + string(id), State: cluster.DiskWorking, Node: id, Name: "disk-" + string(id), Master: isMaster})
	})
}

func (l *lab) changeDisks(change func(*cluster.HostDisks)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var next cluster.HostDisks
	if l.hostDisks != nil {
		next = *l.hostDisks
		next.Disks = slices.Clone(next.Disks)
	}
	change(&next)
	l.hostDisks = &next
}

// setDisk gives the disk of a node a state, and starts or ends the node as the supervisor would.
func (l *lab) setDisk(id volume.NodeID, state cluster.DiskState) {
	l.changeDisks(func(h *cluster.HostDisks) {
		d := &h.Disks[slices.IndexFunc(h.Disks, func(d cluster.HostDisk) bool { return d.Node == id })]
		d.State, d.Why = state, "a cause"
	})
	masters := slices.Clone(l.view().Masters)
	for i, m := range masters {
		if m.ID == id {
			masters[i].Alive = state == cluster.DiskWorking
		}
	}
	l.setMasters(masters...)
	if state == cluster.DiskWorking {
		l.start(id)
	} else {
		l.kill(id)
	}
}

// takeDisk does what the commands under weedd disk do.
func (l *lab) takeDisk(path string) {
	for _, d := range l.view().Disks.Faulty() {
		l.setDisk(d.Node, cluster.DiskWorking)
	}
	for _, d := range l.view().Disks.Members() {
		if d.Path == path && len(l.view().Drains) > 0 {
			l.changeDisks(func(h *cluster.HostDisks) {
				h.Disks = slices.DeleteFunc(h.Disks, func(o cluster.HostDisk) bool { return o == d })
			})
		}
	}
	l.forgetPath(path)
}

func (l *lab) forgetPath(path string) {
	l.changeDisks(func(h *cluster.HostDisks) {
		h.Disks = slices.DeleteFunc(h.Disks, func(d cluster.HostDisk) bool { return d.Path == path && !d.IsMember() })
	})
}

func withFaultyDisk(state cluster.DiskState) func(*testing.T) (*lab, func()) {
	return func(t *testing.T) (*lab, func()) {
		l := onDisks(t, 1, "a", "b", "c")
		l.setDisk("b", state)
		return l, func() {}
	}
}

func withPath(d cluster.HostDisk) func(*testing.T) (*lab, func()) {
	return func(t *testing.T) (*lab, func()) {
		l := onDisks(t, 1, "a", "b", "c")
		d.Path = "/mnt/new disk"
		l.changeDisks(func(h *cluster.HostDisks) { h.Disks = append(h.Disks, d) })
		if d.State == cluster.DiskBlank && d.Unfit == "" {
			return l, nil
		}
		return l, func() { l.forgetPath(d.Path) }
	}
}

var diskCases = []problemCase{
	{is: "disk-out-of-use", when: "dead", says: "disk /mnt/b is dead: a cause; see the cause with dmesg, unmount it, check it with fsck, and mount it again, and nothing else is needed; if it is permanently lost, unmount it, and mount a blank disk there", command: "weedd disk replace /mnt/b", cause: withFaultyDisk(cluster.DiskDead)},
	{is: "disk-out-of-use", when: "missing", says: "mount it again, and nothing else is needed", command: "weedd disk replace /mnt/b", cause: withFaultyDisk(cluster.DiskMissing)},
	{is: "disk-out-of-use", when: "read-only", says: "fsck", command: "weedd disk replace /mnt/b", cause: withFaultyDisk(cluster.DiskReadOnly)},
	{is: "disk-out-of-use", when: "hanging", says: "umount -l", command: "weedd disk replace /mnt/b", cause: withFaultyDisk(cluster.DiskHanging)},
	{is: "disk-out-of-use", when: "two at once", says: "bring back the other disks, or add --force", command: "weedd disk replace /mnt/d", cause: func(t *testing.T) (*lab, func()) {
		l := onDisks(t, 1, "a", "b", "c", "d")
		l.setDisk("c", cluster.DiskDead)
		l.setDisk("d", cluster.DiskDead)
		l.sees("a headline that counts them", func(all []cluster.ViewProblem) bool {
			return slices.ContainsFunc(all, func(p cluster.ViewProblem) bool { return p.Headline == "2 disks are out of use" })
		})
		return l, func() {}
	}},
	{is: "disk-out-of-use", when: "two, and all is rebuilt", command: "weedd disk replace --force /mnt/e", cause: func(t *testing.T) (*lab, func()) {
		l := onDisks(t, 1, "a", "b", "c", "d", "e")
		l.setDisk("d", cluster.DiskDead)
		l.survives("any one further disk, not this host", 2*shortWait)
		l.setDisk("e", cluster.DiskDead)
		time.Sleep(5 * time.Second)
		return l, func() {}
	}},
	{is: "disk-unused", when: "blank", command: "weedd disk add '/mnt/new disk'", cause: withPath(cluster.HostDisk{State: cluster.DiskBlank})},
	{is: "disk-unused", when: "not mounted", says: "mount a disk there", cause: withPath(cluster.HostDisk{State: cluster.DiskBlank, Unfit: "mount a disk there"})},
	{is: "disk-unused", when: "replaced", says: "delete its directory weedd-node", cause: withPath(cluster.HostDisk{State: cluster.DiskReplaced})},
	{is: "disk-unused", when: "duplicate", says: "unmount it", cause: withPath(cluster.HostDisk{State: cluster.DiskDuplicate})},
	{is: "disk-unused", when: "beside a dead disk", command: "weedd disk replace '/mnt/new disk'", cause: func(t *testing.T) (*lab, func()) {
		l, _ := withPath(cluster.HostDisk{State: cluster.DiskBlank})(t)
		l.setDisk("b", cluster.DiskDead)
		return l, nil
	}},
	{is: "disk-needed", says: "/mnt/old was replaced or removed", command: "weedd disk rescue /mnt/old", cause: func(t *testing.T) (*lab, func()) {
		l, lost := withLostVolume(t)
		l.mountFormer(lost)
		return l, nil
	}},
	{is: "disk-leaving", says: "weedd drain --undo /mnt/d", command: "weedd disk remove /mnt/d", cause: func(t *testing.T) (*lab, func()) {
		l := onDisks(t, 1, "a", "b", "c", "d")
		l.operate(cluster.Operation{Drain: &cluster.Drain{Node: "/mnt/d"}})
		return l, nil
	}},
	{is: "loss-would-not-fit", says: "have no room on the others", cause: func(t *testing.T) (*lab, func()) {
		l := onDisks(t, 1, "a", "b", "c")
		l.disks(1000, "a", "b", "c")
		return l, func() { l.disks(100_000, "a", "b", "c") }
	}},
	{is: "disk-out-of-use", when: "two of a host that survives two", command: "weedd disk replace /mnt/f", cause: func(t *testing.T) (*lab, func()) {
		l := survivingTwo(t)
		l.setDisk("a", cluster.DiskDead)
		l.setDisk("f", cluster.DiskDead)
		return l, func() {}
	}},
	{is: "disk-cloned", says: "disk /mnt/b is an old clone", cause: func(t *testing.T) (*lab, func()) {
		l := onDisks(t, 1, "a", "b", "c")
		l.changeDisks(func(h *cluster.HostDisks) { h.Disks[1].OldClone = true })
		return l, func() { l.changeDisks(func(h *cluster.HostDisks) { h.Disks[1].OldClone = false }) }
	}},
	{is: "disk-ran-apart", says: "disk /mnt/b has been in use without", cause: func(t *testing.T) (*lab, func()) {
		l := onDisks(t, 1, "a", "b", "c")
		l.changeDisks(func(h *cluster.HostDisks) { h.Disks[1].RanApart = true })
		return l, func() { l.changeDisks(func(h *cluster.HostDisks) { h.Disks[1].RanApart = false }) }
	}},
	{is: "disks-shared", says: "weedd disk remove /mnt/b", cause: func(t *testing.T) (*lab, func()) {
		l := onDisks(t, 1, "a", "b", "c")
		l.changeDisks(func(h *cluster.HostDisks) { h.Disks[1].Shares = "/mnt/a" })
		return l, func() { l.changeDisks(func(h *cluster.HostDisks) { h.Disks[1].Shares = "" }) }
	}},
	{is: "setting-ignored", says: "volume.disks has no effect", cause: func(t *testing.T) (*lab, func()) {
		l := onDisks(t, 1, "a", "b", "c")
		l.changeDisks(func(h *cluster.HostDisks) { h.Ignored = []string{"volume.disks has no effect"} })
		return l, func() { l.changeDisks(func(h *cluster.HostDisks) { h.Ignored = nil }) }
	}},
	{is: "disks-converting", command: "weedd disk convert", cause: func(t *testing.T) (*lab, func()) {
		l := grown(t, 0, "a")
		l.changeDisks(func(h *cluster.HostDisks) { h.Converting = "a" })
		return l, nil
	}},
	{is: "single-copies", when: "on disks", says: "one dead disk would make", command: "weedd replication", cause: func(t *testing.T) (*lab, func()) {
		return onDisks(t, 0, "a", "b", "c"), nil
	}},
	{is: "lone-writes", when: "on disks", says: "one copy, because the file id", cause: func(t *testing.T) (*lab, func()) {
		l := onDisks(t, 1, "a", "b", "c")
		l.setDisk("b", cluster.DiskDead)
		l.gossip("a", func(n *cluster.Node) { n.LoneWrites = 2 })
		return l, func() { l.setDisk("b", cluster.DiskWorking) }
	}},
	{is: "master-down", when: "of a disk that has none any more", command: "weedd master remove 85c8", cause: func(t *testing.T) (*lab, func()) {
		l := onDisks(t, 1, "a", "b", "c", "d")
		l.gossip("d", func(n *cluster.Node) { n.Internal = "h:9412" })
		l.setMasters(append(l.view().Masters, cluster.ViewMaster{Address: "h:9412", RaftID: "85c8", Voter: true})...)
		return l, nil
	}},
	{is: "node-down", when: "of a disk that works", says: "disk /mnt/b is down; wait", cause: func(t *testing.T) (*lab, func()) {
		l := onDisks(t, 1, "a", "b", "c")
		l.kill("b")
		return l, func() { l.start("b") }
	}},
	{is: "master-down", when: "of a disk that works", says: "the master on /mnt/b is down; wait", cause: func(t *testing.T) (*lab, func()) {
		l := onDisks(t, 1, "a", "b", "c")
		l.setDisk("b", cluster.DiskStarting)
		return l, func() { l.setDisk("b", cluster.DiskWorking) }
	}},
}

// withLostVolume returns a lab that has given up both disks of a volume, and the copy that one of them has.
func withLostVolume(t *testing.T) (*lab, cluster.FormerCopy) {
	l := onDisks(t, 1, "a", "b", "c", "d", "e")
	e := l.view().Volumes[0].Entry
	for _, h := range e.InSync {
		l.kill(h.Node)
	}
	for _, h := range e.InSync {
		l.operate(cluster.Operation{Drain: &cluster.Drain{Node: string(h.Node)}})
		l.changeDisks(func(host *cluster.HostDisks) {
			host.Disks = slices.DeleteFunc(host.Disks, func(d cluster.HostDisk) bool { return d.Node == h.Node })
		})
	}
	l.sees("the volume is to be forgotten", advises("weedd forget"))
	return l, cluster.FormerCopy{Path: "/mnt/old", Volume: e.Volume, Collection: e.Spec.Collection, Copy: e.InSync[0].Copy, Size: 1000}
}

func TestADiskWithTheLastCopyIsNotToBeRemoved(t *testing.T) {
	in(t, func(t *testing.T) {
		l := onDisks(t, 1, "a", "b", "c", "d", "e")
		holders := l.view().Volumes[0].Entry.InSync
		l.kill(holders[0].Node)
		l.kill(holders[1].Node)
		l.changeDisks(func(host *cluster.HostDisks) {
			host.Disks = slices.DeleteFunc(host.Disks, func(d cluster.HostDisk) bool { return d.Node == holders[0].Node })
		})
		l.setDisk(holders[1].Node, cluster.DiskMissing)
		isToBeForced := func(all []cluster.ViewProblem) bool {
			return advises("add --force to give up what only that disk has")(all) && !advises("weedd disk remove")(all)
		}
		l.sees("it is to be brought back, or given up", isToBeForced)
		l.recoverWithout()
		l.sees("also after a recovery", isToBeForced)
	})
}

func TestNoVolumeIsToBeForgottenWhileAFaultyDiskCanBeRead(t *testing.T) {
	in(t, func(t *testing.T) {
		l, _ := withLostVolume(t)
		l.setDisk(l.view().Disks.Members()[0].Node, cluster.DiskReadOnly)
		l.sees("the disk comes first", func(all []cluster.ViewProblem) bool {
			return advises("can be read, and may have this data")(all) && !advises("weedd forget")(all)
		})
	})
}

func TestNoVolumeIsToBeForgottenWhileAFurtherDiskCannotBeRead(t *testing.T) {
	in(t, func(t *testing.T) {
		l, _ := withLostVolume(t)
		l.changeDisks(func(h *cluster.HostDisks) {
			h.Disks = append(h.Disks, cluster.HostDisk{Path: "/mnt/old", State: cluster.DiskFailing, Why: "permission denied"})
		})
		l.sees("the disk comes first", func(all []cluster.ViewProblem) bool {
			return advises("/mnt/old cannot be read")(all) && !advises("weedd forget")(all)
		})
	})
}

func TestADiskWithoutALabelIsKeptWhileDataIsLost(t *testing.T) {
	in(t, func(t *testing.T) {
		l, _ := withLostVolume(t)
		l.changeDisks(func(h *cluster.HostDisks) {
			h.Disks = append(h.Disks, cluster.HostDisk{Path: "/mnt/old", State: cluster.DiskForeign, Why: "its label or its id is lost"})
		})
		l.sees("the disk comes first", func(all []cluster.ViewProblem) bool {
			return advises("if /mnt/old was a disk of this store")(all) && !advises("delete its directory")(all)
		})
	})
}

func TestAFormerDiskMayHaveMoreAfterATakeover(t *testing.T) {
	in(t, func(t *testing.T) {
		l := newLab(t, "a")
		l.inherit("a", 900)
		l.sees("a takeover is advised", advises("weedd takeover"))
		l.operate(cluster.Operation{TakeOver: &cluster.TakeOver{}})
		l.addDisk("a", true)
		l.mountFormer(cluster.FormerCopy{Path: "/mnt/old", Volume: 900})
		l.sees("a check comes first", advises("first check that no file is missing"))
	})
}

func TestAMissingDiskIsNamedBeforeAVolumeIsForgotten(t *testing.T) {
	in(t, func(t *testing.T) {
		l, _ := withLostVolume(t)
		l.setDisk(l.view().Disks.Members()[0].Node, cluster.DiskMissing)
		l.sees("the disk comes first", advises("may have a better copy"))
	})
}

func advises(text string) func([]cluster.ViewProblem) bool {
	return func(all []cluster.ViewProblem) bool {
		return slices.ContainsFunc(all, func(p cluster.ViewProblem) bool { return strings.Contains(p.First+p.Command, text) })
	}
}

// mountFormer mounts disks with these copies, in place of the former ones that are there.
func (l *lab) mountFormer(copies ...cluster.FormerCopy) {
	l.changeDisks(func(h *cluster.HostDisks) {
		h.Disks, h.Former = h.Members(), copies
		for _, c := range copies {
			h.Disks = append(h.Disks, cluster.HostDisk{Path: c.Path, State: cluster.DiskReplaced})
		}
	})
}

// The status of a quiet store is made without a look at its volumes.
func TestAQuietStoreNeedsNoFormerDisk(t *testing.T) {
	in(t, func(t *testing.T) {
		l := onDisks(t, 1, "a", "b", "c")
		e := l.view().Volumes[0].Entry
		l.mountFormer(cluster.FormerCopy{Path: "/mnt/old", Volume: e.Volume, Collection: e.Spec.Collection, Copy: 77, Size: 1000})
		time.Sleep(time.Minute)
		for range 2 {
			if v, err := l.current().Summary(cluster.ViewQuery{}); err != nil || len(v.Disks.Former) > 0 {
				t.Fatalf("%+v, %v", v.Problems, err)
			}
		}
	})
}

func TestWhatAFormerDiskIsNeededFor(t *testing.T) {
	in(t, func(t *testing.T) {
		l, inSync := withLostVolume(t)
		older, unrelated, ofAnother := inSync, inSync, inSync
		older.Path, older.Copy, older.Size = "/mnt/older", 77, 500
		unrelated.Collection = "of-an-earlier-cluster"
		l.grow(volume.Spec{Collection: "well", Placement: 1})
		ofAnother.Volume = l.view().Volumes[len(l.view().Volumes)-1].Entry.Volume
		ofAnother.Collection, ofAnother.Copy, ofAnother.Size = "well", 78, 1<<30
		outdated := older
		outdated.Outdated = true
		unrecorded := inSync
		unrecorded.Volume = 900
		unknown := unrecorded
		unknown.Unknown = true
		longer := older // by writes that were never acknowledged
		longer.Size = inSync.Size + 100
		for _, c := range []struct{ mounted, want []cluster.FormerCopy }{
			{[]cluster.FormerCopy{older, inSync}, []cluster.FormerCopy{inSync}},
			{[]cluster.FormerCopy{longer, inSync}, []cluster.FormerCopy{inSync}},
			{[]cluster.FormerCopy{older}, []cluster.FormerCopy{outdated}},
			{[]cluster.FormerCopy{unrecorded, unrecorded}, []cluster.FormerCopy{unknown}},
			{[]cluster.FormerCopy{unrelated}, nil},
			{[]cluster.FormerCopy{ofAnother}, nil},
		} {
			l.mountFormer(c.mounted...)
			v := l.view()
			if !slices.Equal(v.Disks.Former, c.want) || advises("weedd forget")(v.Problems) != (c.want == nil) || advises("delete its directory")(v.Problems) {
				t.Errorf("of %+v it needs %+v, and says %+v", c.mounted, v.Disks.Former, v.Problems)
			}
		}
		l.mountFormer(older)
		l.setDisk(l.view().Disks.Members()[0].Node, cluster.DiskMissing)
		l.sees("a faulty disk may have a newer copy", func(all []cluster.ViewProblem) bool {
			return advises("first bring back or replace each faulty disk")(all) && !advises("weedd forget")(all) && !advises("weedd disk rescue")(all)
		})
		l.mountFormer(inSync)
		l.sees("a copy in sync waits for no disk", advises("weedd disk rescue"))
		l.setDisk(l.view().Disks.Members()[0].Node, cluster.DiskStarting)
		l.sees("it waits for the disk that starts", func(all []cluster.ViewProblem) bool {
			return advises("wait: it is not known yet")(all) && !advises("weedd forget")(all) && !advises("weedd disk rescue")(all)
		})
	})
}

func TestAFormerCopyInSyncIsPreferredToOneThatIsOnlyAsLong(t *testing.T) {
	in(t, func(t *testing.T) {
		l, inSync := withLostVolume(t)
		e := l.entryOf(inSync.Volume)
		l.server(l.view().Disks.Members()[0].Node).set(volume.CopyReport{Volume: e.Volume, Spec: e.Spec, Copy: 77, State: volume.CopyHealthy, Epoch: 1, Size: inSync.Size})
		l.sees("that copy could go on", advises("weedd promote"))
		l.mountFormer(inSync)
		if all := l.view().Problems; !advises("weedd disk rescue")(all) || advises("weedd promote")(all) {
			t.Errorf("the status says %+v", all)
		}
	})
}

// survives waits, first for at least the given time, until the line about what the store survives begins so.
func (l *lab) survives(want string, after time.Duration) {
	l.t.Helper()
	time.Sleep(after)
	l.sees("it survives "+want, func([]cluster.ViewProblem) bool { return strings.HasPrefix(l.view().Survives, want) })
}

func TestOneHostWithSingleCopiesIsToldWhatADeadDiskCosts(t *testing.T) {
	in(t, func(t *testing.T) {
		l := withFiles(t, 0, "a")
		l.survives("no dead disk: ", 0)
		if v := l.view(); v.Health() != "healthy" || len(v.Problems) > 0 {
			t.Errorf("the line has made a problem: %s, %+v", v.Health(), v.Problems)
		}
		l.start("b")
		l.sees("nothing is said of two hosts", func([]cluster.ViewProblem) bool { return l.view().Survives == "" })
	})
}

func TestTheStatusPromisesAHostOnlyWhenThatIsTrue(t *testing.T) {
	in(t, func(t *testing.T) {
		says := func(l *lab, want string) {
			t.Helper()
			l.sees(want, func([]cluster.ViewProblem) bool { return strings.HasPrefix(fmt.Sprint(l.view().Survival()), "{"+want) })
		}
		mastersOn := func(hosts ...string) (all []cluster.ViewMaster) {
			for i, host := range hosts {
				all = append(all, cluster.ViewMaster{ID: cluster.NodeID(fmt.Sprint("m", i+1)), Address: fmt.Sprint(host, ":", 9333+i), Voter: true, Alive: true})
			}
			return all
		}
		l := withFiles(t, 1, "a", "b", "c")
		l.setMasters(mastersOn("a", "b", "c")...)
		says(l, "at risk if a host is lost: some data is kept on only one") // as that of the next upload would be
		l.replication = 1
		l.repairSoon()
		says(l, "survives the loss of any one host")
		l.setMasters(mastersOn("a", "a", "b")...)
		says(l, "at risk if a host is lost: too few masters")
		l.setMasters(mastersOn("a", "b", "c")...)
		putOn := func(device string, id volume.NodeID) {
			s := l.server(id)
			s.mu.Lock()
			defer s.mu.Unlock()
			s.device = device
		}
		putOn("first/1", "a")
		putOn("first/2", "c")
		says(l, "perhaps at risk if a host is lost: nodes with different addresses run on the same machine")
		putOn("second/1", "c")
		says(l, "survives the loss of any one host")
		l.kill("b")
		l.kill("c")
		says(l, "perhaps at risk if a host is lost")
	})
}

func TestTheStatusPromisesADiskOnlyWhenThatIsTrue(t *testing.T) {
	t.Parallel()
	const promise = "any one disk, not this host"
	four := []volume.NodeID{"a", "b", "c", "d"}
	change := func(f func(*cluster.HostDisks)) func(*lab) { return func(l *lab) { l.changeDisks(f) } }
	for _, c := range []struct {
		nodes []volume.NodeID
		cause func(*lab)
		after time.Duration
		want  string
	}{
		{four, change(func(h *cluster.HostDisks) { h.Trial = true }), 0, "perhaps no dead disk: this is a trial"},
		{four, change(func(h *cluster.HostDisks) { h.Converting = "old" }), 0, "no dead disk yet: the conversion"},
		{four, change(func(h *cluster.HostDisks) { h.Disks[1].Shares = "/mnt/a" }), 0, "not every dead disk: some paths share"},
		{four, change(func(h *cluster.HostDisks) { h.Disks[1].DeviceUnknown = true }), 0, "perhaps not every dead disk: weedd cannot tell which device /mnt/b"},
		{four, change(func(h *cluster.HostDisks) { h.AcceptsOneCopy = true }), 0, "not every dead disk: master.require_two_copies"},
		{four, func(l *lab) { l.grow(volume.Spec{Collection: "single"}) }, 0, "not every dead disk: some data"},
		{four, func(l *lab) {
			masters, s := l.view().Masters, wholeS3()
			s.Members[0].Full = true
			l.setS3(s)
			l.setMasters(masters...)
		}, 0, "not every dead disk: one with the metadata is full"},
		{four, func(l *lab) { l.setMasters(l.view().Masters[:2]...) }, 0, "not every dead disk yet: a copy of the metadata"},
		{four, func(l *lab) { l.setDisk("d", cluster.DiskDead) }, 0, "no further disk yet: "},
		{four, func(l *lab) { l.setDisk("d", cluster.DiskDead) }, 2 * shortWait, "any one further disk, not this host"},
		{four, func(l *lab) { l.setDisk("a", cluster.DiskDead) }, 2 * shortWait, "not every further disk: all data has its copies, but the metadata"},
		{four, change(func(h *cluster.HostDisks) { h.Disks[3].State = cluster.DiskHanging }), 0, "no further disk yet: the copies on the faulty one"},
		{four[:3], func(l *lab) { l.operate(cluster.Operation{Drain: &cluster.Drain{Node: "/mnt/a"}}) }, 2 * shortWait, "not every dead disk: a disk is drained"},
		{four[:3], func(l *lab) { l.setDisk("a", cluster.DiskDead) }, 2 * shortWait, "no further disk: those that are left can spare none"},
	} {
		t.Run(c.want, func(t *testing.T) {
			in(t, func(t *testing.T) {
				l := onDisks(t, 1, c.nodes...)
				l.survives(promise, 0)
				c.cause(l)
				l.survives(c.want, c.after)
			})
		})
	}
}

func TestAFaultyDiskIsOneProblemUntilItIsRemoved(t *testing.T) {
	in(t, func(t *testing.T) {
		l := onDisks(t, 1, "a", "b", "c", "d")
		l.setDisk("a", cluster.DiskDead)
		for _, pause := range []time.Duration{5 * time.Second, 2 * shortWait} {
			time.Sleep(pause)
			v := l.view()
			if len(v.Problems) != 1 || !strings.Contains(v.Problems[0].First, "weedd disk remove /mnt/a") || v.Health() != "a disk is out of use, 1 error" {
				t.Fatalf("after %v: %s: %+v", pause, v.Health(), v.Problems)
			}
		}
		if out := l.operate(cluster.Operation{Drain: &cluster.Drain{Node: "/mnt/a"}}); out.Drain.Node != "a" || out.Names.Of("a") != "/mnt/a" {
			t.Fatalf("the drain of a mount point: %+v", out)
		}
		l.sees("the drain is done", func([]cluster.ViewProblem) bool { return len(l.view().Drains) == 1 && l.view().Drains[0].Done })
		l.changeDisks(func(h *cluster.HostDisks) { h.Disks = h.Disks[1:] })
		l.setMasters(l.view().Masters[1:]...)
		if v := l.view(); len(v.Problems)+len(v.Drains) > 0 || len(v.Nodes) != 3 {
			t.Errorf("the disk lingers: %+v, %+v, %+v", v.Problems, v.Drains, v.Names())
		}
	})
}

func TestAHostWithDisksAmongOthersPromisesNothing(t *testing.T) {
	in(t, func(t *testing.T) {
		l := onDisks(t, 1, "a", "b", "c")
		l.start("other")
		l.setDisk("b", cluster.DiskDead)
		l.sees("the copies on one host are a warning, and the disk's command names its host", func(all []cluster.ViewProblem) bool {
			isTogether := func(p cluster.ViewProblem) bool { return strings.HasPrefix(p.What, "one host down") }
			return l.view().Survives == "" && slices.ContainsFunc(all, isTogether) && all[0].Type == "disk-out-of-use" && all[0].On == "h"
		})
	})
}

func TestNoDrainIsAdvisedForAFaultyDiskAmongOtherHosts(t *testing.T) {
	in(t, func(t *testing.T) {
		l := onDisks(t, 1, "a", "b", "c")
		l.start("other")
		l.setDisk("b", cluster.DiskDead)
		l.elect()
		time.Sleep(2 * shortWait)
		if all := l.view().Problems; slices.ContainsFunc(all, func(p cluster.ViewProblem) bool { return p.Type == "volumes-untold" }) {
			t.Errorf("%+v", all)
		}
	})
}

func TestAFullDiskBesideALostOneRefusesUploads(t *testing.T) {
	in(t, func(t *testing.T) {
		l := onDisks(t, 1, "a", "b", "c")
		isRefused := advises("deleting frees no space in volumes that lack a copy")
		l.kill("a")
		l.setDisk("a", cluster.DiskMissing)
		l.sees("two disks are enough", func(all []cluster.ViewProblem) bool { return advises("weedd disk replace")(all) && !isRefused(all) })
		l.reports("b", func(r *volume.Report) { r.Disks[0].Full = true })
		l.sees("one is not", isRefused)
		l.reports("b", func(r *volume.Report) {
			d := &r.Disks[0]
			d.Full, d.Fenced, d.AllB, d.FreeB = true, "it is full", 100, 99 // no other program has filled it
		})
		l.sees("the full disk has the same advice", func(all []cluster.ViewProblem) bool {
			return slices.ContainsFunc(all, func(p cluster.ViewProblem) bool { return p.Type == "disk-full" && isRefused([]cluster.ViewProblem{p}) })
		})
	})
}

func TestUploadsAreNotCalledRefusedWhileTheTrashGivesWayBesideALostDisk(t *testing.T) {
	in(t, func(t *testing.T) {
		l, s3 := onDisks(t, 1, "a", "b", "c"), wholeS3()
		l.garbage = 0.3
		l.repairSoon() // a new leader takes that threshold
		s3.Contents.Trash.Bytes = 1 << 30
		masters := l.view().Masters
		l.setS3(s3)
		l.setMasters(masters...)
		l.grow(volume.Spec{Collection: volume.ReservedCollection(s3Store)}) // its only copy lacks no other
		holder := l.view().Volumes[len(l.view().Volumes)-1].Entry.Primary
		l.reports(holder, func(r *volume.Report) {
			d := &r.Disks[0]
			d.Full, d.Fenced, d.AllB, d.FreeB = true, "it is full", 1<<40, 1<<39
			for i, c := range r.Copies {
				if volume.IsReserved(c.Spec.Collection) {
					r.Copies[i].Size = 1 << 39
				}
			}
		})
		saysOfTrash := func(text string) func([]cluster.ViewProblem) bool {
			return func(all []cluster.ViewProblem) bool {
				return slices.ContainsFunc(all, func(p cluster.ViewProblem) bool { return strings.Contains(p.What+"; "+p.First, text) })
			}
		}
		l.sees("it gives way", saysOfTrash("gives way to uploads; wait"))
		other := volume.NodeID(map[bool]string{false: "a", true: "b"}[holder == "a"])
		l.kill(other)
		l.setDisk(other, cluster.DiskMissing)
		l.sees("it still does", func(all []cluster.ViewProblem) bool {
			return saysOfTrash("uploads have to wait")(all) && !saysOfTrash("refused")(all)
		})
	})
}

func TestAFormerWholeCopyIsNamedBeforeItsShardsAreForgotten(t *testing.T) {
	in(t, func(t *testing.T) {
		l := coded(t)
		l.addDisk("a", false)
		l.kill("b")
		l.kill("c")
		l.mountFormer(cluster.FormerCopy{Path: "/mnt/old", Volume: l.view().Volumes[0].Entry.Volume, Copy: 77, Size: 500})
		l.sees("its files are to be exported", advises("keep /mnt/old: it has files from before"))
	})
}

// survivingTwo returns a lab with six disks, three copies and five masters.
func survivingTwo(t *testing.T) *lab {
	nodes := []volume.NodeID{"a", "b", "c", "d", "e", "f"}
	l := withFiles(t, cluster.ThreeDisks, nodes...)
	l.replication = cluster.ThreeDisks
	l.setMasters()
	for i, id := range nodes {
		l.addDisk(id, i < 5)
	}
	l.changeDisks(func(h *cluster.HostDisks) { h.SurvivesTwo = true })
	l.repairSoon()
	return l
}

func TestAHostSurvivesTwoDisksOnlyWhileDataAndMetadataDo(t *testing.T) {
	in(t, func(t *testing.T) {
		l := survivingTwo(t)
		l.survives("any two disks, not this host", shortWait)
		l.setDisk("f", cluster.DiskDead)
		l.survives("any two further disks", 2*shortWait)
		l.setDisk("a", cluster.DiskDead)
		l.survives("any one further disk", 2*shortWait)
		l.setDisk("b", cluster.DiskDead)
		l.survives("not every further disk", 2*shortWait)
	})
}

func TestAHostThatHasLostTooManyDisksSaysSo(t *testing.T) {
	in(t, func(t *testing.T) {
		l := survivingTwo(t)
		for _, h := range l.view().Volumes[0].Entry.InSync {
			l.setDisk(h.Node, cluster.DiskDead)
		}
		l.survives("no further disk: too many are out of use", 2*shortWait)
	})
}

func TestABackupWaitsForNoDiskThatTheHostCanSpare(t *testing.T) {
	in(t, func(t *testing.T) {
		l := survivingTwo(t)
		for i, id := range []volume.NodeID{"f", "e", "d"} {
			l.setDisk(id, cluster.DiskDead)
			l.elect()
			time.Sleep(shortWait)
			if unheard := l.inventory().Unheard; len(unheard) > 0 != (i == 2) {
				t.Errorf("with %d dead disks it waits for %q", i+1, unheard)
			}
		}
	})
}
