package store

import (
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
)

// Whichever file operation fails, afterwards everything acknowledged is there,
// and nothing prevents further work.
func TestFailEachOperation(t *testing.T) {
	t.Parallel()
	for _, mode := range []SyncMode{SyncGroup, SyncOS} {
		for i := 0; ; i += stride() {
			fs := newDisk(t, uint64(i))
			w := newWorkload(t, fs, mode)
			before := fs.Ops()
			fs.FailAt(i)
			err := w.run()
			fs.SetFault(nil)
			if fs.Ops()-before <= i {
				must(t, err)
				t.Logf("sync %s: %d operations", mode, fs.Ops()-before)
				break
			}
			if err := w.verify(false); err != nil {
				t.Fatalf("sync %s, operation %d failed (%v): %v", mode, i, err, err)
			}
		}
	}
}

// A process may be killed at any moment while it takes a directory into use. The
// next one finds the directory, and must make its name durable, too, as what is
// written into it is acknowledged.
func TestADirectoryIsMadeDurableByTheRunThatUsesIt(t *testing.T) {
	t.Parallel()
	for i := 0; ; i++ {
		fs := faultfs.New(1)
		fs.SetFault(func(op faultfs.Op) error {
			if op.N >= i {
				return faultfs.ErrCrashed
			}
			return nil
		})
		s, killed := Open(testOptions(fs, "/d"))
		if killed == nil {
			must(t, s.Close())
		}
		fs = fs.Kill()
		s, err := Open(testOptions(fs, "/d"))
		must(t, err)
		v, err := s.Create(7, volume.Spec{}, 70)
		must(t, err)
		must(t, write(v, record(t, v, 1, []byte("acknowledged"))))
		s, err = Open(testOptions(fs.Crash(0), "/d"))
		if err == nil {
			v, err = s.Volume(7)
		}
		if err == nil {
			v.Publish(v.End())
			err = has(v, 1, []byte("acknowledged"))
		}
		if err != nil {
			t.Fatalf("killed at operation %d, and the power went later: %v", i, err)
		}
		must(t, s.Close())
		if killed == nil {
			return
		}
	}
}

// Whenever the power goes, afterwards everything acknowledged is there, the
// rest is there whole or not at all, and the index agrees with the data.
func TestCrashAtEachOperation(t *testing.T) {
	t.Parallel()
	for _, mode := range []SyncMode{SyncGroup, SyncOS} {
		for i := 0; ; i += stride() {
			done := false
			for seed := range uint64(6) {
				fs := newDisk(t, seed)
				w := newWorkload(t, fs, mode)
				cut := failures{at: i, of: lasts, all: true, with: errPower}
				fs.SetFault(cut.fault)
				_ = w.run()
				fs.SetFault(nil)
				done = !cut.hit
				// Until here only the program stopped: what it wrote since is not
				// there, except for halves of writes. Now the machine stops, too.
				w.fs = fs.Crash(seed)
				if err := w.verify(mode == SyncOS); err != nil {
					t.Fatalf("sync %s, power cut at operation %d, seed %d: %v", mode, i, seed, err)
				}
				if !w.made {
					continue
				}
				// A second crash while nothing runs loses nothing.
				w.fs = w.fs.Crash(seed)
				if err := w.verify(mode == SyncOS); err != nil {
					t.Fatalf("sync %s, power cut at operation %d, seed %d, and again: %v", mode, i, seed, err)
				}
			}
			if done {
				break
			}
		}
	}
}
