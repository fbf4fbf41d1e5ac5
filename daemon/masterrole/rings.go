package masterrole

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"weedd/cluster"
	"weedd/cluster/ring"
)

// ringVersion is the first protocol version whose masters know lock rings.
const ringVersion = 2

// newRing creates this master's part in the lock rings.
func (m *Role) newRing() *ring.Coordinator {
	return ring.New(ring.Options{
		Self: m.self, Masters: m.ringMasters, Send: m.client.HoldRing, LastLedAt: m.group.LastLedAt, Term: m.group.Term,
		HasExited: func(ctx context.Context, n cluster.Node) bool {
			return errors.Is(m.opts.Dialer.Probe(ctx, n.Internal), syscall.ECONNREFUSED)
		},
	})
}

// ringMasters lists the voting masters, without those whose release is known to be too old for lock
// rings. A voter that gossip does not know is listed as the zero Node.
func (m *Role) ringMasters() (nodes []cluster.Node) {
	for _, mem := range m.group.Members() {
		n, ok := m.memberNode(mem.RaftID, mem.Addr)
		if mem.RaftID == m.group.RaftID() {
			n, ok = m.mesh.Node(m.self)
		}
		if mem.Voter && (!ok || n.Version >= ringVersion) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// ringClients is what the KeepConnected call needs from this master.
type ringClients struct{ *Role }

const (
	// electionTime is how long a client that asks for the leader waits for one: as long as
	// an election may take. If it got an error, it would pause for a second.
	electionTime = 2 * time.Second
	// leaderPoll is how often we check for word from the leader, whose heartbeats come
	// 10 times a second.
	leaderPoll = 10 * time.Millisecond
)

// Leads implements mastergrpc.Clients. It returns the leader only on evidence from after the call
// began: this master has confirmed its own leadership, or has heard from the leader. It waits up to
// electionTime for that.
func (c ringClients) Leads(ctx context.Context) (leader cluster.ViewMaster, self bool, err error) {
	asked := time.Now()
	tick := time.NewTicker(leaderPoll)
	defer tick.Stop()
	for time.Since(asked) < electionTime {
		if c.group.Leading() {
			self = !c.group.LastLedAt().Before(asked)
		}
		if self || !c.group.Leading() && c.group.HeardLeaderWithin(time.Since(asked)) {
			all := c.Masters()
			i := slices.IndexFunc(all, func(v cluster.ViewMaster) bool { return v.Leader })
			if i >= 0 && all[i].Version >= ringVersion { // an older master has no gRPC port
				return all[i], self, nil
			}
		}
		select {
		case <-ctx.Done():
			return leader, false, ctx.Err()
		case <-tick.C:
		}
	}
	return leader, false, &cluster.NotLeaderError{}
}

// Join implements mastergrpc.Clients.
func (c ringClients) Join(ctx context.Context, client ring.Client) (*ring.Connection, error) {
	ctx, cancel := context.WithTimeout(ctx, electionTime)
	defer cancel()
	return c.ring.Join(ctx, client)
}

// List implements mastergrpc.Clients.
func (c ringClients) List(ctx context.Context, kind, group string) ([]ring.Client, error) {
	if n, ok := c.mesh.Node(c.LeaderHint().ID); ok && n.Version < ringVersion {
		return nil, nil // no client can be connected to it
	}
	return c.client.Clients(ctx, kind, group)
}
