package leader

import (
	"testing"

	"weedd/cluster"
	"weedd/volume"
)

// Adopting a data directory of SeaweedFS may leave thousands of directories with originals.
// They share one line.
func TestWhatWasMovedAsideIsOneLine(t *testing.T) {
	t.Parallel()
	n := cluster.ViewNode{ID: "a", Aside: []volume.SetAside{{Path: "/d/7.dat", Reason: "torn"}}}
	for range 100 {
		n.Aside = append(n.Aside, volume.SetAside{Path: "/d/aside/1", Reason: "replaced", Moved: true})
	}
	n.Aside = append(n.Aside, volume.SetAside{Path: "/d/aside/2", Reason: "late", Moved: true, Only: 3})
	got := asideProblems(&cluster.View{}, n, "a")
	if len(got) != 3 || got[1] != withFirstStep(warnProblem(asideUnique, "volume server a: 1 of the directories set aside have files that exist nowhere else; one is /d/aside/2: late"), asideAdvice) || got[0].What != "volume server a: /d/7.dat is set aside: torn" || got[0].Severity != cluster.SeverityError ||
		got[2] != withFirstStep(warnProblem(asideKept, "volume server a: 100 directories are set aside and not served; one is /d/aside/1: replaced"), asideAdvice) {
		t.Errorf("%+v", got)
	}
}
