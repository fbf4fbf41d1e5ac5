package master

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
	"weedd/volume/base/pace"
)

// choices is the state of catalog and gossip at one moment, prepared for choosing volumes.
type choices struct {
	cat            *catalog.Catalog
	catChanged     <-chan struct{}
	nodes          map[volume.NodeID]*cluster.Node // those with the volume role
	membersChanged <-chan struct{}
	open           map[volume.Spec][]primaryVolumes // writable now
	unwritable     map[volume.Spec][]*volume.Entry  // open in the catalog, but not writable now
}

// primaryVolumes lists the writable volumes of one spec with the same primary: first those with
// all their copies, then by number.
type primaryVolumes struct {
	primary volume.NodeID
	volumes []*volume.Entry
}

// choices returns what this master knows of nodes and writable volumes, and first updates that if the catalog or
// the members have changed. A change of the members makes it read every volume again.
func (m *Master) choices() *choices {
	if c := m.choice.Load(); c != nil && !c.stale() {
		return c
	}
	m.choosing.Lock() // one goroutine computes them, the others wait
	defer m.choosing.Unlock()
	if c := m.choice.Load(); c != nil && !c.stale() {
		return c
	}
	cat, catChanged := m.opt.Log.Catalog()
	c := m.choice.Load()
	if c == nil || pace.IsClosed(c.membersChanged) {
		c = newChoices(m.opt.Gossip.Watch())
	}
	c = c.withCatalog(cat)
	c.catChanged = catChanged
	m.choice.Store(c)
	return c
}

// newChoices returns the choices among these members before there is a catalog.
func newChoices(members []cluster.Node, changed <-chan struct{}) *choices {
	c := &choices{nodes: map[volume.NodeID]*cluster.Node{}, membersChanged: changed,
		open: map[volume.Spec][]primaryVolumes{}, unwritable: map[volume.Spec][]*volume.Entry{}}
	for i := range members {
		if n := &members[i]; n.Roles&cluster.RoleVolume != 0 {
			c.nodes[n.ID] = n
		}
	}
	return c
}

func (c *choices) hasUnknownHolders() bool {
	return slices.ContainsFunc(c.cat.Volumes(), func(e *volume.Entry) bool {
		return slices.ContainsFunc(e.InSync, func(h volume.Holder) bool { return c.nodes[h.Node] == nil })
	})
}

// degradedRank returns 1 for a volume with fewer copies in sync on ready nodes than asked for, else 0.
func (c *choices) degradedRank(e *volume.Entry) int {
	ready := 0
	for _, h := range e.InSync {
		if n, ok := c.nodes[h.Node]; ok && n.Ready {
			ready++
		}
	}
	if ready < e.Spec.Placement.Copies() {
		return 1
	}
	return 0
}

func (c *choices) stale() bool { return pace.IsClosed(c.catChanged) || pace.IsClosed(c.membersChanged) }

// checkWritable returns nil if there are enough copies of e in sync, all of them are alive, and its primary is
// ready. The other copies need not be on ready nodes, because a node that is about to stop keeps replicating until
// it does. Refusing its volumes could make uploads wait for its stop, while the stop waits for those uploads.
func (c *choices) checkWritable(e *volume.Entry) error {
	if least := e.MinCopies(); len(e.InSync) < least {
		return fmt.Errorf("volume %d has %d copies in sync and needs %d", e.Volume, len(e.InSync), least)
	}
	for _, h := range e.InSync {
		switch n, ok := c.nodes[h.Node]; {
		case !ok || !n.Alive:
			return fmt.Errorf("volume %d: node %s is down", e.Volume, h.Node)
		case !n.Ready && h.Node == e.Primary:
			return fmt.Errorf("volume %d: node %s (%s) is not ready; see its /readyz", e.Volume, h.Node, n.VolumeHTTP)
		}
	}
	return nil
}

