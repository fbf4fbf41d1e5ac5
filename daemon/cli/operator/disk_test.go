package operator

import (
	"context"
	"encoding/json"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"weedd/cluster"
	"weedd/daemon/cli/clitest"
	"weedd/daemon/cli/command"
	"weedd/daemon/diskset"
)

// startSupervisor gives the same answer to every request of weedd disk, and counts those that are no dry run.
func startSupervisor(t *testing.T, master string, a diskset.Answer) (changes *atomic.Int32) {
	l, err := net.Listen("unix", diskset.Socket(int(netip.MustParseAddrPort(master).Port())))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	changes = new(atomic.Int32)
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			var r diskset.Request
			if json.NewDecoder(c).Decode(&r) == nil && !r.DryRun {
				changes.Add(1)
			}
			_ = json.NewEncoder(c).Encode(a)
			c.Close()
		}
	}()
	return changes
}

func TestAMastersDiskIsRemovedOnlyOnceTheOtherMastersVote(t *testing.T) {
	t.Parallel()
	for _, votes := range []bool{false, true} {
		var a diskset.Answer
		v := cluster.View{Drains: []cluster.ViewDrain{{Node: "a", Done: true}}}
		for _, id := range []cluster.NodeID{"a", "b", "c"} {
			a.Disks = append(a.Disks, cluster.HostDisk{Node: id, Master: true, State: cluster.DiskWorking})
			v.Masters = append(v.Masters, cluster.ViewMaster{ID: id, Alive: true, Voter: id != "c" || votes})
		}
		a.Old = a.Disks[0]
		m := clitest.StartMaster(t)
		m.Respond(200, cluster.Outcome{Drain: &v.Drains[0]})
		m.SetViews([]cluster.View{v})
		changes := startSupervisor(t, m.Addr, a)
		ctx, interrupt := context.WithCancel(t.Context())
		if !votes {
			time.AfterFunc(time.Second, interrupt)
		}
		cmd := newDiskRemoveCommand()
		cmd.PreRun = func(cmd *cobra.Command, _ []string) { cmd.SetContext(command.WithEnv(ctx, command.EnvOf(cmd.Context()))) }
		_, _, err := clitest.RunCommand(t, cmd, "-m", m.Addr, "/a")
		interrupt()
		if (err == nil) != votes || (changes.Load() > 0) != votes {
			t.Errorf("the newest master votes: %t; %d changes, %v", votes, changes.Load(), err)
		}
	}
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
