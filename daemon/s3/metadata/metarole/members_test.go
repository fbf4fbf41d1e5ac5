package metarole

import (
	"fmt"
	"testing"

	"weedd/cluster"
	"weedd/cluster/consensus"
)

func TestTheMembersOfTheMetadataFollowThoseOfTheCatalog(t *testing.T) {
	t.Parallel()
	const founding = 5
	up := func(id, addr string) cluster.Node {
		return cluster.Node{Alive: true, Internal: addr, MetadataID: id, Founding: founding}
	}
	self, other := consensus.Member{RaftID: "a", Addr: "A", Voter: true}, consensus.Member{RaftID: "b", Addr: "B", Voter: true}
	learner := consensus.Member{RaftID: "b", Addr: "B"}
	type members = []consensus.Member
	type nodes = []cluster.Node
	for name, tt := range map[string]struct {
		members  members
		masters  nodes
		outsider nodes
		want     string // remove, join, promote, whole
	}{
		"all vote":                          {members{other}, nodes{up("b", "B")}, nil, "[] [] [] true"},
		"a new master joins":                {nil, nodes{up("b", "B")}, nil, "[] [{b B false}] [] false"},
		"one that has joined is promoted":   {members{learner}, nodes{up("b", "B")}, nil, "[] [] [{b B false}] false"},
		"one that is down is not promoted":  {members{learner}, nodes{{Internal: "B"}}, nil, "[] [] [] false"},
		"one that gossip forgot stays":      {members{other}, nodes{{Internal: "B"}}, nil, "[] [] [] true"},
		"one that is starting stays":        {members{other}, nodes{{Alive: true, Internal: "B"}}, nil, "[] [] [] true"},
		"an id of another founding is none": {nil, nodes{{Alive: true, Internal: "B", MetadataID: "b", Founding: 4}}, nil, "[] [] [] false"},
		"a new id replaces the old one":     {members{other}, nodes{up("c", "B")}, nil, "[{b B true}] [{c B false}] [] false"},
		"a new address is recorded":         {members{other}, nodes{up("b", "C")}, nil, "[] [{b C false}] [] false"},
		"one that starts elsewhere stays":   {members{other}, nodes{{Alive: true, Internal: "C", MetadataID: "b", Founding: founding}}, nil, "[] [{b C false}] [] false"},
		"also if nobody remembers it":       {members{other}, nodes{{Alive: true, Internal: "C"}}, nil, "[] [] [] false"},
		"an outdated id removes nobody":     {members{other}, nodes{{Internal: "B", MetadataID: "old", Founding: founding}}, nil, "[] [] [] true"},
		"a removed master goes":             {members{other}, nil, nil, "[{b B true}] [] [] false"},
		"one that lost its catalog stays":   {members{other}, nil, nodes{up("b", "B")}, "[] [] [] true"},
	} {
		masters := append(tt.masters, up("a", "A"))
		p := planMembers(founding, append(tt.members, self), masters, append(tt.outsider, masters...))
		if got := fmt.Sprint(p.remove, p.join, p.promote, p.whole); got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}

func TestAMemberIsNotTakenForAnEarlierMasterAtItsAddress(t *testing.T) {
	t.Parallel()
	earlier := cluster.Node{ID: "earlier", Roles: cluster.RoleMaster, Internal: "B"}
	nowhere := cluster.Node{ID: "nowhere", Roles: cluster.RoleMaster}
	starting := cluster.Node{ID: "starting", Roles: cluster.RoleMaster, Internal: "B", Alive: true}
	running := cluster.Node{ID: "running", Roles: cluster.RoleMaster, Internal: "B", Alive: true, MetadataID: "b", Founding: 5}
	for _, tt := range []struct {
		nodes []cluster.Node
		addr  string
		want  cluster.NodeID
	}{
		{[]cluster.Node{earlier, running}, "B", "running"},
		{[]cluster.Node{nowhere, earlier, running}, "", "running"},
		{[]cluster.Node{earlier, starting}, "B", "starting"},
		{[]cluster.Node{starting, earlier}, "B", "starting"},
		{[]cluster.Node{earlier}, "B", "earlier"},
		{[]cluster.Node{nowhere, earlier, starting}, "", ""},
	} {
		if got := findMember(tt.nodes, 5, consensus.Member{RaftID: "b", Addr: tt.addr}).ID; got != tt.want {
			t.Errorf("at %q among %v: %q, want %q", tt.addr, tt.nodes, got, tt.want)
		}
	}
}
