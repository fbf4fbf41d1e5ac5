package store

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/vfs"
	"weedd/volume/vfs/faultfs"
)

// When other programs fill a disk to its last byte, files can still be deleted there,
// and their room is given back.
func TestDeletionsGiveRoomBackOnADiskThatIsFull(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const keep, size = 1 << 20, 60 << 10
		fs := faultfs.New(1)
		o := testOptions(fs, "/d")
		o.Now, o.MinFree = func() time.Time { return clock }, keep
		s, err := Open(o)
		must(t, err)
		v, err := s.Create(7, volume.Spec{}, 70)
		must(t, err)
		must(t, v.AddEpoch(epochOf(1)))
		for k := range volume.Key(10) {
			must(t, write(v, record(t, v, k, make([]byte, size))))
		}
		fs.SetSpace(vfs.Space{All: 1 << 40, Free: 2 * keep})
		ctx, cancel := context.WithCancel(t.Context())
		var watching sync.WaitGroup
		watching.Go(func() { s.Watch(ctx, func([]*Volume) {}) })
		defer watching.Wait()
		defer cancel()
		time.Sleep(writeEvery * watchEvery)
		synctest.Wait()
		if info, err := fs.Stat("/d/" + reserveName); err != nil || info.Size != keep/8 {
			t.Fatalf("%+v, %v", info, err)
		}
		fs.SetSpace(vfs.Space{All: 1 << 40})
		time.Sleep(writeEvery * watchEvery)
		synctest.Wait()
		if there, err := vfs.Exists(fs, "/d/"+reserveName); there || err != nil {
			t.Fatalf("the reserve is kept from deletions: %v", err)
		}
		fs.SetSpace(vfs.Space{All: 1 << 40, Free: keep / 8})
		for k := range volume.Key(9) {
			if k == 5 {
				if err := compact(v, 2); !errors.Is(err, volume.ErrNoSpace) {
					t.Fatalf("half of the files take more than there is: %v", err)
				}
			}
			must(t, write(v, tombstone(t, v, k)))
		}
		must(t, compact(v, 2))
		if v.End() > 2*size {
			t.Errorf("%d bytes are left", v.End())
		}
		must(t, s.Close())
	})
}

// A file system that compresses would store a reserve of zeros in no space.
func TestTheReserveCannotBeCompressed(t *testing.T) {
	t.Parallel()
	const keep = 1 << 20
	for name, old := range map[string][]byte{"new": nil, "of an earlier release": make([]byte, keep/8)} {
		fs := faultfs.New(1)
		s, err := Open(testOptions(fs, "/d"))
		must(t, err)
		must(t, vfs.Write(fs, "/d/"+reserveName, old))
		must(t, s.directories()[0].reserve(fs, 2*keep, keep))
		b, err := vfs.ReadFile(fs, "/d/"+reserveName)
		must(t, err)
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		_, err = w.Write(b)
		must(t, errors.Join(err, w.Close(), s.Close()))
		if len(b) != keep/8 || packed.Len() < len(b) {
			t.Errorf("%s: %d bytes, compressed %d", name, len(b), packed.Len())
		}
	}
}

// aheadFS is one file system that has allocated ahead of the files in /a.
type aheadFS struct{ vfs.FS }

func (aheadFS) Space(path string) (vfs.Space, error) {
	if path == "/a" {
		return vfs.Space{All: 1000, Free: 400, Ahead: 300, Device: "one"}, nil
	}
	return vfs.Space{All: 1000, Free: 100, Device: map[string]string{"/b": "one", "/c": "another"}[path]}, nil
}

func TestSpaceAllocatedAheadIsFreeForTheWholeFileSystem(t *testing.T) {
	t.Parallel()
	o := testOptions(faultfs.New(1), "/a", "/b", "/c")
	o.FS = aheadFS{o.FS}
	s, err := Open(o)
	must(t, err)
	for range 2 {
		for _, d := range s.directories() {
			s.tell(d, s.look(d))
		}
	}
	if d := s.Disks(); d[0].FreeB != 400 || d[1].FreeB != 400 || d[2].FreeB != 100 {
		t.Errorf("%+v", d)
	}
	must(t, s.Close())
}
