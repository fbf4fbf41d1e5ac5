package replica_test

import (
	"errors"
	"testing"

	"weedd/volume/base/vfs/faultfs"
)

// A copy keeps what it acknowledged, and catches up, if the power fails at any operation
// and unsynced data is lost, kept or torn.
func TestCatchUpWhenThePowerGoes(t *testing.T) {
	t.Parallel()
	off := errors.New("power cut")
	for name, prepare := range catchUps {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for i, done := 0, false; !done; i++ {
				for seed := range uint64(4) {
					fs := faultfs.New(seed)
					p, kept := prepare(t, fs)
					at := fs.Ops() + i
					fs.SetFault(func(op faultfs.Op) error {
						if op.N >= at {
							return off
						}
						return nil
					})
					acked, err := p.follow(fs)
					done = fs.Ops() <= at
					fs.SetFault(nil)
					if bad := p.resumes(fs.Crash(seed), max(acked, kept)); bad != nil {
						t.Fatalf("power cut at operation %d, seed %d (%v): %v", i, seed, err, bad)
					}
				}
			}
		})
	}
}
