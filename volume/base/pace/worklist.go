package pace

import (
	"sync"
	"sync/atomic"
)

// This file says which items a loop has to examine. A Worklist has those that have changed, and
// a Sweep goes round all of them at a fixed cost.

// Worklist holds the items that a loop has to examine. Safe for concurrent use. It calls nothing, so it
// may be used with any lock held.
type Worklist[T comparable] struct {
	added chan struct{}
	round atomic.Uint64 // counts the calls of Pop, from 1

	mu    sync.Mutex
	has   map[T]bool
	items []T
}

// NewWorklist returns an empty Worklist.
func NewWorklist[T comparable]() *Worklist[T] {
	s := &Worklist[T]{added: make(chan struct{}, 1), has: map[T]bool{}}
	s.round.Store(1)
	return s
}

// Add adds items, and wakes the loop if there are any.
func (s *Worklist[T]) Add(items ...T) {
	if len(items) == 0 {
		return
	}
	s.mu.Lock()
	for _, item := range items {
		if !s.has[item] {
			s.has[item] = true
			s.items = append(s.items, item)
		}
	}
	s.mu.Unlock()
	Wake(s.added)
}

// Marker returns a function that adds item. It is for hot paths: only its first call after a Pop
// takes a lock.
func (s *Worklist[T]) Marker(item T) func() {
	var marked atomic.Uint64 // the round in which item was last added
	return func() {
		if round := s.round.Load(); marked.Load() != round {
			marked.Store(round)
			s.Add(item)
		}
	}
}

// Added returns a channel that receives after items were added.
func (s *Worklist[T]) Added() <-chan struct{} { return s.added }

// Pop empties the list. It returns the items in the order of their arrival, and then those of more
// that were not among them.
func (s *Worklist[T]) Pop(more ...T) []T {
	s.mu.Lock()
	s.round.Add(1)
	items, has := s.items, s.has
	s.items, s.has = nil, map[T]bool{}
	s.mu.Unlock()
	for _, item := range more {
		if !has[item] {
			has[item] = true
			items = append(items, item)
		}
	}
	return items
}

// Sweep goes round a list, a few items at a time. It is not safe for concurrent use.
type Sweep[T any] struct {
	List func() []T // is called at the start of each round
	rest []T
}

// Next returns up to n further items of the round. They may have left the list since it began.
func (s *Sweep[T]) Next(n int) []T {
	if len(s.rest) == 0 {
		s.rest = s.List()
	}
	n = min(n, len(s.rest))
	next := s.rest[:n:n]
	s.rest = s.rest[n:]
	return next
}

// Restart drops the rest of the round, so that Next begins a new one.
func (s *Sweep[T]) Restart() { s.rest = nil }

// Left returns how many items the round still has.
func (s *Sweep[T]) Left() int { return len(s.rest) }
