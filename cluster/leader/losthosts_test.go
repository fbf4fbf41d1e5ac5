package leader

import (
	"slices"
	"testing"

	"weedd/cluster/placement"
	"weedd/volume"
)

func TestTheAddressOfALostHostDoesNotMeanTheNodeThatHasItNow(t *testing.T) {
	t.Parallel()
	nodes := []placement.Node{{ID: "lost", URL: "a:8080"}, {ID: "moved", URL: "a:8080", Alive: true}}
	if lost := resolveLostHosts([]string{"a"}, nodes); lost.Hosts != 1 || !slices.Equal(lost.Nodes, []volume.NodeID{"lost"}) {
		t.Errorf("%+v", lost)
	}
}
