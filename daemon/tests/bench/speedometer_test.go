//go:build e2e

package main

import (
	"context"
	"crypto/sha1"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"weedd/volume/base/pace"
)

// speedometer measures the processor time of some fixed work. A virtual machine changes its speed
// with its neighbours, which would otherwise pass for a change of the server.
type speedometer struct{ nanoseconds, rounds atomic.Int64 }

// run takes about a hundredth of a core until ctx ends.
func (s *speedometer) run(ctx context.Context) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	data := make([]byte, 64<<10)
	for pace.Sleep(ctx, 50*time.Millisecond) {
		before := threadCPU()
		sha1.Sum(data)
		for range 500 {
			unix.Getppid()
		}
		s.nanoseconds.Add(int64(threadCPU() - before))
		s.rounds.Add(1)
	}
}

// takeTime returns the mean time of the work since the last call.
func (s *speedometer) takeTime() time.Duration {
	return time.Duration(s.nanoseconds.Swap(0) / max(s.rounds.Swap(0), 1))
}

// stolenCPU returns how long the host of a virtual machine has kept its processors waiting so far.
func stolenCPU() time.Duration {
	const stealField, tick = 8, 10 * time.Millisecond // see proc_stat(5)
	text, _ := os.ReadFile("/proc/stat")
	fields := strings.Fields(string(text))
	if len(fields) <= stealField {
		return 0
	}
	ticks, _ := strconv.Atoi(fields[stealField])
	return time.Duration(ticks) * tick
}

func threadCPU() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // this clock always exists
	return time.Duration(t.Nano())
}
