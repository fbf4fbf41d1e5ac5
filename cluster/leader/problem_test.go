package leader

import (
	"slices"
	"testing"

	"weedd/cluster"
	"weedd/volume"
)

// Operators paste the commands into a shell, and directory names may contain anything.
func TestProblemsComeWithTheCommandThatEndsThem(t *testing.T) {
	t.Parallel()
	node := func(url string, edit func(*cluster.ViewNode)) cluster.ViewNode {
		n := cluster.ViewNode{Node: volume.Node{ID: volume.NodeID(url), URL: url}, Alive: true, Ready: true}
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
