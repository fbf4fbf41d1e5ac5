package erasure

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs"
)

// cut makes three data and two parity shards of a .dat of 5 MiB, with a checksum for
// each MiB.
func cut(t *testing.T) (o Options, dat []byte, shards [][]byte) {
	t.Helper()
	dat = make([]byte, 5*smallBlock-77)
	r := rand.NewChaCha8([32]byte{})
	_, err := r.Read(dat)
	must(t, err)
	e, err := NewEncoder(bytes.NewReader(dat), Layout{Data: 3, Parity: 2, Size: int64(len(dat))})
	must(t, err)
	o = Options{FS: vfs.OS{}, Data: 3, Parity: 2, Size: int64(len(dat)), Shards: map[int]string{}, Sums: newSums(3, 2)}
	o.Sums.block = smallBlock
	shards = make([][]byte, 5)
	_, err = e.Encode(func(_ int64, pieces [][]byte) error {
		for i, p := range pieces {
			shards[i] = append(shards[i], p...)
			o.Sums.add(i, p)
		}
		return nil
	})
	must(t, err)
	dir := t.TempDir()
	for i, b := range shards {
		o.Shards[i] = filepath.Join(dir, fmt.Sprint(i))
		must(t, os.WriteFile(o.Shards[i], b, 0o644))
	}
	return o, dat, shards
}

func damage(t *testing.T, path string, at int64) {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	b[at]++
	must(t, os.WriteFile(path, b, 0o644))
}

// A bad block is reported by the first read that meets it. Reads do without it as long as
// there are enough good ones.
func TestABadBlockIsDoneWithout(t *testing.T) {
	t.Parallel()
	o, dat, shards := cut(t)
	var told []block
	o.Bad = func(shard int, n int64) { told = append(told, block{shard, n}) }
	damage(t, o.Shards[1], smallBlock+9)
	damage(t, o.Shards[4], smallBlock+8)
	f, err := Open(o)
	must(t, err)
	defer f.Close()
	got := make([]byte, len(dat))
	if _, err := f.Checked().ReadAt(got, 0); err != nil || !bytes.Equal(got, dat) {
		t.Errorf("read: %v", err)
	}
	if want := []block{{1, 1}}; !reflect.DeepEqual(told, want) {
		t.Errorf("told of %v, want %v", told, want)
	}
	for shard, bad := range map[int]bool{1: true, 4: true, 0: false} {
		if good, err := f.CheckBlock(shard, 1, nil); err != nil || good == bad {
			t.Errorf("shard %d is good: %v, %v", shard, good, err)
		}
	}
	for _, i := range []int{1, 4} {
		from, to := f.Span(i, 1)
		if b, err := f.Block(nil, i, 1); err != nil || !bytes.Equal(b, shards[i][from:to]) {
			t.Errorf("shard %d from the others: %v", i, err)
		}
	}
	damage(t, o.Shards[2], 2*smallBlock-1)
	for _, want := range []error{volume.ErrCorrupt, volume.ErrUnavailable} { // once it is known that shard 2 is bad now
		if _, err := f.Block(nil, 1, 1); !errors.Is(err, want) {
			t.Errorf("with three bad ones of five: %v, want %v", err, want)
		}
		if good, err := f.CheckBlock(2, 1, nil); good || err != nil {
			t.Errorf("shard 2 is good: %v", err)
		}
	}
	must(t, os.WriteFile(o.Shards[2], shards[2], 0o644))
	if good, err := f.CheckBlock(2, 1, nil); !good || err != nil || f.isKnownBad(block{2, 1}) {
		t.Errorf("shard 2 is bad still: %v", err)
	}
}

// A node without any shard gets each block from those that have some, even if one of these
// has wrong bytes and does not know it.
func TestBlocksFromElsewhere(t *testing.T) {
	t.Parallel()
	o, _, shards := cut(t)
	damage(t, o.Shards[0], 5)
	all, err := Open(o)
	must(t, err)
	defer all.Close()
	o.Shards, o.Remote = nil, true
	f, err := Open(o)
	must(t, err)
	defer f.Close()
	far := &others{File: all, has: 1<<5 - 1 - 1<<3}
	var buf []byte
	for i, shard := range shards {
		for n := range f.Blocks(i) {
			buf, err = f.With(t.Context(), far).Block(buf, i, n)
			if from, to := f.Span(i, n); err != nil || !bytes.Equal(buf, shard[from:to]) {
				t.Errorf("block %d of shard %d: %v", n, i, err)
			}
		}
	}
	damage(t, all.opts.Shards[2], 6)
	if _, err := f.With(t.Context(), far).Block(buf, 3, 0); err == nil {
		t.Error("a block is computed from bad ones")
	}
}
