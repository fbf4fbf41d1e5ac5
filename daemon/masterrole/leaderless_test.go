package masterrole

import (
	"fmt"
	"strings"
	"testing"

	"weedd/cluster"
)

// The master that has missed a change of the cluster key sees no other. They are not lost.
func TestNoRecoveryIsAdvisedWhileMastersRunWithAnotherKey(t *testing.T) {
	t.Parallel()
	v := cluster.View{Masters: []cluster.ViewMaster{{Address: "a:9333", Voter: true, Alive: true}, {Address: "b:9333", Voter: true}, {Address: "c:9333", Voter: true}}}
	for _, tc := range []struct {
		wrongKeyHosts []string
		says, omits   string
	}{
		{nil, "weedd doctor", "cluster key"},
		{[]string{"x"}, "weedd recover", "cluster key"},
		{[]string{"b"}, "the same cluster key", "weedd recover"},
		{[]string{"b", "c"}, "c:9333 is refused", "systemctl start"},
	} {
		if text := fmt.Sprint(quorumProblems(v, "a:9333", tc.wrongKeyHosts, cluster.Remedy{})); !strings.Contains(text, tc.says) || strings.Contains(text, tc.omits) {
			t.Errorf("with another key on %v: %s", tc.wrongKeyHosts, text)
		}
	}
}

func TestRecoveryIsAdvisedOnlyWithoutAMajorityOfVotes(t *testing.T) {
	t.Parallel()
	const recovery = "weedd recover --disk '/mnt/a b'"
	voters := []cluster.ViewMaster{{ID: "a", Voter: true}, {ID: "b", Voter: true}, {ID: "c", Voter: true}}
	for _, c := range []struct {
		third         cluster.HostDisk
		says, command string
	}{
		{cluster.HostDisk{Node: "c", State: cluster.DiskWorking}, "wait a moment for the election", ""},
		{cluster.HostDisk{Node: "c", State: cluster.DiskStarting}, "wait a moment for the election", ""},
		{cluster.HostDisk{Node: "c", State: cluster.DiskDead}, "bring back one", recovery},
		{cluster.HostDisk{Node: "new", State: cluster.DiskWorking, Replaces: "c", BlankMaster: true}, "bring back one", recovery},
		{cluster.HostDisk{Node: "c", State: cluster.DiskWorking, BlankMaster: true}, "bring back one", recovery},
	} {
		c.third.Path, c.third.Master = "/mnt/c", true
		v := cluster.View{Masters: voters, Disks: &cluster.HostDisks{Disks: []cluster.HostDisk{
			{Path: "/mnt/b", Node: "b", Master: true, State: cluster.DiskMissing}, c.third,
			{Path: "/mnt/a b", Node: "a", Master: true, State: cluster.DiskWorking}, {Path: "/mnt/d", Node: "d", State: cluster.DiskDead},
		}}}
		withoutIDs := cluster.View{Masters: []cluster.ViewMaster{voters[0], {Voter: true}, {Voter: true}}, Disks: v.Disks}
		for _, problems := range [][]cluster.ViewProblem{diskQuorumProblems(v), diskQuorumProblems(withoutIDs), blankDiskProblems(v)} {
			if last := problems[len(problems)-1]; problems[0].First != "mount it again" || last.Command != c.command || !strings.Contains(last.First, c.says) {
				t.Errorf("with %+v: %+v", c.third, problems)
			}
		}
	}
}

func TestNoRecoveryFromAnOldCloneIsAdvisedWithoutAWord(t *testing.T) {
	t.Parallel()
	clone := cluster.HostDisk{Path: "/mnt/a", Node: "a", Master: true, State: cluster.DiskWorking, OldClone: true}
	host := cluster.HostDisks{Disks: []cluster.HostDisk{clone}}
	if p := host.ProblemsWithoutLeader([]cluster.HostDisk{clone}, 3)[0]; !strings.HasPrefix(p.First, "/mnt/a is an old clone") || p.Command == "" {
		t.Errorf("without its original: %+v", p)
	}
	host.Disks = append(host.Disks, cluster.HostDisk{Path: "/mnt/z", State: cluster.DiskDuplicate, Duplicates: "/mnt/a"})
	if p := host.ProblemsWithoutLeader([]cluster.HostDisk{clone}, 3)[0]; !strings.Contains(p.First, "start weedd with the disk at /mnt/z") || p.Command != "" {
		t.Errorf("beside its original: %+v", p)
	}
}

func TestNoMetadataIsGivenUpWhileAFurtherDiskCannotBeRead(t *testing.T) {
	left := cluster.HostDisk{Path: "/1", Node: "a", Master: true, State: cluster.DiskWorking}
	host := cluster.HostDisks{Disks: []cluster.HostDisk{left, {Path: "/9", State: cluster.DiskFailing, Why: "permission denied"}}}
	for _, voters := range [][]cluster.HostDisk{nil, {left}} {
		if p := host.ProblemsWithoutLeader(voters, 3)[0]; p.Command != "" || !strings.Contains(p.First, "/9 is failing: permission denied") {
			t.Errorf("with %d voters: %+v", len(voters), p)
		}
	}
}
