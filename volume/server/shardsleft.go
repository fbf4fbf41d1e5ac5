package server

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"sync"
	"time"

	"weedd/volume"
)

// census is what the holders of a volume in shards say that they have.
type census struct {
	mu     sync.Mutex
	coding *volume.Coding
	shards uint32 // that exist, or may turn up in a moment
	down   int    // holders
}

// tooFewShards returns an error if a read of a volume in shards need not be held, because
// too few shards are left on the nodes that are up. A holder that is alive and does not answer
// may be starting, and so may all others while this node is.
func tooFewShards(ctx context.Context, s *Server, e volume.Entry) error {
	if e.Coding == nil || e.Coding.Stage == volume.CodingBegun {
		return nil
	}
	if v, err := s.inShards(e.Volume); err != nil || v.Coding().End == 0 || v.Coding().Whole {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, codedLimit)
	defer cancel()
	starting := time.Since(s.began) < time.Duration(s.hold.Load())
	c := &census{coding: e.Coding, shards: s.shardsHere(e.Volume)}
	var asking sync.WaitGroup
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		switch {
		case h.Node == s.opts.Node:
		case !s.opts.Peers.Alive(h.Node) && !starting:
			c.down++
		default:
			asking.Go(func() {
				a, err := s.askPart(ctx, h, AskOf(e, PartState))
				c.heard(h, a, err)
			})
		}
	}
	asking.Wait()
	if n := bits.OnesCount32(c.shards); n < e.Coding.Data {
		return fmt.Errorf("%w: volume %d is in shards, and a read needs %d, but only %d of %d are left (%d of its nodes are down); see weedd status",
			volume.ErrUnavailable, e.Volume, e.Coding.Data, n, e.Coding.Data+e.Coding.Parity, c.down)
	}
	return nil
}

func (c *census) heard(h volume.Holder, a PartAnswer, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case errors.Is(err, volume.ErrNoVolume): // its copy is lost, or still being built
	case c.coding.Keeps(h.Copy):
		c.shards = c.coding.All()
	case err != nil:
		c.shards |= c.coding.Shards(h.Copy)
	default:
		c.shards |= a.Shards
	}
}
