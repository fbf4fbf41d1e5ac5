package gossip

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/memberlist"

	"weedd/cluster"
	"weedd/volume/base/pace"
)

// delegate receives memberlist's calls for the Mesh. memberlist mostly holds its own lock then, so
// nothing here may call memberlist.
type delegate struct{ m *Mesh }

// NodeMeta implements memberlist.Delegate.
func (d delegate) NodeMeta(int) []byte {
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	return d.m.meta
}

// NotifyMsg implements memberlist.Delegate. The only message is that of Mesh.sayFarewell. It may arrive before or after
// the news that its sender has left.
func (d delegate) NotifyMsg(farewell []byte) {
	var id cluster.NodeID
	var started int64
	if _, err := fmt.Sscan(string(farewell), &id, &started); err != nil {
		return
	}
	m := d.m
	m.mu.Lock()
	defer m.mu.Unlock()
	node, isKnown := m.nodes[id]
	if !isKnown {
		return
	}
	m.farewells[id] = started
	if !node.Alive {
		node.Ready, node.Stopping = false, true
		m.setLocked(node)
	}
}

// GetBroadcasts implements memberlist.Delegate.
func (delegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate.
func (delegate) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (delegate) MergeRemoteState([]byte, bool) {}

// NotifyJoin implements memberlist.EventDelegate.
func (d delegate) NotifyJoin(n *memberlist.Node) { d.recordMember(n, true) }

// NotifyUpdate implements memberlist.EventDelegate.
func (d delegate) NotifyUpdate(n *memberlist.Node) { d.recordMember(n, true) }

// NotifyLeave implements memberlist.EventDelegate.
func (d delegate) NotifyLeave(n *memberlist.Node) { d.recordMember(n, false) }

// recordMember stores what memberlist reports about another member. Members with unreadable
// metadata are ignored.
func (d delegate) recordMember(n *memberlist.Node, alive bool) {
	m := d.m
	m.mu.Lock()
	defer m.mu.Unlock()
	if n.Name == string(m.self.ID) {
		return // SetSelf keeps this node's own entry
	}
	node, started, err := decodeMeta(cluster.NodeID(n.Name), n.Address(), n.Meta)
	if err != nil {
		m.opts.Log.Warn("a gossip member with unreadable metadata is ignored", "peer", n.Address(), "err", err)
		return
	}
	node.Alive = alive
	if !alive && m.farewells[node.ID] == started {
		node.Ready, node.Stopping = false, true
	}
	m.setLocked(node)
}

// duplicate is another process with this node's id.
type duplicate struct {
	addr    string
	started int64 // by the clock of its host, ms since 1970
	unclear bool  // its metadata cannot be read
}

// newProcessFor is how long a process counts as new. If only one of two processes is new, it gives way,
// whatever the clocks say, because clocks of hosts differ. If both are new, the one that started
// later by its clock gives way. So does the later of two old ones that met late, after they have
// been in conflict for this long.
const newProcessFor = 10 * time.Second

// conflict records how long a duplicate has been seen. Only resolveConflict uses it.
type conflict struct {
	addr        string
	first, last time.Time
}

// NotifyConflict implements memberlist.ConflictDelegate.
func (d delegate) NotifyConflict(existing, other *memberlist.Node) {
	if existing.Name != string(d.m.opts.Self.ID) {
		return // a conflict between other nodes
	}
	_, started, err := decodeMeta(cluster.NodeID(other.Name), other.Address(), other.Meta)
	t := duplicate{addr: other.Address(), started: started, unclear: err != nil}
	select {
	case d.m.duplicates <- t:
	default: // another duplicate is being checked, and this one will be reported again
	}
}

// watchDuplicates resolves each conflict with another process that has this node's id, until
// ctx ends. If this process must exit, it sends the reason to Fatal.
func (m *Mesh) watchDuplicates(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case t := <-m.duplicates:
			if err := m.resolveConflict(t); err != nil {
				select {
				case m.fatal <- err:
				default:
				}
			}
		}
	}
}

// resolveConflict returns an error if this process must exit because another one has its id. A
// duplicate that does not respond is this node itself at an earlier address: the others have
// not noticed yet that the old process is dead.
func (m *Mesh) resolveConflict(t duplicate) error {
	if !m.respondsAt(t.addr) {
		m.mu.Lock()
		m.announceUntil = time.Now().Add(announceAddressFor)
		m.mu.Unlock()
		pace.Wake(m.retry)
		return nil
	}
	now := time.Now()
	if m.conflict.addr != t.addr || now.Sub(m.conflict.last) > time.Minute {
		m.conflict = conflict{addr: t.addr, first: now}
	}
	m.conflict.last = now
	if !m.mustExit(t, now) {
		m.opts.Log.Error("another process uses this node's id; that process must exit", "peer", t.addr)
		return nil
	}
	return fmt.Errorf("node id %s is in use by the process at %s: was a data directory copied? "+
		"Stop one of the two, or give this one an empty data directory", m.opts.Self.ID, t.addr)
}

// mustExit reports whether this process gives way to the duplicate t; see newProcessFor. While this process is
// new, it gives way unless t is new too and started later. Start times that are far apart mean that t is old,
// or that a clock is wrong.
func (m *Mesh) mustExit(t duplicate, now time.Time) bool {
	self, _ := m.Node(m.opts.Self.ID)
	startedAfter := time.Duration(m.started()-t.started) * time.Millisecond
	isLater := startedAfter > 0 || startedAfter == 0 && self.Gossip > t.addr
	if isNew := now.Sub(m.opened) < newProcessFor; isNew {
		return isLater || t.unclear || startedAfter.Abs() >= newProcessFor
	}
	return isLater && now.Sub(m.conflict.first) >= newProcessFor
}

// respondsAt reports whether a process with this node's id answers at addr.
func (m *Mesh) respondsAt(addr string) bool {
	udp, err := net.ResolveUDPAddr("udp", addr)
	if err != nil {
		return false
	}
	for range 3 {
		if _, err := m.list.Ping(string(m.opts.Self.ID), udp); err == nil {
			return true
		}
	}
	return false
}
