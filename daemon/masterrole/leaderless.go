package masterrole

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/daemon/config/datadir"
	"weedd/volume"
	"weedd/volume/base/vfs"
)

// This file is what a master can tell an operator while no master leads.

// SeenNodes lists the nodes that the master with this data directory has met, with their ids and
// public addresses. The master need not run.
func SeenNodes(fs vfs.FS, data string) []cluster.Node {
	return openSeenNodes(datadir.Unlocked(fs, data), slog.New(slog.DiscardHandler)).all()
}

// AreOneHost reports whether the master with this data directory knows the nodes to be one host
// that was installed anew, so that at most one of them has no successor. Nodes that an older build
// has recorded do not count: it knew no successors, and took one address for one host.
func AreOneHost(fs vfs.FS, data string, ids []volume.NodeID) bool {
	withoutSuccessor := 0
	for _, n := range *openSeenNodes(datadir.Unlocked(fs, data), slog.New(slog.DiscardHandler)).nodes.Load() {
		if slices.Contains(ids, n.ID) && n.Successor == "" && n.Internal != "" {
			withoutSuccessor++
		}
	}
	return withoutSuccessor < 2
}

func (s *seenNodes) all() (nodes []cluster.Node) {
	for _, n := range *s.nodes.Load() {
		nodes = append(nodes, s.node(n.ID))
	}
	return nodes
}

// viewWithoutLeader returns the masters and volume servers that this master knows without a leader. While
// there is none, its problems say what to do.
func (m *Role) viewWithoutLeader() cluster.View {
	v := cluster.View{ClusterID: m.clusterID(), Nodes: m.knownServers(), S3: m.viewS3(), Disks: m.viewDisks(), Floating: cluster.FloatingAddresses(m.mesh.Members())}
	v.Masters, v.Term = m.viewMasters()
	for _, n := range m.mesh.Members() { // a master without a seat may be a lost one's successor
		hasSeat := slices.ContainsFunc(v.Masters, func(seated cluster.ViewMaster) bool { return seated.ID == n.ID && seated.Alive })
		if n.Roles&cluster.RoleMaster != 0 && (!m.group.HasState() || n.Alive && !hasSeat) {
			v.Masters = append(v.Masters, cluster.ViewMaster{ID: n.ID, Name: n.Name, Address: n.MasterHTTP, Alive: n.Alive, Version: n.Version})
		}
	}
	slices.SortFunc(v.Masters, func(a, b cluster.ViewMaster) int { return cmp.Compare(a.Address, b.Address) })
	if i := slices.IndexFunc(v.Masters, func(m cluster.ViewMaster) bool { return m.Leader }); i >= 0 {
		v.Leader = cluster.ViewLeader{ID: v.Masters[i].ID, Address: v.Masters[i].Address}
		return v
	}
	self, _ := m.mesh.Node(m.self)
	switch lost := m.genesis.Load().Leaderless(); {
	case m.group.StateError() != nil:
		v.Problems = []cluster.ViewProblem{{Severity: cluster.SeverityError, What: "master " + self.MasterHTTP + " has no raft state: " + m.group.StateError().Error()}}
		isOtherMaster := func(n cluster.Node) bool { return n.ID != m.self && n.MasterHTTP != "" }
		if m.group.IsDamaged() && v.Disks == nil && !slices.ContainsFunc(m.seen.all(), isOtherMaster) {
			v.Problems[0].First = "this master knows of no other; if a recovery has found that nothing can be read, run weedd takeover; otherwise stop weedd (see weedd recover --help)"
			v.Problems[0].Command = "weedd recover"
		}
		v.Problems = append(v.Problems, damagedDiskProblems(v)...)
	case len(lost) > 0 && v.IsOnlyDisks() && (self.ClusterID == "" || slices.ContainsFunc(v.Disks.Disks, mayHaveState)):
		v.Problems = blankDiskProblems(v)
	case len(lost) > 0:
		v.Problems = []cluster.ViewProblem{{Severity: cluster.SeverityError, On: hostOf(self.MasterHTTP), Command: "weedd takeover",
			What:   fmt.Sprintf("no master leads: nodes belong to cluster %s, and this master does not have its state", strings.Join(lost, " and ")),
			First:  "make sure that no master of that cluster has its data directory any more; if one has, start it instead",
			Remedy: &cluster.Remedy{Kind: cluster.TakeOverVolumes}}}
	case !m.group.HasState():
		v.Problems = []cluster.ViewProblem{{Severity: cluster.SeverityError, What: strings.Join(m.Reasons(), "; ")}}
		v.Problems = append(v.Disks.FaultProblems(), v.Problems...)
	case v.IsOnlyDisks():
		v.Problems = diskQuorumProblems(v)
	default:
		recovery := cluster.Remedy{Kind: cluster.RecoverMasters, On: m.self, Recency: m.recency(v.S3)}
		v.Problems = quorumProblems(v, self.MasterHTTP, m.mesh.WrongKeyHosts(), recovery)
	}
	for i, p := range v.Problems {
		v.Problems[i].What = v.DiskWording().Replace(p.What)
		v.Problems[i].Type = cmp.Or(p.Type, cluster.ProblemNoLeader)
	}
	v.NameData(m.dataToName())
	return v
}

