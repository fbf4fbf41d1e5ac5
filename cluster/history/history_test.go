package history

import (
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

func hourly(n int) (ps Points) {
	for i := range int64(n) {
		at := begin.Add(time.Duration(i) * time.Hour)
		ps = append(ps, Point{At: at, Usable: i - 1, Bytes: 2 * i, Objects: 3 * i, Requests: 4 * i})
	}
	return ps
}

func TestTheFileKeepsWhatCanBeRead(t *testing.T) {
	const text = "2030-01-01T00:00:00Z -1 0 0 0\n2030-01-01T01:00:00Z 0 2 3 4"
	want := hourly(2)
	if got := want.String(); got != text {
		t.Errorf("the file is %q", got)
	}
	for _, line := range []string{
		"\x00\x00\x00", "2030-01-01T05:00:00Z 1 2", "yesterday 1 2 3 4", "2030-01-01T05:00:00Z 1 -2 3 4",
		"2030-01-01T05:00:00Z -2 2 3 4", "2030-01-01T05:00:00Z 99999999999999999999 2 3 4",
	} {
		got, damaged := Parse(strings.Replace(text, "\n", "\n"+line+"\n", 1), begin)
		if !slices.Equal(got, want) || damaged != 1 {
			t.Errorf("with %q: %v, and %d damaged", line, got, damaged)
		}
	}
	const ofALaterRelease = "2030-01-01T01:00:00Z 0 2 3 4 5\n2030-01-01T00:00:00Z -1 0 0 0 5\n"
	if got, damaged := Parse(ofALaterRelease, begin); !slices.Equal(got, want) || damaged > 0 {
		t.Errorf("with a further column: %v, and %d damaged", got, damaged)
	}
}

func TestMergeFillsGapsAndKeepsNinetyDays(t *testing.T) {
	all := hourly(maxPoints + 10)
	own, others := slices.Concat(all[:100], all[200:]), slices.Clone(all)
	others[300].Bytes++
	if got := Merge(all[len(all)-1].At, own, others); !slices.Equal(got, all[10:]) {
		t.Errorf("%d points from %v", len(got), got[0].At)
	}
}

func TestAClockThatJumpsCostsOnePoint(t *testing.T) {
	all := hourly(maxPoints)
	now := all[len(all)-1].At.Add(time.Hour)
	for _, wrong := range []time.Time{time.Unix(0, 0), now.AddDate(10, 0, 0)} {
		ps := Merge(wrong, Points{{At: wrong}}, all)
		if got := ps.Recent(now); len(got) != maxPoints-1 || got[0].At.Before(begin) || got[len(got)-1].At.After(now) {
			t.Errorf("after %v: %d points", wrong, len(got))
		}
		if got := Merge(now, Points{{At: now}}, ps).Recent(now); len(got) != maxPoints {
			t.Errorf("the point of %v still takes a place: %d others", wrong, len(got))
		}
	}
}

func TestAPointHasNoUsableSpaceDuringAFault(t *testing.T) {
	down := func(v *cluster.View) { v.Nodes[0].Alive = false }
	full := func(v *cluster.View) { v.Nodes[0].Disks[0].Fenced, v.Nodes[0].Disks[0].Full = "full", true }
	for name, tc := range map[string]struct {
		change func(*cluster.View)
		want   int64
	}{
		"all is well":    {func(*cluster.View) {}, 500},
		"a node is down": {down, Unknown},
		"it is drained":  {func(v *cluster.View) { down(v); v.Drains = []cluster.ViewDrain{{Node: "a"}} }, 500},
		"it is unheard":  {func(v *cluster.View) { v.Nodes[0].LastReportMS = -1 }, Unknown},
		"a disk fails":   {func(v *cluster.View) { v.Nodes[0].Disks[0].Fenced = "I/O error" }, Unknown},
		"a disk is full": {full, 500},
		"a rebuild runs": {func(v *cluster.View) { v.Repair.Copies = 1 }, Unknown},
	} {
		node := cluster.ViewNode{ID: "a", Alive: true}
		node.Disks = []volume.DiskReport{{Dir: "/d", AllB: 1}}
		files := cluster.ViewGroup{Files: 9, Deleted: 2, Bytes: 100, Garbage: 10}
		blobs := cluster.ViewGroup{Files: 50, Bytes: 1000}
		blobs.Spec.Collection = volume.ReservedCollection("0123456789abcdef")
		v := cluster.View{
			Nodes: []cluster.ViewNode{node}, Space: cluster.ViewSpace{Usable: 500, Copies: 1},
			Summary: &cluster.ViewSummary{Groups: []cluster.ViewGroup{files, blobs}},
			S3:      &cluster.ViewS3{},
		}
		v.S3.Contents = &cluster.S3Contents{Objects: 20, GarbageBytes: 200}
		tc.change(&v)
		if got, want := PointOf(&v), (Point{Usable: tc.want, Bytes: 890, Objects: 27}); got != want {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
	}
}
