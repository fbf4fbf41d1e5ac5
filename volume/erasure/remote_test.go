package erasure

import (
	"context"
	"errors"
	"math/bits"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
)

// others are nodes with shards of a volume: some do not answer, some are in trouble.
type others struct {
	*File
	has, frozen, failing uint32
	asked, largest       atomic.Int64
}

func (o *others) Has(shard int) bool { return o.has>>shard&1 != 0 }

func (o *others) ReadShard(ctx context.Context, p []byte, shard int, at int64, check bool) error {
	o.asked.Add(1)
	o.largest.Store(max(o.largest.Load(), int64(len(p))))
	switch {
	case o.frozen>>shard&1 != 0:
		<-ctx.Done()
		return ctx.Err()
	case o.failing>>shard&1 != 0:
		return errors.New("I/O error")
	}
	return o.File.ReadShard(p, shard, at, check)
}

// pick chooses each of the shards in from with a chance of one in n.
func pick(r *rand.Rand, from uint32, n int) (some uint32) {
	for i := range 14 {
		if r.IntN(n) == 0 {
			some |= 1 << i & from
		}
	}
	return some
}

// However the shards are spread, and whichever nodes are in trouble, a read returns the
// right bytes or an error. An error is allowed only with fewer than ten shards.
func TestShardsElsewhere(t *testing.T) {
	t.Parallel()
	g := openGolden(t, "ec-small")
	all, err := Open(g.options())
	must(t, err)
	defer all.Close()
	read := 0
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		here := pick(r, 1<<14-1, 3) | 1<<r.IntN(14)
		far := &others{File: all, has: (1<<14 - 1) &^ pick(r, 1<<14-1, 8)}
		far.frozen, far.failing = pick(r, far.has, 10), pick(r, far.has, 10)
		o := g.options()
		for i := range 14 {
			if here>>i&1 == 0 {
				delete(o.Shards, i)
			}
		}
		f, err := Open(o)
		must(t, err)
		p, off := make([]byte, 1+r.IntN(2*smallBlock)), r.Int64N(int64(len(g.dat)))
		p = p[:min(int64(len(p)), int64(len(g.dat))-off)]
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			began := time.Now()
			_, err := f.With(ctx, far).ReadAt(p, off)
			can := bits.OnesCount32(here|far.has&^far.frozen&^far.failing) >= 10
			switch {
			case err == nil && string(p) != string(g.dat[off:off+int64(len(p))]):
				t.Errorf("seed %d: other bytes", seed)
			case can && (err != nil || time.Since(began) > 20*hedgeAfter):
				t.Errorf("seed %d: %v after %v", seed, err, time.Since(began))
			case !can && err != nil && !errors.Is(err, volume.ErrUnavailable) && !errors.Is(err, context.DeadlineExceeded) && err.Error() != "I/O error":
				t.Errorf("seed %d: %v", seed, err)
			}
			if err == nil {
				read++
			}
		})
		if n := far.largest.Load(); n > MaxPiece {
			t.Errorf("seed %d: %d bytes are asked for at once", seed, n)
		}
		must(t, f.Close())
	}
	if read < 40 || read == 100 {
		t.Errorf("%d of 100 reads succeed", read)
	}
}

// A file that lies in one shard elsewhere takes a single question.
func TestAShardElsewhereIsAskedAlone(t *testing.T) {
	t.Parallel()
	g := openGolden(t, "ec-small")
	all, err := Open(g.options())
	must(t, err)
	defer all.Close()
	o := g.options()
	for i := range 10 {
		delete(o.Shards, i)
	}
	f, err := Open(o)
	must(t, err)
	defer f.Close()
	far := &others{File: all, has: 1<<10 - 1}
	p := make([]byte, 100)
	if _, err := f.With(t.Context(), far).ReadAt(p, 8); err != nil || string(p) != string(g.dat[8:108]) || far.asked.Load() != 1 {
		t.Errorf("%d questions, %v", far.asked.Load(), err)
	}
	must(t, all.shards[0].Close())
	if _, err := f.ReadAt(p, 8); !errors.Is(err, volume.ErrUnavailable) || errors.Is(err, os.ErrClosed) {
		t.Errorf("without the others: %v", err)
	}
}
