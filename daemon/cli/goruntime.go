package cli

import (
	"context"
	"runtime"
	"runtime/debug"
	"time"

	"golang.org/x/sys/unix"

	"weedd/daemon"
	"weedd/volume/base/pace"
)

// heapFloor is unused memory that the garbage collector counts as live. The live heap of
// a daemon is small, so the collector would run after every few MiB of requests; that
// took a fifth of their processor time. The block is never written to, so it takes
// address space but no memory. In return, garbage may grow by as much before it is
// collected.
const heapFloor = 32 << 20

// newFloor returns such a block. Go clears all of it if some of its pages were in use before, so these are given back.
func newFloor(size int) []byte {
	floor := make([]byte, size)
	_ = unix.Madvise(floor, unix.MADV_DONTNEED) // a failure only costs memory
	return floor
}

// limitMemory sets the garbage collector's limit to four fifths of the available memory,
// unless GOMEMLIMIT is set. The rest is for the system and its file cache. It returns how
// much memory is available.
func limitMemory(env Env) int64 {
	all := daemon.Memory()
	if env.Getenv("GOMEMLIMIT") != "" {
		return min(all, debug.SetMemoryLimit(-1)) // only reads the limit
	}
	debug.SetMemoryLimit(all / 5 * 4)
	return all
}

// The workers of a host's disks collect their garbage sooner than a node that has its host to itself, whose heap
// may double. With their floors, a master may have 16 MiB of garbage and another worker 4, besides a quarter of what is live.
const (
	workerGCPercent = 25
	masterFloor     = 64 << 20
	workerFloor     = 16 << 20
)

// shareMemory sets the garbage collector of a disk's worker, which has so much of the host's memory. The caller keeps the floor alive.
func shareMemory(env Env, memory int64, isMaster bool) (floor []byte) {
	size := workerFloor
	if isMaster {
		size = masterFloor
	}
	floor = newFloor(size)
	if env.Getenv("GOGC") == "" {
		debug.SetGCPercent(workerGCPercent)
	}
	debug.SetMemoryLimit(memory/5*4 + int64(size)) // the limit counts the floor too
	return floor
}

const trimEvery = 5 * time.Second

// trimMemory gives back the memory that a disk's worker has not used lately, until ctx ends. Go would keep the buffers
// of a few large uploads for many minutes, in each of the workers.
func trimMemory(ctx context.Context) {
	for pace.Sleep(ctx, trimEvery) {
		debug.FreeOSMemory() // a pool drops a buffer that was unused from one collection to the next
	}
}

// enoughThreads is the GOMAXPROCS at which one large upload leaves a thread for other requests.
const enoughThreads = 4

// addThreads lets a host with few cores run more goroutines at a time, unless GOMAXPROCS is set. While
// all threads are busy, Go looks at the network only every 10 ms, and a small request waits that long at
// each of its steps. With a spare thread, the kernel lets it pass a large upload.
func addThreads(env Env) {
	if n := threadsFor(runtime.NumCPU(), runtime.GOMAXPROCS(0)); n > 0 && env.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(n)
	}
}

// threadsFor returns a better GOMAXPROCS than Go's choice, or 0 if there is none. Go chooses fewer than the
// cores under a quota, which more threads would only use up sooner.
func threadsFor(cores, chosen int) int {
	if chosen != cores || cores >= enoughThreads {
		return 0
	}
	return min(2*cores, enoughThreads)
}
