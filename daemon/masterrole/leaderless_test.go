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
		if text := fmt.Sprint(quorumProblems(v, "a:9333", tc.wrongKeyHosts)); !strings.Contains(text, tc.says) || strings.Contains(text, tc.omits) {
			t.Errorf("with another key on %v: %s", tc.wrongKeyHosts, text)
		}
	}
}

func TestRecoveryIsAdvisedOnlyWithoutTwoDisksOfTheMetadata(t *testing.T) {
	t.Parallel()
	for second, want := range map[cluster.DiskState]string{cluster.DiskWorking: "", cluster.DiskStarting: "", cluster.DiskDead: "weedd recover --disk '/mnt/a b'"} {
		problems := diskQuorumProblems(cluster.View{Disks: &cluster.HostDisks{Disks: []cluster.HostDisk{
			{Path: "/mnt/a b", Node: "a", Master: true, State: cluster.DiskWorking}, {Path: "/mnt/b", Node: "b", Master: true, State: cluster.DiskMissing},
			{Path: "/mnt/c", Node: "c", Master: true, State: second}, {Path: "/mnt/d", Node: "d", State: cluster.DiskDead},
		}}}, "a")
		if problems[0].First != "mount it again" || problems[len(problems)-1].Command != want {
			t.Errorf("with a disk that is %s: %+v", second, problems)
		}
	}
}
