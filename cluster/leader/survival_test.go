package leader

import (
	"fmt"
	"testing"

	"weedd/cluster"
)

func TestNodesOnOneHostDoNotSurviveIt(t *testing.T) {
	t.Parallel()
	v := cluster.View{Summary: new(cluster.ViewSummary), Nodes: []cluster.ViewNode{{URL: "a:8080"}, {URL: "a:8081"}}}
	v.HostsSurvive = survivalOfHosts(&v, 1, singleHostCount{})
	if got := fmt.Sprint(v.Survival()); got != "{at risk if a host is lost: all nodes are on one}" {
		t.Error(got)
	}
}
