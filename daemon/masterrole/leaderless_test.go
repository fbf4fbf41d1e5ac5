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
