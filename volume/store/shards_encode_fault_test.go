package store

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/store/format"
)

// Whichever file operation fails on the way into shards and out of them, afterwards the
// copy is there, whole or in shards, with everything that was acknowledged.
func TestCodingFailsAtEachOperation(t *testing.T) {
	t.Parallel()
	noRoom := fmt.Errorf("%w: %w", faultfs.ErrInjected, syscall.ENOSPC)
	for _, c := range []struct {
		of     func(faultfs.Kind) bool
		mode   SyncMode
		err    error
		goesOn bool
	}{
		{func(faultfs.Kind) bool { return true }, SyncGroup, faultfs.ErrInjected, true},
		{lasts, SyncGroup, faultfs.ErrInjected, false},
		{lasts, SyncGroup, noRoom, true},
		{func(k faultfs.Kind) bool { return k == faultfs.Sync }, SyncOS, faultfs.ErrInjected, false},
	} {
		for i := 0; ; i += stride() {
			w := newCodingRun(t, newDisk(t, uint64(i)), c.mode)
			w.goesOn, w.fails = c.goesOn, failures{at: i, of: c.of, with: c.err}
			err := w.run()
			w.fs.SetFault(nil)
			if !w.fails.hit {
				must(t, err)
				t.Logf("sync %s: %d operations", c.mode, i)
				break
			}
			for again := range 1 + (i+1)%2 {
				if bad := w.verify(again > 0 && c.mode == SyncOS, (i/2+again)%2 == 0); bad != nil {
					t.Fatalf("sync %s, operation %d failed (%v), goes on %v; look %d: %v", c.mode, i, err, c.goesOn, again, bad)
				}
				w.fs = w.fs.Crash(0)
			}
		}
	}
}

// The same whenever the process is killed, or the power goes, with what was not synced kept,
// lost or torn.
func TestCodingCrashesAtEachOperation(t *testing.T) {
	t.Parallel()
	for i, done := 0, false; !done; i += stride() {
		for way := range uint64(4) {
			if way == uint64(1+i%2) { // one of the two in which it is torn
				continue
			}
			mode, cut, seed := SyncGroup, errPower, way*uint64(i+1) // 0: all that was not synced is lost
			switch way {
			case 2:
				mode = SyncOS
			case 3:
				cut = faultfs.ErrCrashed
			}
			w := newCodingRun(t, newDisk(t, seed), mode)
			w.fails = failures{at: i, of: lasts, all: true, with: cut}
			err := w.run()
			w.fs.SetFault(nil)
			done = !w.fails.hit
			for again := range 1 + (i+int(way))%2 {
				if way == 3 {
					w.fs = w.fs.Kill()
				} else {
					w.fs = w.fs.Crash(seed)
				}
				if bad := w.verify(mode == SyncOS, (i/2+again)%2 == 0); bad != nil {
					t.Fatalf("stopped at operation %d (%v), sync %s, way %d, look %d: %v", i, err, mode, way, again, bad)
				}
			}
		}
	}
}

// A volume goes into shards and out of them between random appends, deletions, cuts and
// crashes.
func TestRandomCoding(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= shortOr[uint64](1, 4); seed++ {
		rng := rand.New(rand.NewPCG(seed, 11))
		w := newCodingRun(t, newDisk(t, seed), SyncGroup)
		for round := range 8 {
			fs := w.fs
			at := fs.Ops() + 20 + rng.IntN(600)
			fs.SetFault(func(op faultfs.Op) error {
				if op.N >= at {
					return errPower
				}
				return nil
			})
			err := w.session(func(v *Volume) error {
				for {
					if err := w.step(v, rng); err != nil {
						return err
					}
				}
			})
			if fs.Ops() <= at {
				t.Fatalf("seed %d, round %d: %v", seed, round, err)
			}
			fs.SetFault(nil)
			w.fs = fs.Crash(rng.Uint64())
			if err := w.verify(false, rng.IntN(2) == 0); err != nil {
				t.Fatalf("seed %d, round %d: %v", seed, round, err)
			}
		}
	}
}

func (w *codingRun) step(v *Volume, rng *rand.Rand) error {
	var keys []int
	for k := 1 + rng.IntN(9); k < 90 && len(keys) < 5; k += 1 + rng.IntN(30) {
		if _, open := w.maybe[volume.Key(k)]; open { // it was unknown which of three versions is there
			continue
		}
		keys = append(keys, k*(1-rng.IntN(3)/2*2))
	}
	c := v.Coding()
	switch n := rng.IntN(12); {
	case n == 0:
		return w.pending(v, keys...)
	case n == 1:
		return w.cut(v, w.acked)
	case n == 2:
		return w.enter(v)
	case n == 3:
		return v.Checkpoint()
	case n == 4 && c.End == 0 && v.Committed() > format.SuperBlockSize:
		return w.code(v, keys...)
	case n == 5 && c.End != 0:
		return w.shedIt(v)
	case n == 6 && c.End != 0 && !c.Whole:
		return w.restore(v)
	case n == 7 && c.Whole:
		return w.uncode(v)
	}
	return w.batch(v, keys...)
}

// Whenever the power goes while a copy switches, it has its shards and the new files ready,
// or only the new files.
func TestARewriteCrashesAtEachOperationOfTheSwitch(t *testing.T) {
	t.Parallel()
	s := newSharded(t, 0b001001, 0b010010, 0b100100)
	s.append(t, tombstone(t, s.copies[0], shardedLong))
	s.files[shardedLong] = nil
	start, _, err := s.prepare(t, s.copies[0], 0)
	must(t, err)
	ready := s.disks[0].Crash(0)
	open := func(fs *faultfs.FS) (*Store, *Volume) {
		st := openStore(t, fs, func(o *Options) { o.Small = 32 << 10 })
		v, err := st.Volume(7)
		if err != nil {
			t.Fatalf("%v: %+v", err, st.Aside())
		}
		return st, v
	}
	for i, done := 0, false; !done; i += stride() {
		fs := ready.Crash(0)
		st, v := open(fs)
		left := i
		fs.SetFault(func(op faultfs.Op) error {
			if lasts(op.Kind) {
				left--
			}
			if left < 0 {
				return errPower
			}
			return nil
		})
		done = v.Compactor().Switch(start) == nil
		fs = fs.Crash(uint64(i % 3 * i))
		_ = st.Close() // its disk is gone
		st, v = open(fs)
		if _, _, _, ok := v.Compactor().Prepared(); ok != (v.Coding().Here == 0b001001) || done && ok {
			t.Fatalf("operation %d: new files are ready: %v; shards: %+v", i, ok, v.Coding())
		}
		if err := errors.Join(v.Compactor().Switch(start), noShardsOn(fs), fullCheck(fs, v)); err != nil || len(s.unreadable(t, v)) > 0 {
			t.Fatalf("operation %d: %v", i, err)
		}
		must(t, st.Close())
	}
}
