package cli

import (
	"runtime"
	"runtime/debug"

	"weedd/daemon"
)

// heapFloor is unused memory that the garbage collector counts as live. The live heap of
// a daemon is small, so the collector would run after every few MiB of requests; that
// took a fifth of their processor time. The block is never written to, so it takes
// address space but no memory. In return, garbage may grow by as much before it is
// collected.
const heapFloor = 32 << 20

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
