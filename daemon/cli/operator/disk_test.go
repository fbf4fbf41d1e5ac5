package operator

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"weedd/cluster"
	"weedd/daemon/cli/clitest"
	"weedd/daemon/disks/diskset"
	"weedd/volume"
	"weedd/volume/base/kernel"
)

// startSupervisor answers the requests of weedd disk, on the host of a master.
func startSupervisor(t *testing.T, m *clitest.Master, answer func(diskset.Request) diskset.Answer) {
	l, err := net.Listen("unix", diskset.Socket(int(netip.MustParseAddrPort(m.Addr).Port())))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			var r diskset.Request
			_ = json.NewDecoder(c).Decode(&r)
			_ = json.NewEncoder(c).Encode(answer(r))
			c.Close()
		}
	}()
}

func TestTheRemovalOfAMastersDiskWaitsForTheOtherMastersBeforeAndAfter(t *testing.T) {
	t.Parallel()
	var a diskset.Answer
	voting := cluster.View{Drains: []cluster.ViewDrain{{Node: "a", Done: true}}}
	joining := voting
	for _, id := range []cluster.NodeID{"a", "b", "c"} {
		a.Disks = append(a.Disks, cluster.HostDisk{Node: id, Master: true, State: cluster.DiskWorking})
		voting.Masters = append(voting.Masters, cluster.ViewMaster{ID: id, Alive: true, Voter: true})
		joining.Masters = append(joining.Masters, cluster.ViewMaster{ID: id, Alive: true, Voter: id != "c"})
	}
	a.Old = a.Disks[0]
	m := clitest.StartMaster(t)
	m.Respond(200, cluster.Outcome{Drain: &voting.Drains[0]})
	m.SetViews([]cluster.View{joining, joining, joining, voting})
	wantVotes := func(when string) {
		var v cluster.View
		resp, err := http.Get("http://" + m.Addr + "/cluster/view")
		if err == nil {
			defer resp.Body.Close()
			err = json.NewDecoder(resp.Body).Decode(&v)
		}
		if err != nil || !isSoundMaster(v, "c") {
			t.Errorf("%s while the newest master has no vote (%v)", when, err)
		}
	}
	startSupervisor(t, m, func(r diskset.Request) diskset.Answer {
		if r.Change != nil && !r.DryRun {
			wantVotes("the disk is removed")
			m.SetViews([]cluster.View{joining, voting})
		}
		return a
	})
	if _, _, err := clitest.RunCommand(t, newDiskRemoveCommand(), "-m", m.Addr, "/a"); err != nil {
		t.Fatal(err)
	}
	wantVotes("the command ends")
}

func TestAWorkingDiskWhoseDataDoesNotFitIsRemovedOnlyByForce(t *testing.T) {
	t.Parallel()
	v := drainedView(0)
	v.Nodes = []cluster.ViewNode{{ID: "a", URL: "host:9404", Shortfall: 3 << 30}}
	m := clitest.StartMaster(t)
	m.Respond(200, cluster.Outcome{Drain: &v.Drains[0]})
	m.SetViews([]cluster.View{v})
	startSupervisor(t, m, func(diskset.Request) diskset.Answer {
		return diskset.Answer{Old: cluster.HostDisk{Path: "/a", Node: "a", State: cluster.DiskWorking}}
	})
	_, _, err := clitest.RunCommand(t, newDiskRemoveCommand(), "-m", m.Addr, "/a")
	if err == nil || !strings.Contains(err.Error(), "lack 3.0 GiB") || m.LastOperation().Drain != nil {
		t.Errorf("without --force: %v, %+v", err, m.LastOperation())
	}
	if _, said, err := clitest.RunCommand(t, newDiskRemoveCommand(), "-m", m.Addr, "--force", "/a"); err != nil || !strings.Contains(said, "drain --undo") {
		t.Errorf("with --force: %v, %q", err, said)
	}
}