// pick chooses a writable volume, or returns nil. It takes a random primary among those of the highest rank, and
// the first suitable one of its volumes, so that simultaneous uploads go to few files and share fsyncs. Volumes in
// tried and primaries in avoided rank lower, and a volume to which both apply is never chosen.
//
// With a tally it draws among the other nodes. A local primary of the same rank saves one transfer of the bytes, and is
// taken instead, unless the nodes of its volume are too far ahead of those that were drawn.
func (c *choices) pick(req Request, avoided map[volume.NodeID]bool, tried map[volume.ID]bool) *volume.Entry {
	var draws rand.PCG
	draws.Seed(cmp.Or(req.seed, rand.Uint64()), 0) // requests with the same seed draw the same primary
	var best, local *volume.Entry
	var bestRank, localRank int
	var ties uint64
	for _, l := range c.open[req.Spec] {
		e := l.best(c, req, tried)
		if e == nil || tried[e.Volume] && avoided[e.Primary] {
			continue
		}
		switch rank := c.rank(e, req, avoided[e.Primary], tried[e.Volume]); {
		case req.tally != nil && e.Primary == req.from:
			local, localRank = e, rank
		case rank > bestRank:
			best, bestRank = e, rank
			ties = 1
		case rank == bestRank: // each of the equals wins with the same chance
			ties++
			if draws.Uint64()%ties == 0 {
				best = e
			}
		}
	}
	switch {
	case local == nil, localRank < bestRank:
		return best
	case localRank == bestRank && best != nil && req.tally.excess(local, best) > allowedLead(req.tally.counts):
		return best
	}
	return local
}

// rank says how good a volume is for a request; higher is better. Each criterion outweighs all below it.
func (c *choices) rank(e *volume.Entry, req Request, avoided, tried bool) (rank int) {
	if !tried {
		rank += 8
	}
	if !avoided {
		rank += 4
	}
	if c.degradedRank(e) == 0 {
		rank += 2
	}
	// If every node has a copy, a primary on the node that has the upload sends its bytes least often.
	if e.Primary == req.from && len(e.InSync) == len(c.nodes) {
		rank++
	}
	return rank
}

// best returns the first volume of one primary that is where req wants it and was not tried. If all such were
// tried, it returns the first of them; nil if there is none. With a tally it takes, of those that are as good as the
// first, the one whose nodes have got least.
func (l primaryVolumes) best(c *choices, req Request, tried map[volume.ID]bool) (best *volume.Entry) {
	for _, e := range l.volumes {
		switch {
		case !c.fits(e, req):
		case !tried[e.Volume] && req.tally == nil:
			return e
		case best == nil, tried[best.Volume] && !tried[e.Volume]:
			best = e
		case !tried[e.Volume] && c.degradedRank(e) == c.degradedRank(best) && req.tally.excess(best, e) > 0:
			best = e
		}
	}
	return best
}

// fits reports whether e has the copies in sync that req asks for: enough of them, and one on its node, rack and
// data center, if it names any.
func (c *choices) fits(e *volume.Entry, req Request) bool {
	lags := func(h volume.Holder) bool { return h.Node == req.lagging }
	if req.twoCopies && (e.LacksSecondCopy() || req.threeCopies && e.LacksThirdCopy() || slices.ContainsFunc(e.InSync, lags)) {
		return false
	}
	if req.DataCenter == "" && req.Rack == "" && req.Node == "" {
		return true
	}
	for _, h := range e.InSync {
		if req.Node != "" && req.Node != h.Node {
			continue
		}
		if n, ok := c.nodes[h.Node]; ok && (req.DataCenter == "" || req.DataCenter == n.DataCenter) && (req.Rack == "" || req.Rack == n.Rack) {
			return true
		}
	}
	return false
}

func (c *choices) wait(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-c.catChanged:
	case <-c.membersChanged:
	case <-ctx.Done():
	case <-t.C:
	}
}

// whyUnwritable says why open volumes of this spec cannot be written; nil if there are none.
func (c *choices) whyUnwritable(spec volume.Spec) error {
	shut := c.unwritable[spec]
	if len(shut) == 0 {
		return nil
	}
	return fmt.Errorf("%d open volumes of this kind are not writable now; %w", len(shut), c.checkWritable(shut[0]))
}

// mayBecomeWritable reports whether there is a suitable volume that is only temporarily not
// writable, or was tried without success.
func (c *choices) mayBecomeWritable(req Request) bool {
	for _, e := range c.unwritable[req.Spec] {
		if c.fits(e, req) {
			return true
		}
	}
	for _, l := range c.open[req.Spec] {
		if l.best(c, req, nil) != nil {
			return true
		}
	}
	return false
}
