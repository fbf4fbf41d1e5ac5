package store

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/store/format"
)

// seeder is a copy that has made its shards, and from which others are made.
type seeder struct {
	*others
	v     *Volume
	seed  Seed
	files map[volume.Key][]byte

	spoil func(rows []byte) // changes the rows that it returns; may be nil
}

func newSeeder(t *testing.T) *seeder {
	t.Helper()
	w := newCodingRun(t, newDisk(t, 1), SyncGroup)
	s, err := w.open()
	must(t, err)
	cleanup(t, func() { must(t, s.Close()) })
	v, err := s.Create(7, volume.Spec{Collection: "c", Placement: 1}, w.copy)
	must(t, err)
	must(t, w.enter(v))
	must(t, w.batch(v, 1, 2, 3, 5))
	must(t, w.enter(v))
	must(t, w.batch(v, 2, -1))
	if _, err := v.Coder().Seed(); !errors.Is(err, volume.ErrUnavailable) {
		t.Errorf("a seed of a volume without shards: %v", err)
	}
	must(t, w.code(v, 4)) // 4 follows what is in shards
	must(t, w.enter(v))
	x := &seeder{others: w.others, v: v, files: map[volume.Key][]byte{}}
	for k, data := range w.files {
		if k != 4 {
			x.files[k] = data
		}
	}
	x.seed, err = v.Coder().Seed()
	must(t, err)
	if len(x.seed.Epochs) != 2 {
		t.Errorf("epochs %v begin at or before %d", x.seed.Epochs, w.others.c.End)
	}
	return x
}

// Throttle does not wait.
func (x *seeder) ReplacesCopies() bool { return false }

func (x *seeder) Throttle(ctx context.Context, _, _ int64) error { return ctx.Err() }

// Has says that all shards are elsewhere.
func (x *seeder) Has(int) bool { return true }

func (x *seeder) Rows(_ context.Context, p []byte, at int64) (int, error) {
	n, err := x.v.Coder().SeedRows(p[:min(len(p), 3*format.RowSize)], at)
	if x.spoil != nil {
		x.spoil(p[:n])
	}
	return n, err
}

func (x *seeder) make(t *testing.T, s *Store) (*Volume, error) {
	return s.CreateFromShards(t.Context(), 7, volume.Spec{Collection: "c", Placement: 1}, 78, x.seed, 0b101, x, false)
}

// whole checks a copy that was made, and goes on using it.
func (x *seeder) whole(t *testing.T, v *Volume) error {
	c := v.Coding()
	if c.Here != 0b101 || c.Whole || v.End() != x.others.c.End || v.Committed() != v.End() || len(v.Epochs()) != 2 {
		return fmt.Errorf("%+v, %d of %d bytes committed, epochs %v", c, v.Committed(), v.End(), v.Epochs())
	}
	w := newCodingRun(t, nil, SyncGroup)
	w.others = x.others
	if err := w.shards(v, c); err != nil {
		return err
	}
	for k, data := range x.files {
		if err := has(v, k, data); err != nil {
			return err
		}
	}
	if sum, err := v.Checksum(v.End()); err != nil || sum != v.Coding().sumOf(x.v) {
		return fmt.Errorf("checksum: %w", err)
	}
	if err := write(v, record(t, v, 9, []byte("goes on"))); err != nil {
		return err
	}
	return has(v, 9, []byte("goes on"))
}

// sumOf returns the checksum that a copy has for what is in shards.
func (c CodingState) sumOf(v *Volume) uint32 {
	sum, err := v.Checksum(c.End)
	if err != nil {
		return 0
	}
	return sum
}

// Whichever file operation fails while a copy is made of shards, and wherever the power
// goes: afterwards the copy is there, whole, or nothing of it is.
func TestACopyIsMadeOfShardsOrNot(t *testing.T) {
	t.Parallel()
	x := newSeeder(t)
	for _, power := range []bool{false, true} {
		for i := 0; ; i += 4 {
			fs := newDisk(t, uint64(i))
			w := newCodingRun(t, fs, SyncGroup)
			w.others = x.others
			s, err := w.open()
			must(t, err)
			at := fs.Ops() + i
			fs.SetFault(func(op faultfs.Op) error {
				if op.N == at || power && op.N > at {
					return errPower
				}
				return nil
			})
			_, made := x.make(t, s)
			err = s.Close()
			done := fs.Ops() <= at
			fs.SetFault(nil)
			if done {
				must(t, errors.Join(made, err))
				t.Logf("%d operations", i)
				break
			}
			if power {
				w.fs = fs.Crash(uint64(i % 3))
			}
			s, err = w.open()
			must(t, err)
			v, err := s.Volume(7)
			if err == nil {
				err = x.whole(t, v)
			}
			if errors.Is(err, volume.ErrNoVolume) && made != nil {
				err = nil
				names, _ := w.fs.ReadDir("/d")
				for _, name := range names {
					if strings.HasPrefix(name, "c_7") {
						err = fmt.Errorf("%s is left over", name)
					}
				}
			}
			if err != nil || len(s.Aside()) > 0 {
				t.Fatalf("operation %d, power cut %v (%v): %v, set aside: %v", i, power, made, err, s.Aside())
			}
			must(t, s.Close())
		}
	}
}

// A request that does not fit, is wrong, or is broken off leaves nothing behind.
func TestNoCopyIsMadeOfWhatDoesNotFit(t *testing.T) {
	t.Parallel()
	x := newSeeder(t)
	fs := newDisk(t, 1)
	s := openStore(t, fs, func(o *Options) { o.Small = smallBlocks })
	cleanup(t, func() { must(t, s.Close()) })
	before := everything(t, fs, "/d")
	spec := volume.Spec{Collection: "c", Placement: 1}
	ended, stop := context.WithCancel(t.Context())
	stop()
	for name, c := range map[string]struct {
		ctx   context.Context
		keep  uint32
		seed  func(s *Seed)
		spoil func(rows []byte)
		fault func(op faultfs.Op) error
		want  error
	}{
		"no shards":        {keep: 0, want: volume.ErrBadRequest},
		"too many":         {keep: 0b1000, want: volume.ErrBadRequest},
		"no epochs":        {keep: 1, seed: func(s *Seed) { s.Epochs = nil }, want: volume.ErrBadRequest},
		"other epochs":     {keep: 1, seed: func(s *Seed) { s.Epochs = []EpochStart{{Epoch: 1, Start: 8, Generation: 3}} }, want: volume.ErrBadRequest},
		"a torn mark":      {keep: 1, seed: func(s *Seed) { s.Mark = s.Mark[1:] }},
		"it is broken off": {ctx: ended, keep: 1, want: context.Canceled},
		"rows of others":   {keep: 1, spoil: func(rows []byte) { rows[11]++ }, want: volume.ErrCorrupt},
		"a damaged key":    {keep: 1, spoil: func(rows []byte) { rows[0]++ }, want: volume.ErrCorrupt},
		"no holes":         {keep: 1, fault: noHoles, want: errors.ErrUnsupported},
	} {
		seed := x.seed
		if c.seed != nil {
			c.seed(&seed)
		}
		if c.ctx == nil {
			c.ctx = t.Context()
		}
		x.spoil = c.spoil
		fs.SetFault(c.fault)
		_, err := s.CreateFromShards(c.ctx, 7, spec, 78, seed, c.keep, x, false)
		if err == nil || c.want != nil && !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
		fs.SetFault(nil)
		if after := everything(t, fs, "/d"); len(after) != len(before) {
			t.Errorf("%s: files are left", name)
		}
	}
}
