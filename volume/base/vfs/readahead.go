package vfs

import (
	"io"
	"sync"
)

// A file is read ahead in aligned windows. They are short at first, since the reader may want only one blob.
const (
	shortWindow = 4 << 20
	longWindow  = 8 << 20
)

// ReadAhead prefetches for somebody who reads a file piece after piece. The zero value is ready. Safe for concurrent use.
type ReadAhead struct {
	mu       sync.Mutex
	from, to int64 // what was prefetched for the present run of reads
}

// Before is called before a read of f at off.
func (r *ReadAhead) Before(f io.ReaderAt, off int64) {
	if from, to := r.advance(off); from < to {
		Prefetch(f, from, to-from)
	}
}

// advance returns what is to be prefetched for a read at off. A long run stays at least half a window ahead.
func (r *ReadAhead) advance(off int64) (from, to int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if isNewRun := off < max(r.from, r.to-2*longWindow)-shortWindow || off >= r.to+shortWindow || r.to == 0; isNewRun {
		r.from, r.to = off, off
	}
	to = (off/shortWindow + 1) * shortWindow
	if off-r.from >= 2*shortWindow {
		to = ((off+longWindow/2)/longWindow + 1) * longWindow
	}
	from, r.to = max(r.to, off), max(r.to, to)
	return from, to
}