// recency returns cluster.Remedy.Recency. The metadata of S3 counts first, since the volume servers can make up for an
// old catalog. It counts only while it has no leader: the survivors agree because none of these numbers changes.
func (m *Role) recency(s3 *cluster.ViewS3) []uint64 {
	var own cluster.NamesMember
	if s3 != nil && s3.Leader == "" {
		if i := slices.IndexFunc(s3.Members, func(member cluster.NamesMember) bool { return member.ID == m.self }); i >= 0 {
			own = s3.Members[i]
		}
	}
	catalog := m.group.LastPosition()
	return []uint64{own.LogTerm, own.LogIndex, catalog.Term, catalog.Index}
}

// dataToName returns the argument of cluster.View.NameData. The advice for a host with disks names a disk instead.
func (m *Role) dataToName() string {
	if cfg := m.opts.Config; cfg.NoFile && m.opts.HostDisks == nil {
		return cfg.Data
	}
	return ""
}

// knownServers lists the volume servers that gossip or the catalog has. After a restart the
// catalog lacks the end of the log until a leader has committed it. Until then every server that
// this master has ever met may be a holder.
func (m *Role) knownServers() (servers []cluster.ViewNode) {
	nodes := map[volume.NodeID]cluster.Node{}
	cat, _ := m.data.Catalog()
	for _, e := range cat.Volumes() {
		for _, h := range slices.Concat(e.InSync, e.Joining) {
			nodes[h.Node] = cluster.Node{ID: h.Node}
		}
	}
	behind := m.group.Stats()["commit_index"] == "0"
	for _, n := range m.seen.all() {
		if _, holds := nodes[n.ID]; n.VolumeHTTP != "" && (holds || behind) {
			nodes[n.ID] = n
		}
	}
	for _, n := range m.mesh.Members() {
		if n.Roles&cluster.RoleVolume != 0 {
			nodes[n.ID] = n
		}
	}
	for _, n := range nodes {
		servers = append(servers, cluster.ViewNode{Node: n.Volume(), Name: n.Name, Alive: n.Alive, Ready: n.Alive && n.Ready, LastReportMS: -1})
	}
	slices.SortFunc(servers, func(a, b cluster.ViewNode) int { return cmp.Compare(a.ID, b.ID) })
	return servers
}

// quorumProblems says why the masters of v elect nobody, and what the operator of the master at
// the address self can do. wrongKeyHosts have another cluster key than that master. recovery is the remedy if only that helps.
func quorumProblems(v cluster.View, self string, wrongKeyHosts []string, recovery cluster.Remedy) []cluster.ViewProblem {
	var down []cluster.ViewProblem
	voters, refused := 0, 0
	for _, m := range v.Masters {
		if !m.Voter {
			continue
		}
		voters++
		disk, _ := v.FindDisk(m.ID)
		p := cluster.ViewProblem{Type: cluster.ProblemMasterDown, About: m.Address, Severity: cluster.SeverityError}
		p.What, p.Planned = "master "+m.Address+" is down", m.Stopped
		switch host := hostOf(m.Address); {
		case m.Alive:
			continue
		case disk.IsFaulty():
			p = disk.FaultProblem()
		case v.AddressTaken(m.ID):
			p.First, p.Command = cluster.FindHost(m.ID, m.Name), "systemctl start weedd"
		case slices.Contains(wrongKeyHosts, host):
			refused++
			p.What = "master " + m.Address + " is refused: its host runs with another cluster key than this one, or none"
		default:
			p.First, p.On, p.Command = cluster.CheckNotRunning, host, "systemctl start weedd"
		}
		down = append(down, p)
	}
	up, needed := voters-len(down), voters/2+1
	p := cluster.ViewProblem{Severity: cluster.SeverityError, What: fmt.Sprintf("no master leads: %d of %s %s up, and electing a leader takes %d", up, volume.Count(voters, "master"), volume.Agree(up, "is", "are"), needed)}
	if up == 1 && voters == 1 {
		p.What = "no master leads, although the only one is up; unless it has just started, its disk has probably failed"
		p.First = "wait a moment for the election; if it does not end, weedd doctor on that host checks the disks"
		return []cluster.ViewProblem{p}
	}
	if up >= needed {
		p.First = "wait a moment for the election; if it does not end, weedd doctor on each master checks the disks and the network"
		return append(down, p)
	}
	if refused > 0 { // a recovery would split the cluster; either side may have the wrong key
		p.First = "give all nodes the same cluster key, and restart weedd where you have changed it; weedd doctor shows which hosts differ"
		return append(down, p)
	}
	p.On, p.Command = hostOf(self), "weedd recover"
	p.First = "start every host that can be started; only if the masters that are down are permanently lost, stop weedd on this one (see weedd recover --help)"
	var without []string
	for _, n := range v.Nodes {
		shared := slices.ContainsFunc(v.Nodes, func(o cluster.ViewNode) bool { return o.ID != n.ID && o.URL == n.URL })
		switch {
		case n.Alive:
			continue
		case n.URL == "" || shared:
			without = append(without, string(n.ID))
		default:
			without = append(without, n.URL)
		}
		recovery.Nodes = append(recovery.Nodes, n.ID)
	}
	slices.Sort(without)
	if len(without) > 0 {
		list := strings.Join(without, ",")
		if strings.Contains(list, "[") { // a shell reads an IPv6 address as a pattern
			list = "'" + list + "'"
		}
		p.Command += " --without " + list
	}
	return append(down, p.WithRemedy(recovery))
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}
