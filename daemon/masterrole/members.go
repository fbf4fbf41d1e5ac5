package masterrole

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/consensus"
	"weedd/cluster/master"
	"weedd/cluster/masterpeer"
	"weedd/cluster/topology"
	"weedd/volume"
)

// This file is about the other masters. It matches the members of raft with the nodes of gossip,
// and makes the calls to them that decisions and genesis need.

// memberNode finds the gossip node of a raft member by its raft id. A master that has just started
// has not announced its raft id yet. It is then found by the node id that is remembered for the
// member, or by addr if nothing is remembered.
func (m *Role) memberNode(raftID, addr string) (cluster.Node, bool) {
	nodes, _ := m.mesh.Watch()
	i := slices.IndexFunc(nodes, func(n cluster.Node) bool { return n.RaftID == raftID })
	if i < 0 {
		known := m.seen.member(raftID).ID
		i = slices.IndexFunc(nodes, func(n cluster.Node) bool {
			fits := n.ID == known || known == "" && n.Internal == addr
			return fits && n.RaftID == "" && n.Roles&cluster.RoleMaster != 0
		})
	}
	if i < 0 {
		return cluster.Node{}, false
	}
	return nodes[i], true
}

// replaces implements consensus.Options.Replaces.
func (m *Role) replaces(n cluster.Node, mem consensus.Member) bool {
	m.seen.learn(m.mesh) // n may have arrived just now
	return m.seen.replaces(n, mem)
}

func (m *Role) addressOf(raftID string) (string, bool) {
	n, ok := m.memberNode(raftID, "")
	return n.Internal, ok
}

func (m *Role) nodeOf(raftID, addr string) volume.NodeID {
	n, _ := m.memberNode(raftID, addr)
	return n.ID
}

func (m *Role) stoppedAsPlanned(raftID, addr string) bool {
	n, _ := m.memberNode(raftID, addr)
	return n.Stopping
}

// versionOf returns the protocol version of a member when it was last seen; 0 if it
// never was.
func (m *Role) versionOf(raftID, addr string) uint8 {
	if n, ok := m.memberNode(raftID, addr); ok {
		return n.Version
	}
	return m.seen.master(raftID).Version
}

// LeaderHint names the leader as this member of the group knows it.
func (m *Role) LeaderHint() masterpeer.LeaderInfo {
	addr, raftID, ok := m.group.Leader()
	if !ok {
		return masterpeer.LeaderInfo{}
	}
	id := m.nodeOf(raftID, addr)
	if raftID == m.group.RaftID() {
		id = m.self
	}
	return masterpeer.LeaderInfo{ID: id, Internal: addr}
}

// LeaderChanged returns a channel that is closed when this member may know another leader.
func (m *Role) LeaderChanged() <-chan struct{} { return m.group.LeaderChanged() }

// CountVolumes implements masterhttp.Group.
func (m *Role) CountVolumes() int {
	cat, _ := m.data.Catalog()
	return len(cat.Volumes())
}

// Status implements masterhttp.Group.
func (m *Role) Status() (lead string, self bool, all []string, maxVolume volume.ID) {
	for _, v := range m.Masters() {
		all = append(all, v.Address)
		if v.Leader {
			lead, self = v.Address, v.ID == m.self
		}
	}
	cat, _ := m.data.Catalog()
	return lead, self, all, cat.MaxVolume()
}

// Stats implements masterhttp.Group.
func (m *Role) Stats() map[string]string { return m.group.Stats() }

// Masters lists the members of the group by public address.
func (m *Role) Masters() (out []cluster.ViewMaster) {
	for _, mem := range m.group.Members() {
		out = append(out, m.viewOf(mem))
	}
	return out
}

// RemovedNodes lists the nodes that are down, and that an operator has taken out of the cluster: they have no
// seat, and their volume servers are drained. It is empty until this master has a seat itself.
func (m *Role) RemovedNodes() (removed []volume.NodeID) {
	masters := m.Masters()
	hasSeat := func(id volume.NodeID) bool {
		return slices.ContainsFunc(masters, func(v cluster.ViewMaster) bool { return v.ID == id })
	}
	if !hasSeat(m.self) {
		return nil
	}
	cat, _ := m.data.Catalog()
	for _, n := range m.mesh.Members() {
		servesVolumes := n.Roles&cluster.RoleVolume != 0 && !topology.Draining(cat, n.ID).Node
		if !n.Alive && !hasSeat(n.ID) && !servesVolumes {
			removed = append(removed, n.ID)
		}
	}
	return removed
}

// viewOf describes one member for display.
func (m *Role) viewOf(mem consensus.Member) cluster.ViewMaster {
	_, leads, ok := m.group.Leader()
	v := cluster.ViewMaster{Address: mem.Addr, RaftID: mem.RaftID, Voter: mem.Voter, Leader: ok && mem.RaftID == leads}
	n, ok := m.memberNode(mem.RaftID, mem.Addr)
	if !ok {
		n = m.seen.master(mem.RaftID)
	}
	if n.ID != "" {
		v.ID, v.Address, v.GRPC, v.Alive, v.Version = n.ID, n.MasterHTTP, n.MasterGRPC, n.Alive, n.Version
		v.Internal = n.Internal
		v.Name, v.Stopped = n.Name, !n.Alive && n.Stopping
	}
	return v
}

