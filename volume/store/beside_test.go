package store

import (
	"errors"
	"testing"

	"weedd/volume"
	"weedd/volume/store/format"
)

// A node stops in the middle of a move between its directories. Neither copy may be set aside.
func TestTwoCopiesOfAVolumeAreKeptAtAStart(t *testing.T) {
	t.Parallel()
	for _, newest := range []volume.CopyID{70, 71} {
		fs := newDisk(t, 1)
		must(t, errors.Join(fs.Mkdir("/e"), fs.SyncDir("/")))
		both := func(o *Options) { *o = testOptions(fs, "/d", "/e") }
		s := openStore(t, fs, both)
		old, err := s.Create(7, volume.Spec{}, 70)
		must(t, err)
		next, err := s.CreateBeside(7, volume.Spec{}, 71)
		must(t, err)
		for _, v := range []*Volume{old, next} {
			must(t, v.AddEpoch(EpochStart{Epoch: 1, Start: format.SuperBlockSize}))
			if v.CopyID() == newest {
				must(t, v.AddEpoch(EpochStart{Epoch: 2, Start: format.SuperBlockSize}))
			}
		}
		must(t, s.Close())

		s = openStore(t, fs, both)
		served, err := s.Volume(7)
		must(t, err)
		if served.CopyID() != newest || len(s.Beside()) != 1 || len(s.Aside()) > 0 {
			t.Errorf("copy %s is served, want %s; %d are beside it; set aside: %v", served.CopyID(), newest, len(s.Beside()), s.Aside())
		}
	}
}
