package store

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/store/format"
)

// workload drives one volume through everything that it can do, and remembers
// what it was promised.
type workload struct {
	t      *testing.T
	fs     *faultfs.FS
	mode   SyncMode
	copy   volume.CopyID
	made   bool                  // Create has returned
	acked  int64                 // bytes durable and published
	files  map[volume.Key][]byte // as of acked; nil for deleted
	maybe  map[volume.Key][]byte // appended later: may be there or not
	epochs []volume.EpochStart   // durable
	asked  []volume.EpochStart   // epochs, and perhaps one more
	end    int64                 // End after the last append or cut that succeeded
}

func newWorkload(t *testing.T, fs *faultfs.FS, mode SyncMode) *workload {
	return &workload{t: t, fs: fs, mode: mode, copy: 77, files: map[volume.Key][]byte{}, maybe: map[volume.Key][]byte{}}
}

func (w *workload) open() (*Store, error) {
	o := testOptions(w.fs, "/d")
	o.Sync = w.mode
	return Open(o)
}

// run goes on until something fails.
func (w *workload) run() error {
	s, err := w.open()
	if err != nil {
		return err
	}
	err = w.first(s)
	if err = errors.Join(err, s.Close()); err != nil {
		return err
	}
	if s, err = w.open(); err != nil {
		return err
	}
	v, err := s.Volume(7)
	if err == nil {
		err = w.batch(v, 5, 6)
	}
	return errors.Join(err, s.Close())
}