func (m *Role) viewMasters() ([]cluster.ViewMaster, uint64) {
	term, _ := strconv.ParseUint(m.group.Stats()["term"], 10, 64)
	masters := m.Masters()
	for i := range masters {
		masters[i].ClockMS = m.clock.Offset(masters[i].ID).Round(time.Second).Milliseconds()
	}
	return masters, term
}

// removeMaster removes a dead master from the group.
func (m *Role) removeMaster(ctx context.Context, name string) error {
	mem, err := m.findMaster(name)
	if err != nil {
		return err
	}
	if m.viewOf(mem).Alive || mem.RaftID == m.group.RaftID() {
		return fmt.Errorf("%w: master %s is running and would rejoin immediately: stop it first", volume.ErrBadRequest, name)
	}
	if err := m.opts.CheckRemoval(ctx, name); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	return m.group.Remove(ctx, mem.RaftID)
}

// findMaster finds a member by its node id, its name, its public or internal address, or its raft id.
func (m *Role) findMaster(name string) (found consensus.Member, err error) {
	var known, matches []string
	for _, mem := range m.group.Members() {
		v := m.viewOf(mem)
		text := fmt.Sprintf("%s (%s)", v.Address, cmp.Or(string(v.ID), mem.RaftID))
		known = append(known, text)
		if name != "" && slices.Contains([]string{string(v.ID), v.Name, v.Address, mem.Addr, mem.RaftID}, name) {
			found = mem
			matches = append(matches, text+" is "+v.State())
		}
	}
	switch len(matches) {
	case 0:
		return found, fmt.Errorf("%w: no master is named %q; the masters are %v", volume.ErrNotFound, name, known)
	case 1:
		return found, nil
	}
	return found, fmt.Errorf("%w: more than one master is named %q: %s; use the id in parentheses", volume.ErrBadRequest, name, strings.Join(matches, ", "))
}

// removeTimeout is the timeout for removing a master, which needs a majority of the
// others.
const removeTimeout = 5 * time.Second

// announceDecision waits until the other masters have applied the log up to the index decided. It
// returns the addresses of those that are down or have not confirmed it. It skips the masters in
// except.
func (m *Role) announceDecision(ctx context.Context, decided uint64, except []volume.NodeID) (away []string) {
	var calls sync.WaitGroup
	others := slices.DeleteFunc(m.group.Members(), func(mem consensus.Member) bool { return mem.RaftID == m.group.RaftID() })
	unaware := make([]string, len(others))
	for i, mem := range others {
		n, ok := m.memberNode(mem.RaftID, mem.Addr)
		if slices.Contains(except, n.ID) {
			continue
		}
		if !ok || !n.Alive {
			unaware[i] = cmp.Or(n.MasterHTTP, mem.Addr)
			continue
		}
		calls.Go(func() {
			if m.client.AwaitDecision(ctx, n, decided) != nil {
				unaware[i] = n.MasterHTTP
			}
		})
	}
	if len(others) > 0 {
		_ = m.group.Confirm(ctx) // appends one more entry, from which they learn that the earlier ones are committed
	}
	calls.Wait()
	return slices.DeleteFunc(unaware, func(name string) bool { return name == "" })
}

// decisions is how this master learns what the leader has decided.
type decisions struct{ *Role }

// Leads implements master.Decisions.
func (d decisions) Leads() volume.NodeID {
	if !d.group.HeardLeaderWithin(master.QueryTimeout) {
		return ""
	}
	return d.LeaderHint().ID
}

// Learn implements master.Decisions. It asks the leader how far the log is decided, and waits until
// this master has applied that much. Every decision before asOf is then known here.
func (d decisions) Learn(ctx context.Context) (asOf time.Time, err error) {
	if d.Leads() == "" {
		return asOf, &cluster.NotLeaderError{}
	}
	asked := time.Now()
	short, cancel := context.WithTimeout(ctx, master.QueryTimeout)
	defer cancel()
	decided, ago, err := d.client.Decided(short)
	if err != nil {
		return asOf, err
	}
	return asked.Add(-ago), d.group.AwaitApplied(ctx, decided)
}

// promiser asks other masters for their promise in a genesis.
type promiser struct{ m *Role }

// Promise implements consensus.Promiser.
func (p promiser) Promise(ctx context.Context, n cluster.Node, proposal consensus.Proposal) error {
	if p.m.client == nil {
		return fmt.Errorf("%w: still starting", volume.ErrUnavailable)
	}
	b, err := json.Marshal(proposal)
	if err != nil {
		return fmt.Errorf("encode proposal: %w", err)
	}
	return p.m.client.Promise(ctx, n, b)
}
