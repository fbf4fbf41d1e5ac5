package cluster_test

import (
	"testing"

	"weedd/cluster"
)

func TestMonitorsPassOnlyAHealthyStoreOrOneThatIsBrieflyUnknown(t *testing.T) {
	t.Parallel()
	unheard := []cluster.ViewNode{{Alive: true, LastReportMS: -1}}
	warning := func(kind, headline string) []cluster.ViewProblem {
		return []cluster.ViewProblem{{Type: kind, Severity: cluster.SeverityWarn, Headline: headline}}
	}
	for name, c := range map[string]struct {
		view   cluster.View
		passes bool
	}{
		"healthy":               {cluster.View{}, true},
		"a plain warning":       {cluster.View{Problems: warning("any", "")}, true},
		"a headline":            {cluster.View{Problems: warning("any", "overdue")}, false},
		"uploads are refused":   {cluster.View{Problems: warning("uploads-refused", "")}, false},
		"briefly unknown":       {cluster.View{Nodes: unheard, UnknownSeconds: 299}, true},
		"unknown for long":      {cluster.View{Nodes: unheard, UnknownSeconds: 300}, false},
		"unknown, and overdue":  {cluster.View{Nodes: unheard, Problems: warning("any", "overdue")}, false},
		"unknown, and refusing": {cluster.View{Nodes: unheard, Problems: warning("uploads-refused", "")}, false},
	} {
		if c.view.PassesAsHealthy() != c.passes {
			t.Errorf("%s: %q passes: %v", name, c.view.Health(), !c.passes)
		}
	}
}
