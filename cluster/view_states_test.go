package cluster_test

import (
	"fmt"
	"testing"

	"weedd/cluster"
	"weedd/volume"
)

func TestACopyIsAvailableWhileItIsInSyncAndThere(t *testing.T) {
	t.Parallel()
	report := func(copy volume.CopyID, state volume.CopyState) *volume.CopyReport {
		return &volume.CopyReport{Copy: copy, State: state}
	}
	there, gone := []cluster.ViewNode{{ID: "n", Alive: true}}, []cluster.ViewNode{{ID: "n"}}
	for _, c := range []struct {
		nodes    []cluster.ViewNode
		copy     cluster.ViewCopy
		want     string
		degraded bool
	}{
		{there, cluster.ViewCopy{InSync: true, Report: report(1, volume.CopyHealthy)}, "available", false},
		{there, cluster.ViewCopy{InSync: true}, "not heard yet", false},
		{there, cluster.ViewCopy{InSync: true, Report: report(2, volume.CopyFailed)}, "not heard yet", false}, // of an older copy
		{there, cluster.ViewCopy{Report: report(1, volume.CopyHealthy)}, "joining", true},
		{there, cluster.ViewCopy{}, "joining", true},
		{there, cluster.ViewCopy{InSync: true, Report: report(1, volume.CopyLost)}, "unusable: lost", true},
		{there, cluster.ViewCopy{InSync: true, Bad: "different from the primary's", Report: report(1, volume.CopyHealthy)}, "unusable: different from the primary's", true},
		{gone, cluster.ViewCopy{InSync: true, Report: report(1, volume.CopyHealthy)}, "away", true},
		{gone, cluster.ViewCopy{InSync: true, Report: report(1, volume.CopyFailed)}, "away", true},
		{nil, cluster.ViewCopy{InSync: true}, "away", true},
	} {
		c.copy.Node = "n"
		v := cluster.View{Nodes: c.nodes, Volumes: []cluster.ViewVolume{{Entry: volume.Entry{InSync: []volume.Holder{{Node: "n", Copy: 1}}}, Copies: []cluster.ViewCopy{c.copy}}}}
		v.Judge()
		if vol := v.Volumes[0]; vol.Copies[0].String() != c.want || vol.Degraded() != c.degraded {
			t.Errorf("%+v: %s, degraded %v; want %s", c.copy, vol.Copies[0], vol.Degraded(), c.want)
		}
	}
}

func TestNodesAreNamedByTheirAddresses(t *testing.T) {
	t.Parallel()
	node := func(id volume.NodeID, url string) cluster.ViewNode {
		return cluster.ViewNode{ID: id, URL: url}
	}
	names := cluster.View{Nodes: []cluster.ViewNode{node("a", "x:8080"), node("a1", "z:8080"), node("b", "y:8080"), node("c", "y:8080"), node("d", "")}}.Names()
	got := names.Replacer().Replace("node a, node a1, node b, node c, node d")
	if want := "x:8080, z:8080, y:8080 (id b), y:8080 (id c), node d"; got != want || names.Of("a") != "x:8080" || names.Of("d") != "node d" {
		t.Errorf("%q, want %q; %s, %s", got, want, names.Of("a"), names.Of("d"))
	}
}

func TestManyProblemsThatAreAlikeAreOne(t *testing.T) {
	t.Parallel()
	var all []cluster.ViewProblem
	add := func(severity, format string, numbers ...any) {
		all = append(all, cluster.ViewProblem{Severity: severity, What: fmt.Sprintf(format, numbers...)})
	}
	add("error", "volume server %s is down", "a1:8080")
	add("error", "volume server %s is down", "b2:8080")
	for i := range 5 {
		add("warn", "volume %d: 1 of 2 copies available (a1:8080 is away)", i)
	}
	add("info", "volume %d: 1 of 2 copies available (a1:8080 is away)", 9)
	got := cluster.GroupProblems(all)
	want := "[volume server a1:8080 is down volume server b2:8080 is down 5 like this one: volume 0: 1 of 2 copies available (a1:8080 is away) volume 9: 1 of 2 copies available (a1:8080 is away)]"
	if fmt.Sprint(got) != want || len(got[2]) != 5 || got[2].Severity() != "warn" {
		t.Errorf("%v\nwant %s", got, want)
	}
}

func TestPercentHasNoExponent(t *testing.T) {
	t.Parallel()
	for share, want := range map[float64]string{0: "0 %", 5.9e-10: "0 %", 9.9e-7: "0 %", 1e-6: "0.0001 %", 2.3e-5: "0.0023 %", 0.0999: "10 %", 0.347: "35 %", 1: "100 %"} {
		if got := cluster.Percent(share); got != want {
			t.Errorf("Percent(%v) = %q, want %q", share, got, want)
		}
	}
}

func TestNoDiskIsShownAsMoreThanFull(t *testing.T) {
	t.Parallel()
	r := cluster.ViewRange{Least: cluster.ViewFullness{Full: 0.4}, Most: cluster.ViewFullness{Full: 1.07}}
	if got := r.String(); got != "40 % to 100 % full" {
		t.Error(got)
	}
}
