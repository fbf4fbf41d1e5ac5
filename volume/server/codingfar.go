package server

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/erasure"
	"weedd/volume/progress"
)

const (
	// farSlow is how long a holder may take for a piece of a shard. A slower one is avoided,
	// as long as the others suffice, until it is fast again. farAgain is how often that is
	// tested.
	farSlow  = 200 * time.Millisecond
	farAgain = time.Second
	farLimit = 5 * time.Second // without progress, for any answer
	// farProbe is how much such a test reads.
	farProbe = 4 << 10
)

// Elsewhere lets the volumes of a store read shards on other nodes. The store is opened
// before the Server that can ask them; until New has run, there are no shards elsewhere.
type Elsewhere struct {
	server  atomic.Pointer[Server]
	arrived atomic.Pointer[time.Time] // see lastArrived
}

// lastArrived returns when a slow read of a shard on another node last made progress. It stands for
// all reads, because the store does not tell for which request it reads.
func (e *Elsewhere) lastArrived() time.Time {
	if at := e.arrived.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// Far is store.Options.Far.
func (e *Elsewhere) Far(id volume.ID) erasure.Far { return &far{from: e, id: id} }

// far reads shards of one volume from the holders in its newest entry. They need not be in
// sync, because shards never change. A holder that looks dead, or was slow recently, is
// only queried for data that cannot be computed without it.
type far struct {
	from *Elsewhere
	id   volume.ID
}

// Has implements erasure.Far.
func (f *far) Has(shard int) bool {
	s := f.from.server.Load()
	if s == nil {
		return false
	}
	e := s.codingEntry(f.id)
	if e.Coding == nil {
		return false
	}
	return s.hasPart(e, shard, s.shardsHere(f.id))
}

// ReadShard implements erasure.Far.
func (f *far) ReadShard(ctx context.Context, p []byte, shard int, at int64, check bool) error {
	s := f.from.server.Load()
	if s == nil {
		return fmt.Errorf("%w: volume %d: this node is starting and cannot query other nodes yet", volume.ErrUnavailable, f.id)
	}
	e := s.codingEntry(f.id)
	if e.Coding == nil {
		return fmt.Errorf("%w: volume %d: the holders of its shards are not known", volume.ErrUnavailable, f.id)
	}
	s.metrics.far.Inc()
	ctx = progress.Notify(ctx, func(at time.Time) {
		if at.After(f.from.lastArrived()) {
			f.from.arrived.Store(&at)
		}
	})
	return s.readPart(ctx, e, p, shard, at, check)
}

// codingEntry returns the newest entry known of a volume.
func (s *Server) codingEntry(id volume.ID) volume.Entry {
	known, _ := s.routes.get(id)
	if r := s.copy(id); r != nil {
		if e := r.Entry(); e.Version >= known.entry.Version {
			return e
		}
	}
	return known.entry
}

// shardsHere returns the shards of a volume that are on this node, a bit for each.
func (s *Server) shardsHere(id volume.ID) uint32 {
	v, err := s.inShards(id)
	if err != nil || s.reach(id).Unread {
		return 0
	}
	return v.Coding().Here
}

// well reports whether a node is expected to answer quickly.
func (s *Server) well(n volume.NodeID) bool { return s.opts.Peers.Alive(n) && !s.slow.has(n) }

// hasPart reports whether to ask another node for a shard: one that answers quickly or, if
// there are too few shards otherwise, any. here are the shards on this node. A copy in
// sync that is to keep the beginning usually has it whole, and can supply any shard.
func (s *Server) hasPart(e volume.Entry, shard int, here uint32) bool {
	good, rest := here, uint32(0)
	for i, h := range slices.Concat(e.InSync, e.Joining) {
		switch keeps := e.Coding.Shards(h.Copy); {
		case h.Node == s.opts.Node:
		case !s.well(h.Node):
			rest |= keeps
		case keeps>>shard&1 != 0, e.Coding.Keeps(h.Copy) && i < len(e.InSync):
			return true
		default:
			good |= keeps
		}
	}
	return rest>>shard&1 != 0 && bits.OnesCount32(good) < e.Coding.Data
}

// readPart reads a piece of a shard from another node: one that keeps the shard, or else
// one that has the whole beginning.
func (s *Server) readPart(ctx context.Context, e volume.Entry, p []byte, shard int, at int64, check bool) error {
	var keepers, others []volume.Holder
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		switch well := s.well(h.Node); {
		case h.Node == s.opts.Node:
		case e.Coding.Shards(h.Copy)>>shard&1 != 0 && well:
			keepers = slices.Insert(keepers, 0, h)
		case e.Coding.Shards(h.Copy)>>shard&1 != 0:
			keepers = append(keepers, h)
		case e.Coding.Keeps(h.Copy) && well:
			others = append(others, h)
		}
	}
	ask := AskOf(e, PartShard)
	ask.Shard, ask.At, ask.Length, ask.Check = shard, at, len(p), check
	var errs []error
	for _, h := range append(keepers, others...) {
		a, err := s.askPart(ctx, h, ask)
		if err == nil && len(a.Bytes) != len(p) {
			err = fmt.Errorf("%w: received %d bytes, expected %d", volume.ErrBadRequest, len(a.Bytes), len(p))
		}
		if err == nil {
			copy(p, a.Bytes)
			return nil
		}
		errs = append(errs, err)
		if ctx.Err() != nil {
			break
		}
	}
	return fmt.Errorf("%w: volume %d: shard %d cannot be read from another node: %w", volume.ErrUnavailable, e.Volume, shard, errors.Join(errs...))
}

