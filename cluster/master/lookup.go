package master

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"weedd/volume"
)

// lookupTimeout is how long a lookup waits for what this master does not know: the leader's response
// about a volume, or the address of a node. A master that has not met the others since it started
// holds the lookup for Options.Hold.
const lookupTimeout = time.Second

// Lookup returns the nodes with a copy of volume id in sync: those that are alive, or if there are
// none, the others. If collection is not "", the volume must be in it.
//
// A volume that this master does not know may be very new, so Lookup asks the leader.
// volume.ErrNoVolume is the leader's response. The error is volume.ErrUnavailable while the leader
// cannot be asked, or lacks the report of a volume server, and while this master knows no
// cluster yet.
func (m *Master) Lookup(ctx context.Context, id volume.ID, collection string) ([]volume.Node, error) {
	m.catchUp(ctx)
	c := m.choices()
	if e, ok := c.cat.Volume(id); ok {
		if nodes, err := c.holders(e, collection); !errors.Is(err, volume.ErrUnavailable) {
			return nodes, err // the fast path needs no timer
		}
	}
	ctx, cancel := m.withLookupTimeout(ctx)
	defer cancel()
	for {
		nodes, err := m.find(ctx, c, id, collection)
		// With ErrUnreported, the leader has already waited for the missing reports.
		if !errors.Is(err, volume.ErrUnavailable) || errors.Is(err, volume.ErrUnreported) {
			return nodes, err
		}
		c.wait(ctx, retryPause)
		if ctx.Err() != nil {
			return nil, err
		}
		c = m.choices()
	}
}

// withLookupTimeout limits how long a lookup may take. A master that has never heard from a leader allows the
// longer Options.Hold, because it has probably just started.
func (m *Master) withLookupTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if m.opt.Decisions != nil && !m.freshness.everSynced() {
		return m.withHoldLimit(ctx)
	}
	return context.WithTimeout(ctx, lookupTimeout)
}

// find makes one attempt at a lookup, with the state c.
func (m *Master) find(ctx context.Context, c *choices, id volume.ID, collection string) ([]volume.Node, error) {
	if c.cat.ClusterID() == "" {
		return nil, fmt.Errorf("%w: this master has not joined a cluster yet", volume.ErrUnavailable)
	}
	e, err := m.findEntry(ctx, c, id)
	if err != nil {
		return nil, err
	}
	return c.holders(e, collection)
}

// holders returns the nodes at which the volume of e can be read: those that are alive, or if there are none,
// the others that are known. If collection is not "", the volume must be in it.
func (c *choices) holders(e *volume.Entry, collection string) ([]volume.Node, error) {
	if collection != "" && e.Spec.Collection != collection {
		return nil, fmt.Errorf("%w: volume id %d not found", volume.ErrNoVolume, e.Volume)
	}
	var alive, silent []volume.Node
	for _, id := range e.Readers() {
		n, ok := c.nodes[id]
		switch {
		case !ok:
		case n.Alive:
			alive = append(alive, n.Volume())
		default:
			silent = append(silent, n.Volume())
		}
	}
	if len(alive) > 0 {
		return alive, nil
	}
	if len(silent) > 0 {
		return silent, nil // worth a try
	}
	return nil, fmt.Errorf("%w: volume id %d: no node with a copy is known", volume.ErrUnavailable, e.Volume)
}

// Locate returns the entry of a volume from the catalog, and the known nodes that hold it. It
// does not wait for nodes.
func (m *Master) Locate(ctx context.Context, id volume.ID) (volume.Entry, []volume.Node, bool) {
	m.catchUp(ctx)
	c := m.choices()
	e, ok := c.cat.Volume(id)
	if !ok {
		return volume.Entry{}, nil, false
	}
	nodes, _ := c.holders(e, "") // the entry is useful without nodes, too
	return *e, nodes, true
}

// LivingServers returns all volume servers that look alive: first those that the entry of volume id names. Any
// other may still have a copy that was replaced, or that the masters have forgotten.
func (m *Master) LivingServers(id volume.ID) []volume.NodeID {
	c := m.choices()
	var named []volume.NodeID
	if e, ok := c.cat.Volume(id); ok {
		named = volume.NodesOf(slices.Concat(e.InSync, e.Joining))
	}
	var first, others []volume.NodeID
	for _, node := range slices.Sorted(maps.Keys(c.nodes)) {
		switch {
		case !c.nodes[node].Alive:
		case slices.Contains(named, node):
			first = append(first, node)
		default:
			others = append(others, node)
		}
	}
	return append(first, others...)
}

// findEntry finds the entry of a volume, here or at the leader. Every master knows which volumes were deleted.
// SeaweedFS's volumes that are not adopted are in no catalog, so the leader's answers about them are cached. While
// no leader answers, an expired answer is used again.
func (m *Master) findEntry(ctx context.Context, c *choices, id volume.ID) (*volume.Entry, error) {
	if e, ok := c.cat.Volume(id); ok {
		return e, nil
	}
	unknown := fmt.Errorf("%w: volume id %d not found", volume.ErrNoVolume, id)
	if c.cat.Deleted(id) {
		return nil, unknown
	}
	cached, fresh := m.foreign.get(id)
	if fresh {
		return &cached, nil
	}
	e, err := m.opt.Leader.Entry(ctx, id)
	switch {
	case err == nil && e.Foreign():
		m.foreign.put(e)
		return &e, nil
	case err == nil:
		return &e, nil
	case errors.Is(err, volume.ErrNoVolume):
		m.foreign.drop(id)
		return nil, unknown
	case cached.Foreign(): // there is an expired answer
		m.foreign.put(cached) // renewed, so that other lookups need not wait too
		return &cached, nil
	case errors.Is(err, volume.ErrUnreported):
		return nil, err
	}
	return nil, fmt.Errorf("%w: volume id %d is unknown to this master, and no leader confirmed whether it exists: %v", volume.ErrUnavailable, id, err)
}

// IsDeleted reports whether a stored file has been deleted. It returns false if that cannot be determined.
func (m *Master) IsDeleted(ctx context.Context, id volume.FileID) bool {
	m.catchUp(ctx)
	c := m.choices()
	e, ok := c.cat.Volume(id.Volume)
	if !ok {
		return c.cat.Deleted(id.Volume)
	}
	n, ok := c.nodes[e.Primary]
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	err := m.opt.Volumes.Has(ctx, n.Volume(), id)
	return errors.Is(err, volume.ErrNotFound)
}
