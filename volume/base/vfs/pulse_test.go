package vfs_test

import (
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume/base/vfs"
)

type countedFS struct {
	vfs.OS
	vfs.Requests
}

func (c *countedFS) CounterOf(string) func() vfs.Requests {
	return func() vfs.Requests { return c.Requests }
}

func TestOnlyAHardDiskThatWasIdleHasAPulseWhileItIsSilent(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		rotates        bool
		idle, beatsFor time.Duration
	}{
		"a hard disk after an idle minute": {true, time.Minute, 29 * time.Second},
		"a hard disk after a short pause":  {true, 20 * time.Second, 0},
		"an SSD after an idle minute":      {false, time.Minute, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, pulse := &countedFS{Rotates: c.rotates}, new(vfs.Pulse)
				pulse.Feel(disk, "/")
				watch := func(d time.Duration) {
					for range d / time.Second {
						time.Sleep(time.Second)
						pulse.LastBeat()
					}
				}
				watch(c.idle)
				disk.InFlight = 1
				asked := time.Now()
				watch(2 * time.Minute)
				if got := max(pulse.LastBeat().Sub(asked), 0); got != c.beatsFor || pulse.MaySleep() {
					t.Errorf("it beat for %v, want %v; it may still sleep: %t", got, c.beatsFor, pulse.MaySleep())
				}
			})
		})
	}
}

func TestAHardDiskThatTheKernelResumesHasAPulse(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		pulse := new(vfs.Pulse)
		pulse.Feel(&countedFS{Rotates: true}, "/")
		time.Sleep(time.Minute)
		if silence := time.Since(pulse.LastBeat()); silence > 0 {
			t.Errorf("it has been silent for %v", silence)
		}
	})
}
