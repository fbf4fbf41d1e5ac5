package leader

import (
	"slices"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/volume"
)

// Operators paste the commands into a shell, and directory names may contain anything.
func TestProblemsComeWithTheCommandThatEndsThem(t *testing.T) {
	t.Parallel()
	node := func(url string, edit func(*cluster.ViewNode)) cluster.ViewNode {
		n := cluster.ViewNode{ID: volume.NodeID(url), URL: url, Alive: true, Ready: true}
		edit(&n)
		return n
	}
	nodes := []cluster.ViewNode{
		node("10.0.0.1:8080", func(n *cluster.ViewNode) { n.Alive = false }),
		node("[2001:db8::1]:8080", func(n *cluster.ViewNode) { n.ClockMS = 60_000 }),
		node("c:8080", func(n *cluster.ViewNode) {
			n.Disks = []volume.DiskReport{{Dir: "/mnt/it's; rm -r $HOME", Fenced: "it is slow"}, {Dir: "/mnt/b", Full: true, Fenced: "no room"}}
		}),
	}
	var got [][2]string
	a := adviser{view: &cluster.View{Nodes: nodes}}
	for _, p := range append(a.nodeProblems(cluster.Names{}), clockProblems(a.view, cluster.Names{})...) {
		got = append(got, [2]string{p.On, p.Command})
	}
	want := [][2]string{
		{"10.0.0.1", "systemctl start weedd"}, {"", `weedd drain c:8080 '/mnt/it'\''s; rm -r $HOME'`}, {"", ""},
		{"2001:db8::1", "timedatectl set-ntp true"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestTheAdviceOnLostFilesNamesACopyThatIsSetAside(t *testing.T) {
	t.Parallel()
	aside := volume.SetAside{Path: "/d/aside/7-1", Volume: 7, Moved: true}
	a := adviser{view: &cluster.View{Nodes: []cluster.ViewNode{{URL: "b:8080", Aside: []volume.SetAside{aside}}}}}
	for id, want := range map[volume.ID]bool{7: true, 8: false} {
		p := a.adviseOnLostFiles(cluster.ViewProblem{}, &volume.Entry{Volume: id}, []string{"7,01637037d6"})
		namesFolder := strings.Contains(p.What, "/d/aside/7-1 is set aside on volume server b:8080")
		if namesFolder != want || strings.Contains(p.First, "weedd volume export") != want {
			t.Errorf("volume %d: %q, %q", id, p.What, p.First)
		}
	}
}