func (w *workload) first(s *Store) error {
	v, err := s.Create(7, volume.Spec{Collection: "c", Placement: 1}, w.copy)
	if err != nil {
		return err
	}
	w.made, w.acked, w.end = true, format.SuperBlockSize, format.SuperBlockSize
	steps := []func() error{
		func() error { return w.epoch(v, 1) },
		func() error { return w.batch(v, 1, 2, 3) },
		func() error { return w.batch(v, 2, -1) },
		func() error { return w.pending(v, 4, -3) },
		func() error { return w.cut(v, w.acked) },
		func() error { return w.batch(v, 3, 4) },
		v.Checkpoint,
		func() error { return w.pending(v, 9) },
		v.Checkpoint, // the cut now has to lower a checkpoint
		func() error { return w.cut(v, w.acked) },
		func() error { return w.beside(v, 0, 10, -1) },
		func() error { return w.beside(v, 2, 11, 4) },
		func() error { return w.beside(v, 1, 12, 10) },
		func() error { return w.epoch(v, 2) },
		func() error { return w.batch(v, -2, 1, 8) },
		func() error { return w.replaceEpochs(v) },
		func() error { return w.pending(v, 1, 6) },
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// records encodes puts of positive keys and deletes of negative ones.
func (w *workload) records(v *Volume, keys []int) []byte {
	var b []byte
	for _, k := range keys {
		key := volume.Key(max(k, -k))
		if k < 0 {
			b, w.maybe[key] = append(b, tombstone(w.t, v, key)...), nil
			continue
		}
		data := bytes.Repeat(fmt.Appendf(nil, "%d at %d. ", k, v.End()), k%300)
		if k == 3 {
			data = []byte{} // an empty file
		}
		b, w.maybe[key] = append(b, record(w.t, v, key, data)...), data
	}
	return b
}

func (w *workload) pending(v *Volume, keys ...int) error {
	err := v.Append(w.records(v, keys))
	if err == nil {
		w.end = v.End()
	}
	return err
}

func (w *workload) batch(v *Volume, keys ...int) error {
	if err := w.pending(v, keys...); err != nil {
		return err
	}
	durable, err := v.Sync()
	if err != nil {
		return err
	}
	if durable != v.End() {
		w.t.Errorf("durable is %d after a sync, the end %d", durable, v.End())
	}
	v.Publish(durable)
	w.acked = durable
	for k, data := range w.maybe {
		w.files[k] = data
		if err := has(v, k, data); err != nil && !errors.Is(err, faultfs.ErrInjected) && !errors.Is(err, errPower) && !errors.Is(err, faultfs.ErrCrashed) {
			w.t.Error(err)
		}
	}
	clear(w.maybe)
	return nil
}

// beside makes a checkpoint that stops before its nth operation until a batch and its
// rows are written.
func (w *workload) beside(v *Volume, n int, keys ...int) error {
	if _, err := v.Sync(); err != nil { // else the batch might wait for the checkpoint
		return err
	}
	there, written, made := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	at := w.fs.Ops() + n
	w.fs.SetHang(func(op faultfs.Op) <-chan struct{} {
		if op.N != at {
			return nil
		}
		close(there)
		return written
	})
	go func() { made <- v.Checkpoint() }()
	select {
	case <-there:
	case err := <-made: // it had fewer operations, or failed
		made <- err
	}
	w.fs.SetHang(nil)
	err := w.batch(v, keys...)
	if n > 0 { // before, the index is being written
		err = errors.Join(err, v.Flush())
	}
	close(written)
	return errors.Join(err, <-made)
}

func (w *workload) cut(v *Volume, end int64) error {
	if err := v.Truncate(end); err != nil {
		return err
	}
	clear(w.maybe)
	w.end = end
	return nil
}

func (w *workload) epoch(v *Volume, e volume.Epoch) error {
	start := volume.EpochStart{Epoch: e, Start: v.End(), Generation: 1}
	w.asked = append(slices.Clone(w.epochs), start)
	err := v.AddEpoch(start)
	if err == nil {
		w.epochs = w.asked
	}
	return err
}

func (w *workload) replaceEpochs(v *Volume) error {
	w.asked = []volume.EpochStart{{Epoch: 2, Start: 8, Generation: 1}, {Epoch: 3, Start: 16, Generation: 1}}
	err := v.SetEpochs(w.asked)
	if err == nil {
		w.epochs = w.asked
	}
	return err
}

// verify opens what is left and checks it against the promises. lost says that
// even these do not hold (sync "os" and a power cut).
func (w *workload) verify(lost bool) error {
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
		v, err = s.Create(7, volume.Spec{}, 78) // nothing that is left is in the way
		if err != nil {
			return err
		}
		return fullCheck(w.fs, v)
	}
	if v.CopyID() != w.copy || v.Spec().Placement != 1 || v.Spec().Collection != "c" {
		return fmt.Errorf("copy %s, %+v", v.CopyID(), v.Spec())
	}
	if e := v.Epochs(); !slices.Equal(e, w.epochs) && !slices.Equal(e, w.asked) {
		return fmt.Errorf("epochs %v, want %v or %v", e, w.epochs, w.asked)
	}
	if !lost && (v.End() < w.acked || v.Committed() > max(w.end, w.acked, format.SuperBlockSize)) {
		return fmt.Errorf("end %d, committed %d; acknowledged %d of %d", v.End(), v.Committed(), w.acked, w.end)
	}
	v.Publish(v.End())
	if v.Failed() == nil {
		err = errors.Join(v.Checkpoint(), fullCheck(w.fs, v))
	}
	if err != nil {
		return err
	}
	for k, data := range w.files {
		err := has(v, k, data)
		if later, ok := w.maybe[k]; ok && err != nil {
			err = has(v, k, later)
		}
		if err != nil && !lost {
			return err
		}
	}
	for k, data := range w.maybe { // settle what was open
		if has(v, k, data) == nil {
			w.files[k] = data
		}
	}
	clear(w.maybe)
	if v.Failed() != nil { // in an earlier run, and for good
		if err := v.Append(record(w.t, v, 99, []byte("no"))); !errors.Is(err, volume.ErrReadOnly) {
			return fmt.Errorf("append to a copy that failed: %w", err)
		}
		return s.Close()
	}
	w.files[99] = []byte("goes on")
	if err := write(v, record(w.t, v, 99, w.files[99])); err != nil {
		return err
	}
	w.acked, w.end = v.End(), v.End()
	return s.Close()
}

func newDisk(t *testing.T, seed uint64) *faultfs.FS {
	t.Helper()
	fs := faultfs.New(seed)
	must(t, fs.Mkdir("/d"))
	must(t, fs.SyncDir("/"))
	return fs
}

var errPower = errors.New("power cut")

// lasts reports whether an operation may leave something on the disk. A crash before any
// other operation is the same as one before the next operation that may.
func lasts(op faultfs.Kind) bool {
	return !slices.Contains([]faultfs.Kind{faultfs.Read, faultfs.Size, faultfs.Stat, faultfs.ReadDir, faultfs.Space, faultfs.Lock}, op)
}

// failures says which operations fail.
type failures struct {
	at   int                       // so many operations of these kinds succeed before the first failure
	of   func(k faultfs.Kind) bool // its kinds
	all  bool                      // fail all later operations as well, of any kind
	with error
	hit  bool // a failure was reached; read it only after the operations have ended
}

func (f *failures) fault(op faultfs.Op) error {
	switch {
	case f.hit:
		if f.all {
			return f.with
		}
		return nil
	case !f.of(op.Kind):
		return nil
	case f.at > 0:
		f.at--
		return nil
	}
	f.hit = true
	return f.with
}

// A crash keeps everything acknowledged in volumes large enough for several MiB,
// checkpoints beside the writer and merges of the index, driven at random.
func TestRandomCrashes(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= shortOr[uint64](1, 4); seed++ {
		rng := rand.New(rand.NewPCG(seed, 9))
		w := newWorkload(t, newDisk(t, seed), SyncGroup)
		s, err := w.open()
		must(t, err)
		v, err := s.Create(7, volume.Spec{Collection: "c", Placement: 1}, w.copy)
		must(t, err)
		w.made, w.acked, w.end = true, format.SuperBlockSize, format.SuperBlockSize
		for round := range 4 {
			for range rng.IntN(60) {
				keys := make([]int, 1+rng.IntN(40))
				for i := range keys {
					keys[i] = 1 + rng.IntN(2000)
					if rng.IntN(4) == 0 {
						keys[i] = -keys[i]
					}
				}
				switch rng.IntN(8) {
				case 0:
					must(t, w.pending(v, keys...))
				case 1:
					must(t, w.cut(v, w.acked))
				case 2:
					must(t, w.beside(v, rng.IntN(8), keys...))
				default:
					must(t, w.batch(v, keys...))
				}
			}
			w.fs = w.fs.Crash(rng.Uint64())
			if err := w.verify(false); err != nil {
				t.Fatalf("seed %d, round %d: %v", seed, round, err)
			}
			s, err = w.open()
			must(t, err)
			v, err = s.Volume(7)
			must(t, err)
		}
		must(t, s.Close())
	}
}
