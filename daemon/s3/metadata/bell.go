package metadata

import "sync"

// AllTargets stands for the list of targets in Bell.Changed. No target has this name.
const AllTargets = "*"

// Bell tells the leader of the metadata when a feed has changed. The zero value is ready to use. Safe for concurrent use.
type Bell struct {
	waits sync.Map // of chan struct{}, by target
}

// Changed returns a channel that is closed once the feed of a target gets a change or overflows, and once that
// target is put, steered, paused or deleted, or loses its bucket. For AllTargets it is closed only by the latter,
// of any target. Call it before the query whose answer may change.
func (b *Bell) Changed(target string) <-chan struct{} {
	wait, _ := b.waits.LoadOrStore(target, make(chan struct{}))
	return wait.(chan struct{})
}

// Ring wakes those who wait for the outcomes of an entry that has been applied.
func (b *Bell) Ring(outcomes []Outcome) {
	for i := range outcomes {
		for _, target := range outcomes[i].Woken {
			if wait, found := b.waits.LoadAndDelete(target); found {
				close(wait.(chan struct{}))
			}
		}
		outcomes[i].Woken = nil
	}
}
