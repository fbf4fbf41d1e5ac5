package volumedir

import (
	"time"

	"weedd/volume/base/pace"
	"weedd/volume/base/progress"
	"weedd/volume/base/vfs"
)

// patienceStep is the unit in which the wait for a disk is counted.
const patienceStep = ResponseLimit / 25

// patience decides when a disk counts as hanging. It counts steps, and not the time on the clock. So
// time in which this process did not run, because it was stopped or its host is overloaded, counts as
// one step at most.
type patience struct {
	pulse    *vfs.Pulse
	answered chan struct{}
	after    func(time.Duration) <-chan time.Time // time.After, except in tests
}

func newPatience() patience { return patience{new(vfs.Pulse), make(chan struct{}, 1), time.After} }

// renew begins the count again, because the disk has answered a call. On a busy host each call of a
// check waits in line, and their sum says nothing about the disk.
func (p patience) renew() { pace.Wake(p.answered) }

// await reports whether done is closed before the disk has been silent for ResponseLimit. A disk that completes the
// requests of others is not silent, but must answer each call within progress.MaxPatience.
func (p patience) await(done <-chan struct{}) bool {
	beatAt := p.pulse.LastBeat()
	for silent, unanswered := time.Duration(0), time.Duration(0); silent < ResponseLimit && unanswered < progress.MaxPatience; {
		select {
		case <-done:
			return true
		case <-p.answered:
			silent, unanswered = 0, 0
		case <-p.after(patienceStep):
			silent += patienceStep
			unanswered += patienceStep
		}
		if at := p.pulse.LastBeat(); at.After(beatAt) {
			beatAt, silent = at, 0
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
