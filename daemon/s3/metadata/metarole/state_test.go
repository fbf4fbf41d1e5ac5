package metarole

import (
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/consensus"
)

func TestAdviceForMetadataWithoutALeaderSaysWhereToRecover(t *testing.T) {
	have := catalog.Metadata{Store: "s", Founding: 1, Opened: true}
	empty := report{node: cluster.Node{MasterHTTP: "empty:9333"}, answered: true, Founding: 1, RaftID: "e"}
	intact := report{node: cluster.Node{MasterHTTP: "intact:9333"}, answered: true, Founding: 1, RaftID: "i", HasMetadata: true}
	damaged := report{node: cluster.Node{MasterHTTP: "damaged:9333"}, answered: true, Founding: 1, RaftID: "d", Error: "damaged"}
	starting := report{node: cluster.Node{MasterHTTP: "starting:9333"}, answered: true}
	down := report{node: cluster.Node{MasterHTTP: "down:9333"}}
	witness := damaged
	witness.Remains = &consensus.Remains{Usable: true, Kept: 9}
	inUse := intact
	inUse.Applied = 5
	for _, c := range []struct {
		reports []report
		want    []string
	}{
		{[]report{intact, witness}, []string{"stop damaged:9333"}},
		{[]report{inUse, witness}, []string{"stop intact:9333"}},
		{[]report{empty, intact, down}, []string{"stop intact:9333"}},
		{[]report{empty, starting, down}, []string{"a majority of the masters that keep it must run"}},
		{[]report{empty, damaged, down}, []string{"start the masters that are down", "stop damaged:9333"}},
		{[]report{empty, empty, down}, []string{"start the masters that are down", "--empty-names"}},
	} {
		phase, advice := phaseOf(have, c.reports, false)
		for _, want := range c.want {
			if phase != cluster.NamesOpen || !strings.Contains(advice, want) {
				t.Errorf("%s: %q lacks %q", phase, advice, want)
			}
		}
	}
}