// askPart asks the copy h. A node is remembered as slow if the caller gave up on it, since
// others were faster, or if it is unavailable. If all nodes are slow, nobody gives up and
// none is remembered.
func (s *Server) askPart(ctx context.Context, h volume.Holder, ask PartAsk) (PartAnswer, error) {
	if h.Node == s.opts.Node {
		return s.PartHere(ask)
	}
	n, err := s.node(ctx, ask.Volume, h.Node)
	if err != nil {
		return PartAnswer{}, err
	}
	began := time.Now()
	asking, cancel := progress.Limit(ctx, farLimit)
	defer cancel()
	a, err := s.opts.Remote.Part(asking, n, ask)
	if err != nil && ask.What == PartShard && (time.Since(began) > farSlow || ctx.Err() == nil && errors.Is(err, volume.ErrUnavailable)) {
		s.doubt(n, ask)
	}
	if err != nil && asking.Err() != nil {
		err = fmt.Errorf("%w: node %s does not answer: %w", volume.ErrUnavailable, h.Node, err)
	}
	return a, err
}

// slowNodes are the nodes that took too long to return a piece of a shard.
type slowNodes struct {
	mu    sync.Mutex
	nodes map[volume.NodeID]bool
}

func (l *slowNodes) has(n volume.NodeID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.nodes[n]
}

// set marks n as slow or not, and reports whether that is a change.
func (l *slowNodes) set(n volume.NodeID, slow bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.nodes[n]
	if l.nodes == nil {
		l.nodes = map[volume.NodeID]bool{}
	}
	if l.nodes[n] = slow; !slow {
		delete(l.nodes, n)
	}
	return was != slow
}

// inShards returns a volume as a shardStore.
func (s *Server) inShards(id volume.ID) (shardStore, error) { return s.opts.Store.Volume(id) }

// doubt makes readers avoid a node until it has answered the same question quickly.
func (s *Server) doubt(n volume.Node, ask PartAsk) {
	if !s.slow.set(n.ID, true) {
		return
	}
	s.log.Debug("node is slow to serve shards; computing their data from other shards instead", "node", n.ID, "volume", ask.Volume)
	ask.Length = min(ask.Length, farProbe)
	started := s.background(func() {
		tick := time.NewTicker(farAgain)
		defer tick.Stop()
		for quick := false; !quick; {
			select {
			case <-s.ctx.Done():
				return
			case <-tick.C:
			}
			if !s.opts.Peers.Alive(n.ID) {
				break // gossip knows now that the node is away, and will notice when it is back
			}
			ctx, cancel := context.WithTimeout(s.ctx, farSlow)
			_, err := s.opts.Remote.Part(ctx, n, ask)
			quick = ctx.Err() == nil && !errors.Is(err, volume.ErrUnavailable)
			cancel()
		}
		s.slow.set(n.ID, false)
	})
	if !started {
		s.slow.set(n.ID, false)
	}
}
