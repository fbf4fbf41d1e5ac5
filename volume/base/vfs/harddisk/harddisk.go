// Package harddisk models the speed of a hard disk, for tests and benchmarks. The disk has one head, serves its requests
// in the order of their arrival, and has no cache. It pays for each jump and for each byte.
package harddisk

import (
	"sync"
	"time"
)

// The speed of a sound disk with 7,200 turns a minute.
const (
	Seek = 8300 * time.Microsecond
	Rate = 150e6 // bytes a second
)

// lateBy is how much of a caller's delay the disk makes up for, so that a busy processor does not slow it down.
const lateBy = 2 * time.Millisecond

// A Disk says how long requests take. Safe for concurrent use.
type Disk struct {
	mu        sync.Mutex
	slower    float64
	head      int64
	busyUntil time.Time
	work      Work
}

// Work is what a Disk has done.
type Work struct {
	Seeks, Read, Written int64
	Busy                 time.Duration
}

// New returns a disk that is so many times slower than a sound one. With 0 it takes no time.
func New(slower float64) *Disk { return &Disk{slower: slower} }

// SetSlower changes the argument of New.
func (d *Disk) SetSlower(slower float64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.slower = slower
}

// Read queues a read of size bytes, and returns how long it takes until that is done.
func (d *Disk) Read(offset, size int64) time.Duration { return d.queue(offset, size, &d.work.Read) }

// Write is the same for a write.
func (d *Disk) Write(offset, size int64) time.Duration { return d.queue(offset, size, &d.work.Written) }

func (d *Disk) queue(offset, size int64, total *int64) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	cost := time.Duration(float64(size) / Rate * float64(time.Second))
	if offset != d.head {
		cost += Seek
		d.work.Seeks++
	}
	cost = time.Duration(float64(cost) * d.slower)
	d.head = offset + size
	*total += size
	d.work.Busy += cost
	now := time.Now()
	if earliest := now.Add(-lateBy); d.busyUntil.Before(earliest) {
		d.busyUntil = earliest
	}
	d.busyUntil = d.busyUntil.Add(cost)
	return d.busyUntil.Sub(now)
}

// Work returns what the disk has done so far.
func (d *Disk) Work() Work {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.work
}
