package operator

import (
	"encoding/json"
	"net"
	"net/http"
	"net/netip"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"weedd/cluster"
	"weedd/daemon/cli/clitest"
	"weedd/daemon/diskset"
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
	m.SetViews([]cluster.View{joining, joining, voting})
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

func TestOnlyAConfiguredPathGetsAnotherOwner(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can give a directory away")
	}
	disk, mistyped := t.TempDir(), t.TempDir()
	a := diskset.Answer{Owner: &unix.Ucred{Uid: 1, Gid: 1}, HostDisks: cluster.HostDisks{Disks: []cluster.HostDisk{{Path: disk}}}}
	for _, dir := range []string{disk, mistyped} {
		if _, isHanded := handToOwner(dir, a); isHanded != (dir == disk) {
			t.Errorf("%s was handed over: %t", dir, isHanded)
		}
	}
}
