package masterrole

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/cluster/gossip"
	"weedd/daemon/datadir"
	"weedd/volume"
)

const (
	// maxSeen is how many nodes are remembered besides those that gossip knows.
	maxSeen = 1000
	// gossipWarmUp is how long gossip needs after a start to meet the masters that are up. One of
	// them may have gone back to an older release while this one was down.
	gossipWarmUp = 2 * time.Second
)

// seenNodes remembers the nodes that gossip has shown to this master, across its restarts.
// After a power cut gossip knows nothing of a host that has not come back: neither its address,
// by which people name it, nor whether it would understand a command. Safe for concurrent use.
type seenNodes struct {
	dir      *datadir.Dir
	log      *slog.Logger
	openedAt time.Time
	nodes    atomic.Pointer[[]seenNode] // those that gossip knows come first
}

// seenNode is one element of the file, which is a JSON list.
type seenNode struct {
	ID      volume.NodeID `json:"id"`
	RaftID  string        `json:"raft_id,omitempty"`
	Master  string        `json:"master,omitempty"` // public addresses of its roles
	Volume  string        `json:"volume,omitempty"`
	Version uint8         `json:"version"`
}

// openSeenNodes reads the file. A master can do without it, so damage is only logged.
func openSeenNodes(dir *datadir.Dir, log *slog.Logger) *seenNodes {
	s := &seenNodes{dir: dir, log: log, openedAt: time.Now()}
	var nodes []seenNode
	text, err := dir.Read(datadir.SeenFile)
	if err == nil && text != "" {
		err = json.Unmarshal([]byte(text), &nodes)
	}
	if err != nil {
		log.Warn("the list of nodes seen earlier is ignored", "file", datadir.SeenFile, "err", err)
		nodes = nil
	}
	s.nodes.Store(&nodes)
	return s
}

// node returns what is remembered of a node; the zero Node for nothing.
func (s *seenNodes) node(id volume.NodeID) cluster.Node {
	return s.find(func(n seenNode) bool { return n.ID == id })
}

// master is node for a member of the raft group. It returns nothing during gossipWarmUp.
func (s *seenNodes) master(raftID string) cluster.Node {
	if time.Since(s.openedAt) < gossipWarmUp {
		return cluster.Node{}
	}
	return s.find(func(n seenNode) bool { return n.RaftID == raftID && n.Master != "" })
}

func (s *seenNodes) find(is func(seenNode) bool) cluster.Node {
	for _, n := range *s.nodes.Load() {
		if is(n) {
			return cluster.Node{ID: n.ID, RaftID: n.RaftID, MasterHTTP: n.Master, VolumeHTTP: n.Volume, Version: n.Version}
		}
	}
	return cluster.Node{}
}

// follow keeps the file up to date with gossip until ctx ends.
func (s *seenNodes) follow(ctx context.Context, mesh *gossip.Mesh) {
	for {
		members, changed := mesh.Watch()
		if err := s.learn(members); err != nil {
			s.log.Warn("cannot save the list of nodes seen", "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// learn records members, and writes the file if that is news.
func (s *seenNodes) learn(members []cluster.Node) error {
	was := *s.nodes.Load()
	var nodes []seenNode
	met, news := map[volume.NodeID]bool{}, false
	for _, m := range members {
		// A master that has just started has not announced its raft id yet.
		n := seenNode{m.ID, cmp.Or(m.RaftID, s.node(m.ID).RaftID), m.MasterHTTP, m.VolumeHTTP, m.Version}
		nodes, met[m.ID], news = append(nodes, n), true, news || !slices.Contains(was, n)
	}
	if !news {
		return nil
	}
	rest := slices.DeleteFunc(slices.Clone(was), func(n seenNode) bool { return met[n.ID] })
	nodes = append(nodes, rest[:min(len(rest), maxSeen)]...)
	s.nodes.Store(&nodes)
	text, err := json.Marshal(nodes)
	if err != nil {
		return err
	}
	return s.dir.Write(datadir.SeenFile, string(text))
}
