package store

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/store/format"
)

// compacting drives one volume through compactions, and remembers what it was
// promised in addition to what workload does.
type compacting struct {
	*workload
	generation uint32
	epoch      volume.Epoch
	finishing  bool  // FinishCompaction was called
	vote       int64 // the length that it returned; 0 for none
	switching  bool  // Switch was called
	dropping   bool  // DropCompaction was called
}

func (w *compacting) run() error {
	err := w.session(func(v *Volume) error {
		return first(
			func() error { return w.enter(v) },
			func() error { return w.batch(v, 1, 2, 3, 5) },
			func() error { return w.batch(v, 2, -1) },
			func() error { return w.build(v, 4, -3) },
			func() error { return w.finish(v) },
			func() error { return w.change(v) },
			func() error { return w.batch(v, 5, -2) },
			func() error { return w.enter(v) },
			func() error { return w.pending(v, 7) },
		)
	})
	if err != nil {
		return err
	}
	err = w.session(func(v *Volume) error {
		return first(
			func() error { return w.cut(v, w.acked) },
			func() error { return w.build(v, 6) },
			func() error { return w.finish(v) },
			func() error { return w.drop(v) },
			func() error { return w.batch(v, 1, 8) },
			func() error { return w.build(v) },
			func() error { return w.finish(v) },
		)
	})
	if err != nil {
		return err
	}
	return w.session(func(v *Volume) error {
		return first(
			func() error { return w.change(v) },
			func() error { return w.batch(v, -5, 9) },
		)
	})
}

// session opens the store, makes the volume if it does not exist, and closes it
// again.
func (w *compacting) session(do func(v *Volume) error) error {
	s, err := w.open()
	if err != nil {
		return err
	}
	v, err := s.Volume(7)
	if !w.made {
		v, err = s.Create(7, volume.Spec{Collection: "c", Placement: 1}, w.copy)
	}
	if err == nil {
		w.made = true
		w.acked, w.end = v.Committed(), v.End()
		err = do(v)
	}
	return errors.Join(err, s.Close())
}

func (w *compacting) enter(v *Volume) error {
	w.epoch++
	return v.AddEpoch(EpochStart{Epoch: w.epoch, Start: v.End(), Generation: w.generation})
}

// build makes new files, in two goes, with a batch of keys between.
func (w *compacting) build(v *Volume, keys ...int) error {
	c := Compaction{Generation: w.generation + 1, At: v.Committed(), Clock: clock}
	if err := v.Compactor().Compact(context.Background(), c, nil); err != nil {
		return err
	}
	if err := w.batch(v, keys...); err != nil {
		return err
	}
	return v.Compactor().Compact(context.Background(), c, nil)
}

func (w *compacting) finish(v *Volume) error {
	w.finishing = true
	length, _, err := v.Compactor().FinishCompaction(v.End())
	if err == nil {
		w.vote = length
	}
	return err
}

func (w *compacting) drop(v *Volume) error {
	w.dropping = true
	err := v.Compactor().DropCompaction()
	if err == nil {
		w.finishing, w.dropping, w.vote = false, false, 0
	}
	return err
}

func (w *compacting) change(v *Volume) error {
	w.switching = true
	e := EpochStart{Epoch: w.epoch + 1, Start: w.vote, Generation: w.generation + 1}
	err := v.Compactor().Switch(e)
	if err == nil {
		err = w.changed(v, e)
	}
	return err
}

func (w *compacting) changed(v *Volume, e EpochStart) error {
	w.epoch, w.generation = e.Epoch, e.Generation
	w.finishing, w.switching, w.dropping, w.vote = false, false, false, 0
	w.acked, w.end = v.End(), v.End()
	if got := v.Epochs(); len(got) != 1 || got[0] != e {
		return fmt.Errorf("epochs after a switch: %v, want %v", got, e)
	}
	return nil
}

