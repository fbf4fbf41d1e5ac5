package volumedir

import (
	"time"

	"weedd/volume/base/pace"
)

// patienceStep is the unit in which the wait for a disk is counted.
const patienceStep = ResponseLimit / 25

// patience decides when a disk counts as hanging. It counts steps, and not the time on the clock. So
// time in which this process did not run, because it was stopped or its host is overloaded, counts as
// one step at most.
type patience struct {
	answered chan struct{}
	after    func(time.Duration) <-chan time.Time // time.After, except in tests
}

func newPatience() patience { return patience{make(chan struct{}, 1), time.After} }

// renew begins the count again, because the disk has answered a call. On a busy host each call of a
// check waits in line, and their sum says nothing about the disk.
func (p patience) renew() { pace.Wake(p.answered) }

// await reports whether done is closed before the disk has been silent for ResponseLimit.
func (p patience) await(done <-chan struct{}) bool {
	for silent := time.Duration(0); silent < ResponseLimit; {
		select {
		case <-done:
			return true
		case <-p.answered:
			silent = 0
		case <-p.after(patienceStep):
			silent += patienceStep
		}
	}
	return false
}

// ClosesInTime reports whether done is closed while this process runs for ResponseLimit.
func ClosesInTime(done <-chan struct{}) bool { return newPatience().await(done) }

// ReturnsInTime reports whether probe returns while this process runs for ResponseLimit.
func ReturnsInTime(probe func()) bool { return ClosesInTime(Start(probe)) }

// Start calls f in a goroutine, and closes the result when f has returned.
func Start(f func()) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	return done
}
