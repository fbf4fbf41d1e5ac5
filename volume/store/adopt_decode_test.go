package store

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/erasure"
	"weedd/volume/needle"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// spreadShards puts a volume in shards on two disks, one shard on each. The third shard, which
// has part of a long file, is lost.
func spreadShards(t *testing.T, fs vfs.FS, files map[string][]byte) {
	t.Helper()
	for ext, b := range files {
		at := "/d/7"
		switch ext {
		case ".ec01":
			continue
		case ".ec02":
			at = "/e/7"
		case format.ExtVif:
			must(t, vfs.Write(fs, "/e/7"+ext, b))
		}
		must(t, vfs.Write(fs, at+ext, b))
	}
	must(t, errors.Join(fs.SyncDir("/d"), fs.SyncDir("/e")))
}

// nobody stands for other nodes that have no shards.
func nobody(context.Context) (erasure.Remote, error) { return noRemote{}, nil }

type noRemote struct{}

func (noRemote) Has(int) bool { return false }
func (noRemote) ReadShard(context.Context, []byte, int, int64, bool) error {
	return volume.ErrUnavailable
}

// decodeAll makes volume 7 one of ours, while key 3 is deleted. gone says whether that
// deletion was acknowledged.
func decodeAll(s *Store) (fresh *Volume, gone bool, err error) {
	ctx := context.Background()
	v, err := s.Foreign(7)
	if err != nil {
		return nil, false, err
	}
	if err := v.ResumeDeletions("n"); err != nil {
		return nil, false, err
	}
	d := v.Decode(nobody, func(context.Context, int64) {})
	picks, err := d.Picks(ctx)
	if err != nil {
		return nil, false, err
	}
	fresh, err = s.Adopt(ctx, 7, foreign.Adoption{
		Copy: volume.NewCopyID(), Spec: volume.Spec{Placement: 1}, Picks: picks, Fetch: d.Record, Begin: func() error { return nil },
		StopDeletions: func(context.Context) error {
			err := v.Delete(3)
			gone = err == nil
			return errors.Join(err, v.PauseDeletions("n"))
		},
	})
	return fresh, gone, err
}

// Whichever operation fails, and wherever the power goes, while a volume of ours is made of
// shards: afterwards it is in shards, or ours, and serves; what was deleted meanwhile stays
// deleted, and every shard is there or aside.
func TestDecodingUnderFaults(t *testing.T) {
	t.Parallel()
	const small = 4 << 10
	a, two := newForeign(needle.V3), []byte(strings.Repeat("two ", small/4))
	a.put(t, needle.V3, 1, "one")
	a.put(t, needle.V3, 2, string(two))
	a.put(t, needle.V3, 3, "three")
	files := a.code(t, small)
	disks := func(fs vfs.FS) Options {
		o := testOptions(fs, "/d", "/e")
		o.Small = small
		return o
	}
	disk := func(seed uint64) *faultfs.FS {
		fs := newDisk(t, seed)
		must(t, errors.Join(fs.Mkdir("/e"), fs.SyncDir("/")))
		spreadShards(t, fs, files)
		return fs
	}
	try := func(fs vfs.FS) (bool, error) {
		s, err := Open(disks(fs))
		if err != nil {
			return false, err
		}
		_, gone, err := decodeAll(s)
		return gone, errors.Join(err, s.Close())
	}
	after := func(fs *faultfs.FS, gone bool) {
		t.Helper()
		s, err := Open(disks(fs))
		must(t, err)
		defer s.Close()
		check := func(v Served) {
			t.Helper()
			must(t, errors.Join(has(v, 1, []byte("one")), has(v, 2, two)))
			if gone {
				must(t, has(v, 3, nil))
			}
			for _, at := range []string{"/d/7.ec00", "/e/7.ec02"} {
				b, err := vfs.ReadFile(fs, at)
				folders, _ := fs.ReadDir(filepath.Join(filepath.Dir(at), volumedir.AsideName))
				for i := 0; err != nil && i < len(folders); i++ {
					b, err = vfs.ReadFile(fs, filepath.Join(filepath.Dir(at), volumedir.AsideName, folders[i], filepath.Base(at)))
				}
				if string(b) != string(files[filepath.Ext(at)]) {
					t.Fatalf("%s is neither there nor aside: %d bytes, %v", at, len(b), err)
				}
			}
		}
		served, err := s.Served(7)
		if err != nil {
			t.Fatal(err, s.Aside())
		}
		check(served)
		v, ours := served.(*Volume)
		if !ours {
			if v, _, err = decodeAll(s); err != nil {
				t.Fatal(err)
			}
			gone = true
			check(v)
		}
		must(t, fullCheck(fs, v))
		must(t, write(v, record(t, v, 9, []byte("goes on"))))
	}
	for i, done := 0, false; !done; i += stride() {
		fs := disk(1)
		before := fs.Ops()
		fs.FailAt(i)
		gone, err := try(fs)
		fs.SetFault(nil)
		done = fs.Ops()-before <= i
		if done && err != nil {
			t.Fatal(err)
		}
		after(fs, gone)
		fs = disk(uint64(i))
		at := fs.Ops() + i
		fs.SetFault(func(op faultfs.Op) error {
			if op.N >= at {
				return errPower
			}
			return nil
		})
		gone, _ = try(fs) // the result is on the disk
		fs.SetFault(nil)
		after(fs.Crash(uint64(i)), gone)
	}
}