func TestADeadDiskIsGivenUpOnlyWhenItsCopiesHaveRoom(t *testing.T) {
	t.Parallel()
	full := drainedView(21, cluster.ViewProblem{Type: "repair-stuck"})
	full.Nodes = []cluster.ViewNode{{ID: "a", URL: "host:9404", Shortfall: 3 << 30}}
	m, isChanged := startWithDeadDisk(t, full)
	ctx, interrupt := context.WithCancel(t.Context())
	cmd := newDiskRemoveCommand()
	cmd.SetArgs([]string{"-m", m.Addr, "/a"})
	cmd.SetOut(io.Discard)
	cmd.SetErr(onText{"report room for all copies", interrupt})
	if err := cmd.ExecuteContext(ctx); !errors.Is(err, context.Canceled) || isChanged.Load() {
		t.Errorf("without room: %v; the disk is given up: %t", err, isChanged.Load())
	}
	m.SetViews([]cluster.View{drainedView(0)})
	if _, _, err := clitest.RunCommand(t, newDiskRemoveCommand(), "-m", m.Addr, "/a"); err != nil || !isChanged.Load() {
		t.Errorf("with room: %v; the disk is given up: %t", err, isChanged.Load())
	}
}

// onText is a writer that calls do when it gets the text.
type onText struct {
	text string
	do   func()
}

func (o onText) Write(p []byte) (int, error) {
	if strings.Contains(string(p), o.text) {
		o.do()
	}
	return len(p), nil
}

func TestOnlyAConfiguredPathGetsAnotherOwner(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can give a directory away")
	}
	disk, mistyped := t.TempDir(), t.TempDir()
	a := diskset.Answer{Owner: &kernel.User{UID: 1, GID: 1}, Disks: []cluster.HostDisk{{Path: disk}}}
	for _, dir := range []string{disk, mistyped} {
		if _, isHanded := handToOwner(dir, a); isHanded != (dir == disk) {
			t.Errorf("%s was handed over: %t", dir, isHanded)
		}
	}
}

// startWithDeadDisk starts a host whose disk /a is dead, and has no master. isChanged says whether a command has given that up.
func startWithDeadDisk(t *testing.T, views ...cluster.View) (m *clitest.Master, isChanged *atomic.Bool) {
	m, isChanged = clitest.StartMaster(t), new(atomic.Bool)
	m.Respond(200, cluster.Outcome{Drain: &cluster.ViewDrain{Node: "a"}})
	m.SetViews(views)
	startSupervisor(t, m, func(r diskset.Request) diskset.Answer {
		if r.Change != nil && !r.DryRun {
			isChanged.Store(true)
		}
		return diskset.Answer{Old: cluster.HostDisk{Path: "/a", Node: "a", State: cluster.DiskDead}}
	})
	return m, isChanged
}

// drainedView shows that the drain of the node a is done, and that so many volumes lack copies.
func drainedView(notWhole int, problems ...cluster.ViewProblem) cluster.View {
	return cluster.View{Drains: []cluster.ViewDrain{{Node: "a", Done: true}}, Summary: &cluster.ViewSummary{NotWhole: notWhole}, Problems: problems}
}

func TestARemovalSaysWhatItsDrainWaitsFor(t *testing.T) {
	t.Parallel()
	moving := cluster.ViewDrain{Node: "a", Work: cluster.ViewWork{Copies: 2}}
	stuck := moving
	stuck.Stuck, stuck.Why = 1, "volume 7: no copy in sync can be reached"
	var views []cluster.View
	for _, d := range []cluster.ViewDrain{moving, moving, moving, stuck, stuck} { // the first two views are for the checks before the drain
		views = append(views, cluster.View{Drains: []cluster.ViewDrain{d}})
	}
	m, _ := startWithDeadDisk(t, append(views, drainedView(0))...)
	_, said, err := clitest.RunCommand(t, newDiskRemoveCommand(), "-m", m.Addr, "--force", "/a")
	if err != nil || strings.Count(said, "waiting for the drain") != 2 || !strings.Contains(said, stuck.Why) {
		t.Errorf("it says %q, %v", said, err)
	}
}

func TestARemovalWaitsForTheRebuildUnlessThatNeedsTheOperator(t *testing.T) {
	t.Parallel()
	stuck := cluster.ViewProblem{Type: "repair-stuck", Severity: cluster.SeverityWarn}
	for _, last := range []cluster.View{drainedView(0), drainedView(1, stuck)} {
		m, _ := startWithDeadDisk(t, drainedView(2), drainedView(2), drainedView(2), drainedView(2), last) // the third view ends the drain
		out, said, err := clitest.RunCommand(t, newDiskRemoveCommand(), "-m", m.Addr, "--force", "/a")
		if err != nil || !strings.Contains(said, "waiting until all volumes are rebuilt") || strings.Contains(out, "some volumes lack copies") != (last.Summary.NotWhole > 0) {
			t.Errorf("with %+v in the end, it prints %q and %q, %v", last.Problems, out, said, err)
		}
	}
}