// verify opens what is left and checks it against the promises. Then it
// finishes the compaction or drops it, and goes on.
func (w *compacting) verify(lost, forward bool) error {
	s, err := w.open()
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	defer s.Close()
	v, err := s.Volume(7)
	if err != nil {
		if w.made || len(s.Aside()) > 0 {
			return fmt.Errorf("%w; set aside: %v", err, s.Aside())
		}
		return nil
	}
	if err := w.settle(v, lost); err != nil {
		return err
	}
	if v.Failed() != nil { // in an earlier run, and for good: whatever was going on, the copy can be read
		if err := w.change(v); !errors.Is(err, volume.ErrReadOnly) {
			return fmt.Errorf("switch of a copy that failed: %w", err)
		}
		return s.Close()
	}
	revision := v.Stats().Revision
	c, length, _, ready := v.Compactor().Prepared()
	e := EpochStart{Epoch: w.epoch + 1, Start: length, Generation: w.generation + 1}
	switch {
	case uint32(revision) == w.generation+1:
		if ready || !w.switching {
			return fmt.Errorf("revision %d, ready %v; was not asked for", revision, ready)
		}
		if list := v.Epochs(); len(list) > 0 {
			e.Start = list[0].Start
		}
		err = w.changed(v, e)
	case uint32(revision) != w.generation:
		err = fmt.Errorf("revision %d, want %d", revision, w.generation)
	case w.vote > 0 && !w.dropping && (!ready || length != w.vote) || w.switching && !ready:
		err = fmt.Errorf("ready was %d, now %d, %v", w.vote, length, ready)
	case ready && (!w.finishing || c.Generation != w.generation+1):
		err = fmt.Errorf("ready without a finish: %+v", c)
	case ready && (w.switching || forward && !w.dropping):
		w.vote = length
		err = w.change(v)
	default:
		err = w.drop(v)
	}
	if err != nil {
		return err
	}
	if err := w.settle(v, lost); err != nil {
		return err
	}
	names, err := w.fs.ReadDir("/d")
	if err != nil {
		return err
	}
	for _, name := range names {
		for _, ext := range []string{format.ExtNewDat, format.ExtNewIdx, format.ExtReady, format.ExtCommit} {
			if strings.HasSuffix(name, ext) {
				return fmt.Errorf("%s is left behind", name)
			}
		}
	}
	w.files[99] = []byte("goes on")
	if err := write(v, record(w.t, v, 99, w.files[99])); err != nil {
		return err
	}
	if err := w.enter(v); err != nil {
		return err
	}
	return s.Close()
}

// Whichever file operation of a compaction fails, afterwards the old volume or
// the new one is there, whole, and files that were ready still are.
func TestCompactionFailsAtEachOperation(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		of   func(faultfs.Kind) bool
		mode SyncMode
		err  error
	}{
		{func(faultfs.Kind) bool { return true }, SyncGroup, faultfs.ErrInjected},
		{lasts, SyncOS, faultfs.ErrInjected},
		{lasts, SyncGroup, fmt.Errorf("%w: %w", faultfs.ErrInjected, syscall.ENOSPC)},
	} {
		for i := 0; ; i += stride() {
			fs := newDisk(t, uint64(i))
			w := &compacting{workload: newWorkload(t, fs, c.mode)}
			fails := failures{at: i, of: c.of, with: c.err}
			fs.SetFault(fails.fault)
			err := w.run()
			fs.SetFault(nil)
			if !fails.hit {
				must(t, err)
				t.Logf("sync %s: %d operations", c.mode, i)
				break
			}
			for again := range 2 {
				if bad := w.verify(false, (i+again)%2 == 0); bad != nil {
					t.Fatalf("sync %s, operation %d failed (%v); look %d: %v", c.mode, i, err, again, bad)
				}
			}
		}
	}
}

// The same whenever the power goes, with what was not synced kept, lost or torn.
func TestCompactionCrashesAtEachOperation(t *testing.T) {
	t.Parallel()
	for i := 0; ; i += stride() {
		done := false
		for seed := range uint64(3) {
			mode := SyncGroup
			if seed == 2 {
				mode = SyncOS
			}
			seed := seed * uint64(i+1) // 0: all that was not synced is lost
			fs := newDisk(t, seed)
			w := &compacting{workload: newWorkload(t, fs, mode)}
			cut := failures{at: i, of: lasts, all: true, with: errPower}
			fs.SetFault(cut.fault)
			err := w.run()
			fs.SetFault(nil)
			done = !cut.hit
			for again := range 2 {
				w.fs = w.fs.Crash(seed)
				if bad := w.verify(mode == SyncOS, (i+again)%2 == 0); bad != nil {
					t.Fatalf("power cut at operation %d (%v), sync %s, seed %d, look %d: %v", i, err, mode, seed, again, bad)
				}
			}
		}
		if done {
			return
		}
	}
}
