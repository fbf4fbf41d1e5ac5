package vfs

import (
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Requests counts the requests of a block device.
type Requests struct{ Completed, InFlight uint64 }

// RequestsOf asks the kernel about a device such as sda, which causes no I/O. For an unknown device it returns zeros.
func RequestsOf(device string) Requests {
	stat, _ := os.ReadFile("/sys/class/block/" + device + "/stat")
	return ParseRequests(string(stat))
}

// ParseRequests reads a device's file stat, whose fields the kernel's Documentation/block/stat.rst lists. Kernels
// before 4.18 count no discards, and those before 5.5 no flushes.
func ParseRequests(stat string) (r Requests) {
	const reads, writes, waiting, discards, flushes = 0, 4, 8, 11, 15
	for i, field := range strings.Fields(stat) {
		n, _ := strconv.ParseUint(field, 10, 64)
		switch i {
		case reads, writes, discards, flushes:
			r.Completed += n
		case waiting:
			r.InFlight = n
		}
	}
	return r
}

// A Counter is a file system that knows how many requests its devices have completed.
type Counter interface {
	// CounterOf returns a function that counts them for the file system of path, without I/O.
	CounterOf(path string) func() uint64
}

// CounterOf implements Counter. It counts at the partition or logical volume, and not at the disks below:
// their work for others says nothing about this file system. The count stays 0 on ZFS, NFS and tmpfs.
func (OS) CounterOf(path string) func() uint64 {
	mount, _ := MountOf(path) // the zero Mount has no devices
	devices := mount.devicesIn("/sys")
	return func() (completed uint64) {
		for _, device := range devices {
			completed += RequestsOf(device).Completed
		}
		return completed
	}
}

// recountAfter is how long a count of requests is used again.
const recountAfter = 20 * time.Millisecond

// A Pulse tells a disk that is slow from one that hangs. It beats when the disk completes a request, whoever has sent it.
// The zero value knows only the beats that it is told. Safe for concurrent use.
type Pulse struct {
	mu        sync.Mutex
	count     func() uint64
	completed uint64
	countedAt time.Time
	beatAt    time.Time
}

// Feel lets p count the requests below path, if fs is a Counter. The call may wait for the disk.
func (p *Pulse) Feel(fs FS, path string) {
	if counter, ok := fs.(Counter); ok {
		count := counter.CounterOf(path)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.count, p.completed, p.countedAt = count, count(), time.Now()
	}
}

// Beat notes that the disk has just completed something.
func (p *Pulse) Beat() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.beatAt = time.Now()
}

// LastBeat returns a time since which the disk has completed something; the zero time if none is known. A new count
// proves that only since the count before. So a caller that waits has to ask again and again.
func (p *Pulse) LastBeat() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count == nil || time.Since(p.countedAt) < recountAfter {
		return p.beatAt
	}
	now := time.Now()
	completed := p.count()
	if completed != p.completed && p.countedAt.After(p.beatAt) {
		p.beatAt = p.countedAt
	}
	p.completed, p.countedAt = completed, now
	return p.beatAt
}
