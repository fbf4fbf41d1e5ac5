package faultfs

import (
	"time"

	"weedd/volume/base/vfs"
)

// SetHang makes f decide, for each operation to come, whether it hangs: until the
// channel that f returns is closed, or not at all if that is nil. f must not call
// the file system. A nil f ends it for operations to come.
func (fs *FS) SetHang(f func(Op) <-chan struct{}) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.hang = f
}

// SetDelay makes f decide how long each operation to come takes. An operation has its
// effect at the end of that time. f must not call the file system; nil ends it.
func (fs *FS) SetDelay(f func(Op) time.Duration) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.delay = f
}

// CounterOf implements vfs.Counter. It counts the operations that have taken time, as if the others were served from memory.
func (m Mounts) CounterOf(path string) func() vfs.Requests {
	fs, _ := m.resolve(path)
	return func() vfs.Requests {
		if fs == nil {
			return vfs.Requests{}
		}
		fs.mu.Lock()
		defer fs.mu.Unlock()
		return vfs.Requests{Completed: fs.delayed}
	}
}

// waitLocked lets op hang and take its time. It releases the mutex meanwhile.
func (fs *FS) waitLocked(op Op) {
	if fs.hang != nil {
		if end := fs.hang(op); end != nil {
			receiveLocked(fs, end)
		}
	}
	if fs.delay != nil && !fs.crashed {
		if d := fs.delay(op); d > 0 {
			timer := time.NewTimer(d)
			defer timer.Stop()
			receiveLocked(fs, timer.C)
			fs.delayed++
		}
	}
}

// receiveLocked waits for end, or for a crash.
func receiveLocked[T any](fs *FS, end <-chan T) {
	stop := make(chan struct{}) // made here, so that it belongs to the bubble of the caller
	fs.waiting[stop] = true
	fs.mu.Unlock()
	select {
	case <-end:
	case <-stop:
	}
	fs.mu.Lock()
	delete(fs.waiting, stop)
}