func TestAFaultyDiskThatAVolumeNeedsIsNotGivenUp(t *testing.T) {
	t.Parallel()
	a, b := volume.Holder{Node: "a", Copy: 1}, volume.Holder{Node: "b", Copy: 2}
	coded := func(onB uint32) *volume.Coding {
		return &volume.Coding{Stage: volume.CodingDone, Data: 4, Parity: 2, Parts: []volume.Part{{Copy: 1, Shards: 0b11}, {Copy: 2, Shards: onB}}}
	}
	for name, c := range map[string]struct {
		entry      volume.Entry
		replacedBy cluster.NodeID // of b
		refusal    string
	}{
		"another copy":                {entry: volume.Entry{InSync: []volume.Holder{a, b}}},
		"another that is not in sync": {entry: volume.Entry{InSync: []volume.Holder{a}, Joining: []volume.Holder{b}}, refusal: "all of volume 7"},
		"another on a replaced disk":  {entry: volume.Entry{InSync: []volume.Holder{a, b}}, replacedBy: "c", refusal: "all of volume 7"},
		"enough other shards":         {entry: volume.Entry{InSync: []volume.Holder{a, b}, Coding: coded(0b111100)}},
		"too few other shards":        {entry: volume.Entry{InSync: []volume.Holder{a, b}, Coding: coded(0b001100)}, refusal: "volume 7 has too few shards"},
	} {
		c.entry.Volume = 7
		v := drainedView(0)
		v.Nodes = []cluster.ViewNode{{ID: "b", ReplacedBy: c.replacedBy}}
		v.Volumes = []cluster.ViewVolume{{Entry: c.entry, Copies: []cluster.ViewCopy{{Node: "a", State: cluster.CopyAway}, {Node: "b", State: cluster.CopyUnheard}}}}
		m, isChanged := startWithDeadDisk(t, v)
		_, _, err := clitest.RunCommand(t, newDiskRemoveCommand(), "-m", m.Addr, "/a")
		isBegun := isChanged.Load() || m.LastOperation().Drain != nil
		if isBegun != (c.refusal == "") || isBegun != (err == nil) || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: the removal has begun: %t, %v", name, isBegun, err)
		}
	}
}

func TestADiskThatMayHaveAnOutdatedCopyOfALostVolumeIsReplacedOnlyByForce(t *testing.T) {
	t.Parallel()
	v := drainedView(1)
	v.Volumes = []cluster.ViewVolume{{
		Entry:  volume.Entry{Volume: 7, State: volume.StateReadOnly, InSync: []volume.Holder{{Node: "b", Copy: 2}}, Joining: []volume.Holder{{Node: "c", Copy: 3}}},
		Copies: []cluster.ViewCopy{{Node: "b", State: cluster.CopyAway}, {Node: "c", State: cluster.CopyJoining}},
	}}
	m, isChanged := startWithDeadDisk(t, v)
	_, _, err := clitest.RunCommand(t, newDiskReplaceCommand(), "-m", m.Addr, "/a")
	if err == nil || !strings.Contains(err.Error(), "/a may have an outdated copy") || isChanged.Load() {
		t.Errorf("without --force: %v", err)
	}
	if _, _, err := clitest.RunCommand(t, newDiskReplaceCommand(), "-m", m.Addr, "--force", "/a"); err != nil || !isChanged.Load() {
		t.Errorf("with --force: %v", err)
	}
}

func TestANewDiskIsNotSaidToHaveTheMetadata(t *testing.T) {
	t.Parallel()
	m := clitest.StartMaster(t)
	startSupervisor(t, m, func(diskset.Request) (a diskset.Answer) {
		a.Disks = []cluster.HostDisk{{Path: "/a", Node: "a", Master: true, State: cluster.DiskWorking}, {Path: "/b", Node: "b", Master: true, State: cluster.DiskWorking}}
		return a
	})
	out, _, err := clitest.RunCommand(t, newDiskReplaceCommand(), "-m", m.Addr, "/b")
	if err != nil || !regexp.MustCompile(`/a +data, metadata +working\n/b +will get data, metadata +working`).MatchString(out) {
		t.Errorf("it prints %q, %v", out, err)
	}
}
